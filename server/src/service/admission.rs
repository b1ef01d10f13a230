//! The checks that every request passes.
//!
//! The member and the registry are private to this file, so an operation can reach them only by presenting its
//! [`Caller`] to an `admit` method.

use std::sync::Arc;

use futures::future::{self, BoxFuture, FutureExt as _};
use quorate_auth::{AuthError, Rights};
use quorate_proto::calls::nothing_done;
use quorate_proto::etcdserverpb::ResponseHeader;
use quorate_registry::Registry;
use quorate_types::Error;
use tokio::sync::watch;
use tonic::Status;

use super::admin::Admin;
use super::maintenance::Maintenance;
use super::xds::Xds;
use super::{Caller, RegistryService, User};
use crate::auth::{Auth, Identity};
use crate::member::{MESSAGE_OVERHEAD, Member};
use crate::status::{self, denied};

/// The operations of a server; cheap to clone.
#[derive(Clone)]
pub(crate) struct Service(Arc<Parts>);

struct Parts {
    member: Member,
    auth: Auth,
    registry: RegistryService,
    admin: Admin,
    maintenance: Maintenance,
    xds: Xds,
    compaction_requests: watch::Sender<()>,
}

impl Service {
    pub(crate) fn new(member: Member, registry: Registry, auth: Auth) -> Self {
        Self(Arc::new(Parts {
            admin: Admin::new(member.clone(), registry.clone()),
            registry: RegistryService::new(registry, member.traffic().clone(), auth.clone(), {
                let member = member.clone();
                move || member.has_leader()
            }),
            maintenance: Maintenance::default(),
            xds: Xds::default(),
            compaction_requests: watch::Sender::default(),
            member,
            auth,
        }))
    }

    /// Admits a request that needs no user.
    ///
    /// # Errors
    /// `etcdserver: no leader` if the caller requires a leader and this member has none.
    pub(super) fn admit_anyone(&self, caller: &Caller) -> Result<&Member, Status> {
        if caller.requires_leader && !self.0.member.has_leader() {
            return Err(nothing_done(status::no_leader()));
        }
        Ok(&self.0.member)
    }

    /// Admits any user; while authentication is disabled, anybody.
    pub(super) async fn admit_user(&self, caller: &Caller) -> Result<(&Member, Identity), Status> {
        self.admit_if(caller, |_| true).await
    }

    /// Admits root, and a user whose rights pass a check.
    pub(super) async fn admit_if(
        &self,
        caller: &Caller,
        is_allowed: impl Fn(&Rights<'_>) -> bool,
    ) -> Result<(&Member, Identity), Status> {
        let member = self.admit_anyone(caller)?;
        let check = || self.0.auth.require(&caller.credentials, &is_allowed);
        Ok((member, checked(member, check).await.map_err(denied)?))
    }

    /// As [`admit_if`](Self::admit_if), for an operation on keys.
    pub(super) async fn admit_keys(
        &self,
        caller: &Caller,
        is_allowed: impl Fn(&Rights<'_>) -> bool,
    ) -> Result<(&Member, Identity), Status> {
        let member = self.admit_anyone(caller)?;
        let check = || self.0.auth.require_keys(&caller.credentials, &is_allowed);
        Ok((member, checked(member, check).await.map_err(denied)?))
    }

    /// Admits root by the newest state, or by this member's copy if there is no quorum.
    pub(super) async fn admit_root(&self, caller: &Caller) -> Result<(&Member, Identity), Status> {
        let member = self.admit_anyone(caller)?;
        member.catch_up().await;
        let identity = self.0.auth.require_root(&caller.credentials);
        Ok((member, identity.map_err(denied)?))
    }

    /// Admits root to a change of members or of the leader. No check follows on apply, so an old copy will not do.
    pub(super) async fn admit_member_change(&self, caller: &Caller) -> Result<&Member, Status> {
        let (member, _) = self.admit_if(caller, |rights| rights.is_root()).await?;
        member.require_quorum().await?;
        self.0
            .auth
            .require_root(&caller.credentials)
            .map_err(denied)?;
        Ok(member)
    }

    /// Admits a stream on which a user sends many operations, each with its own check. Returns the caller of those, and
    /// a future that resolves with the error that ends the stream.
    pub(crate) async fn open_stream(
        &self,
        caller: &Caller,
    ) -> Result<(Caller, BoxFuture<'static, Status>), Status> {
        let Parts { member, auth, .. } = &*self.0;
        let identity = checked(member, || auth.require_user(&caller.credentials)).await;
        let identity = identity.map_err(|error| nothing_done(denied(error)))?;
        let lost = auth.lost(identity.clone(), |_| true).map(denied);
        let end = future::select(caller.end_of_stream(member), lost);
        let end = end.map(|either| either.factor_first().0).boxed();
        Ok((caller.pinned(identity), end))
    }

    /// Waits briefly for the newest state, if there is a leader; `false` if the local copy may be old.
    pub(super) async fn catch_up(&self) -> bool {
        self.0.member.catch_up().await
    }

    /// A response header at the local state's revision.
    pub(super) fn header(&self) -> Option<ResponseHeader> {
        Some(self.0.member.header())
    }

    pub(crate) fn auth(&self) -> &Auth {
        &self.0.auth
    }

    /// Admits a request of the registry's admin API. Any user may read it, without a leader; a change checks the
    /// user's rights.
    pub(super) fn admit_operator(&self, caller: &Caller) -> Result<(&Admin, User), Error> {
        Ok((&self.0.admin, self.0.registry.user(caller)?))
    }

    /// The largest message that an API should decode for a write.
    pub(crate) fn max_message_bytes(&self) -> usize {
        self.0.member.options().max_request_bytes + MESSAGE_OVERHEAD
    }

    /// The largest response, in bytes.
    pub(crate) fn max_response_bytes(&self) -> usize {
        self.0.member.options().max_answer_bytes
    }

    pub(crate) fn registry(&self) -> &RegistryService {
        &self.0.registry
    }

    /// Signals each compaction that a client requests from this member, before it is proposed.
    pub(super) fn compaction_requests(&self) -> &watch::Sender<()> {
        &self.0.compaction_requests
    }

    pub(super) fn maintenance(&self) -> &Maintenance {
        &self.0.maintenance
    }

    pub(super) fn xds(&self) -> &Xds {
        &self.0.xds
    }
}

/// Makes a check, and once more on the newest state if it fails: the right may just have been granted at another member.
pub(super) async fn checked<T>(
    member: &Member,
    check: impl Fn() -> Result<T, AuthError>,
) -> Result<T, AuthError> {
    if let Ok(passed) = check() {
        return Ok(passed);
    }
    Box::pin(member.catch_up()).await;
    check()
}
