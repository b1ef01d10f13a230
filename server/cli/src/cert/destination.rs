//! Where a credentials file goes. It is checked before a certificate is issued, and never replaces an unrelated file.

use std::path::{Path, PathBuf};

use quorate_server_base::authority::certificate::Fields;
use quorate_server_base::authority::files;
use quorate_server_base::authority::files::PRIVATE;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_base::replacement::target_of;
use rustix::fs::{Access, access};

use super::super::output::{Format, Printer, protect_stdout};
use super::local;
use crate::file_mode::FileMode;
use crate::usage;

pub(super) enum Destination {
    Stdout,
    File(PathBuf),
}

impl Destination {
    /// # Errors
    /// The file cannot be written, or has anything but an earlier credential of `user`.
    pub(super) fn check(path: PathBuf, user: &str) -> Result<Self, Failure> {
        if path == Path::new("-") {
            return Ok(Self::Stdout);
        }
        let rejected = |why: &dyn std::fmt::Display| {
            let message = format!(
                "cannot write {}: {why}; choose another file with --out",
                path.display()
            );
            Err(usage(message))
        };
        let is_writable =
            |target: PathBuf| Ok(access(files::directory_of(&target), Access::WRITE_OK)?);
        if let Err(error) = target_of(&path).and_then(is_writable) {
            return rejected(&error);
        }
        let is_own = || {
            let chain = quorate_tls::read_certificates(&path).unwrap_or_default();
            let leaf = chain.first().and_then(|der| Fields::of(der).ok());
            leaf.is_some_and(|leaf| !leaf.is_ca && leaf.common_name == user)
        };
        match path.metadata() {
            Ok(old) if !old.is_file() || (old.len() > 0 && !is_own()) => rejected(&format_args!(
                "it exists, and is not a credentials file of {user:?}"
            )),
            _ => Ok(Self::File(path)),
        }
    }

    /// Returns whether stdout is still free for other output.
    pub(super) fn write(&self, text: &str, mode: FileMode) -> Result<bool, Failure> {
        match self {
            Self::Stdout => {
                if mode.mode.is_none() {
                    protect_stdout()?;
                }
                Printer::new(Format::Table).raw(text.trim_end().as_bytes())?;
            }
            Self::File(path) => {
                files::write(path, text.as_bytes(), mode.mode.unwrap_or(PRIVATE)).map_err(local)?;
                mode.apply(path)?;
                warn(format_args!("wrote {}", path.display()));
            }
        }
        Ok(matches!(self, Self::File(_)))
    }
}
