//! Users that another system vouches for, and the groups through which people get their roles.
//!
//! Such a user's credential is stored in the place of a password hash, under a scheme of its own, as in LDAP's
//! pass-through authentication. So a new credential ends tokens and streams as a new password does, and every snapshot
//! format carries it. A release that does not know the schemes, or etcd, accepts no password for such a user.

use quorate_proto::log::UserPassword;
use quorate_types::{Error, ErrorCode};

use crate::{AuthState, Change, User};

/// The start of the user name of a person who logs in by single sign-on.
pub const PERSON_PREFIX: &str = "sso:";
/// The start of the user name under which a group holds its roles.
pub const GROUP_PREFIX: &str = "sso-group:";
/// The most users that single sign-on adds. The rest of [`MAX_USERS`](crate::MAX_USERS) is left for root to add.
pub const MAX_PEOPLE: usize = 5_000;
/// The most mapped groups of one person.
pub const MAX_GROUPS_PER_PERSON: usize = 100;

/// Maximum number of groups that an error message lists.
const MAX_GROUPS_SHOWN: usize = 5;

const GROUP: &str = "$group$";
const PERSON: &str = "$oidc$";
const SERVICE_ACCOUNT: &str = "$kubernetes$";

/// A credential that is not a password. A `salt` is random, so that the token key alone makes no token for its user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum External<'a> {
    /// Holds roles for its members, and cannot log in.
    Group,
    /// Logs in by OpenID Connect.
    Person {
        /// Has no `$`.
        salt: &'a str,
        /// A digest of the issuer and of its ID for the person.
        subject: &'a str,
        /// The person's mapped groups at the last login, in ascending order and without [`GROUP_PREFIX`].
        groups: Vec<&'a str>,
    },
    /// Logs in with the token of a Kubernetes service account.
    ServiceAccount {
        /// Has no `$`.
        salt: &'a str,
        /// `NAMESPACE/NAME`.
        account: &'a str,
    },
}

impl<'a> External<'a> {
    /// `None` for a bcrypt hash, and for no password.
    #[must_use]
    pub fn decode(stored: &'a str) -> Option<Self> {
        if let Some(rest) = stored.strip_prefix(PERSON) {
            let mut lines = rest.split('\n');
            let (salt, subject) = lines.next()?.split_once('$')?;
            let groups = lines.collect();
            return Some(Self::Person {
                salt,
                subject,
                groups,
            });
        }
        if let Some(rest) = stored.strip_prefix(SERVICE_ACCOUNT) {
            let (salt, account) = rest.split_once('$')?;
            return Some(Self::ServiceAccount { salt, account });
        }
        (stored == GROUP).then_some(Self::Group)
    }

    /// The stored form. No user name has a line break, so no mapped group has.
    #[must_use]
    pub fn encode(&self) -> String {
        match self {
            Self::Group => GROUP.to_owned(),
            Self::Person {
                salt,
                subject,
                groups,
            } => groups
                .iter()
                .fold(format!("{PERSON}{salt}${subject}"), |text, group| {
                    text + "\n" + group
                }),
            Self::ServiceAccount { salt, account } => format!("{SERVICE_ACCOUNT}{salt}${account}"),
        }
    }

    /// The credential that a change sets.
    #[must_use]
    pub fn set_by(change: &'a Change) -> Option<Self> {
        match change {
            Change::AddUser(new) | Change::ChangePassword(new) => Self::decode(&new.password_hash),
            _ => None,
        }
    }
}

/// A person, as a verified ID token describes it.
#[derive(Clone, Debug)]
pub struct Person {
    /// Starts with [`PERSON_PREFIX`].
    pub user: String,
    /// A digest of the issuer and of its ID for the person, as in [`External::Person`].
    pub subject: String,
    /// All of the person's groups.
    pub groups: Vec<String>,
    /// Set if `groups` is empty only because the provider has not supplied them. It ends with the next step.
    pub why_groups_are_unknown: Option<String>,
}

impl AuthState {
    /// The change that must be applied before a person is admitted; `None` if its user is up to date and has a role.
    ///
    /// # Errors
    /// The name is another user's, the person has no role, or a limit is reached.
    pub fn sign_in(&self, person: &Person, new_salt: &str) -> Result<Option<Change>, Error> {
        let Person { user, subject, .. } = person;
        let all = person.groups.iter().map(String::as_str);
        let mut groups = Vec::from_iter(all.filter(|name| self.group(name).is_some()));
        groups.sort_unstable();
        groups.dedup();
        if groups.len() > MAX_GROUPS_PER_PERSON {
            let why = format!(
                "user {user:?} is in more than {MAX_GROUPS_PER_PERSON} mapped groups; delete some with 'quorate user delete'"
            );
            return Err(Error::new(ErrorCode::ResourceExhausted, why));
        }
        let denied = |why: String| Err(Error::new(ErrorCode::PermissionDenied, why));
        // Stored groups never admit a person. One who needs them is rejected, and keeps them and its sessions.
        if let Some(why) = &person.why_groups_are_unknown
            && self
                .user(user)
                .is_none_or(|known| known.stored.roles.is_empty())
        {
            return denied(format!("the groups of user {user:?} are unknown: {why}"));
        }
        let no_role = || {
            denied(format!(
                "user {user:?} has no role: {}",
                unmapped(&person.groups)
            ))
        };
        let credential = |salt: &str| UserPassword {
            user: user.clone(),
            password_hash: External::Person {
                salt,
                subject,
                groups: groups.clone(),
            }
            .encode(),
        };
        let Some(existing) = self.user(user) else {
            if self.group_roles(&groups).next().is_none() {
                return no_role();
            }
            if self.users.values().filter(|one| one.is_person()).count() >= MAX_PEOPLE {
                let why = format!(
                    "single sign-on has added {MAX_PEOPLE} users, the limit; delete some with 'quorate user delete'"
                );
                return Err(Error::new(ErrorCode::ResourceExhausted, why));
            }
            return Ok(Some(Change::AddUser(credential(new_salt))));
        };
        match existing.external() {
            Some(External::Person {
                salt,
                subject: known,
                groups: before,
            }) if known == subject => {
                if before != groups {
                    Ok(Some(Change::ChangePassword(credential(salt))))
                } else if existing.roles().is_empty() {
                    no_role()
                } else {
                    Ok(None)
                }
            }
            None if awaits_person(user, existing.password_hash()) => {
                if existing.roles().is_empty() && self.group_roles(&groups).next().is_none() {
                    return no_role();
                }
                Ok(Some(Change::ChangePassword(credential(new_salt))))
            }
            other => {
                let owner = match other {
                    Some(External::Person { .. }) => "another issuer or subject logged in first",
                    _ => "it has a password or a service account",
                };
                denied(format!(
                    "the user {user:?} exists and is not this person's: {owner}; an administrator can delete it with 'quorate user delete'"
                ))
            }
        }
    }

    /// The first group through which a user has a role.
    #[must_use]
    pub fn group_giving(&self, user: &str, role: &str) -> Option<&str> {
        let External::Person { groups, .. } = self.user(user)?.external()? else {
            return None;
        };
        let mut groups = groups.into_iter();
        groups.find(|name| self.group(name).is_some_and(|group| group.has_role(role)))
    }

    /// The users that have an external credential, in ascending order.
    pub fn external_users(&self) -> impl Iterator<Item = (&str, &User, External<'_>)> {
        let users = self.users.iter();
        users.filter_map(|(name, user)| Some((name.as_str(), user, user.external()?)))
    }

    fn group(&self, name: &str) -> Option<&User> {
        let user = self.user(&format!("{GROUP_PREFIX}{name}"));
        user.filter(|user| user.is_group())
    }

    fn group_roles<'a>(&'a self, groups: &'a [&str]) -> impl Iterator<Item = &'a String> {
        let groups = groups.iter().filter_map(|name| self.group(name));
        groups.flat_map(User::roles)
    }

    /// Gives a person the roles that its groups have now.
    pub(crate) fn with_group_roles(&self, mut user: User) -> User {
        if let Some(External::Person { groups, .. }) = user.external() {
            let inherited = self.group_roles(&groups);
            let mut roles = Vec::from_iter(user.stored.roles.iter().chain(inherited).cloned());
            roles.sort_unstable();
            roles.dedup();
            user.all_roles = Some(roles);
        }
        user
    }

    /// After a change of any group.
    pub(crate) fn update_group_roles(&mut self) {
        let users = self.users.clone();
        for (name, person) in users.iter().filter(|(_, user)| user.is_person()) {
            let updated = self.with_group_roles(person.clone());
            if updated != *person {
                self.users.insert_mut(name.clone(), updated);
            }
        }
    }
}

/// Whether root has added this user for a person who has not logged in yet.
pub(crate) fn awaits_person(name: &str, stored: &str) -> bool {
    name.starts_with(PERSON_PREFIX) && stored.is_empty()
}

/// Why these groups of a person give no role, and the fix.
fn unmapped(groups: &[String]) -> String {
    if groups.is_empty() {
        return "the provider reports no groups; ask an administrator to add you to one, or to check the server's \
                --oidc-scopes and --oidc-groups-claim"
            .to_owned();
    }
    let first = groups.iter().take(MAX_GROUPS_SHOWN);
    let shown = Vec::from_iter(first.map(|name| format!("{name:.100}")));
    let more = match groups.len() - shown.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    format!(
        "no role is mapped to its groups, {shown:?}{more}; ask an administrator to run 'quorate sso map GROUP ROLE'"
    )
}

impl User {
    /// `None` for a user with a password or with only certificates.
    #[must_use]
    pub fn external(&self) -> Option<External<'_>> {
        External::decode(self.password_hash())
    }

    pub(crate) fn is_group(&self) -> bool {
        self.password_hash() == GROUP
    }

    fn is_person(&self) -> bool {
        self.password_hash().starts_with(PERSON)
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::log::UserRole;

    use super::*;
    use crate::AuthError;

    fn password(user: &str, stored: &str) -> UserPassword {
        UserPassword {
            user: user.to_owned(),
            password_hash: stored.to_owned(),
        }
    }

    fn person(name: &str, groups: &[&str]) -> Person {
        Person {
            why_groups_are_unknown: None,
            user: format!("{PERSON_PREFIX}{name}"),
            subject: name.to_owned(),
            groups: groups.iter().map(|&group| group.to_owned()).collect(),
        }
    }

    fn after(state: &AuthState, changes: impl IntoIterator<Item = Change>) -> AuthState {
        let apply = |state: AuthState, change| state.apply(change).unwrap().0;
        changes.into_iter().fold(state.clone(), apply)
    }

    /// The groups `a` and `b` have the role `root`.
    fn mapped() -> AuthState {
        let changes = ["sso-group:a", "sso-group:b"].map(|group| {
            let (user, role) = (group.to_owned(), crate::ROOT.to_owned());
            [
                Change::AddUser(password(group, GROUP)),
                Change::GrantRole(UserRole { user, role }),
            ]
        });
        after(&AuthState::default(), changes.into_iter().flatten())
    }

    #[test]
    fn a_login_in_flight_does_not_take_over_a_user_that_was_replaced() {
        let state = mapped();
        let state = after(&state, state.sign_in(&person("ann", &["a"]), "s").unwrap());
        let update = state.sign_in(&person("ann", &["b"]), "s").unwrap().unwrap();
        for stored in ["hash", "$oidc$s$bob\na"] {
            let replace = [
                Change::DeleteUser("sso:ann".to_owned()),
                Change::AddUser(password("sso:ann", stored)),
            ];
            let rejected = after(&state, replace).apply(update.clone()).unwrap_err();
            assert_eq!(rejected, AuthError::UserExists);
        }
        // A concurrent login with the same groups leaves the first one's token valid.
        let updated = after(&state, [update.clone()]);
        assert_eq!(after(&updated, [update]), updated);
    }

    #[test]
    fn logins_add_a_bounded_number_of_users() {
        let add = |number| Change::AddUser(password(&format!("sso:{number}"), "$oidc$s$x\na"));
        let nearly = after(&mapped(), (1..MAX_PEOPLE).map(add));
        let (ann, bob) = (person("ann", &["a"]), person("bob", &["a"]));
        let full = after(&nearly, nearly.sign_in(&ann, "s").unwrap());
        assert!(full.sign_in(&ann, "s").unwrap().is_none());
        let rejected = full.sign_in(&bob, "s").unwrap_err();
        assert_eq!(rejected.code(), ErrorCode::ResourceExhausted);
    }
}
