//! The certificates of `--auto-tls` and `--peer-auto-tls`, kept where etcd keeps its own.

use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_server_base::authority::files::{self, PRIVATE, PUBLIC};
use quorate_tls::{Reloading, Usage};
use rcgen::{CertificateParams, DistinguishedName, DnType, IsCa, KeyPair};
use rustls::sign::CertifiedKey;
use secrecy::{ExposeSecret, SecretString};
use time::{Duration, OffsetDateTime};

/// A new certificate. It is needed before the data directory is open, and written afterwards.
#[derive(Debug)]
pub(super) struct Unsaved {
    directory: PathBuf,
    cert: String,
    key: SecretString,
}

/// The certificate in `directory` if that is usable, or else a new one for `hosts`.
pub(super) fn load(
    directory: PathBuf,
    hosts: Vec<String>,
    years: u16,
) -> anyhow::Result<(Reloading<CertifiedKey>, Option<Unsaved>)> {
    let [cert_path, key_path] = paths(&directory);
    if let Ok(saved) = Usage::Server.load(&cert_path, &key_path) {
        return Ok((saved, None));
    }
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::OrganizationName, "quorate");
    params.is_ca = IsCa::ExplicitNoCa;
    let now = OffsetDateTime::now_utc();
    params.not_before = now - Duration::HOUR;
    // X.509 ends with the year 9999.
    params.not_after = now + Duration::days(365 * i64::from(years.min(1_000)));
    let key = KeyPair::generate()?;
    let cert = params.self_signed(&key)?;
    let der = rustls::pki_types::PrivatePkcs8KeyDer::from(key.serialize_der());
    let identity = CertifiedKey::from_der(
        vec![cert.der().clone()],
        der.into(),
        &quorate_tls::provider(),
    )?;
    let unsaved = Unsaved {
        directory,
        cert: cert.pem(),
        key: key.serialize_pem().into(),
    };
    Ok((
        Reloading::new(&[], move || Ok(identity.clone()))?,
        Some(unsaved),
    ))
}

impl Unsaved {
    /// After a crash in here the two files do not match, and the next start replaces them.
    pub(super) fn save(&self) -> io::Result<()> {
        let [cert, key] = paths(&self.directory);
        fs::create_dir_all(&self.directory)?;
        files::write(&key, self.key.expose_secret().as_bytes(), PRIVATE)
            .and_then(|()| files::write(&cert, self.cert.as_bytes(), PUBLIC))
            .map_err(io::Error::other)
    }
}

fn paths(directory: &Path) -> [PathBuf; 2] {
    ["cert.pem", "key.pem"].map(|name| directory.join(name))
}
