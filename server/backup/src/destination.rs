//! Where backups are stored.

use std::fmt;
use std::fs::{self, File};
use std::path::{self, Path, PathBuf};

use anyhow::Context as _;
use quorate_server_node::member::Member;

use crate::blocking;
use crate::file::Saved;
use crate::name::Name;
use crate::s3::S3;

/// The value of `--backup-to`.
pub struct Destination(Kind);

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
        kind.map(Self)
            .map_err(|why| format!("invalid --backup-to: {why:#}"))
    }

    pub(crate) fn is_inside(&self, other: &Path) -> bool {
        let is_inside = |own| {
            Some(
                path::absolute(own)
                    .ok()?
                    .starts_with(path::absolute(other).ok()?),
            )
        };
        matches!(&self.0, Kind::Directory(own) if is_inside(own) == Some(true))
    }

    /// A cluster's backups, oldest first.
    pub(crate) async fn list(&self, cluster_id: u64) -> anyhow::Result<Vec<Name>> {
        let files = match &self.0 {
            Kind::Directory(directory) => {
                let directory = directory.clone();
                blocking(move || {
                    fs::create_dir_all(&directory)?;
                    let files = fs::read_dir(directory)?
                        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
                    files.collect::<anyhow::Result<Vec<_>>>()
                })
                .await
            }
            Kind::S3(storage) => storage.list(&Name::prefix(cluster_id)).await,
        };
        let files = files.context("cannot list the backups")?;
        let mut names = Vec::from_iter(
            files
                .iter()
                .filter_map(|file| Name::parse(cluster_id, file)),
        );
        names.sort();
        Ok(names)
    }

    /// Stores a verified snapshot of the member, whole or not at all, and returns its revision.
    pub(crate) async fn store(&self, member: &Member, name: Name) -> anyhow::Result<i64> {
        let member = member.clone();
        match &self.0 {
            Kind::Directory(directory) => {
                let directory = directory.clone();
                blocking(move || {
                    let saved = Saved::new(&member, &directory)?;
                    fs::rename(&saved.path, directory.join(name.to_string()))?;
                    File::open(directory)?.sync_all()?;
                    Ok(saved.revision)
                })
                .await
            }
            Kind::S3(storage) => {
                let saved =
                    blocking(move || Saved::new(&member, &member.options().data_dir)).await?;
                let uploaded = storage.upload(&saved.path, &name.to_string()).await;
                uploaded.context("cannot upload the backup")?;
                Ok(saved.revision)
            }
        }
    }

    pub(crate) async fn delete(&self, name: Name) -> anyhow::Result<()> {
        let deleted = match &self.0 {
            Kind::Directory(directory) => {
                let path = directory.join(name.to_string());
                blocking(|| Ok(fs::remove_file(path)?)).await
            }
            Kind::S3(storage) => storage.delete(&name.to_string()).await,
        };
        deleted.with_context(|| format!("cannot delete the old backup {name}"))
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Kind::Directory(directory) => directory.display().fmt(f),
            Kind::S3(storage) => storage.fmt(f),
        }
    }
}
