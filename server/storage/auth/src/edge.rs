//! The copy of the users and roles that an edge node gets, without secrets.

use prost::Message as _;
use quorate_proto::log::{AuthSettings, AuthUser};

use crate::External;
use crate::state::{SETTINGS, USERS};

/// The role whose users may connect as edge nodes.
pub const EDGE_ROLE: &str = "quorate-edge";

/// A document of the users and roles without its secrets. It grants the same rights, but proves no password or token.
/// `digest` replaces the token key, so that the copy still changes with it.
#[must_use]
pub fn without_secrets(name: &str, content: Vec<u8>, digest: fn(&[u8]) -> Vec<u8>) -> Vec<u8> {
    if name == SETTINGS {
        let mut settings = AuthSettings::decode(&*content).unwrap_or_default();
        if !settings.token_key.is_empty() {
            settings.token_key = digest(&settings.token_key);
        }
        return settings.encode_to_vec();
    }
    if !name.starts_with(USERS) {
        return content;
    }
    let mut user = AuthUser::decode(&*content).unwrap_or_default();
    // A person's roles come from its groups.
    user.password_hash = match External::decode(&user.password_hash) {
        Some(External::Group) => External::Group.encode(),
        Some(External::Person { groups, .. }) => {
            let (salt, subject) = ("", "");
            External::Person {
                salt,
                subject,
                groups,
            }
            .encode()
        }
        Some(External::ServiceAccount { .. }) | None => String::new(),
    };
    user.encode_to_vec()
}
