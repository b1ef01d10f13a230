//! The changes that wait for a quorum, on this member's disk: one file for each host's ID, replaced atomically.
//!
//! A file is named by the SHA-1 of [`Held::file`]. It has the magic `QUORCNSL`, the format version and the CRC32C of the
//! rest (4 bytes each, little-endian), and then a [`Saved`] in protobuf.

use std::collections::HashSet;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use prost::Message;
use quorate_auth::Actor;
use quorate_proto::v1;
use quorate_server_base::authority::{files, hex};
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_service::Trusted;
use quorate_types::{Error, ErrorCode};
use sha1::{Digest as _, Sha1};
use tokio::sync::Mutex;

use super::directory::{Held, HeldChange};
use super::{Name, Registration};

const MAGIC: &[u8; 8] = b"QUORCNSL";
const FORMAT: u32 = 2;
const EXTENSION: &str = "change";

#[derive(Message)]
struct Saved {
    #[prost(string, tag = "1")]
    namespace: String,
    #[prost(string, tag = "2")]
    id: String,
    /// Absent for a deregistration.
    #[prost(message, optional, tag = "3")]
    definition: Option<v1::PersistentInstance>,
    #[prost(uint64, tag = "4")]
    at_ms: u64,
    #[prost(bool, tag = "5")]
    is_maintenance: bool,
    /// The sender as in an [`Actor`], so no credential. Empty while authentication is disabled.
    #[prost(string, tag = "6")]
    user: String,
    #[prost(uint64, tag = "7")]
    generation: u64,
    #[prost(bytes = "vec", tag = "8")]
    serial: Vec<u8>,
    /// Since format 2: the ID in the file's name, if that is not `id`.
    #[prost(string, optional, tag = "9")]
    file_id: Option<String>,
    /// Since format 2: what a deregistration removes.
    #[prost(message, optional, tag = "10")]
    removed: Option<v1::PersistentInstance>,
}

/// The default is for an edge node, which forwards every change.
#[derive(Default)]
pub(super) struct Journal {
    directory: PathBuf,
    /// The IDs that may have a file. A write keeps the lock until it ends, even if its request is cancelled.
    names: Arc<Mutex<HashSet<Name>>>,
}

impl Journal {
    /// Also returns the saved changes. The error names a file that cannot be read, and the next step.
    pub(super) fn open(
        directory: PathBuf,
        server: &Trusted,
    ) -> Result<(Self, Vec<HeldChange>), Failure> {
        let cannot_read = |path: &Path, error: io::Error| {
            let path = path.display();
            let why = format!("cannot read {path}: {error}; check its owner and its permissions");
            Failure::new(Exit::DataDirectory, why)
        };
        let entries = match fs::read_dir(&directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            entries => entries.and_then(Iterator::collect),
        };
        let mut changes = Vec::new();
        for entry in entries.map_err(|error| cannot_read(&directory, error))? {
            let path = entry.path();
            if files::is_unfinished(&path) {
                drop(fs::remove_file(path));
            } else if path.extension().is_some_and(|it| it == EXTENSION) {
                let bytes = fs::read(&path).map_err(|error| cannot_read(&path, error))?;
                // A copy under another name would never be removed, and would apply again at every start.
                let change = decode(&bytes, server).and_then(|change| {
                    let is_in_place = path == file(&directory, &change.held.file);
                    is_in_place.then_some(change).ok_or(DAMAGED)
                });
                changes.push(change.map_err(|(exit, why)| {
                    Failure::new(exit, format!("{} {why}", path.display()))
                })?);
            }
        }
        changes.sort_by_key(|change: &HeldChange| change.held.at_ms);
        let names = changes
            .iter()
            .map(|change| change.held.file.clone())
            .collect();
        let names = Arc::new(Mutex::new(names));
        Ok((Self { directory, names }, changes))
    }

    /// Returns when the change is durable.
    pub(super) async fn save(&self, change: &HeldChange) -> Result<(), Error> {
        let (name, bytes) = (change.held.file.clone(), encode(change));
        self.write(move |directory, names| {
            if names.is_empty() {
                let mut builder = DirBuilder::new();
                builder.recursive(true).mode(0o700).create(directory)?;
                File::open(files::directory_of(directory))?.sync_all()?;
            }
            let path = file(directory, &name);
            names.insert(name);
            files::write(&path, &bytes, 0o600).map_err(|it| io::Error::other(it.message()))
        })
        .await
    }

    /// Returns when the ID has no file, also after a crash.
    pub(super) async fn remove(&self, name: &Name) -> Result<(), Error> {
        if !self.names.lock().await.contains(name) {
            return Ok(());
        }
        let name = name.clone();
        self.write(move |directory, names| {
            match fs::remove_file(file(directory, &name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                removed => removed.and_then(|()| File::open(directory)?.sync_all())?,
            }
            names.remove(&name);
            Ok(())
        })
        .await
    }

    pub(super) async fn names(&self) -> HashSet<Name> {
        self.names.lock().await.clone()
    }

    async fn write(
        &self,
        work: impl FnOnce(&Path, &mut HashSet<Name>) -> io::Result<()> + Send + 'static,
    ) -> Result<(), Error> {
        let mut names = Arc::clone(&self.names).lock_owned().await;
        let directory = self.directory.clone();
        let written = tokio::task::spawn_blocking(move || work(&directory, &mut names)).await;
        written.unwrap_or_else(|error| Err(error.into())).map_err(|error| {
            tracing::warn!(%error, directory = %self.directory.display(), "cannot update the Consul changes that wait for a quorum");
            let why = "there is no quorum, and this member cannot write the change to its disk; try another member";
            Error::new(ErrorCode::Unavailable, why)
        })
    }
}

fn file(directory: &Path, name: &Name) -> PathBuf {
    // A namespace has no control character.
    let digest = Sha1::digest(format!("{}\0{}", name.namespace, name.id));
    directory.join(hex(&digest)).with_extension(EXTENSION)
}

fn encode(change: &HeldChange) -> Vec<u8> {
    let mut saved = Saved {
        namespace: change.name.namespace.clone(),
        id: change.name.id.clone(),
        definition: change.new.as_deref().map(Registration::definition),
        at_ms: change.held.at_ms,
        is_maintenance: change.held.is_maintenance,
        file_id: Some(change.held.file.id.clone()).filter(|id| *id != change.name.id),
        removed: change.held.removed.as_deref().map(Registration::definition),
        ..Saved::default()
    };
    if let Actor::User {
        name,
        generation,
        serial,
    } = change.held.user.actor()
    {
        (saved.user, saved.generation, saved.serial) = (name.into(), generation, serial.into());
    }
    let body = saved.encode_to_vec();
    let checksum = crc32c::crc32c(&body).to_le_bytes();
    [&MAGIC[..], &FORMAT.to_le_bytes(), &checksum, &body].concat()
}

/// Why a file cannot be used, as the rest of a sentence.
type Unusable = (Exit, &'static str);
const DAMAGED: Unusable = (
    Exit::Storage,
    "is damaged; delete it to start without the one Consul registration or deregistration that it held",
);
const NEWER: Unusable = (
    Exit::DataDirectory,
    "was written by a newer release; start that release, or delete the file to lose its Consul change",
);

fn decode(bytes: &[u8], server: &Trusted) -> Result<HeldChange, Unusable> {
    let rest = bytes.strip_prefix(MAGIC).ok_or(DAMAGED)?;
    let (format, rest) = rest.split_first_chunk().ok_or(DAMAGED)?;
    if u32::from_le_bytes(*format) > FORMAT {
        return Err(NEWER);
    }
    let (checksum, body) = rest.split_first_chunk().ok_or(DAMAGED)?;
    let saved = Saved::decode(body).ok();
    let saved = saved.filter(|_| u32::from_le_bytes(*checksum) == crc32c::crc32c(body));
    let saved = saved.ok_or(DAMAGED)?;
    let read = |definition: Option<v1::PersistentInstance>| {
        let one = definition.map(|it| Registration::of(it).map(Arc::new).ok_or(DAMAGED));
        one.transpose()
    };
    Ok(HeldChange {
        name: Name::new(&saved.namespace, &saved.id),
        new: read(saved.definition)?,
        held: Held {
            user: server.recorded(saved.user, saved.generation, saved.serial),
            at_ms: saved.at_ms,
            is_maintenance: saved.is_maintenance,
            removed: read(saved.removed)?,
            file: Name::new(
                &saved.namespace,
                saved.file_id.as_ref().unwrap_or(&saved.id),
            ),
        },
    })
}
