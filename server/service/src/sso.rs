//! Single sign-on: a person logs in at the identity provider, and gets a token of this cluster.
//!
//! The person's mapped groups are stored with its user, so every check of rights, also on apply, reads only the log. A
//! login therefore needs a quorum if it is the first, or if those groups have changed, and no other does.

use std::time::Duration;

use quorate_auth::{Actor, AuthError, AuthState, Change, External};
use quorate_proto::v1;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, denied};
pub use quorate_server_node::auth::Grant;
use quorate_server_node::auth::{Authorization, Oidc, random_text};
use quorate_store::EtcdError;

use super::{Caller, Service};

/// Concurrent logins of one person can undo each other's change.
const MAX_ATTEMPTS: usize = 4;

/// A person who is logged in.
pub struct Session {
    pub user: String,
    pub token: String,
    pub ttl: Duration,
}

impl Service {
    pub fn offers_sso(&self) -> bool {
        self.oidc().is_ok()
    }

    pub async fn begin_sso(&self, redirect_uri: &str) -> Result<Authorization, ServiceError> {
        self.oidc()?.begin(redirect_uri).await
    }

    pub async fn finish_sso(
        &self,
        caller: &Caller,
        grant: &Grant,
    ) -> Result<Session, ServiceError> {
        let (member, oidc) = (self.admit_anyone(caller)?, self.oidc()?);
        let person = Box::pin(oidc.finish(caller.login_source, grant)).await?;
        for _ in 0..MAX_ATTEMPTS {
            member.catch_up().await;
            let state = self.auth().current_state().map_err(denied)?;
            let Some(change) = state.sign_in(&person, &random_text()?)? else {
                let (user, ttl) = (person.user, oidc.session_ttl());
                let token = self.auth().issue_session(&state, &user, ttl)?;
                tracing::info!(?user, address = ?caller.login_source.address, "logged in by single sign-on");
                return Ok(Session { user, token, ttl });
            };
            quorate_auth::validate(&change)?;
            member.require_quorum().await.map_err(|error| {
                let why = format!(
                    "a first login, or one after a change of groups, needs a quorum: {}",
                    error.message()
                );
                error.with_message(why)
            })?;
            let signature = v1::Signature {
                at_ms: now_ms(),
                user: person.user.clone(),
                ..v1::Signature::default()
            };
            let action = quorate_auth::describe(&change);
            let changing = Box::pin(member.change_auth(Actor::Server, change));
            let is_race = |error: &ServiceError| {
                let races = [AuthError::UserExists, AuthError::UserNotFound];
                races
                    .into_iter()
                    .any(|race| error.is(EtcdError::Auth(race)))
            };
            match Box::pin(Self::recorded(member, action, signature, changing)).await {
                Err(error) if !is_race(&error) => return Err(error),
                _ => {}
            }
        }
        Err(ServiceError::unavailable(
            "the user was changed during the login; log in again",
        ))
    }

    /// For root, and for a user about itself.
    pub async fn external_users(
        &self,
        caller: &Caller,
        request: v1::ExternalUsersRequest,
    ) -> Result<v1::ExternalUsersResponse, ServiceError> {
        let wanted = request.user;
        let (_, identity) = self.admit_user(caller).await?;
        let is_own = !wanted.is_empty() && identity.name() == Some(wanted.as_str());
        let state = self.read_auth(caller, |_| is_own).await?;
        let mut users = Vec::new();
        for (name, user, kind) in state.external_users() {
            let is_listed = wanted.is_empty() && !matches!(kind, External::Person { .. });
            if !is_listed && name != wanted {
                continue;
            }
            let (service_account, groups) = match kind {
                External::Group => (None, Vec::new()),
                External::Person { groups, .. } => (None, groups),
                External::ServiceAccount { account, .. } => (Some(account.to_owned()), Vec::new()),
            };
            users.push(v1::ExternalUser {
                name: name.to_owned(),
                roles: user.roles().to_vec(),
                service_account,
                groups: groups.into_iter().map(str::to_owned).collect(),
            });
        }
        Ok(v1::ExternalUsersResponse { users })
    }

    fn oidc(&self) -> Result<&Oidc, ServiceError> {
        let oidc = self.auth().oidc().ok_or_else(|| {
            ServiceError::failed_precondition("this member has no single sign-on; start it with --oidc-issuer and --oidc-client-id")
        })?;
        if !self.auth().is_enabled() {
            return Err(denied(AuthError::NotEnabled));
        }
        Ok(oidc)
    }
}

/// If a change revokes a role that the user has through groups, the explanation of that.
pub(super) fn inherited_role(state: &AuthState, change: &Change) -> Option<String> {
    let Change::RevokeRole(grant) = change else {
        return None;
    };
    let (user, role) = (&grant.user, &grant.role);
    let group = state.group_giving(user, role)?;
    Some(format!(
        "user {user:?} has the role {role:?} through its group {group:?}; remove the person from the group at the \
         provider, or take the role from the whole group with 'quorate sso unmap'"
    ))
}
