//! The kinds of values that TLS settings have.

use std::str::FromStr;

use quorate_types::input;

/// One of `--allow-plaintext`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum PortKind {
    /// The addresses of --listen-client
    Client,
    /// The addresses of --listen-peer
    Peer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum TlsVersion {
    #[value(name = "TLS1.2", aliases = ["1.2", "TLSv1.2"])]
    Tls12,
    #[value(name = "TLS1.3", aliases = ["1.3", "TLSv1.3"])]
    Tls13,
}

/// A cipher suite, by the name that IANA and Go have for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CipherSuite {
    Tls12(rustls::CipherSuite),
    /// A TLS 1.3 suite. These are always enabled.
    Tls13,
    /// A suite that etcd accepts, but that uses CBC or RC4, or lacks forward secrecy.
    Obsolete(String),
}

impl FromStr for CipherSuite {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut name = input::trim(text).to_uppercase();
        // Go's older spelling.
        if name.ends_with("_POLY1305") {
            name += "_SHA256";
        }
        let mut supported = Vec::new();
        for suite in &quorate_tls::provider().cipher_suites {
            let known = suite.suite().as_str().unwrap_or_default();
            match suite.tls13() {
                Some(_) if name == known.replace("TLS13_", "TLS_") => return Ok(Self::Tls13),
                Some(_) => {}
                None if name == known => return Ok(Self::Tls12(suite.suite())),
                None => supported.push(known),
            }
        }
        let is_obsolete = ["TLS_RSA_WITH_", "_CBC_", "_RC4_"]
            .iter()
            .any(|part| name.contains(part));
        if name.starts_with("TLS_") && is_obsolete {
            return Ok(Self::Obsolete(name));
        }
        Err(format!("expected one of {}", supported.join(", ")))
    }
}
