//! The files that documents come from and go to.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{ErrorKind, Read, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use quorate_documents::MAX_CONTENT_BYTES;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::printable::printable;
use quorate_server_base::replacement::close_to_others;

use crate::input_file::file_name;
use crate::usage;

/// Hidden names that nobody expects to be pushed.
const UNMENTIONED: [&str; 4] = [".git", ".gitattributes", ".gitignore", ".gitkeep"];
/// Maximum number of times that a push follows a link. Links to directories with further links multiply without any loop.
const MAX_LINKS: usize = 1_000;

fn unreadable(path: &Path, why: impl std::fmt::Display) -> Failure {
    usage(format!("cannot read {}: {why}", file_name(path)))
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
    let mut parts = name.split('/');
    let is_visible = |part: &str| !part.is_empty() && !part.starts_with('.');
    (parts.next_back()).is_some_and(|last| last == ".env" || is_visible(last))
        && parts.all(is_visible)
}

#[derive(Default)]
pub(super) struct Tree {
    /// Sorted by their relative names.
    pub(super) files: Vec<(String, PathBuf)>,
    /// The relative names of the links to directories that were not followed, each with a final `/`.
    pub(super) unfollowed: Vec<String>,
}

/// The files below a directory. It warns of hidden ones, and of links that lead out of it or in a circle, and leaves them out.
pub(super) fn below(directory: &Path) -> Result<Tree, Failure> {
    let real = |path: &Path| fs::canonicalize(path).map_err(|error| unreadable(path, error));
    let (root, mut tree, mut links) = (real(directory)?, Tree::default(), 0);
    // Each directory comes with the real paths of those that lead to it, and its own.
    let mut pending = vec![(String::new(), directory.to_owned(), vec![root.clone()])];
    while let Some((prefix, directory, trail)) = pending.pop() {
        let failed = |error| unreadable(&directory, error);
        // Kubernetes keeps a volume's files in `..data` and `..TIME`, and links to each of them.
        let is_volume = directory.join("..data").is_symlink();
        for entry in fs::read_dir(&directory).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let own = entry.file_name().to_string_lossy().into_owned();
            let path = entry.path();
            let name = format!("{prefix}{own}");
            let skip = |why: &str| warn(format!("skipped {}, {why}", printable(&name, 300)));
            if UNMENTIONED.contains(&own.as_str())
                || own.starts_with(".quorate-")
                || (is_volume && own.starts_with(".."))
            {
                continue;
            }
            // A directory `.env` is a virtual environment of Python.
            if !is_plain(&own) || (own == ".env" && path.is_dir()) {
                skip("which is hidden; to push it, rename it");
                continue;
            }
            if !path.is_dir() {
                tree.files.push((name, path));
                continue;
            }
            let target = real(&path)?;
            if entry.file_type().map_err(failed)?.is_symlink() {
                let obstacle = if target.starts_with(&root) {
                    let is_loop = trail.iter().any(|above| above.starts_with(&target));
                    is_loop.then_some("a link to a directory that contains it")
                } else {
                    Some("a link that leads out of the directory; to push its files, copy them in")
                };
                if let Some(obstacle) = obstacle {
                    skip(obstacle);
                    tree.unfollowed.push(format!("{name}/"));
                    continue;
                }
                links += 1;
                if links > MAX_LINKS {
                    let why = format!(
                        "a push follows at most {MAX_LINKS} links to directories; remove some"
                    );
                    return Err(unreadable(&path, why));
                }
            }
            pending.push((format!("{name}/"), path, [&trail[..], &[target]].concat()));
        }
    }
    tree.files.sort();
    Ok(tree)
}

/// Replaces a file in one step. It keeps its mode and, if possible, its owner. With secrets, a new one is private, and
/// other users lose their rights on an existing one.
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
        if has_secrets {
            close_to_others(new.as_file())?;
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
            if has_secrets {
                close_to_others(&file)?;
            }
            file.write_all(content)?;
            file.set_len(content.len() as u64)?;
            file.sync_all()
        }
        _ => Err(error),
    };
    write().or_else(in_place).map_err(|error| {
        let why = match error.kind() {
            ErrorKind::NotFound => "its directory does not exist".to_owned(),
            ErrorKind::Other => error.to_string(),
            kind => kind.to_string(),
        };
        Failure::new(
            Exit::Failed,
            format!("cannot write {}: {why}", path.display()),
        )
    })
}
