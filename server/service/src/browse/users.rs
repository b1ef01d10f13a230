//! Pages of users and roles, for root. The changes are those of `auth.rs` and `access.rs`.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_auth::{AuthError, AuthState, External, ROOT};
use quorate_server_base::role_json::Role;
use quorate_server_base::service_error::{ServiceError, denied};
use serde::Serialize;
use utoipa::ToSchema;

use super::is_stale;
use crate::access::role_rights;
use crate::{Caller, Service};

/// Selects a page of names.
pub struct NameSearch {
    /// A part of the name, in any case.
    pub search: String,
    /// The last name of the previous page.
    pub after: String,
    pub limit: usize,
}

/// A page of users.
#[derive(Serialize, ToSchema)]
pub struct UserPage {
    /// Ordered by name.
    users: Vec<User>,
    #[serde(flatten)]
    page: NamePage,
}

/// A page of roles.
#[derive(Serialize, ToSchema)]
pub struct RolePage {
    /// Ordered by name. `root` is listed even if it was never added, since users can have it.
    roles: Vec<RoleSummary>,
    #[serde(flatten)]
    page: NamePage,
}

/// The position of a page of users or roles.
#[derive(Serialize, ToSchema)]
struct NamePage {
    /// Pass it as `after` for the next page; null on the last.
    #[schema(required)]
    next: Option<String>,
    /// The number of matches on all pages.
    total: usize,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A user.
#[derive(Serialize, ToSchema)]
pub struct User {
    name: String,
    /// Ordered by name.
    roles: Vec<String>,
    /// Without one, and without `external`, the user can log in only with a client certificate.
    has_password: bool,
    /// Absent unless another system vouches for the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    external: Option<ExternalUser>,
}

/// How a user of another system logs in.
#[derive(Serialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum ExternalUser {
    /// A group of the identity provider, which holds roles for its members and does not log in.
    Group,
    /// A person who logs in by single sign-on. `roles` includes those of these groups.
    Person { groups: Vec<String> },
    /// With the token of this Kubernetes service account, which is `NAMESPACE/NAME`.
    ServiceAccount { account: String },
}

/// A role in numbers.
#[derive(Serialize, ToSchema)]
struct RoleSummary {
    name: String,
    /// The number of users who have it.
    users: usize,
    /// The number of its permissions on keys.
    keys: usize,
    /// The number of its permissions on services.
    services: usize,
}

impl NameSearch {
    /// `names` are in ascending order.
    fn select<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
        stale: bool,
    ) -> (Vec<&'a str>, NamePage) {
        let search = self.search.trim().to_lowercase();
        let mut found = Vec::from_iter(names.filter(|name| name.to_lowercase().contains(&search)));
        let total = found.len();
        found.retain(|name| *name > self.after.as_str());
        let has_more = found.len() > self.limit;
        found.truncate(self.limit);
        let next = found
            .last()
            .filter(|_| has_more)
            .map(|name| (*name).to_owned());
        (found, NamePage { next, total, stale })
    }
}

impl Service {
    /// With a `role` that is not empty, only the users who have it.
    pub async fn list_users(
        &self,
        caller: &Caller,
        search: &NameSearch,
        role: &str,
    ) -> Result<UserPage, ServiceError> {
        let (state, stale) = self.browse_auth(caller).await?;
        let has_role = |name: &&str| {
            role.is_empty() || state.user(name).is_some_and(|user| user.has_role(role))
        };
        let (names, page) = search.select(state.user_names().filter(has_role), stale);
        let users = names
            .into_iter()
            .filter_map(|name| user(&state, name))
            .collect();
        Ok(UserPage { users, page })
    }

    pub async fn get_user(&self, caller: &Caller, name: &str) -> Result<User, ServiceError> {
        let (state, _) = self.browse_auth(caller).await?;
        user(&state, name).ok_or_else(|| denied(AuthError::UserNotFound))
    }

    pub async fn list_roles(
        &self,
        caller: &Caller,
        search: &NameSearch,
    ) -> Result<RolePage, ServiceError> {
        let (state, stale) = self.browse_auth(caller).await?;
        let mut all = Vec::from_iter(state.role_names());
        if let Err(place) = all.binary_search(&ROOT) {
            all.insert(place, ROOT);
        }
        let (names, page) = search.select(all.into_iter(), stale);
        let mut holders = HashMap::<&str, usize>::new();
        for user in state.user_names().filter_map(|name| state.user(name)) {
            for role in user.roles() {
                *holders.entry(role).or_default() += 1;
            }
        }
        let roles = names.into_iter().map(|name| RoleSummary {
            name: name.to_owned(),
            users: holders.get(name).copied().unwrap_or_default(),
            keys: state.role(name).map_or(0, |role| role.keys().len()),
            services: state.role(name).map_or(0, |role| role.services().len()),
        });
        let roles = roles.collect();
        Ok(RolePage { roles, page })
    }

    pub async fn get_role(&self, caller: &Caller, name: &str) -> Result<Role, ServiceError> {
        let (state, _) = self.browse_auth(caller).await?;
        if state.role(name).is_none() && name != ROOT {
            return Err(denied(AuthError::RoleNotFound));
        }
        Ok(Role::from(&role_rights(&state, name)))
    }

    /// The users and roles, and whether they may be out of date.
    async fn browse_auth(&self, caller: &Caller) -> Result<(Arc<AuthState>, bool), ServiceError> {
        let (member, identity) = self.admit_if(caller, |rights| rights.is_root()).await?;
        let stale = is_stale(caller, member).await?;
        let state = self.auth().state();
        self.auth()
            .recheck(&identity, |rights| rights.is_root())
            .map_err(denied)?;
        Ok((state, stale))
    }
}

fn user(state: &AuthState, name: &str) -> Option<User> {
    state.user(name).map(|user| User {
        name: name.to_owned(),
        roles: user.roles().to_vec(),
        has_password: user.has_password(),
        external: user.external().map(|external| match external {
            External::Group => ExternalUser::Group,
            External::Person { groups, .. } => ExternalUser::Person {
                groups: groups.into_iter().map(str::to_owned).collect(),
            },
            External::ServiceAccount { account, .. } => ExternalUser::ServiceAccount {
                account: account.to_owned(),
            },
        }),
    })
}
