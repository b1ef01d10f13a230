//! Consul's keys and transactions (`keys`), its sessions (`sessions`), the writes of its catalog (`catalog`), and the
//! members as its servers (`servers`). `agents` has the edge nodes.

mod agents;
mod catalog;
mod keys;
mod servers;
mod sessions;

use std::time::Duration;

use quorate_auth::AuthError;
use quorate_server_base::service_error::ServiceError;
use quorate_server_node::member::Member;
use quorate_store::EtcdError;
pub use quorate_store::consul::{Scope, holder, is_read_only};
use tokio::time::{Instant, sleep_until};

pub use self::agents::Agents;
pub(crate) use self::catalog::Combined;
pub use self::servers::Server;
use crate::{Caller, Service};

/// Whether status 503 at this path of Consul's API means a critical instance. Elsewhere, Consul does not use it.
pub fn reports_health(path: &str) -> bool {
    path.starts_with("/v1/agent/health/")
}

/// How fresh a read must be, and what it waits for.
#[derive(Clone, Copy, Debug)]
pub struct ReadOptions {
    /// Whether this member's state will do. Otherwise the read is linearizable.
    pub is_stale: bool,
    /// The read waits for an index above this one; 0 does not wait.
    pub index: u64,
    pub wait: Duration,
}

/// The result of a read.
#[derive(Clone, Debug)]
pub struct Indexed<T> {
    pub items: Vec<T>,
    /// At least 1.
    pub index: u64,
    pub has_leader: bool,
}

impl Service {
    /// Turns the rejection of a caller without credentials into a list that stays empty, as Consul's ACLs do.
    async fn empty_if_anonymous<T>(
        &self,
        caller: &Caller,
        options: ReadOptions,
        error: ServiceError,
    ) -> Result<Indexed<T>, ServiceError> {
        if !error.is(EtcdError::Auth(AuthError::UserEmpty)) {
            return Err(error);
        }
        let mut wait = Wait::new(self.admit_anyone(caller)?, caller, options);
        wait.until(std::future::pending()).await?;
        Ok(wait.finish(Vec::new(), 1))
    }
}

/// A blocking query in progress.
struct Wait<'a> {
    member: &'a Member,
    caller: Caller,
    options: ReadOptions,
    /// `None` once the query must return.
    deadline: Option<Instant>,
}

impl<'a> Wait<'a> {
    fn new(member: &'a Member, caller: &Caller, options: ReadOptions) -> Self {
        let mut caller = caller.clone();
        // The holder of a lock must learn that its member is cut off, and may miss the loss of the lock.
        caller.requires_leader = !options.is_stale;
        let deadline = (options.index > 0).then(|| Instant::now() + options.wait);
        Self {
            member,
            caller,
            options,
            deadline,
        }
    }

    async fn before_read(&self) -> Result<(), ServiceError> {
        if self.options.is_stale {
            return Ok(());
        }
        self.member.read_barrier().await
    }

    fn is_over(&self, changed: u64) -> bool {
        self.deadline.is_none() || changed > self.options.index
    }

    /// Waits for a change, the deadline, or the start of a shutdown.
    async fn until(&mut self, change: impl Future<Output = ()>) -> Result<(), ServiceError> {
        let Some(deadline) = self.deadline else {
            return Ok(());
        };
        tokio::select! {
            biased;
            () = self.member.draining().cancelled() => self.deadline = None,
            () = sleep_until(deadline) => self.deadline = None,
            error = self.caller.end_of_stream(self.member) => return Err(error),
            () = change => {}
        }
        Ok(())
    }

    fn finish<T>(&self, items: Vec<T>, index: u64) -> Indexed<T> {
        Indexed {
            items,
            index: index.max(1),
            has_leader: self.member.has_leader(),
        }
    }
}
