//! A member's credentials in its data directory, and their renewal.
//!
//! ```text
//! tls/AUTHORITY    the CAs and their keys: a copy of the catalog's, from which the other files are made
//! tls/ca.pem       the trusted CA certificates
//! tls/member.pem   the member's key and certificate, in one file so that one rename replaces both
//! root.pem         a credentials file for root
//! ```

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_types::{Error, ErrorCode};
use rcgen::KeyPair;

use super::certificate::{Fields, new_key, pem};
use super::records::Revocations;
use super::{Authority, Holder, ROOT_LIFETIME, hex, random, serial};
pub use crate::replacement::directory_of;
use crate::replacement::replace;

pub const TLS_DIRECTORY: &str = "tls";
pub const ROOT_FILE: &str = "root.pem";

/// The permissions of a file with a key.
pub const PRIVATE: u32 = 0o600;
/// The permissions of a file with only certificates.
pub const PUBLIC: u32 = 0o644;

/// The paths of the files in one data directory.
#[derive(Clone, Debug)]
pub struct Files {
    pub authority: PathBuf,
    pub ca: PathBuf,
    pub member: PathBuf,
    pub root: PathBuf,
}

impl Files {
    pub fn in_directory(data_dir: &Path) -> Self {
        let tls = data_dir.join(TLS_DIRECTORY);
        Self {
            authority: tls.join("AUTHORITY"),
            ca: tls.join("ca.pem"),
            member: tls.join("member.pem"),
            root: data_dir.join(ROOT_FILE),
        }
    }

    /// The member's copy of the CA; `None` if there is none.
    ///
    /// # Errors
    /// It is unreadable or damaged.
    pub fn read_authority(&self) -> Result<Option<Authority>, Error> {
        let bytes = match fs::read(&self.authority) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| cannot("read", &self.authority, &error))?,
        };
        Authority::decode(&bytes).map(Some).ok_or_else(|| {
            let path = self.authority.display();
            let why = format!(
                "{path} is damaged; delete it, and the server recovers it at its next start"
            );
            Error::new(ErrorCode::Corrupt, why)
        })
    }

    /// Stores a member certificate, and the CAs to trust with it.
    pub fn write_member(
        &self,
        key: &KeyPair,
        certificate: &[u8],
        trusted: &[Vec<u8>],
    ) -> Result<(), Error> {
        update(&self.ca, pem(trusted).as_bytes(), PUBLIC)?;
        let text = key.serialize_pem() + &pem([certificate]);
        update(&self.member, text.as_bytes(), PRIVATE)
    }

    /// Whether the member has a certificate that is valid for at least another minute.
    pub fn has_member_certificate(&self, now: Duration) -> bool {
        let fields = read(&self.member).and_then(|chain| Fields::of(&chain[0]).ok());
        fields.is_some_and(|fields| fields.expires > now.as_secs() as i64 + 60) && self.ca.exists()
    }

    /// Writes whatever is missing, out of date or two thirds through its lifetime.
    ///
    /// # Errors
    /// A file cannot be written, or the CA cannot sign.
    pub fn renew(
        &self,
        authority: &Authority,
        (member, lifetime): (&Holder, Duration),
        revocations: &Revocations,
        now: Duration,
    ) -> Result<(), Error> {
        let trusted = authority.trusted();
        let current = |path: &Path, lifetime: Duration| {
            let chain = read(path)?;
            let fields = Fields::of(&chain[0]).ok()?;
            let is_current = authority.is_signer_of(&chain[0]) && is_fresh(&fields, lifetime, now);
            is_current.then_some((fields, chain))
        };
        update(&self.authority, &authority.encode(), PRIVATE)?;
        update(&self.ca, pem(&trusted).as_bytes(), PUBLIC)?;
        if current(&self.member, lifetime).is_none_or(|(old, _)| old.hosts != member.hosts()) {
            let key = new_key()?;
            let certificate = authority.issue(member, &key, lifetime, now)?;
            self.write_member(&key, &certificate, &trusted)?;
            tracing::info!(hosts = ?member.hosts(), "issued a new certificate for this member");
        }
        let is_usable = |(old, chain): (Fields, Vec<Vec<u8>>)| {
            chain[1..] == trusted && !revocations.contains(&old.common_name, 0, &old.serial)
        };
        if !current(&self.root, ROOT_LIFETIME).is_some_and(is_usable) {
            let text = authority.credentials(&Holder::root(), ROOT_LIFETIME, now)?;
            update(&self.root, text.as_bytes(), PRIVATE)?;
            tracing::info!(path = %self.root.display(), "wrote a new root credential");
        }
        Ok(())
    }
}

/// Whether a certificate is in the first two thirds of its lifetime, and that is not longer than wanted.
fn is_fresh(fields: &Fields, lifetime: Duration, now: Duration) -> bool {
    serial::issued_at(&fields.serial).is_some_and(|issued| {
        let own = Duration::from_secs(fields.expires.unsigned_abs()).saturating_sub(issued);
        own <= lifetime && (issued..issued + own * 2 / 3).contains(&now)
    })
}

/// The certificates of a file that also has a key; at least one.
fn read(path: &Path) -> Option<Vec<Vec<u8>>> {
    quorate_tls::read_key(path).ok()?;
    let chain = quorate_tls::read_certificates(path).ok()?;
    (!chain.is_empty()).then(|| chain.iter().map(|der| der.to_vec()).collect())
}

/// Gives a file of the data directory this content, unless it has it.
fn update(path: &Path, content: &[u8], mode: u32) -> Result<(), Error> {
    if fs::read(path).is_ok_and(|old| old == content) {
        return Ok(());
    }
    let mut builder = DirBuilder::new();
    let created = builder
        .recursive(true)
        .mode(0o700)
        .create(directory_of(path));
    created.map_err(|error| cannot("create the directory of", path, &error))?;
    write(path, content, mode)
}

/// How the name of a file starts until it is complete.
const UNFINISHED: &str = ".quorate-";

/// Whether a file is the remainder of an interrupted [`write`].
pub fn is_unfinished(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    name.as_encoded_bytes().starts_with(UNFINISHED.as_bytes())
}

/// Writes a file with [`replace`]. `mode` is for a new one.
///
/// # Errors
/// The file cannot be written.
pub fn write(path: &Path, content: &[u8], mode: u32) -> Result<(), Error> {
    let unfinished = format!("{UNFINISHED}{}", hex(&random::<8>()?));
    replace(path, content, mode, unfinished).map_err(|error| cannot("write", path, &error))
}

fn cannot(action: &str, path: &Path, error: &io::Error) -> Error {
    let message = format!("cannot {action} {}: {error}", path.display());
    Error::new(ErrorCode::Io, message)
}
