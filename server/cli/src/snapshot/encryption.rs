//! The private keys of encrypted snapshots, and the unencrypted copies that the commands work on.

use std::fs::{File, Permissions};
use std::io::BufReader;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;
use quorate_server_archive::{Identities, create_private, is_encrypted};
use quorate_server_base::failure::Failure;
use quorate_types::input::text;
use tempfile::TempDir;

use super::{io_failure, work};
use crate::usage;

const MAX_IDENTITY_BYTES: usize = 1 << 20;

#[derive(Args, Debug, Default)]
pub(super) struct IdentityFlag {
    /// File from age-keygen with the private key of encrypted backups, or - for stdin. Can be repeated
    #[arg(long, short, value_name = "FILE")]
    identity: Vec<PathBuf>,
}

impl IdentityFlag {
    pub(super) fn read(&self) -> Result<Identities, Failure> {
        let mut identities = Identities::default();
        for path in &self.identity {
            let text = match &*path.to_string_lossy() {
                "-" => text::document(std::io::stdin().lock(), MAX_IDENTITY_BYTES),
                key if key.to_uppercase().contains("AGE-SECRET-KEY-") && !path.exists() => {
                    return Err(usage(
                        "--identity takes the key's file, not the key; use - for stdin",
                    ));
                }
                _ => quorate_server_config::open(path)
                    .and_then(|file| text::document(file, MAX_IDENTITY_BYTES)),
            };
            text.and_then(|text| Ok(identities.add(&text)?))
                .map_err(|why| usage(format!("cannot use --identity {}: {why}", path.display())))?;
        }
        Ok(identities)
    }
}

/// A private directory that is removed with its contents when it is dropped. The default parent is `TMPDIR`.
pub(super) fn scratch(parent: Option<&Path>) -> Result<TempDir, Failure> {
    let parent = parent.map_or_else(std::env::temp_dir, Path::to_owned);
    let created = std::fs::create_dir_all(&parent).and_then(|()| {
        tempfile::Builder::new()
            .prefix("quorate-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(&parent)
    });
    created.map_err(|error| io_failure("create a scratch directory in", &parent, &error))
}

/// The file itself, or if it is encrypted, its content in `scratch`. That replaces a file which is in `scratch` too.
pub(super) async fn decrypted(
    file: &Path,
    identities: &Identities,
    scratch: &Path,
) -> anyhow::Result<PathBuf> {
    if !is_encrypted(file) {
        return Ok(file.to_owned());
    }
    let from = file.to_owned();
    let to = scratch.join("decrypted.db");
    let identities = identities.clone();
    let done = work::blocking("decrypting", move |_| {
        identities.decrypt(
            &mut BufReader::new(File::open(&from)?),
            &mut create_private(&to, 0)?,
        )?;
        if from.parent() == to.parent() {
            std::fs::remove_file(from)?;
        }
        anyhow::Ok(to)
    });
    done.await.with_context(|| {
        format!(
            "cannot use {}",
            file.file_name().unwrap_or_default().display()
        )
    })
}
