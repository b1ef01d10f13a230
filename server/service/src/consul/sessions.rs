//! Sessions. Only its owner and root can renew or destroy one, and only with the right to write the keys that it holds.

use quorate_auth::{AuthError, Rights};
use quorate_proto::log::{ConsulSession, ConsulSessionId, LeaseRevoke};
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, denied};
use quorate_server_node::auth::Identity;
use quorate_server_node::member::Member;
use quorate_store::EtcdError;
use quorate_store::consul::{is_owner, new_session_id, session, sessions};

use super::{Indexed, ReadOptions, Wait};
use crate::{Caller, Service, Trusted};

impl Service {
    /// Chooses the session's ID, which is no secret: the readers of a key see its holder's.
    pub async fn consul_create_session(
        &self,
        caller: &Caller,
        mut session: ConsulSession,
    ) -> Result<ConsulSessionId, ServiceError> {
        let (member, identity) = self.admit_user(caller).await?;
        let id = new_session_id(fastrand::u128(..));
        session.id = Some(id);
        member
            .create_consul_session(identity.actor(), session)
            .await?;
        Ok(id)
    }

    /// Succeeds for a session that does not exist.
    pub async fn consul_destroy_session(
        &self,
        caller: &Caller,
        id: ConsulSessionId,
    ) -> Result<(), ServiceError> {
        let (member, identity) = self.admit_user(caller).await?;
        if find(member, id).await?.is_none() {
            return Ok(());
        }
        match member
            .lease_revoke(identity.actor(), LeaseRevoke { id: id.lease })
            .await
        {
            Err(error) if !error.is(EtcdError::LeaseNotFound) => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns `None` if the session has ended.
    pub async fn consul_renew_session(
        &self,
        caller: &Caller,
        id: ConsulSessionId,
    ) -> Result<Option<ConsulSession>, ServiceError> {
        caller.exempt();
        let (member, identity) = self.admit_user(caller).await?;
        let Some(session) = find(member, id).await? else {
            return Ok(None);
        };
        let leases = member.store().leases();
        let is_allowed = |rights: &Rights<'_>| {
            owns(&identity, rights, &session) && leases.is_writable(id.lease, rights) != Some(false)
        };
        if !self.rights_of(&identity, is_allowed)? {
            return Err(denied(AuthError::PermissionDenied));
        }
        let ttls = member.lease_renew(&[id.lease]).await?;
        Ok(ttls.iter().all(|ttl| *ttl > 0).then_some(session))
    }

    /// Any user can read a session by its ID. Without one, this lists the caller's own, and for root all.
    pub async fn consul_sessions(
        &self,
        caller: &Caller,
        id: Option<ConsulSessionId>,
        options: ReadOptions,
    ) -> Result<Indexed<ConsulSession>, ServiceError> {
        let (member, identity) = match self.admit_user(caller).await {
            Ok(admitted) => admitted,
            Err(error) => return self.empty_if_anonymous(caller, options, error).await,
        };
        let (mut wait, mut changes) =
            (Wait::new(member, caller, options), member.store().catalog());
        loop {
            wait.before_read().await?;
            let catalog = changes.borrow_and_update().clone();
            let index = catalog.version();
            if wait.is_over(index) {
                let mut found = match id {
                    Some(id) => Vec::from_iter(session(&catalog, id)),
                    None => away(move || Ok(Vec::from_iter(sessions(&catalog)))).await?,
                };
                let filter = |rights: &Rights<'_>| {
                    found.retain(|one| id.is_some() || owns(&identity, rights, one))
                };
                self.rights_of(&identity, filter)?;
                return Ok(wait.finish(found, index));
            }
            wait.until(async { changes.changed().await.unwrap_or_default() })
                .await?;
        }
    }
}

impl Trusted {
    /// The sessions that depend on health checks.
    pub async fn checked_consul_sessions(&self) -> Result<Vec<ConsulSession>, ServiceError> {
        let catalog = self.catalog();
        away(move || {
            Ok(sessions(&catalog)
                .filter(|one| !one.checks.is_empty() || one.agent.is_some())
                .collect())
        })
        .await
    }

    pub async fn end_consul_session(&self, id: ConsulSessionId) -> Result<(), ServiceError> {
        self.site.member()?.revoke_own_lease(id.lease).await
    }
}

fn owns(identity: &Identity, rights: &Rights<'_>, session: &ConsulSession) -> bool {
    rights.is_root() || identity.name().is_some_and(|user| is_owner(session, user))
}

/// A session that is unknown here may just have been created through another member.
async fn find(member: &Member, id: ConsulSessionId) -> Result<Option<ConsulSession>, ServiceError> {
    if let Some(known) = session(&member.catalog(), id) {
        return Ok(Some(known));
    }
    member.read_barrier().await?;
    Ok(session(&member.catalog(), id))
}
