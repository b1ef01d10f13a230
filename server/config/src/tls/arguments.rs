//! The TLS flags of `quorate serve`. They have etcd's names, and like all settings are also variables and TOML keys.

use std::num::NonZeroU16;
use std::path::PathBuf;

use super::values::{CipherSuite, PortKind, TlsVersion};
use crate::arguments::section;
use crate::values::{OptionalBool, positive};

section! {
    TlsArguments, "TLS";
    /// PEM certificate for the client port, followed by any intermediate CAs. Turns TLS on for each --listen-client
    /// address that does not begin with http://. Like all TLS files, it is read again when it changes
    #[arg(env = "QUORATE_CERT_FILE", value_name = "FILE")]
    cert_file: PathBuf,

    /// PEM key of --cert-file
    #[arg(env = "QUORATE_KEY_FILE", value_name = "FILE")]
    key_file: PathBuf,

    /// PEM CAs for clients. Every client then needs a certificate from one of them
    #[arg(env = "QUORATE_TRUSTED_CA_FILE", value_name = "FILE")]
    trusted_ca_file: PathBuf,

    /// Take the common name of a client's certificate as its user, unless it sends a token. Requires
    /// --trusted-ca-file [default: false]
    #[arg(env = "QUORATE_CLIENT_CERT_AUTH", optional_bool())]
    client_cert_auth: bool,

    /// Comma-separated common names; a client's certificate must have one of them [default: any]
    #[arg(env = "QUORATE_CLIENT_CERT_ALLOWED_CN", value_name = "NAME", value_delimiter = ',')]
    client_cert_allowed_cn: Vec<String>,

    /// Comma-separated host names or IP addresses; a client's certificate must be valid for one of them
    /// [default: any]
    #[arg(env = "QUORATE_CLIENT_CERT_ALLOWED_HOSTNAME", value_name = "NAME", value_delimiter = ',')]
    client_cert_allowed_hostname: Vec<String>,

    /// Revocation lists for clients' certificates, in PEM or DER. Revoking one also closes its connections
    #[arg(env = "QUORATE_CLIENT_CRL_FILE", value_name = "FILE")]
    client_crl_file: PathBuf,

    /// Use a self-signed certificate instead of --cert-file. It encrypts, but proves nothing to clients
    /// [default: false]
    #[arg(env = "QUORATE_AUTO_TLS", optional_bool())]
    auto_tls: bool,

    /// PEM certificate for the peer port and for dialling other members. Turns TLS on for each --listen-peer address
    /// that does not begin with http://
    #[arg(env = "QUORATE_PEER_CERT_FILE", value_name = "FILE")]
    peer_cert_file: PathBuf,

    /// PEM key of --peer-cert-file
    #[arg(env = "QUORATE_PEER_KEY_FILE", value_name = "FILE")]
    peer_key_file: PathBuf,

    /// PEM CAs for members. Both sides of a peer connection then need a certificate from one of them
    #[arg(env = "QUORATE_PEER_TRUSTED_CA_FILE", value_name = "FILE")]
    peer_trusted_ca_file: PathBuf,

    /// Do not start without --peer-trusted-ca-file [default: false]
    #[arg(env = "QUORATE_PEER_CLIENT_CERT_AUTH", optional_bool())]
    peer_client_cert_auth: bool,

    /// Comma-separated common names; a member's certificate must have one of them [default: any]
    #[arg(env = "QUORATE_PEER_CERT_ALLOWED_CN", value_name = "NAME", value_delimiter = ',')]
    peer_cert_allowed_cn: Vec<String>,

    /// Comma-separated host names or IP addresses; a member's certificate must be valid for one of them
    /// [default: any]
    #[arg(env = "QUORATE_PEER_CERT_ALLOWED_HOSTNAME", value_name = "NAME", value_delimiter = ',')]
    peer_cert_allowed_hostname: Vec<String>,

    /// Do not match a member's certificate with the address that it connects from, for example behind NAT
    /// [default: false]
    #[arg(env = "QUORATE_PEER_SKIP_CLIENT_SAN_VERIFICATION", optional_bool())]
    peer_skip_client_san_verification: bool,

    /// Revocation lists for members' certificates, in PEM or DER
    #[arg(env = "QUORATE_PEER_CRL_FILE", value_name = "FILE")]
    peer_crl_file: PathBuf,

    /// PEM certificate for dialling other members [default: --peer-cert-file]
    #[arg(env = "QUORATE_PEER_CLIENT_CERT_FILE", value_name = "FILE")]
    peer_client_cert_file: PathBuf,

    /// PEM key of --peer-client-cert-file
    #[arg(env = "QUORATE_PEER_CLIENT_KEY_FILE", value_name = "FILE")]
    peer_client_key_file: PathBuf,

    /// Use a self-signed certificate instead of --peer-cert-file. It encrypts, but members do not verify each other
    /// [default: false]
    #[arg(env = "QUORATE_PEER_AUTO_TLS", optional_bool())]
    peer_auto_tls: bool,

    /// Lifetime of the certificates of --auto-tls and --peer-auto-tls [default: 1]
    #[arg(env = "QUORATE_SELF_SIGNED_CERT_VALIDITY", value_name = "YEARS", value_parser = positive::<NonZeroU16>)]
    self_signed_cert_validity: NonZeroU16,

    /// Comma-separated ports that accept plaintext beside TLS, while a running cluster moves to TLS. A plaintext
    /// connection needs no certificate [default: none]
    #[arg(env = "QUORATE_ALLOW_PLAINTEXT", value_name = "PORT", value_enum, value_delimiter = ',')]
    allow_plaintext: Vec<PortKind>,

    /// Reject the legacy forms of certificates, such as version 1, that webpki does not verify. 'quorate doctor' shows
    /// whether any are in use
    #[arg(env = "QUORATE_STRICT_CERTIFICATES", optional_bool())]
    strict_certificates: bool,

    /// Oldest TLS version for clients and members [default: TLS1.2]
    #[arg(env = "QUORATE_TLS_MIN_VERSION", value_name = "VERSION", value_enum, ignore_case = true)]
    tls_min_version: TlsVersion,

    /// Newest TLS version for clients and members [default: TLS1.3]
    #[arg(env = "QUORATE_TLS_MAX_VERSION", value_name = "VERSION", value_enum, ignore_case = true)]
    tls_max_version: TlsVersion,

    /// Comma-separated cipher suites for TLS 1.2, such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
    /// [default: ECDHE with AES-GCM or ChaCha20]
    #[arg(env = "QUORATE_CIPHER_SUITES", value_name = "SUITE", value_delimiter = ',')]
    cipher_suites: Vec<CipherSuite>,

    /// PEM certificate that the probes of persistent instances present to targets that request one
    #[arg(env = "QUORATE_CLIENT_CERT_FILE", value_name = "FILE")]
    client_cert_file: PathBuf,

    /// PEM key of --client-cert-file
    #[arg(env = "QUORATE_CLIENT_KEY_FILE", value_name = "FILE")]
    client_key_file: PathBuf,

    /// PEM CAs for the probes of persistent instances that have none of their own [default: the system's]
    #[arg(env = "QUORATE_PROBE_TRUSTED_CA_FILE", value_name = "FILE")]
    probe_trusted_ca_file: PathBuf,

    /// PEM CAs for --discovery-endpoints [default: the system's]
    #[arg(env = "QUORATE_DISCOVERY_CACERT", value_name = "FILE")]
    discovery_cacert: PathBuf,

    /// PEM certificate to present to --discovery-endpoints
    #[arg(env = "QUORATE_DISCOVERY_CERT", value_name = "FILE")]
    discovery_cert: PathBuf,

    /// PEM key of --discovery-cert
    #[arg(env = "QUORATE_DISCOVERY_KEY", value_name = "FILE")]
    discovery_key: PathBuf,

    /// Allow plaintext to --discovery-endpoints, unless they begin with https:// or a file for them is set
    /// [default: true]
    #[arg(env = "QUORATE_DISCOVERY_INSECURE_TRANSPORT", optional_bool())]
    discovery_insecure_transport: bool,

    /// Accept any certificate from --discovery-endpoints [default: false]
    #[arg(env = "QUORATE_DISCOVERY_INSECURE_SKIP_TLS_VERIFY", optional_bool())]
    discovery_insecure_skip_tls_verify: bool,
}
