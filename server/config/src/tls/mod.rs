//! The TLS settings, and which addresses they apply to. The member's `tls` module reads the files and checks the combinations.

mod arguments;
mod values;

use std::path::PathBuf;

use quorate_tls::ClientOptions;

pub(crate) use self::arguments::TlsArguments;
use self::values::PortKind;
pub use self::values::{CipherSuite, TlsVersion};
use super::{Config, ListenAddress, PeerUrl, Transport};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSettings {
    /// The client port's settings, which the metrics addresses also use.
    pub client: PortTls,
    pub peer: PortTls,
    pub min_version: TlsVersion,
    pub max_version: TlsVersion,
    /// Empty: all.
    pub cipher_suites: Vec<CipherSuite>,
    pub strict_certificates: bool,
    pub self_signed_years: u16,
    /// For the probes of persistent instances.
    pub probe: ClientOptions,
}

/// The settings of the client port or the peer port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PortTls {
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    /// A self-signed certificate, if `cert` is not set.
    pub auto: bool,
    /// Makes a certificate mandatory for the other side, unless `cert_optional`.
    pub ca: Option<PathBuf>,
    pub cert_optional: bool,
    /// Whether a connection ends when the other side's certificate expires. etcd checks only at the handshake.
    pub closes_at_expiry: bool,
    /// Requires `ca`. On the client port, the common name is the user.
    pub cert_auth: bool,
    pub crl: Option<PathBuf>,
    pub allowed_cns: Vec<String>,
    pub allowed_hostnames: Vec<String>,
    /// Peers only: both sides need a URI with this prefix, which replaces the checks of host names and addresses.
    pub uri_prefix: Option<String>,
    /// Peers only.
    pub skip_san: bool,
    /// Peers only: the certificate for dialling, if it is not `cert`.
    pub dial_cert: Option<PathBuf>,
    pub dial_key: Option<PathBuf>,
    pub allow_plaintext: bool,
    /// Edge nodes only: replaces `cert`, `key` and `ca`.
    pub issued: Option<Issued>,
    /// Edge nodes only: a connection keeps what its client has signed, to show it to a member.
    pub keeps_proofs: bool,
}

/// Credentials that exist only in memory.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Issued {
    /// The key and the certificate, as PEM text.
    pub identity: String,
    /// The CA certificates, in DER.
    pub trusted: Vec<Vec<u8>>,
}

impl std::fmt::Debug for Issued {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Issued(..)")
    }
}

impl TlsSettings {
    /// Makes `--strict-certificates` hold for every connection, incoming or outgoing.
    pub fn apply_to_process(&self) {
        if self.strict_certificates {
            quorate_tls::legacy::forbid();
        }
    }

    pub(super) fn of(given: TlsArguments) -> Self {
        // As in etcd, an empty path is none.
        let path = |path: Option<PathBuf>| path.filter(|path| !path.as_os_str().is_empty());
        let plaintext = given.allow_plaintext.unwrap_or_default();
        Self {
            client: PortTls {
                cert: path(given.cert_file),
                key: path(given.key_file),
                auto: given.auto_tls.unwrap_or_default(),
                ca: path(given.trusted_ca_file),
                cert_auth: given.client_cert_auth.unwrap_or_default(),
                crl: path(given.client_crl_file),
                allowed_cns: given.client_cert_allowed_cn.unwrap_or_default(),
                allowed_hostnames: given.client_cert_allowed_hostname.unwrap_or_default(),
                allow_plaintext: plaintext.contains(&PortKind::Client),
                ..PortTls::default()
            },
            peer: PortTls {
                cert: path(given.peer_cert_file),
                key: path(given.peer_key_file),
                auto: given.peer_auto_tls.unwrap_or_default(),
                ca: path(given.peer_trusted_ca_file),
                cert_auth: given.peer_client_cert_auth.unwrap_or_default(),
                crl: path(given.peer_crl_file),
                allowed_cns: given.peer_cert_allowed_cn.unwrap_or_default(),
                allowed_hostnames: given.peer_cert_allowed_hostname.unwrap_or_default(),
                skip_san: given.peer_skip_client_san_verification.unwrap_or_default(),
                dial_cert: path(given.peer_client_cert_file),
                dial_key: path(given.peer_client_key_file),
                allow_plaintext: plaintext.contains(&PortKind::Peer),
                ..PortTls::default()
            },
            min_version: given.tls_min_version.unwrap_or(TlsVersion::Tls12),
            max_version: given.tls_max_version.unwrap_or(TlsVersion::Tls13),
            cipher_suites: given.cipher_suites.unwrap_or_default(),
            strict_certificates: given.strict_certificates.unwrap_or_default(),
            self_signed_years: given.self_signed_cert_validity.map_or(1, Into::into),
            probe: ClientOptions {
                ca: path(given.probe_trusted_ca_file),
                cert: path(given.client_cert_file),
                key: path(given.client_key_file),
                ..ClientOptions::default()
            },
        }
    }
}

impl PortTls {
    pub fn has_certificate(&self) -> bool {
        self.cert.is_some() || self.auto || self.issued.is_some()
    }
}

impl Config {
    /// Decides which listen addresses use TLS, and gives the advertised URLs the scheme that follows from it. It may be
    /// called again after a certificate was set.
    pub fn settle_schemes(&mut self) {
        let front_ends = self.front_end_ports.iter_mut();
        let front_ends = front_ends.map(|port| (&mut port.addresses, &self.tls.client));
        let own = [
            (&mut self.listen_client, &self.tls.client),
            (&mut self.listen_peer, &self.tls.peer),
        ];
        for (addresses, port) in own.into_iter().chain(front_ends) {
            // For etcd, only a URL's scheme turns TLS on.
            let by_default = port.has_certificate() && !self.from_etcd;
            ListenAddress::settle(addresses, by_default, port.allow_plaintext);
        }
        ListenAddress::settle(&mut self.listen_metrics, false, false);
        if self.peer_transport() == Transport::Tls {
            let initial = self.initial_cluster.iter_mut().map(|one| &mut one.url);
            let lists = [
                &mut self.advertise_peer,
                &mut self.join,
                &mut self.join_or_bootstrap,
            ];
            for url in lists.into_iter().flatten().chain(initial) {
                *url = PeerUrl::with_tls(url);
            }
        }
        if self.client_transport() == Transport::Tls {
            for url in &mut self.advertise_client {
                if !url.contains("://") {
                    url.insert_str(0, "https://");
                }
            }
        }
    }

    /// Whether the peer addresses, taken together, accept plaintext, TLS or both.
    pub fn peer_transport(&self) -> Transport {
        Transport::of_all(&self.listen_peer)
    }

    /// Whether the client addresses, taken together, accept plaintext, TLS or both.
    pub fn client_transport(&self) -> Transport {
        Transport::of_all(&self.listen_client)
    }
}
