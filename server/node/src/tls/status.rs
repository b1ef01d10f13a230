//! The state of the TLS files, for metrics and `quorate doctor`.

use http::Uri;
use quorate_proto::v1::CertificateStatus;
use quorate_server_base::certificate::Certificate;
use quorate_tls::Reloading;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;

use super::{Acceptor, Side, Tls};

/// One file, as it is in use.
pub struct FileStatus {
    pub name: String,
    path: String,
    /// Why the file on the disk is not the one in use.
    pub reload_error: Option<String>,
    /// Empty for a revocation list.
    certificates: Vec<CertificateDer<'static>>,
    /// Whether one valid certificate is enough, as among CAs, or all are needed, as in a chain.
    any_will_do: bool,
}

impl FileStatus {
    fn of<T>(
        name: String,
        file: &Reloading<T>,
        certificates: impl FnOnce(&T) -> Vec<CertificateDer<'static>>,
    ) -> Self {
        let path = file.paths().first();
        Self {
            name,
            path: path
                .map(|path| path.display().to_string())
                .unwrap_or_default(),
            certificates: certificates(&file.get()),
            reload_error: file.error().map(|error| error.to_string()),
            any_will_do: false,
        }
    }

    fn of_identity(name: &str, file: &Reloading<CertifiedKey>) -> Self {
        Self::of(name.to_owned(), file, |identity| identity.cert.clone())
    }

    /// `None` for a revocation list.
    pub fn certificate(&self) -> Option<CertificateStatus> {
        let parsed = self
            .certificates
            .iter()
            .filter_map(|der| Certificate::parse(der));
        // One that is not valid yet is reported, whichever decides the expiry.
        let now = quorate_server_base::authority::now()
            .as_secs()
            .cast_signed();
        let starts = parsed.clone().map(|one| one.not_before);
        let pending = starts.filter(|start| *start > now).max();
        let deciding = deciding(parsed, self.any_will_do)?;
        Some(CertificateStatus {
            name: self.name.clone(),
            path: self.path.clone(),
            not_before: pending.unwrap_or(deciding.not_before),
            not_after: deciding.not_after,
            reload_error: self.reload_error.clone().unwrap_or_default(),
        })
    }
}

/// The certificate whose expiry counts: the last among CAs, where any will do, and the first in a chain.
pub(crate) fn deciding(
    all: impl Iterator<Item = Certificate>,
    any_will_do: bool,
) -> Option<Certificate> {
    if any_will_do {
        all.max_by_key(|one| one.not_after)
    } else {
        all.min_by_key(|one| one.not_after)
    }
}

impl Tls {
    /// Every file. Those that have changed are reloaded first.
    pub fn files(&self) -> Vec<FileStatus> {
        let mut files = Vec::new();
        for port in self.acceptors() {
            let name = port.side.name();
            files.push(FileStatus::of_identity(name, &port.identity));
            files.extend(port.authorities.iter().map(|file| FileStatus {
                any_will_do: true,
                ..FileStatus::of(format!("{name}-ca"), file, |all| all.certificates.clone())
            }));
            let lists = port.revocations.iter();
            files.extend(
                lists.map(|list| FileStatus::of(format!("{name}-crl"), &list.file, |_| Vec::new())),
            );
        }
        let to_peers = self
            .to_peers
            .as_ref()
            .and_then(|to| to.connector.identity());
        files.extend(to_peers.map(|file| FileStatus::of_identity("peer-client", file)));
        let to_probes = self.to_probes.identity();
        files.extend(to_probes.map(|file| FileStatus::of_identity("probe-client", file)));
        files
    }

    /// The number of rejected connections, by the name of each port that has TLS.
    pub fn handshake_failures(&self) -> Vec<(&'static str, u64)> {
        let count = |port: &Acceptor| (port.side.name(), port.failures.count());
        self.acceptors().map(count).collect()
    }

    /// A warning if clients that verify the certificate can use none of these `https://` URLs.
    pub fn name_warning(&self, client_urls: &[String]) -> Option<String> {
        let mut ports = self.acceptors();
        let port = ports.find(|port| matches!(port.side, Side::Client))?;
        let identity = port.identity.get();
        let leaf = identity.cert.first()?;
        let parsed = quorate_tls::Certificate::parse(leaf)?;
        let urls = client_urls.iter().filter(|url| url.starts_with("https://"));
        let hosts: Vec<_> = urls
            .filter_map(|url| {
                Some(
                    url.parse::<Uri>()
                        .ok()?
                        .host()?
                        .trim_matches(['[', ']'])
                        .to_owned(),
                )
            })
            .collect();
        if hosts.is_empty() || hosts.iter().any(|host| parsed.is_for_host(host)) {
            return None;
        }
        Some(format!(
            "the client port's certificate is for none of the advertised hosts ({}), but for {}; add them to its \
             subjectAltName, or set --advertise-client",
            hosts.join(", "),
            Certificate::of(&parsed).hosts()
        ))
    }

    /// Warnings about addresses that other machines can reach, and that lack TLS or authentication.
    pub fn exposure_warnings(&self, auth_enabled: bool) -> Vec<String> {
        let exposed = self
            .listeners
            .iter()
            .filter(|listener| listener.beyond_loopback);
        let warnings = exposed.filter_map(|listener| {
            let is_open = !listener.requires_certificate;
            let (lacks, risk, fix) = match (listener.purpose.as_str(), listener.accepts_plaintext) {
                ("client", true) if auth_enabled => ("TLS", "passwords and data can be read on the network", "--cert-file"),
                ("client", true) => ("TLS or authentication", "anyone who reaches it can read and change everything", "--cert-file and run 'quorate auth enable'"),
                ("client", false) if is_open && !auth_enabled => ("authentication", "anyone who reaches it can read and change everything", "--trusted-ca-file or run 'quorate auth enable'"),
                ("peer", true) => ("TLS", "anyone who reaches it can act as a member", "--peer-cert-file and --peer-trusted-ca-file"),
                ("peer", false) if is_open => ("checking certificates", "anyone who reaches it can act as a member", "--peer-trusted-ca-file"),
                _ => return None,
            };
            let fix = match listener.accepts_plaintext && listener.accepts_tls {
                true => "finish the move to TLS and remove --allow-plaintext".to_owned(),
                false => format!("set {fix}, or start a new cluster with --secure"),
            };
            Some(format!(
                "the {} port {} accepts connections from other machines without {lacks}, so {risk}; {fix}",
                listener.purpose, listener.address
            ))
        });
        warnings.collect()
    }
}
