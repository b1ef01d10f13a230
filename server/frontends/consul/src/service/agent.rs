//! The writes of Consul's agent API.

use quorate_auth::ServiceRight::{Operate, Register};
use quorate_server_service::Caller;
use quorate_types::{Error, ErrorCode};

use super::commit::Change;
use super::edit::{Edit, unknown};
use super::{ConsulService, Name, Registration, probe_target};
use crate::record::CheckStatus;

impl ConsulService {
    /// Adds or replaces a registration. `status` is the first status of a new TTL check.
    pub(crate) async fn register(
        &self,
        caller: &Caller,
        mut new: Registration,
        status: CheckStatus,
    ) -> Result<(), Error> {
        let user = self.service.permit(caller)?;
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
                *target = probe_target::require_own(&user, target, caller.source).await?;
            }
        }
        let new = new.settled()?;
        let name = new.name();
        let change = Change {
            right,
            status,
            ..Change::new(&name, &user, Edit::Register(Box::new(new)))
        };
        self.state.change(change).await
    }

    pub(crate) async fn deregister(&self, caller: &Caller, name: &Name) -> Result<(), Error> {
        self.update(caller, name, Edit::Deregister).await
    }

    /// Starts maintenance mode, with a reason, or ends it.
    pub(crate) async fn set_maintenance(
        &self,
        caller: &Caller,
        name: &Name,
        reason: Option<String>,
    ) -> Result<(), Error> {
        self.update(caller, name, Edit::Maintenance(reason)).await
    }

    /// Sets the status of a TTL check, and restarts its TTL. Needs no quorum.
    pub(crate) async fn heartbeat(
        &self,
        caller: &Caller,
        check: &Name,
        status: CheckStatus,
    ) -> Result<(), Error> {
        let user = self.service.permit(caller)?;
        let find = || self.state.directory().by_check.get(check).cloned();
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
        user.register_persistent(&one.service, instance).await
    }

    /// Changes a registration that must exist.
    async fn update(&self, caller: &Caller, name: &Name, edit: Edit) -> Result<(), Error> {
        let user = self.service.permit(caller)?;
        let change = Change::new(name, &user, edit);
        self.state.change(change).await
    }
}
