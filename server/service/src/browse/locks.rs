//! Lists locks and elections with their holders, and the waiters of one.

use futures::future::{join, join_all};
use quorate_auth::{Access, Rights};
use quorate_server_base::bytes_json::{AnyBytes, to_hex};
use quorate_server_base::role_json::prefix_range;
use quorate_server_base::service_error::ServiceError;
use quorate_store::{Store, VisibleKeys};
use serde::Serialize;
use tokio::time::timeout;
use utoipa::ToSchema;

use super::leases::{LEADER_TIMEOUT, LeaseTime};
use super::{Reading, may_read_some};
use crate::{Caller, Service};

/// A contender's value is cut to this length.
const MAX_VALUE_BYTES: usize = 1 << 10;

/// A page of locks and elections.
#[derive(Serialize, ToSchema)]
pub struct LockPage {
    /// In the order of their keys, each with only its first contender.
    locks: Vec<Lock>,
    /// Pass it as `after` for the next page; null on the last.
    #[schema(required)]
    next: Option<String>,
    /// Whether the user may not read all keys with the prefix.
    filtered: bool,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A lock or an election with a page of its contenders.
#[derive(Serialize, ToSchema)]
pub struct LockQueue {
    #[serde(flatten)]
    lock: Lock,
    /// Pass it as `after` for the next page; null on the last.
    #[schema(required)]
    next: Option<String>,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A lock or an election. The holder of an election is its leader.
#[derive(Serialize, ToSchema)]
struct Lock {
    name: AnyBytes,
    /// The number of all contenders, the holders included.
    contender_count: usize,
    /// More than 1 for a shared lock or a semaphore.
    holder_count: usize,
    /// In the order in which they get the lock.
    contenders: Vec<LockContender>,
    /// If nobody holds the lock: the older key under `NAME/` that its contenders wait for.
    #[schema(required)]
    blocked_by: Option<AnyBytes>,
}

/// A holder or a waiter.
#[derive(Serialize, ToSchema)]
struct LockContender {
    /// False while it waits.
    is_holder: bool,
    /// `exclusive`, `shared`, or `permit` for a semaphore.
    mode: &'static str,
    /// A semaphore's number of permits.
    #[schema(required)]
    limit: Option<u32>,
    /// The fencing token: the revision at which its key was created.
    token: i64,
    key: AnyBytes,
    /// The first 1,024 bytes of its value, such as a leader's address.
    value: AnyBytes,
    /// The whole value's length in bytes.
    size: usize,
    lease: LeaseTime,
    /// The user who has granted its lease; null without authentication.
    #[schema(required)]
    user: Option<String>,
    /// Null for a waiter, for a holder that has not announced itself, such as an etcd client, and without a leader.
    #[schema(required)]
    process: Option<HolderProcess>,
}

/// The process that holds a lock, as it describes itself.
#[derive(Serialize, ToSchema)]
struct HolderProcess {
    /// The name of the process's host, cut to 64 characters.
    host: String,
    /// The process ID on that host, or in its container.
    pid: u32,
    /// The file name of its executable, cut to 64 characters.
    program: String,
    /// The time since it got the lock, rounded down.
    held_seconds: u64,
}

impl Service {
    /// For a user who may read any key; shows the locks whose keys are all readable.
    pub async fn list_locks(
        &self,
        caller: &Caller,
        prefix: Vec<u8>,
        start: Vec<u8>,
        limit: usize,
    ) -> Result<LockPage, ServiceError> {
        let (key, end) = prefix_range(prefix.clone());
        let read = move |store: &Store, visible: &VisibleKeys| {
            store.locks(&prefix, &start, limit, visible)
        };
        let ((locks, next), reading) = self.browse(caller, may_read_some, read).await?;
        let sees_all = |rights: &Rights<'_>| rights.may_access(Access::Read, &key, &end);
        Ok(LockPage {
            locks: join_all(locks.into_iter().map(|lock| reading.lock(lock))).await,
            next: next.as_deref().map(to_hex),
            filtered: !self.rights_of(&reading.identity, sees_all)?,
            stale: reading.stale,
        })
    }

    /// The contenders after the one with this token and lease. A free lock has none.
    pub async fn get_lock(
        &self,
        caller: &Caller,
        name: &[u8],
        after: (i64, i64),
        limit: usize,
    ) -> Result<LockQueue, ServiceError> {
        let (key, end) = prefix_range([name, b"/"].concat());
        let is_allowed = |rights: &Rights<'_>| rights.may_access(Access::Read, &key, &end);
        let own = name.to_vec();
        let read = move |store: &Store, _: &VisibleKeys| store.lock(&own, after, limit);
        let (found, reading) = self.browse(caller, is_allowed, read).await?;
        let lock = found.unwrap_or_else(|| quorate_store::Lock {
            name: name.to_vec(),
            ..Default::default()
        });
        let last = lock.contenders.last().filter(|_| lock.more);
        Ok(LockQueue {
            next: last.map(|last| format!("{}_{}", last.kv.create_revision, last.kv.lease)),
            lock: reading.lock(lock).await,
            stale: reading.stale,
        })
    }
}

impl Reading<'_> {
    async fn lock(&self, lock: quorate_store::Lock) -> Lock {
        Lock {
            name: lock.name[..].into(),
            contender_count: lock.length,
            holder_count: lock.holders,
            blocked_by: lock.blocked_by.as_deref().map(AnyBytes::from),
            contenders: join_all(lock.contenders.into_iter().map(|one| self.contender(one))).await,
        }
    }

    async fn contender(&self, contender: quorate_store::Contender) -> LockContender {
        let (lease, process) = join(
            self.lease_time(contender.kv.lease),
            self.process(&contender),
        )
        .await;
        let kv = contender.kv;
        LockContender {
            is_holder: contender.is_holder,
            mode: contender.mode.name(),
            limit: contender.mode.limit(),
            token: kv.create_revision,
            key: kv.key[..].into(),
            value: start_of(&kv.value).into(),
            size: kv.value.len(),
            user: self.member.store().leases().user(kv.lease),
            lease,
            process,
        }
    }

    async fn process(&self, contender: &quorate_store::Contender) -> Option<HolderProcess> {
        if self.stale || !contender.is_holder {
            return None;
        }
        let found = timeout(LEADER_TIMEOUT, self.member.holder_of(&contender.kv)).await;
        found.ok()?.ok()?.map(|holder| HolderProcess {
            host: holder.host,
            pid: holder.pid,
            program: holder.program,
            held_seconds: holder.held_ms / 1_000,
        })
    }
}

/// Text stays text: it is not cut within a character.
fn start_of(value: &[u8]) -> &[u8] {
    let Some(start) = value.get(..MAX_VALUE_BYTES) else {
        return value;
    };
    match std::str::from_utf8(start) {
        Err(error) if error.error_len().is_none() => &start[..error.valid_up_to()],
        _ => start,
    }
}
