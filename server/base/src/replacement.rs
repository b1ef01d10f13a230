//! Replaces a file atomically and durably, and keeps what others have set up around it: the symbolic links that lead
//! to it, its owner, its mode and its access control list. Only a secret is never left open to all users.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{XattrFlags, fsetxattr, getxattr};

/// Maximum number of symbolic links to follow, as in Linux.
const MAX_LINKS: usize = 40;
const MAX_ACL_BYTES: usize = 64 << 10;
const ACL: &str = "system.posix_acl_access";

/// Gives `path` this content. `mode` is for a file that is new, and limits other users' rights on any. `unfinished` names a file beside it that only this
/// call uses, and that a crash may leave behind.
///
/// # Errors
/// An I/O error occurs, or something other than a regular file is there. The old file then stays.
pub fn replace(
    path: &Path,
    content: &[u8],
    mode: u32,
    unfinished: impl AsRef<OsStr>,
) -> io::Result<()> {
    let target = target_of(path)?;
    let unfinished = directory_of(&target).join(unfinished.as_ref());
    // Whatever a crash has left may have wider permissions.
    drop(fs::remove_file(&unfinished));
    let mut options = OpenOptions::new();
    let first_mode = if target.exists() { mode & 0o700 } else { mode };
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(first_mode)
        .open(&unfinished)?;
    let written = file
        .write_all(content)
        .and_then(|()| put_in_place(&file, &unfinished, &target, mode));
    written.inspect_err(|_| drop(fs::remove_file(&unfinished)))
}

/// Moves the complete `file`, which is at `unfinished`, over `target`, a result of [`target_of`] in the same directory.
/// Other users keep only the rights that `mode` gives them.
///
/// # Errors
/// As for [`replace`].
pub fn put_in_place(file: &File, unfinished: &Path, target: &Path, mode: u32) -> io::Result<()> {
    if let Ok(old) = fs::symlink_metadata(target) {
        if !old.is_file() {
            return Err(io::Error::other("not a regular file"));
        }
        if !may_be_planted(target, &old)? {
            inherit(file, target, &old, mode | 0o770)?;
        }
    }
    file.sync_all()?;
    fs::rename(unfinished, target)?;
    File::open(directory_of(target))?.sync_all()
}

/// The file that `path` leads to. It need not exist.
///
/// # Errors
/// The links form a loop, or anybody could have made one of them.
pub fn target_of(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        let link = fs::symlink_metadata(&path).ok();
        let Some(link) = link.filter(Metadata::is_symlink) else {
            return Ok(path);
        };
        if may_be_planted(&path, &link)? {
            let why = "it is another user's symbolic link in a directory that anybody can write to";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        path = directory_of(&path).join(fs::read_link(&path)?);
    }
    Err(rustix::io::Errno::LOOP.into())
}

/// Takes other users' rights from an open regular file that is about to get a secret.
///
/// # Errors
/// They have some, and this user cannot change the mode.
pub fn close_to_others(file: &File) -> io::Result<()> {
    let found = file.metadata()?;
    if found.is_file() && found.mode() & 0o007 != 0 {
        file.set_permissions(Permissions::from_mode(found.mode() & 0o770))
            .map_err(|error| {
                io::Error::other(format!(
                    "every user could read the secret in it; run 'chmod o-rwx' on it ({error})"
                ))
            })?;
    }
    Ok(())
}

pub fn directory_of(path: &Path) -> &Path {
    let parent = path.parent().filter(|parent| *parent != Path::new(""));
    parent.unwrap_or(Path::new("."))
}

/// Whether another user owns the entry, in a shared directory such as /tmp. Linux's `protected_symlinks` has the same
/// rule.
fn may_be_planted(path: &Path, entry: &Metadata) -> io::Result<bool> {
    let directory = fs::metadata(directory_of(path))?;
    let trusted = [directory.uid(), rustix::process::geteuid().as_raw()];
    Ok(directory.mode() & 0o002 != 0 && !trusted.contains(&entry.uid()))
}

fn inherit(file: &File, path: &Path, old: &Metadata, allowed: u32) -> io::Result<()> {
    // Only root can give a file away, and only a group's members can give it to that group.
    drop(fchown(file, None, Some(old.gid())));
    let keeps_group = file.metadata()?.gid() == old.gid();
    // The old group's rights must not pass to another.
    let mode = old.mode() & allowed & if keeps_group { 0o777 } else { 0o707 };
    let mut acl = vec![0; MAX_ACL_BYTES];
    if keeps_group && let Ok(length) = getxattr(path, ACL, &mut acl[..]) {
        fsetxattr(file, ACL, &acl[..length], XattrFlags::empty())?;
    }
    // Some file systems have one mode for all files, and reject any attempt to set it.
    if file.metadata()?.mode() & 0o777 != mode {
        file.set_permissions(Permissions::from_mode(mode))?;
    }
    drop(fchown(file, Some(old.uid()), None));
    if !keeps_group || file.metadata()?.uid() != old.uid() {
        let path = path.display();
        tracing::warn!(%path, "this user cannot keep the file's owner or group; check that its readers still have access");
    }
    Ok(())
}
