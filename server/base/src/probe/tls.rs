//! The TLS settings of a probe.

use quorate_proto::v1::TlsProbe;
use quorate_tls::Connector;
use quorate_types::Error;

use crate::address;
use crate::service_error::invalid;

/// Maximum size of a probe's CA certificates. The definitions of all persistent instances share one size limit.
const MAX_CA_BYTES: usize = 16 << 10;

/// # Errors
/// `InvalidArgument` if no handshake could use them.
pub(super) fn check(settings: &TlsProbe) -> Result<(), Error> {
    let why = if settings.ca_pem.len() > MAX_CA_BYTES {
        "has over 16 KiB of CAs; give the servers --probe-trusted-ca-file instead"
    } else if settings.ca_pem.contains("PRIVATE KEY") {
        "has a private key among its CAs; send only certificates"
    } else if settings.skip_verify && !settings.ca_pem.is_empty() {
        "has a CA, but skips the verification; remove one of the two"
    } else {
        return connector(settings, &Connector::default(), "localhost:1").map(drop);
    };
    Err(invalid(format!("the probe {why}")))
}

/// The prober's `own` connector, changed as the probe of `address` says.
pub(super) fn connector(
    settings: &TlsProbe,
    own: &Connector,
    address: &str,
) -> Result<Connector, Error> {
    let connector = own
        .clone()
        .with_server_name(match settings.server_name.as_str() {
            "" => address::split(address).0,
            name => name,
        })?;
    match settings.ca_pem.as_bytes() {
        _ if settings.skip_verify => Ok(connector.without_verification()),
        [] => Ok(connector),
        pem => connector.with_ca_pem(pem),
    }
}
