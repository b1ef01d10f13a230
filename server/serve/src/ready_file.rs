//! The ready file: where this server answers, for programs that start one.
//!
//! It appears, whole, once the server answers, and goes when the server stops.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_server_base::failure::{Failure, usage};
use quorate_server_data_dir::Identity;
use serde::Serialize;

/// What the file holds.
#[derive(Debug, Serialize)]
pub(super) struct Ready<'a, I = Identity> {
    pub(super) pid: u32,
    /// Where clients connect.
    pub(super) client: &'a [SocketAddr],
    /// Where other members connect.
    pub(super) peer: &'a [SocketAddr],
    /// The addresses of `--listen-metrics-urls`.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub(super) metrics: &'a [SocketAddr],
    /// The addresses of the front ends that have ports of their own, by name.
    #[serde(flatten)]
    pub(super) front_ends: BTreeMap<&'a str, &'a [SocketAddr]>,
    #[serde(flatten)]
    pub(super) identity: &'a I,
}

/// A ready file that may exist; removed when dropped.
pub(super) struct ReadyFile(Option<PathBuf>);

impl ReadyFile {
    /// Removes what an earlier process left behind, before it can be mistaken for ours.
    ///
    /// # Errors
    /// When something is there that cannot be removed, or the file could not be written later.
    pub(super) fn prepare(path: Option<PathBuf>) -> Result<Self, Failure> {
        if let Some(path) = &path {
            match fs::remove_file(path) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(failure(path, &error)),
            }
            // Tried now, so that a wrong path fails before the member changes anything.
            let unfinished = unfinished(path);
            fs::write(&unfinished, "")
                .and_then(|()| fs::remove_file(&unfinished))
                .map_err(|error| failure(path, &error))?;
        }
        Ok(Self(path))
    }

    /// Makes it appear, whole.
    ///
    /// # Errors
    /// When it cannot be written.
    pub(super) fn write(&self, ready: &Ready<'_, impl Serialize>) -> Result<(), Failure> {
        let Some(path) = &self.0 else { return Ok(()) };
        let unfinished = unfinished(path);
        serde_json::to_vec_pretty(ready)
            .map_err(io::Error::from)
            .and_then(|text| fs::write(&unfinished, text))
            .and_then(|()| fs::rename(&unfinished, path))
            .map_err(|error| failure(path, &error))
    }
}

impl Drop for ReadyFile {
    fn drop(&mut self) {
        if let Some(path) = &self.0 {
            // It may never have been written.
            drop(fs::remove_file(path));
        }
    }
}

fn unfinished(path: &Path) -> PathBuf {
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push(".unfinished");
    unfinished.into()
}

fn failure(path: &Path, error: &io::Error) -> Failure {
    usage(format!(
        "cannot write the ready file {}: {error}; choose another path with --ready-file",
        path.display()
    ))
}
