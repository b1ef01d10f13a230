//! The rights of a watch stream: each watch needs READ on its whole range, for as long as it lasts.

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use quorate_auth::{Access, Actor, AuthError, Rights};
use quorate_proto::etcdserverpb::WatchRequest;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_server_base::service_error::{ServiceError, denied, too_many_requests};
use quorate_server_node::auth::{Auth, Credentials, Identity};
use quorate_server_node::member::Member;
use quorate_store::{StreamOverrun, WatchStream, watched_key};
use tokio::sync::watch::Receiver;

use crate::admission::checked;

pub(super) struct Guard {
    auth: Auth,
    credentials: Credentials,
    /// Once the credentials were valid, the stream keeps their user. Until then it has no watches.
    identity: Option<Identity>,
    /// The auth epoch at which the watches were last checked.
    epoch: u64,
    /// In this set the signal is polled only when it is woken.
    change: FuturesUnordered<BoxFuture<'static, Receiver<()>>>,
}

impl Guard {
    pub(super) fn new(auth: &Auth, credentials: &Credentials) -> Self {
        Self {
            change: FuturesUnordered::from_iter([next_change(auth.changes())]),
            epoch: auth.epoch(),
            identity: auth.require_keys(credentials, |_| true).ok(),
            credentials: credentials.clone(),
            auth: auth.clone(),
        }
    }

    /// Passes a request on, unless it creates a watch that is not allowed, or is beyond the limit.
    pub(super) async fn request(
        &mut self,
        member: &Member,
        watches: &WatchStream,
        request: WatchRequest,
    ) -> Result<(), ServiceError> {
        if let Some(RequestUnion::CreateRequest(create)) = &request.request_union {
            let is_allowed = |rights: &Rights<'_>| {
                rights.may_access(Access::Read, watched_key(create), &create.range_end)
            };
            let check = || match &self.identity {
                Some(identity) => self.auth.recheck(identity, is_allowed).map(|()| None),
                None => self
                    .auth
                    .require_keys(&self.credentials, is_allowed)
                    .map(Some),
            };
            match checked(member, check).await {
                Ok(None) => {}
                Ok(identity) => self.identity = identity,
                // Clients try another member after this, but not after a rejected watch.
                Err(error) if error.is_unavailable() => return Err(denied(error)),
                Err(error) => return watches.reject(&reason(error)).map_err(overrun),
            }
            let by = self
                .identity
                .as_ref()
                .map_or(Actor::Anonymous, Identity::actor);
            let user = self.user();
            let within_quotas = member
                .admit_watch_within_quotas(user, create.start_revision > 0)
                .await;
            if let Err(full) = within_quotas.and_then(|()| member.admit_watch(by, user)) {
                // Released SDKs end a watch after etcd's text, and would reconnect after any other.
                let reason = format!("{}: {}", full.message(), too_many_requests());
                return watches.reject(&reason).map_err(overrun);
            }
        }
        watches.request(request).map_err(overrun)
    }

    /// The stream's user; empty if it has none.
    pub(super) fn user(&self) -> &str {
        self.identity
            .as_ref()
            .and_then(Identity::name)
            .unwrap_or_default()
    }

    /// Resolves when rights have changed.
    pub(super) async fn changed(&mut self) {
        if let Some(changes) = self.change.next().await {
            self.change.push(next_change(changes));
        }
    }

    /// Cancels the watches that have lost their right since the last call, and returns their ids.
    ///
    /// # Errors
    /// The stream's user is no longer valid.
    pub(super) fn enforce(&mut self, watches: &WatchStream) -> Result<Vec<i64>, ServiceError> {
        let before = std::mem::replace(&mut self.epoch, self.auth.epoch());
        let Some(identity) = self.identity.as_ref().filter(|_| before != self.epoch) else {
            return Ok(Vec::new());
        };
        let cancelled = self.auth.with_rights(identity, |rights| {
            if rights.is_root() {
                return Ok(Vec::new());
            }
            let may_read = |key: &[u8], end: &[u8]| rights.may_access(Access::Read, key, end);
            watches.cancel_unless(may_read, &reason(AuthError::PermissionDenied))
        });
        cancelled.map_err(denied)?.map_err(overrun)
    }
}

fn next_change(mut changes: Receiver<()>) -> BoxFuture<'static, Receiver<()>> {
    Box::pin(async move {
        // The sender outlives the guard.
        let _ = changes.changed().await;
        changes
    })
}

/// The error as Go prints a gRPC status: etcd's client compares this text to decide whether to log in again.
fn reason(error: AuthError) -> String {
    let status = denied(error);
    format!(
        "rpc error: code = {:?} desc = {}",
        status.code(),
        status.message()
    )
}

fn overrun(error: StreamOverrun) -> ServiceError {
    ServiceError::resource_exhausted(error.to_string())
}
