//! The files that documents come from and go to.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{ErrorKind, Read, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use quorate_documents::MAX_CONTENT_BYTES;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::printable::printable;

use crate::input_file::file_name;

/// Hidden names that nobody expects to be pushed.
const UNMENTIONED: [&str; 4] = [".git", ".gitattributes", ".gitignore", ".gitkeep"];

fn unreadable(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::new(
        Exit::Usage,
        format!("cannot read {}: {why}", file_name(path)),
    )
}

/// The text of a file or of stdin, byte for byte.
pub(super) fn read(path: &Path) -> Result<String, Failure> {
    let source: Box<dyn Read> = match path.to_str() {
        Some("-") => Box::new(std::io::stdin()),
        _ => Box::new(quorate_server_config::open(path).map_err(|why| unreadable(path, why))?),
    };
    let mut bytes = Vec::new();
    let read = source
        .take(MAX_CONTENT_BYTES as u64 + 1)
        .read_to_end(&mut bytes);
    if read.map_err(|error| unreadable(path, error))? > MAX_CONTENT_BYTES {
        return Err(unreadable(
            path,
            format!("it has more than {} MiB", MAX_CONTENT_BYTES >> 20),
        ));
    }
    String::from_utf8(bytes).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = valid.split(|byte| *byte == b'\n').count();
        unreadable(
            path,
            format!("line {line} is not UTF-8; convert the file, as with iconv"),
        )
    })
}

/// Whether a document's name is one that [`below`] can find. Any other could also lead out of the directory.
pub(super) fn is_plain(name: &str) -> bool {
    name.split('/')
        .all(|part| !part.is_empty() && !part.starts_with('.'))
}

/// The files below a directory, by their relative names. Hidden ones are left out with a warning, and links to directories are not followed.
pub(super) fn below(directory: &Path) -> Result<Vec<(String, PathBuf)>, Failure> {
    let (mut files, mut pending) = (Vec::new(), vec![(String::new(), directory.to_owned())]);
    while let Some((prefix, directory)) = pending.pop() {
        let failed = |error| unreadable(&directory, error);
        for entry in fs::read_dir(&directory).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let name = entry.file_name().to_string_lossy().into_owned();
            match entry.file_type().map_err(failed)?.is_dir() {
                _ if UNMENTIONED.contains(&name.as_str()) || name.starts_with(".quorate-") => {}
                _ if !is_plain(&name) => warn(format!(
                    "skipped {}, which is hidden; to push it, rename it",
                    printable(&format!("{prefix}{name}"), 300)
                )),
                true => pending.push((format!("{prefix}{name}/"), entry.path())),
                false => files.push((format!("{prefix}{name}"), entry.path())),
            }
        }
    }
    files.sort();
    Ok(files)
}

/// Replaces a file in one step. It keeps its mode and, if possible, its owner. A new one with secrets is private.
pub(super) fn replace(path: &Path, content: &[u8], has_secrets: bool) -> Result<(), Failure> {
    replace_like(path, content, has_secrets, None)
}

/// Replaces a file like [`replace`]. A file that was deleted gets the mode and the owner in `had`.
pub(super) fn replace_like(
    path: &Path,
    content: &[u8],
    has_secrets: bool,
    had: Option<&Metadata>,
) -> Result<(), Failure> {
    let write = || {
        // The target of a link is replaced, not the link.
        let path = fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
        let directory = path.parent().unwrap_or(Path::new("/"));
        let old = fs::metadata(&path).ok().or(had.cloned());
        let mode = Permissions::from_mode(if has_secrets || old.is_some() {
            0o600
        } else {
            0o666
        });
        let mut new = tempfile::Builder::new()
            .prefix(".quorate-")
            .permissions(mode)
            .tempfile_in(directory)?;
        if let Some(old) = old {
            drop(fchown(new.as_file(), Some(old.uid()), Some(old.gid())));
            new.as_file().set_permissions(old.permissions())?;
        }
        new.write_all(content)?;
        new.as_file().sync_all()?;
        new.persist(path).map(drop).map_err(|error| error.error)
    };
    // A bind mount cannot be replaced, and neither can a file in a directory that is not the user's to change.
    let in_place = |error: std::io::Error| match error.kind() {
        ErrorKind::ResourceBusy
        | ErrorKind::CrossesDevices
        | ErrorKind::ReadOnlyFilesystem
        | ErrorKind::PermissionDenied => {
            let mut file = File::options().write(true).open(path).map_err(|_| error)?;
            file.write_all(content)?;
            file.set_len(content.len() as u64)?;
            file.sync_all()
        }
        _ => Err(error),
    };
    write().or_else(in_place).map_err(|error| {
        let why = match error.kind() {
            ErrorKind::NotFound => "its directory does not exist".to_owned(),
            kind => kind.to_string(),
        };
        Failure::new(
            Exit::Failed,
            format!("cannot write {}: {why}", path.display()),
        )
    })
}
