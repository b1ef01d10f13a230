//! Finds a cluster's CA by the pin in a token.
//!
//! The CA is fetched over a connection that cannot be verified yet, so no secret may be sent on that one.

use quorate_proto::v1::TrustBundleRequest;
use quorate_proto::v1::certificates_client::CertificatesClient;
use quorate_tls::Connector;
use tonic::Code;

use super::certificate::{self, Fields};
use super::{MEMBER_URI_PREFIX, succession};
use crate::dial::dial;

/// Whether a pin also stands for the CAs that have replaced its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Successors {
    Trusted,
    Untrusted,
}

/// Makes `base` accept only members with a certificate of the pinned CA; `None` if the server has another CA.
///
/// # Errors
/// Why the server has not responded, as a clause.
pub async fn connector(
    base: Connector,
    address: &str,
    pin: &[u8],
    successors: Successors,
) -> Result<Option<Connector>, String> {
    let unverified = base.without_verification();
    let channel = dial(address, Some(&unverified), |endpoint| endpoint).await?;
    let mut stranger = CertificatesClient::new(channel);
    let bundle = match stranger.trust_bundle(TrustBundleRequest {}).await {
        Ok(bundle) => bundle.into_inner(),
        Err(status)
            if matches!(
                status.code(),
                Code::FailedPrecondition | Code::Unimplemented
            ) =>
        {
            return Ok(None);
        }
        Err(status) => return Err(status.message().to_owned()),
    };
    let successions = match successors {
        Successors::Trusted => &bundle.successions[..],
        Successors::Untrusted => &[],
    };
    let is_trusted = |ca: Fields| succession::leads(successions, pin, &ca.pin);
    let ca = bundle.certificates.get(bundle.signer as usize);
    let ca = ca.filter(|der| Fields::of(der).is_ok_and(is_trusted));
    let pinned = ca.and_then(|ca| {
        unverified
            .with_ca_pem(certificate::pem([ca]).as_bytes())
            .ok()
    });
    Ok(pinned.map(|pinned| pinned.with_server_uri_prefix(MEMBER_URI_PREFIX)))
}
