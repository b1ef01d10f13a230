//! `quorate locks`: who holds each lock or leads each election, and who waits.
//!
//! Both have the layout of etcd's `concurrency` package. A contender is the key `<name>/<lease ID in hexadecimal>`,
//! attached to that lease, and the oldest key under `<name>/` wins, whether or not it is a contender for that name.
//! Shared contenders and permits are in directories under the name; see [`LockMode`].

use bytes::Bytes;
use clap::Args;
use futures::{StreamExt, TryFutureExt, TryStreamExt, stream};
use quorate::kv::{KeyValue, RangeOptions};
use quorate_proto::v1::{GetHolderRequest, LockHolder};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::readable::lease_id;
use quorate_store::LockMode;
use quorate_types::input;
use serde_json::Value;

use super::output::bytes;
use super::reach::first;
use super::scan::Scan;
use super::{Context, Ending, failed};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate locks
      List the holders and waiters of all locks, semaphores and elections
  quorate locks nightly
      List those of one lock, in the order in which they get it
  quorate locks --prefix jobs/

The holder of an election is its leader. Locks and elections of etcdctl and of etcd's concurrency package are \
listed too. BLOCKED BY names the key that a lock's waiters wait for when the lock has no holder: any older key under \
NAME/ blocks an exclusive lock. MODE is exclusive, shared, or permit for a semaphore with its LIMIT. To take a lock from its holder, pass its lease ID to 'quorate lease revoke'.

HOST, PID and PROGRAM name a holder's process as it describes itself, and HELD is the time since it got the lock. \
They are unknown for etcd's clients, and for about 5 seconds after the cluster's leader changes.

Locks are ordinary keys, so the command reads the name of every key that could belong to one: without NAME, all keys.";

/// Rows whose lease and value are being read at a time.
const CONCURRENCY: usize = 32;

#[derive(Args, Debug)]
pub struct LocksArguments {
    /// Lock or election name; exits with 6 if nobody holds it or waits for it [default: all names]
    name: Option<String>,
    /// List all locks and elections whose name starts with NAME
    #[arg(long, requires = "name")]
    prefix: bool,
    /// Maximum number of holders and waiters to list; 0 for no limit
    #[arg(long, value_name = "COUNT", default_value = "1000", value_parser = input::count::<usize>)]
    limit: usize,
    /// Fail instead of searching more keys than this
    #[arg(long, value_name = "COUNT", default_value = "1000000", value_parser = input::count::<u64>)]
    max_keys: u64,
}

/// A key, without what this command does not need.
struct Key {
    key: Bytes,
    created: i64,
    lease: i64,
}

impl Key {
    /// The name and mode of the lock that this key contends for, if it does.
    fn lock(&self) -> Option<(&[u8], LockMode)> {
        quorate_store::contender_of(&self.key, self.lease)
    }

    fn holder_request(&self) -> GetHolderRequest {
        GetHolderRequest {
            key: self.key.to_vec(),
        }
    }
}

impl From<KeyValue> for Key {
    fn from(kv: KeyValue) -> Self {
        Self {
            key: kv.key,
            created: kv.create_revision,
            lease: kv.lease,
        }
    }
}

/// A holder or a waiter.
struct Contender<'a> {
    name: &'a [u8],
    key: &'a Key,
    mode: LockMode,
    is_holder: bool,
    /// The oldest key that it waits for, if that is no contender for this lock.
    blocked_by: Option<&'a Key>,
}

pub(super) async fn run(context: &Context, arguments: LocksArguments) -> Ending<()> {
    let name = arguments.name.as_deref().unwrap_or_default();
    let is_exact = arguments.name.is_some() && !arguments.prefix;
    let prefix = format!("{name}{}", if is_exact { "/" } else { "" });
    let (keys, revision) = read_keys(context, &prefix, arguments.max_keys).await?;
    let mut contenders = contenders(&keys, |found| match found.strip_prefix(name.as_bytes()) {
        Some(rest) => rest.is_empty() || !is_exact,
        None => false,
    });
    if contenders.is_empty() && is_exact {
        return Err(Failure::new(
            Exit::NotFound,
            format!(
                "nobody holds or waits for {name:?}; for all names that start with it, add --prefix"
            ),
        ));
    }
    let total = contenders.len();
    if arguments.limit > 0 {
        contenders.truncate(arguments.limit);
    }
    let server = holders_server(context, &contenders).await;
    let rows = stream::iter(&contenders)
        .map(|contender| row(context, server.as_ref(), contender, revision));
    let rows = rows.buffered(CONCURRENCY).try_collect().await?;
    context.printer.rows(&COLUMNS, rows)?;
    if contenders.len() < total {
        warn(format!(
            "listed {} of {total} holders and waiters; name a lock, or raise --limit",
            contenders.len()
        ));
    }
    Ok(())
}

/// All keys with a prefix, in order, and the revision at which they were read.
async fn read_keys(context: &Context, prefix: &str, max: u64) -> Result<(Vec<Key>, i64), Failure> {
    let mut scan = Scan::new(RangeOptions::prefix(prefix));
    scan.keys_only = true;
    let mut keys = Vec::new();
    while let Some(page) = scan.next(context).await? {
        keys.extend(page.into_iter().map(Key::from));
        // Searching only a part could report a waiter as the holder.
        let total = keys.len() as u64 + scan.remaining.unwrap_or(0);
        if total > max {
            return Err(failed(format!(
                "there are {total} keys to search, more than {max}; name a lock or a longer prefix, or raise --max-keys"
            )));
        }
    }
    Ok((keys, scan.revision))
}

/// The contenders among keys that are in order, by name and then by age.
fn contenders(keys: &[Key], is_wanted: impl Fn(&[u8]) -> bool) -> Vec<Contender<'_>> {
    let named = keys.iter().filter_map(|key| Some((key.lock()?, key)));
    let mut named: Vec<_> = named.filter(|((name, _), _)| is_wanted(name)).collect();
    named.sort_by_key(|&((name, mode), key)| (name, mode.name(), mode.limit(), key.created));
    let mut contenders = Vec::new();
    for queue in named.chunk_by(|a, b| a.0 == b.0) {
        let ((name, mode), _) = queue[0];
        let prefix = [name, b"/"].concat();
        let start = keys.partition_point(|key| key.key[..] < prefix[..]);
        let within = keys[start..].iter();
        let within = within.take_while(|key| key.key.starts_with(&prefix));
        let blockers = within.filter(|key| mode.waits_for(name, &key.key, key.lease));
        let oldest = blockers.min_by_key(|key| key.created);
        for (position, &(_, key)) in (0..).zip(queue) {
            let blocker = oldest.filter(|oldest| oldest.created < key.created);
            contenders.push(Contender {
                name,
                key,
                mode,
                is_holder: blocker.is_none() && mode.limit().is_none_or(|limit| position < limit),
                blocked_by: blocker.filter(|key| key.lock().is_none_or(|(other, _)| other != name)),
            });
        }
    }
    contenders.sort_by_key(|contender| (contender.name, contender.key.created));
    contenders
}

/// A server that can name the holders' processes. Without one, as with etcd, the locks are still listed.
async fn holders_server(context: &Context, contenders: &[Contender<'_>]) -> Option<Admin> {
    let key = contenders.iter().find(|one| one.is_holder)?.key;
    let probe = |server: Admin| server.get_holder(key.holder_request()).map_ok(|_| server);
    first(&context.connection, probe).await.ok()
}

async fn holder(context: &Context, server: Option<&Admin>, key: &Key) -> Option<LockHolder> {
    let call = server?.get_holder(key.holder_request());
    let response = tokio::time::timeout(context.timeout, call).await;
    response.ok()?.ok()?.holder
}

const COLUMNS: [&str; 13] = [
    "name",
    "state",
    "token",
    "lease_id",
    "remaining_seconds",
    "value",
    "blocked_by",
    "mode",
    "limit",
    "host",
    "pid",
    "program",
    "held_seconds",
];

async fn row(
    context: &Context,
    server: Option<&Admin>,
    contender: &Contender<'_>,
    revision: i64,
) -> Result<Vec<Value>, Failure> {
    let Contender {
        name,
        key,
        mode,
        is_holder,
        blocked_by,
    } = *contender;
    let own = RangeOptions::key(&key.key[..]).revision(revision);
    let (own, lease) = tokio::try_join!(
        context.call(context.client.range(own)),
        context.call(context.client.lease_time_to_live(key.lease)),
    )?;
    let holder = holder(context, server.filter(|_| is_holder), key).await;
    let holder = holder.as_ref();
    let value = own.kvs.first().filter(|kv| !kv.value.is_empty());
    Ok(vec![
        bytes(name),
        if is_holder { "holder" } else { "waiter" }.into(),
        key.created.into(),
        lease_id(key.lease).into(),
        lease.map(|lease| lease.remaining.as_secs()).into(),
        value.map(|kv| bytes(&kv.value)).into(),
        blocked_by.map(|key| bytes(&key.key)).into(),
        mode.name().into(),
        mode.limit().into(),
        holder.map(|holder| holder.host.as_str()).into(),
        holder.map(|holder| holder.pid).into(),
        holder.map(|holder| holder.program.as_str()).into(),
        holder.map(|holder| holder.held_ms / 1_000).into(),
    ])
}
