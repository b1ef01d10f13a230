//! Where backups are stored.

use std::fmt;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{self, Path, PathBuf};

use anyhow::{Context as _, ensure};
use quorate_proto::snapshot::ArchiveFile;
use quorate_server_base::quota::DISK_RESERVE;
use ring::digest::Digest;

use crate::name::log_folder;
use crate::s3::S3;
use crate::{FaultKind, Identities, Name, Recipients, blocking, encryption, format};

/// The value of `--backup-to`.
pub struct Destination {
    kind: Kind,
    recipients: Option<Recipients>,
}

/// A stored backup that is yet to be read back.
#[derive(Clone, Copy)]
pub struct Receipt {
    pub name: Name,
    /// Only in S3.
    hash: Option<Digest>,
}

enum Kind {
    Directory(PathBuf),
    S3(Box<S3>),
}

impl Destination {
    /// Reads a directory's path or `s3://BUCKET/PREFIX`, and for the latter the `AWS_` variables. It contacts nothing.
    ///
    /// # Errors
    /// What is wrong, and the next step.
    pub fn new(text: &str) -> Result<Self, String> {
        let kind = match text.split_once("://") {
            None if text.starts_with('~') => Err(anyhow::anyhow!(
                "only a shell expands ~; write the whole path"
            )),
            None if !text.split('/').next().unwrap_or_default().contains(':') => {
                Ok(Kind::Directory(text.into()))
            }
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("s3") => {
                S3::new(rest).map(|it| Kind::S3(Box::new(it)))
            }
            _ => Err(anyhow::anyhow!(
                "give a directory or s3://BUCKET/PREFIX; the address of other storage than AWS's goes in AWS_ENDPOINT_URL"
            )),
        };
        kind.map(|kind| Self {
            kind,
            recipients: None,
        })
        .map_err(|why| format!("{why:#}"))
    }

    pub fn directory(path: &Path) -> Self {
        Self {
            kind: Kind::Directory(path.to_owned()),
            recipients: None,
        }
    }

    #[must_use]
    pub fn encrypted_to(self, recipients: Option<Recipients>) -> Self {
        Self { recipients, ..self }
    }

    /// The keys to which every new file is encrypted. For a snapshot, that is up to the caller of [`publish`](Self::publish).
    pub fn recipients(&self) -> Option<&Recipients> {
        self.recipients.as_ref()
    }

    pub fn is_inside(&self, other: &Path) -> bool {
        let is_inside = |own| {
            Some(
                path::absolute(own)
                    .ok()?
                    .starts_with(path::absolute(other).ok()?),
            )
        };
        matches!(&self.kind, Kind::Directory(own) if is_inside(own) == Some(true))
    }

    /// Creates the directories for a cluster's files.
    pub async fn prepare(&self, cluster_id: u64, has_log: bool) -> anyhow::Result<()> {
        let Kind::Directory(directory) = &self.kind else {
            return Ok(());
        };
        let directory = directory.clone();
        let created = blocking(move || {
            fs::create_dir_all(&directory)?;
            if has_log {
                DirBuilder::new()
                    .recursive(true)
                    .mode(0o700)
                    .create(directory.join(log_folder(cluster_id)))?;
            }
            Ok(())
        });
        created.await.context("cannot create the directory")
    }

    /// The backups of one cluster or of all, oldest first.
    pub async fn backups(&self, cluster_id: Option<u64>) -> anyhow::Result<Vec<Name>> {
        let files = self.list("").await.context("cannot list the backups")?;
        let mut names = Vec::from_iter(files.iter().filter_map(|file| Name::parse(file)));
        names.retain(|name| cluster_id.is_none_or(|id| id == name.cluster_id));
        names.sort();
        Ok(names)
    }

    /// The paths of the files in a cluster's log archive.
    pub async fn archive(&self, cluster_id: u64) -> anyhow::Result<Vec<String>> {
        self.list(&log_folder(cluster_id))
            .await
            .context("cannot list the log archive")
    }

    async fn list(&self, folder: &str) -> anyhow::Result<Vec<String>> {
        match &self.kind {
            Kind::Directory(directory) => {
                let (path, folder) = (directory.join(folder), folder.to_owned());
                blocking(move || match fs::read_dir(path) {
                    Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
                    files => files?
                        .map(|file| Ok(format!("{folder}{}", file?.file_name().display())))
                        .collect(),
                })
                .await
            }
            Kind::S3(storage) if folder.is_empty() => storage.list("quorate-").await,
            Kind::S3(storage) => storage.list(folder).await,
        }
    }

    /// The directory in which a backup waits for [`publish`](Self::publish).
    pub fn staging<'a>(&'a self, data_dir: &'a Path) -> &'a Path {
        match &self.kind {
            Kind::Directory(directory) => directory,
            Kind::S3(_) => data_dir,
        }
    }

    /// Stores a verified snapshot, whole or not at all.
    pub async fn publish(&self, file: &Path, name: Name) -> anyhow::Result<Receipt> {
        let hash = match &self.kind {
            Kind::Directory(directory) => {
                let (from, to) = (file.to_owned(), directory.join(name.to_string()));
                blocking(move || rename(&from, &to)).await?;
                None
            }
            Kind::S3(storage) => Some(
                storage
                    .upload(file, &name.to_string())
                    .await
                    .context("cannot upload the backup")?,
            ),
        };
        Ok(Receipt { name, hash })
    }

    /// Reads an uploaded backup back, and deletes it if it is [`FaultKind::Damaged`].
    pub async fn verify(&self, Receipt { name, hash }: Receipt) -> anyhow::Result<()> {
        let (Kind::S3(storage), Some(hash)) = (&self.kind, hash) else {
            return Ok(());
        };
        storage
            .verify(&name.to_string(), hash)
            .await
            .context("cannot read the new backup back")
    }

    /// A local file with this backup. One from S3 is downloaded into `scratch`.
    pub async fn fetch(
        &self,
        name: &Name,
        scratch: &Path,
        progress: impl Fn(u64),
    ) -> anyhow::Result<PathBuf> {
        let name = name.to_string();
        match &self.kind {
            Kind::Directory(directory) => Ok(directory.join(name)),
            Kind::S3(storage) => {
                let (path, mut done) = (scratch.join(&name), 0);
                let mut file = create_private(&path, 0)?;
                let write = |piece: &[u8]| {
                    done += piece.len() as u64;
                    progress(done);
                    Ok(file.write_all(piece)?)
                };
                storage
                    .get(&name, write)
                    .await
                    .with_context(|| format!("cannot download {name}"))?;
                Ok(path)
            }
        }
    }

    /// Stores a file of the log archive, whole or not at all.
    pub async fn write(&self, file: ArchiveFile, member_id: u64) -> anyhow::Result<()> {
        let name = file.name.clone();
        let recipients = self.recipients.clone();
        let encoding = blocking(move || {
            let (plain, mut encrypted) = (format::encode(&file), Vec::new());
            let Some(recipients) = recipients else {
                return Ok(plain);
            };
            recipients.encrypt(Some(file.fingerprint), &mut &plain[..], &mut encrypted)?;
            Ok(encrypted)
        });
        let bytes = encoding.await?;
        let written = match &self.kind {
            Kind::Directory(directory) => {
                let path = directory.join(name);
                // The file of a member that has crashed is replaced by that member's next one of this kind.
                let kind = path.extension().unwrap_or_default().display();
                let partial = path.with_file_name(format!("{kind}-{member_id:x}.partial"));
                blocking(move || {
                    let mut file = create_private(&partial, bytes.len() as u64 + DISK_RESERVE)?;
                    file.write_all(&bytes)?;
                    file.sync_all()?;
                    rename(&partial, &path)
                })
                .await
            }
            Kind::S3(storage) => storage.put(&name, bytes).await,
        };
        written.context("cannot write to the log archive")
    }

    /// Reads a file of the log archive, and verifies it.
    pub async fn read(&self, name: &str, identities: &Identities) -> anyhow::Result<ArchiveFile> {
        let identities = identities.clone();
        self.parse(name, move |name, bytes| {
            if !bytes.starts_with(encryption::MAGIC) {
                return decode(name, bytes);
            }
            let mut plain = Vec::new();
            identities.decrypt(&mut &*bytes, &mut plain)?;
            decode(name, &plain)
        })
        .await
    }

    /// The fingerprint in a file of the log archive. It needs no key.
    pub async fn fingerprint(&self, name: &str) -> anyhow::Result<u64> {
        self.parse(name, |name, bytes| {
            match encryption::fingerprint_in(bytes) {
                Some(fingerprint) => Ok(fingerprint),
                None => Ok(decode(name, bytes)?.fingerprint),
            }
        })
        .await
    }

    async fn parse<T: Send + 'static>(
        &self,
        name: &str,
        parse: impl FnOnce(&str, &[u8]) -> anyhow::Result<T> + Send + 'static,
    ) -> anyhow::Result<T> {
        let reading = async {
            let bytes = match &self.kind {
                Kind::Directory(directory) => tokio::fs::read(directory.join(name)).await?,
                Kind::S3(storage) => storage.read(name).await?,
            };
            let name = name.to_owned();
            blocking(move || parse(&name, &bytes)).await
        };
        reading.await.with_context(|| format!("cannot use {name}"))
    }

    /// Returns false if a retention rule of the storage keeps the file. One that is gone already is no error: the previous
    /// leader may have deleted it.
    pub async fn delete(&self, name: &str) -> anyhow::Result<bool> {
        let deleted = match &self.kind {
            Kind::Directory(directory) => tokio::fs::remove_file(directory.join(name))
                .await
                .map_err(Into::into),
            Kind::S3(storage) => storage.delete(name).await,
        };
        let Err(error) = deleted else { return Ok(true) };
        match FaultKind::of(&error) {
            FaultKind::Missing => Ok(true),
            FaultKind::Locked => Ok(false),
            _ => Err(error.context(format!("cannot delete the old file {name}"))),
        }
    }
}

fn decode(name: &str, bytes: &[u8]) -> anyhow::Result<ArchiveFile> {
    Ok(format::decode(name, bytes).map_err(|why| FaultKind::Damaged.because(why))?)
}

/// Creates or empties a file that only its owner can read. Blocks for the disk.
///
/// # Errors
/// Also if the disk has less than `needed` bytes free. It may be that of the data directory, which a backup must not fill.
pub fn create_private(path: &Path, needed: u64) -> anyhow::Result<File> {
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)?;
    let disk = rustix::fs::fstatvfs(&file)?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    ensure!(
        free >= needed,
        "the disk has {free} bytes free, and {needed} are needed"
    );
    Ok(file)
}

/// Renames a file, and syncs its new directory.
fn rename(from: &Path, to: &Path) -> anyhow::Result<()> {
    fs::rename(from, to)?;
    Ok(File::open(to.parent().context("the path has no directory")?)?.sync_all()?)
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.kind {
            Kind::Directory(directory) => directory.display().fmt(f),
            Kind::S3(storage) => storage.fmt(f),
        }
    }
}
