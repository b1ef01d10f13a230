//! `--mode`: the only way to let all users read a file that holds a secret.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use clap::Args;
use quorate_server_base::failure::Failure;

use crate::failed;

#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct FileMode {
    /// Mode of the file, in octal, such as 644 [default: with a secret, 600 for a new file; an existing one loses other
    /// users' rights]
    #[arg(long, value_name = "MODE", value_parser = octal)]
    pub(crate) mode: Option<u32>,
}

impl FileMode {
    /// Sets the mode, if one is given and the file has another.
    pub(crate) fn apply(self, path: &Path) -> Result<(), Failure> {
        let differs = |mode: &u32| {
            !fs::metadata(path).is_ok_and(|file| file.permissions().mode() & 0o777 == *mode)
        };
        let set = self
            .mode
            .filter(differs)
            .map(|mode| fs::set_permissions(path, Permissions::from_mode(mode)));
        set.unwrap_or(Ok(())).map_err(|error| {
            failed(format!(
                "cannot set the mode of {}: {error}",
                path.display()
            ))
        })
    }
}

fn octal(text: &str) -> Result<u32, &'static str> {
    let mode = u32::from_str_radix(text.trim(), 8).ok();
    mode.filter(|mode| *mode <= 0o777)
        .ok_or("expected an octal mode, such as 640")
}
