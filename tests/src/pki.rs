//! Certificate authorities, certificates and revocation lists for tests, written to temporary files.

use std::fs;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Result;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer,
    DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyIdMethod, KeyPair,
    KeyUsagePurpose, RevokedCertParams, SanType,
};
use tempfile::TempDir;
use time::{Duration, OffsetDateTime};

use crate::credentials::Credentials;

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The contents of a certificate that is to be issued.
#[derive(Clone, Debug)]
pub struct Leaf {
    /// The subject's CN, which a server may take as the user.
    pub common_name: Option<String>,
    /// Subject alternative names: IP addresses, URIs and DNS names.
    pub names: Vec<String>,
    /// Whether it has the extended key usage serverAuth.
    pub server_auth: bool,
    /// Whether it has the extended key usage clientAuth.
    pub client_auth: bool,
    /// The validity period, in seconds from now.
    pub valid: Range<i64>,
    /// Whether it has CA:TRUE.
    pub is_ca: bool,
}

impl Leaf {
    /// A server on the loopback interface.
    #[must_use]
    pub fn server() -> Self {
        Self {
            common_name: None,
            names: LOOPBACK.map(String::from).into(),
            server_auth: true,
            client_auth: false,
            valid: -HOUR..DAY,
            is_ca: false,
        }
    }

    /// A member on the loopback interface, which both accepts and opens connections.
    #[must_use]
    pub fn peer() -> Self {
        Self {
            common_name: Some("peer".to_owned()),
            client_auth: true,
            ..Self::server()
        }
    }

    /// A client with this common name.
    #[must_use]
    pub fn client(common_name: &str) -> Self {
        Self {
            common_name: Some(common_name.to_owned()),
            names: Vec::new(),
            server_auth: false,
            ..Self::peer()
        }
    }

    /// Replaces the subject alternative names.
    #[must_use]
    pub fn named(mut self, names: &[&str]) -> Self {
        self.names = names.iter().map(ToString::to_string).collect();
        self
    }

    /// Ends the validity period an hour ago.
    #[must_use]
    pub fn expired(mut self) -> Self {
        self.valid = -2 * HOUR..-HOUR;
        self
    }

    fn params(&self, serial: u64) -> Result<CertificateParams> {
        let mut params = CertificateParams::default();
        params.serial_number = Some(serial.into());
        params.not_before = from_now(self.valid.start);
        params.not_after = from_now(self.valid.end);
        params.distinguished_name = DistinguishedName::new();
        let subject = &mut params.distinguished_name;
        subject.push(DnType::OrganizationName, "Quorate tests");
        if let Some(name) = &self.common_name {
            subject.push(DnType::CommonName, name);
        }
        for name in &self.names {
            params.subject_alt_names.push(match name.parse() {
                Ok(address) => SanType::IpAddress(address),
                Err(_) if name.contains("://") => SanType::URI(name.as_str().try_into()?),
                Err(_) => SanType::DnsName(name.as_str().try_into()?),
            });
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        if self.is_ca {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            let signing = [KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
            params.key_usages.extend(signing);
        }
        if self.server_auth {
            params.insert_extended_key_usage(ExtendedKeyUsagePurpose::ServerAuth);
        }
        if self.client_auth {
            params.insert_extended_key_usage(ExtendedKeyUsagePurpose::ClientAuth);
        }
        params.use_authority_key_identifier_extension = true;
        Ok(params)
    }
}

fn from_now(seconds: i64) -> OffsetDateTime {
    OffsetDateTime::now_utc() + Duration::seconds(seconds)
}

/// The PEM files of an issued certificate. They exist as long as its [`Authority`].
#[derive(Clone, Debug)]
pub struct Identity {
    /// The certificate.
    pub cert: String,
    /// The private key.
    pub key: String,
    /// The key, the certificate and the CA in one file.
    pub credentials: String,
    serial: u64,
}

impl Identity {
    /// Overwrites the files with those of another identity, as a renewal does.
    ///
    /// # Errors
    /// When a file cannot be read or written.
    pub fn replace_with(&self, other: &Self) -> Result<()> {
        rewrite(&self.cert, &[&other.cert])?;
        rewrite(&self.key, &[&other.key])?;
        rewrite(&self.credentials, &[&other.credentials])
    }
}

/// Atomically replaces a file with the concatenation of other files.
///
/// # Errors
/// When a file cannot be read or written.
pub fn rewrite(path: &str, from: &[&str]) -> Result<()> {
    let parts = from.iter().map(fs::read).collect::<Result<Vec<_>, _>>()?;
    replace(path, &parts.concat())
}

fn replace(path: &str, contents: &[u8]) -> Result<()> {
    let temporary = format!("{path}.new");
    fs::write(&temporary, contents)?;
    Ok(fs::rename(temporary, path)?)
}

/// A self-signed CA. Dropping it removes its files, and those of everything it has issued.
#[derive(Debug)]
pub struct Authority {
    /// The PEM file of its certificate.
    pub cert: String,
    /// The PEM file of its private key.
    pub key: String,
    issuer: CertifiedIssuer<'static, KeyPair>,
    next_serial: AtomicU64,
    directory: TempDir,
}

impl Authority {
    /// Creates a CA with this common name, valid for ten years.
    ///
    /// # Errors
    /// When its files cannot be written.
    pub fn new(name: &str) -> Result<Self> {
        let contents = Leaf {
            is_ca: true,
            client_auth: false,
            valid: -365 * DAY..3650 * DAY,
            ..Leaf::client(name)
        };
        let mut authority = Self {
            cert: String::new(),
            key: String::new(),
            issuer: CertifiedIssuer::self_signed(contents.params(1)?, KeyPair::generate()?)?,
            next_serial: AtomicU64::new(2),
            directory: tempfile::Builder::new().prefix("quorate-pki-").tempdir()?,
        };
        authority.cert = authority.write("ca.pem", authority.issuer.pem())?;
        authority.key = authority.write("ca-key.pem", authority.issuer.key().serialize_pem())?;
        Ok(authority)
    }

    /// Issues a certificate for a new key.
    ///
    /// # Errors
    /// When a name is invalid, or the files cannot be written.
    pub fn issue(&self, leaf: &Leaf) -> Result<Identity> {
        let serial = self.next_serial.fetch_add(1, Ordering::Relaxed);
        let key = KeyPair::generate()?;
        let cert = leaf.params(serial)?.signed_by(&key, &self.issuer)?.pem();
        let key = key.serialize_pem();
        let all = format!("{key}{cert}{}", self.issuer.pem());
        Ok(Identity {
            cert: self.write(&format!("{serial}.pem"), cert)?,
            key: self.write(&format!("{serial}-key.pem"), key)?,
            credentials: self.write(&format!("{serial}-credentials.pem"), all)?,
            serial,
        })
    }

    /// Writes a revocation list in DER and returns its path, which is the same for every call.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn crl(&self, revoked: &[&Identity]) -> Result<String> {
        let revoked = revoked.iter().map(|identity| RevokedCertParams {
            serial_number: identity.serial.into(),
            revocation_time: from_now(-HOUR),
            reason_code: None,
            invalidity_date: None,
        });
        let list = CertificateRevocationListParams {
            this_update: from_now(-HOUR),
            next_update: from_now(DAY),
            crl_number: self.next_serial.fetch_add(1, Ordering::Relaxed).into(),
            issuing_distribution_point: None,
            revoked_certs: revoked.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        self.write("crl.der", list.signed_by(&self.issuer)?.der())
    }

    fn write(&self, name: &str, contents: impl AsRef<[u8]>) -> Result<String> {
        let path = self.directory.path().join(name).display().to_string();
        replace(&path, contents.as_ref())?;
        Ok(path)
    }
}

/// Which side of a client connection presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tls {
    /// Only the server.
    Server,
    /// Both, and the client's common name is its user.
    Mutual,
}

/// A CA with the certificates that a cluster needs.
#[derive(Debug)]
pub struct Pki {
    /// The issuer of the others.
    pub ca: Authority,
    /// For the client listener of every member.
    pub server: Identity,
    /// For the connections between members.
    pub peer: Identity,
    /// A client certificate with the common name `root`.
    pub root: Identity,
}

impl Pki {
    /// For members on the loopback interface.
    ///
    /// # Errors
    /// When the files cannot be written.
    pub fn new() -> Result<Self> {
        Self::for_hosts(&[])
    }

    /// For members on the loopback interface or on these hosts.
    ///
    /// # Errors
    /// When the files cannot be written.
    pub fn for_hosts(hosts: &[&str]) -> Result<Self> {
        let names = [&LOOPBACK, hosts].concat();
        let ca = Authority::new("Quorate test CA")?;
        // Long enough for no warning about expiry, and for the clock jumps of the chaos test.
        let valid = -7 * DAY..365 * DAY;
        let issue = |leaf| {
            ca.issue(&Leaf {
                valid: valid.clone(),
                ..leaf
            })
        };
        Ok(Self {
            server: issue(Leaf::server().named(&names))?,
            peer: issue(Leaf::peer().named(&names))?,
            root: issue(Leaf::client("root"))?,
            ca,
        })
    }

    /// The server flags for TLS towards clients.
    #[must_use]
    pub fn client_flags(&self, tls: Tls) -> Vec<&str> {
        let mut flags = vec!["--cert-file", &self.server.cert];
        flags.extend(["--key-file", &self.server.key]);
        if tls == Tls::Mutual {
            flags.extend(["--trusted-ca-file", &self.ca.cert, "--client-cert-auth"]);
        }
        flags
    }

    /// The server flags for mutual TLS between members.
    #[must_use]
    pub fn peer_flags(&self) -> Vec<&str> {
        let mut flags = vec!["--peer-cert-file", &self.peer.cert];
        flags.extend(["--peer-key-file", &self.peer.key]);
        flags.extend(["--peer-trusted-ca-file", &self.ca.cert]);
        flags.push("--peer-client-cert-auth");
        flags
    }

    /// The credentials that a client needs to connect to a server with [`client_flags`](Self::client_flags).
    #[must_use]
    pub fn credentials(&self, tls: Tls) -> Credentials {
        let trusting = Credentials::trusting(&self.ca.cert);
        match tls {
            Tls::Server => trusting,
            Tls::Mutual => trusting.with_identity(&self.root),
        }
    }
}
