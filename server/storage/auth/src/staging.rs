//! The users of a staging copy, who keep their rights and lose their credentials.

use prost::Message as _;
use quorate_proto::log::{AuthSettings, AuthUser};

use crate::state::{SETTINGS, USERS};
use crate::{External, ROOT};

/// A readable document without the original's token key, passwords and bound service accounts. People keep their
/// single sign-on, which is the identity provider's. An empty `root_hash` leaves root without a password.
#[must_use]
pub fn with_new_credentials(
    name: &str,
    content: Vec<u8>,
    token_key: &[u8],
    root_hash: &str,
) -> Vec<u8> {
    if name == SETTINGS {
        let mut settings = AuthSettings::decode(&*content).unwrap_or_default();
        if !settings.token_key.is_empty() {
            settings.token_key = token_key.to_vec();
        }
        return settings.encode_to_vec();
    }
    let Some(name) = name.strip_prefix(USERS) else {
        return content;
    };
    let mut user = AuthUser::decode(&*content).unwrap_or_default();
    match External::decode(&user.password_hash) {
        _ if name == ROOT => root_hash.clone_into(&mut user.password_hash),
        Some(External::Group | External::Person { .. }) => {}
        Some(External::ServiceAccount { .. }) | None => user.password_hash.clear(),
    }
    user.encode_to_vec()
}
