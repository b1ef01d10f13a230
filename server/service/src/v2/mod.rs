//! The operations of etcd's v2 API. The tree's rules are in `server/storage/v2`.
//!
//! - this file: logins, reads and writes; `wait`: one watcher's events; `watchers`: all watchers of this member;
//! - `stats`: members and statistics.

mod stats;
mod wait;
mod watchers;

use std::sync::Arc;

use quorate_auth::{AuthError, Rights};
use quorate_server_base::blocking::away;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error;
use quorate_server_base::service_error::{ServiceError, denied};
use quorate_server_node::member::Member;
use quorate_v2::read::{self, Listing};
use quorate_v2::rights::{may_change, may_read};
use quorate_v2::{Outcome, Path, V2Action, V2Error, V2Event, V2Write, index_of};

use self::stats::Stats;
pub use self::stats::V2Cluster;
use self::watchers::Watchers;
use super::{Caller, Service};
use crate::Trusted;

/// The v2 operations of a server; cheap to clone.
#[derive(Clone)]
pub struct V2Service {
    service: Service,
    watchers: Arc<Watchers>,
    stats: Arc<Stats>,
    cluster_id: u64,
    is_read_only: bool,
}

/// Why a request has failed.
#[derive(Debug)]
pub enum V2Failure {
    /// The request breaks a rule of the v2 API.
    Rejected(V2Error),
    /// A failure that v3 requests can have too.
    Failed(ServiceError),
}

impl From<V2Error> for V2Failure {
    fn from(error: V2Error) -> Self {
        Self::Rejected(error)
    }
}

impl From<ServiceError> for V2Failure {
    fn from(status: ServiceError) -> Self {
        Self::Failed(status)
    }
}

/// The state that a response was made from.
#[derive(Clone, Copy, Debug, Default)]
pub struct V2Position {
    pub index: u64,
    pub raft_index: u64,
    pub raft_term: u64,
}

impl V2Position {
    fn of(member: &Member, index: u64) -> Self {
        let status = member.node().status();
        Self {
            index,
            raft_index: status.applied,
            raft_term: status.term,
        }
    }
}

impl V2Service {
    /// Also returns the background task that feeds the watchers and the statistics.
    pub fn new(service: Service, server: &Trusted) -> (Self, impl Future<Output = ()> + use<>) {
        let (member, links) = server.member_and_links();
        let (watchers, stats) = (Arc::<Watchers>::default(), Arc::new(Stats::new(links)));
        let this = Self {
            service,
            watchers: Arc::clone(&watchers),
            stats: Arc::clone(&stats),
            cluster_id: member.options().cluster_id,
            is_read_only: member.options().read_only,
        };
        // Read before any watcher can come.
        let index = member.read_v2(|keys| read::index(keys)).unwrap_or(0);
        let task = async move {
            tokio::join!(watchers.feed(&member, index), stats.track_leader(&member));
        };
        (this, task)
    }

    /// The operations that v2 shares with v3.
    pub fn shared(&self) -> &Service {
        &self.service
    }

    pub fn cluster_id(&self) -> u64 {
        self.cluster_id
    }

    /// Fails on a read-only proxy.
    pub fn require_writable(&self) -> Result<(), ServiceError> {
        if self.is_read_only {
            return Err(service_error::read_only());
        }
        Ok(())
    }

    /// Returns a known caller: by its token or certificate, or by a user name and password, which v2 clients send with
    /// every request. A password that was right before needs neither bcrypt nor a quorum.
    pub async fn identify(
        &self,
        caller: &Caller,
        login: Option<(String, String)>,
    ) -> Result<Caller, ServiceError> {
        self.service.identify(caller, login).await
    }

    /// Reads a node, and passes it to `encode` with the time in Unix ms. Both can take long, and run on another thread.
    pub async fn get(
        &self,
        caller: &Caller,
        path: Path,
        recursive: bool,
        quorum: bool,
        encode: fn(&Listing, u64) -> Vec<u8>,
    ) -> Result<(V2Position, Vec<u8>), V2Failure> {
        let name = path.as_str();
        let either =
            |rights: &Rights<'_>| may_read(rights, name, false) || may_read(rights, name, true);
        let (member, identity) = self.service.admit_keys(caller, either).await?;
        if quorum {
            member.read_barrier().await?;
        }
        let (reader, wanted) = (member.clone(), path.clone());
        let (index, found) = away(move || {
            let (index, found) = reader
                .read_v2(|keys| Ok((read::index(keys)?, read::get(keys, &wanted, recursive)?)))?;
            let encoded = found.map(|listing| (listing.node.dir, encode(&listing, now_ms())));
            Ok((index, encoded))
        })
        .await?;
        self.stats.count(None, found.is_ok());
        let (is_dir, encoded) = found?;
        let auth = self.service.auth();
        auth.recheck(&identity, |rights| may_read(rights, name, is_dir))
            .map_err(denied)?;
        Ok((V2Position::of(member, index), encoded))
    }

    /// Makes a change. The times and the rights in `write` are filled in here.
    pub async fn write(
        &self,
        caller: &Caller,
        mut write: V2Write,
        ttl_seconds: Option<u64>,
    ) -> Result<(V2Position, V2Event), V2Failure> {
        let action = write.action();
        if action == V2Action::Expire {
            return Err(denied(AuthError::PermissionDenied).into());
        }
        let path = Path::parse(&write.path)?;
        let kinds =
            |rights: &Rights<'_>| [false, true].map(|dir| may_change(rights, path.as_str(), dir));
        let either = |rights: &Rights<'_>| kinds(rights).contains(&true);
        let (member, identity) = self.service.admit_keys(caller, either).await?;
        let allowed = self.service.rights_of(&identity, kinds)?;
        [write.no_file, write.no_directory] = allowed.map(|may| !may);
        write.now_ms = now_ms();
        write.expires_at_ms = ttl_seconds.map_or(0, |ttl| {
            write.now_ms.saturating_add(ttl.saturating_mul(1000))
        });
        let outcome = member.write_v2(identity.actor(), write).await?;
        let has_succeeded = matches!(outcome, Some(Outcome::Event(_)));
        self.stats.count(Some(action), has_succeeded);
        match outcome {
            Some(Outcome::Event(event)) => Ok((V2Position::of(member, index_of(&event)), event)),
            Some(Outcome::Error(error)) => Err(error.into()),
            None => {
                Err(ServiceError::internal("the write has no result; report this as a bug").into())
            }
        }
    }
}
