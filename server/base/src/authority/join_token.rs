//! The string that `quorate token create` prints and `--join` takes.
//!
//! `quorate-join-ID-DATA`, where DATA is URL-safe Base64 of the secret, the CA's pin, the cluster ID, the role and the
//! addresses, and a checksum. The checksum only catches mistakes in copying, before any connection is made.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use secrecy::{ExposeSecret as _, SecretSlice};

use super::sha256;

const PREFIX: &str = "quorate-join-";
const CHECKSUM_BYTES: usize = 4;

/// Everything that a server needs to join a secure cluster.
#[derive(Debug)]
pub struct JoinToken {
    pub id: String,
    /// [`SECRET_BYTES`](Self::SECRET_BYTES) long.
    pub secret: SecretSlice<u8>,
    /// SHA-256 of the CA's public key.
    pub pin: Vec<u8>,
    pub cluster_id: u64,
    /// A value of `--role`.
    pub role: String,
    /// Client addresses of members.
    pub addresses: Vec<String>,
}

impl JoinToken {
    pub const SECRET_BYTES: usize = 16;
    /// The role of a token for edge nodes.
    pub const EDGE: &str = "edge";

    /// Whether text is meant as a token, even a damaged one, and so must never be shown. An address has a colon.
    pub fn resembles(text: &str) -> bool {
        !text.contains(':') && (text.contains(PREFIX) || (text.len() > 64 && !text.contains('.')))
    }

    /// A word of an error message, without the secret if it quotes a token that was given in the wrong place.
    pub(crate) fn hidden_in(word: &str) -> String {
        let is_data = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        let hide = |part: &str| match part.trim_start_matches(is_data) {
            after if part.len() - after.len() > 64 => format!("{PREFIX}...{after}"),
            _ => format!("{PREFIX}{part}"),
        };
        let mut parts = word.split(PREFIX);
        let before = parts.next().unwrap_or_default().to_owned();
        parts.fold(before, |all, part| all + &hide(part))
    }

    /// The ID in what is either an ID or a whole token.
    pub fn id_in(text: &str) -> &str {
        let rest = text.trim().trim_start_matches(PREFIX);
        rest.split('-').next().unwrap_or_default()
    }

    pub fn encode(&self) -> String {
        let text = format!("{} {}", self.role, self.addresses.join(" "));
        let (secret, cluster) = (self.secret.expose_secret(), self.cluster_id.to_be_bytes());
        let mut data = [secret, &self.pin, &cluster, text.as_bytes()].concat();
        data.extend(checksum(&self.id, &data));
        format!("{PREFIX}{}-{}", self.id, URL_SAFE_NO_PAD.encode(data))
    }

    /// Ignores white space, with which terminals and mail break long lines, and quotes.
    ///
    /// # Errors
    /// One sentence, without any of the text.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text: String = text.split_whitespace().collect();
        let read = || {
            let text = text.trim_matches(['"', '\'']).strip_prefix(PREFIX)?;
            let (id, data) = text.split_once('-')?;
            let data = URL_SAFE_NO_PAD.decode(data).ok()?;
            let (data, sum) = data.split_last_chunk::<CHECKSUM_BYTES>()?;
            if checksum(id, data) != sum {
                return None;
            }
            let (secret, data) = data.split_at_checked(Self::SECRET_BYTES)?;
            let (pin, data) = data.split_at_checked(32)?;
            let (cluster, data) = data.split_first_chunk()?;
            let (role, addresses) = str::from_utf8(data).ok()?.split_once(' ')?;
            Some(Self {
                id: id.to_owned(),
                secret: secret.to_vec().into(),
                pin: pin.to_vec(),
                cluster_id: u64::from_be_bytes(*cluster),
                role: role.to_owned(),
                addresses: addresses.split(' ').map(str::to_owned).collect(),
            })
        };
        read().ok_or_else(|| {
            format!(
                "the join token is incomplete or mistyped; copy the whole output of 'quorate token create', which \
                 starts with {PREFIX}"
            )
        })
    }
}

fn checksum(id: &str, data: &[u8]) -> Vec<u8> {
    sha256(&[id.as_bytes(), data].concat())[..CHECKSUM_BYTES].to_vec()
}
