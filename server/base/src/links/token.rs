//! The string that `quorate link export` prints and `quorate link import` takes.
//!
//! `quorate-link-DATA`, where DATA is URL-safe Base64 of a `LinkToken` and a checksum.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;
use quorate_proto::v1::{LinkImport, LinkToken};
use quorate_tls::Connector;
use quorate_types::{Error, ErrorCode};

use crate::address;
use crate::authority::sha256;

pub const PREFIX: &str = "quorate-link-";
/// The most addresses of a home cluster that are used.
pub const MAX_ADDRESSES: usize = 64;
const CHECKSUM_BYTES: usize = 4;

pub fn encode(token: &LinkToken) -> String {
    let mut data = token.encode_to_vec();
    data.extend_from_slice(&sha256(&data)[..CHECKSUM_BYTES]);
    format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(data))
}

/// Ignores white space, with which terminals and mail break long lines, and quotes.
///
/// # Errors
/// `InvalidArgument`, without any of the text.
pub fn parse(text: &str) -> Result<LinkToken, Error> {
    let text: String = text.split_whitespace().collect();
    let read = || {
        let text = text.trim_matches(['"', '\'']).strip_prefix(PREFIX)?;
        let data = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (data, sum) = data.split_last_chunk::<CHECKSUM_BYTES>()?;
        let token = LinkToken::decode(data).ok()?;
        let has_addresses = (1..=MAX_ADDRESSES).contains(&token.addresses.len());
        (sha256(data).starts_with(sum) && has_addresses).then_some(token)
    };
    read().ok_or_else(|| {
        let why = format!(
            "the link token is incomplete or mistyped; copy the whole output of 'quorate link export', which starts \
             with {PREFIX}"
        );
        Error::new(ErrorCode::InvalidArgument, why)
    })
}

/// Whether the link uses TLS. It then does so for every address, also for one that it learns later.
pub fn uses_tls(token: &LinkToken) -> bool {
    let has_ca = !token.ca_pin.is_empty() || !token.ca_pem.is_empty();
    has_ca || token.addresses.iter().any(|one| address::is_tls(one))
}

/// The TLS settings of an import, apart from its token's pin.
///
/// # Errors
/// `InvalidArgument` for an unusable CA or client certificate.
pub fn connector(import: &LinkImport) -> Result<Connector, Error> {
    let mut connector = Connector::default();
    if let Some(token) = import.token.as_ref().filter(|it| !it.ca_pem.is_empty()) {
        connector = connector.with_ca_pem(&token.ca_pem)?;
    }
    match &*import.client_identity {
        [] => Ok(connector),
        pem => connector.with_identity_pem(pem, pem),
    }
}
