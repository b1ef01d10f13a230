//! The writes of Consul's agent API.

use std::sync::Arc;

use quorate_auth::ServiceRight::{Operate, Register};
use quorate_types::instance::MAX_ID;
use quorate_types::{Error, ErrorCode};

use super::commit::{Change, Version};
use super::{ConsulService, Name, Registration, probe_target};
use crate::address;
use crate::consul_record::CheckStatus;
use crate::printable::printable;
use crate::service::Caller;

impl ConsulService {
    /// Adds or replaces a registration. `status` is the first status of a new TTL check.
    pub(crate) async fn register(
        &self,
        caller: &Caller,
        mut new: Registration,
        status: CheckStatus,
    ) -> Result<(), Error> {
        let (admin, user) = self.service.admit_operator(caller)?;
        user.require(&new.service, Register)?;
        let mut right = Register;
        if let Some(target) = new
            .record
            .check
            .as_mut()
            .and_then(|check| check.target.as_mut())
        {
            *target = probe_target::as_seen_by_servers(target, caller.source);
            if user.require(&new.service, Operate).is_ok() {
                right = Operate;
            } else {
                *target = probe_target::require_own(&admin.member, target, caller.source).await?;
            }
        }
        let new = new.settled()?;
        let make = |old: &Version| {
            let mut new = new.clone();
            if let Some(old) = old {
                warn_if_moved(old, &new);
                new.record.maintenance.clone_from(&old.record.maintenance);
            }
            Ok(Some(Arc::new(new.settled()?)))
        };
        let change = Change {
            name: &new.name(),
            user: Some(&user),
            right,
            status,
            make: &make,
        };
        self.state.change(admin, change).await
    }

    pub(crate) async fn deregister(&self, caller: &Caller, name: &Name) -> Result<(), Error> {
        self.update(caller, name, |_| Ok(None)).await
    }

    /// Starts maintenance mode, with a reason, or ends it.
    pub(crate) async fn set_maintenance(
        &self,
        caller: &Caller,
        name: &Name,
        reason: Option<String>,
    ) -> Result<(), Error> {
        let make = |old: &Registration| {
            let mut new = old.clone();
            new.record.maintenance.clone_from(&reason);
            Ok(Some(Arc::new(new.settled()?)))
        };
        self.update(caller, name, make).await
    }

    /// Sets the status of a TTL check, and restarts its TTL. Needs no quorum.
    pub(crate) async fn heartbeat(
        &self,
        caller: &Caller,
        check: &Name,
        status: CheckStatus,
    ) -> Result<(), Error> {
        let (admin, user) = self.service.admit_operator(caller)?;
        let find = || {
            self.state
                .directory(&admin.member)
                .by_check
                .get(check)
                .cloned()
        };
        let mut found = find();
        // It may have been registered through another member a moment ago.
        if found.is_none() && self.service.catch_up().await {
            found = find();
        }
        let one = found.ok_or_else(|| unknown("check", check))?;
        user.require(&one.service, Register)?;
        if !one.record.has_ttl() {
            let why = "this check is a probe; only a TTL check can be updated";
            return Err(Error::new(ErrorCode::FailedPrecondition, why));
        }
        let instance = (&one.reporting(status)).into();
        let registered = admin.registry.register_persistent(&one.service, instance);
        registered.await.map(drop)
    }

    /// Changes a registration that must exist.
    async fn update(
        &self,
        caller: &Caller,
        name: &Name,
        make: impl Fn(&Registration) -> Result<Version, Error> + Sync,
    ) -> Result<(), Error> {
        let (admin, user) = self.service.admit_operator(caller)?;
        let change = Change {
            name,
            user: Some(&user),
            right: Register,
            status: CheckStatus::Critical,
            make: &|old| make(old.as_ref().ok_or_else(|| unknown("service", name))?),
        };
        self.state.change(admin, change).await
    }
}

fn unknown(kind: &str, name: &Name) -> Error {
    let id = printable(&name.id, MAX_ID);
    let why =
        format!("unknown {kind} ID {id:?}; pass an ID that was registered through Consul's API");
    Error::new(ErrorCode::NotFound, why)
}

/// With an agent on each host, instances can share an ID. Here they replace each other.
fn warn_if_moved(old: &Registration, new: &Registration) {
    let [from, to] = [old, new].map(|one| address::split(&one.instance.address).0);
    if from != to {
        let id = &new.instance.id;
        tracing::warn!(
            id,
            from,
            to,
            "a Consul registration replaces one on another host; IDs must be unique in the cluster"
        );
    }
}
