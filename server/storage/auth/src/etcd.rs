//! Converts users and roles from and to the records in etcd's database.

use prost::Message;
use quorate_proto::authpb::{self, UserAddOptions};
use quorate_proto::log::{AuthRole, AuthSettings, AuthUser, Document};

use crate::AuthState;
use crate::state::{FIRST_REVISION, ROLES, SETTINGS, USERS};

/// Users and roles as etcd stores them. It has no place for rights on services, or for a token key.
#[derive(Default)]
pub struct EtcdAuth {
    /// Whether requests need a user.
    pub enabled: bool,
    /// The auth revision.
    pub revision: u64,
    /// Ordered by name.
    pub users: Vec<authpb::User>,
    /// Ordered by name.
    pub roles: Vec<authpb::Role>,
}

impl AuthState {
    /// The part that etcd understands.
    #[must_use]
    pub fn to_etcd(&self) -> EtcdAuth {
        let users = self.users.iter().map(|(name, user)| authpb::User {
            name: name.clone().into(),
            password: user.password_hash().into(),
            roles: user.stored.roles.clone(),
            options: Some(UserAddOptions {
                no_password: user.password_hash().is_empty(),
            }),
        });
        let roles = self.roles.iter().map(|(name, role)| authpb::Role {
            name: name.clone().into(),
            key_permission: role.keys().to_vec(),
        });
        EtcdAuth {
            enabled: self.is_enabled(),
            revision: self.revision,
            users: users.collect(),
            roles: roles.collect(),
        }
    }

    /// The catalog documents for etcd's users and roles. `self` is the state that was exported to that etcd, or the
    /// default one. It adds what etcd does not store, to the users and roles that still exist.
    ///
    /// `token_key` is used if authentication is enabled and `self` has no key.
    ///
    /// # Errors
    /// A name that is not UTF-8.
    pub fn documents_for(
        &self,
        etcd: EtcdAuth,
        token_key: &[u8],
    ) -> Result<Vec<Document>, Vec<u8>> {
        let is_empty = !etcd.enabled && etcd.users.is_empty() && etcd.roles.is_empty();
        if is_empty && etcd.revision <= FIRST_REVISION {
            return Ok(Vec::new());
        }
        let revision = etcd.revision.max(FIRST_REVISION + 1);
        let token_key = self.token_key().unwrap_or(token_key);
        let settings = AuthSettings {
            revision,
            token_key: if etcd.enabled { token_key } else { &[] }.to_vec(),
        };
        let mut documents = vec![document(SETTINGS, "", &settings)];
        for user in etcd.users {
            let name = String::from_utf8(user.name).map_err(|error| error.into_bytes())?;
            // etcd 3.4 stores a password for such a user, but never accepts it.
            let password_hash = match user.options {
                Some(UserAddOptions { no_password: true }) => String::new(),
                _ => String::from_utf8_lossy(&user.password).into_owned(),
            };
            let known = self.user(&name);
            let known = known.filter(|known| known.password_hash() == password_hash);
            let mut roles = user.roles;
            roles.sort();
            roles.dedup();
            let user = AuthUser {
                password_hash,
                generation: known.map_or(revision, |known| known.generation()),
                roles,
                created: known.map_or(revision, |known| known.created()),
            };
            documents.push(document(USERS, &name, &user));
        }
        for role in etcd.roles {
            let name = String::from_utf8(role.name).map_err(|error| error.into_bytes())?;
            let mut keys = role.key_permission;
            keys.sort_by(|one, other| one.key.cmp(&other.key));
            let services = self.role(&name).map(|known| known.services().to_vec());
            let services = services.unwrap_or_default();
            documents.push(document(ROLES, &name, &AuthRole { keys, services }));
        }
        Ok(documents)
    }
}

fn document(directory: &str, name: &str, content: &impl Message) -> Document {
    Document {
        name: format!("{directory}{name}"),
        content: content.encode_to_vec(),
    }
}
