//! Names the cause and the fix of a TLS failure, for the side that connects.

use std::error::Error;
use std::sync::Arc;
use std::{fmt, io};

use rustls::{AlertDescription, CertificateError, ExtendedKeyPurpose, InvalidMessage, OtherError};

/// How a server's response to a plaintext request on a TLS port begins.
pub const TLS_REQUIRED: &str = "this port requires TLS";

/// How every other explanation begins. h2 and tonic keep only the text of an error, so this is how it is found again.
pub(crate) const PREFIX: &str = "TLS: ";

/// Names of a certificate that a message lists.
const MAX_NAMES: usize = 10;

/// The cause and the fix of a TLS failure anywhere in an error's chain of sources, as one line; `None` if the error
/// has another cause.
#[must_use]
pub fn explain(error: &(dyn Error + 'static)) -> Option<String> {
    let mut chain = std::iter::successors(Some(error), |&error| {
        // An io::Error's source is that of the error inside it, which would be skipped.
        match error
            .downcast_ref::<io::Error>()
            .and_then(io::Error::get_ref)
        {
            Some(inner) => Some(inner as &(dyn Error + 'static)),
            None => error.source(),
        }
    });
    chain.find_map(|error| {
        if let Some(error) = error.downcast_ref::<rustls::Error>() {
            return Some(format!("{PREFIX}{}", failure(error)));
        }
        let text = error.to_string();
        if let Some(start) = text.find(PREFIX).or_else(|| text.find(TLS_REQUIRED)) {
            // A Debug representation goes on after the closing quote.
            return text[start..].split('"').next().map(str::to_owned);
        }
        // What h2 makes of the alert with which other servers respond to plaintext.
        text.contains("frame with invalid size").then(|| {
            "the server does not speak gRPC in plaintext; if it uses TLS, connect with https:// and its CA".to_owned()
        })
    })
}

fn failure(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(error) => {
            format!("the server's certificate {}", certificate_defect(error))
        }
        rustls::Error::AlertReceived(alert) => rejection(*alert),
        rustls::Error::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion,
        ) => "the server responded in plaintext, so this port does not use TLS; connect with http:// and without TLS \
              options, or give the server a certificate"
            .to_owned(),
        rustls::Error::PeerIncompatible(_) => NOTHING_IN_COMMON.to_owned(),
        other => other.to_string(),
    }
}

const NOTHING_IN_COMMON: &str = "the server accepts none of this client's TLS versions or cipher suites; check its \
                                 --tls-min-version, --tls-max-version and --cipher-suites";

fn rejection(alert: AlertDescription) -> String {
    let why = match alert {
        AlertDescription::CertificateRequired => {
            return "the server requires a client certificate; set a certificate and its key"
                .to_owned();
        }
        AlertDescription::ProtocolVersion | AlertDescription::InsufficientSecurity => {
            return NOTHING_IN_COMMON.to_owned();
        }
        AlertDescription::HandshakeFailure => {
            return format!("the server requires a client certificate, or {NOTHING_IN_COMMON}");
        }
        AlertDescription::NoApplicationProtocol => {
            return "the server does not speak this version of HTTP; check the port".to_owned();
        }
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "it does not trust the issuer; use a certificate from a CA that the server trusts"
        }
        AlertDescription::CertificateExpired => {
            "it has expired or is not valid yet; renew it, or correct the clock"
        }
        AlertDescription::CertificateRevoked => "it has been revoked; get a new one",
        AlertDescription::AccessDenied => {
            "its names are not allowed on this port; check that this is the right port, and see the server's log"
        }
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateUnknown => {
            "it is missing or unsuitable; see the server's log"
        }
        other => {
            return format!(
                "the server ended the connection with the alert {other:?}; see its log"
            );
        }
    };
    format!("the server rejected the client certificate: {why}")
}

/// Describes a certificate's defect and its fix, as a phrase such as "is not issued by a trusted CA; ...".
#[must_use]
pub fn certificate_defect(error: &CertificateError) -> String {
    match error {
        CertificateError::UnknownIssuer => {
            "is not issued by a trusted CA; trust the CA that issued it, and put any intermediate CAs after it in its \
             file"
                .to_owned()
        }
        CertificateError::BadSignature => {
            "is not issued by a trusted CA, though one has the issuer's name; trust the CA that issued it".to_owned()
        }
        CertificateError::ExpiredContext { time, not_after } => format!(
            "expired {} ago; renew it, or correct the clock",
            span(time.as_secs().saturating_sub(not_after.as_secs()))
        ),
        CertificateError::NotValidYetContext { time, not_before } => format!(
            "becomes valid only in {}; wait, or correct the clock",
            span(not_before.as_secs().saturating_sub(time.as_secs()))
        ),
        CertificateError::NotValidForNameContext { expected, presented } => {
            let expected = expected.to_str();
            if presented.is_empty() {
                return format!(
                    "has no subject alternative name, and a common name does not count; issue it again for {expected}"
                );
            }
            let names: Vec<_> = presented.iter().take(MAX_NAMES).map(|name| printable(name)).collect();
            format!(
                "is for {}{}, not for {expected}; connect to one of those names, set it as the TLS server name, or \
                 issue the certificate again",
                names.join(", "),
                if presented.len() > MAX_NAMES { " and others" } else { "" },
            )
        }
        CertificateError::InvalidPurposeContext { required, .. } => format!(
            "lacks the extended key usage {}; issue it again with extendedKeyUsage = serverAuth, clientAuth",
            if *required == ExtendedKeyPurpose::ServerAuth { "serverAuth" } else { "clientAuth" }
        ),
        CertificateError::Revoked => "has been revoked; issue a new one".to_owned(),
        CertificateError::ApplicationVerificationFailure => {
            "is not that of a member of the cluster; check the address".to_owned()
        }
        CertificateError::BadEncoding => "cannot be parsed, or one that comes with it; replace it".to_owned(),
        CertificateError::Other(other) if other.0.is::<Defect>() => other.0.to_string(),
        other => format!("is invalid ({other}); issue it again"),
    }
}

/// An error for which rustls has no variant. `why` is a predicate, and the fix.
pub(crate) fn defect(why: impl Into<String>) -> CertificateError {
    CertificateError::Other(OtherError(Arc::new(Defect(why.into()))))
}

#[derive(Debug)]
struct Defect(String);

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Error for Defect {}

/// A name that the other side chose, cut short and made printable.
pub(crate) fn printable(name: &str) -> String {
    let is_kept = |letter: &char| matches!(letter, ' '..='~') && *letter != '"';
    name.chars().filter(is_kept).take(253).collect()
}

fn span(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} minutes", seconds / 60),
        7_200..172_800 => format!("{} hours", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}
