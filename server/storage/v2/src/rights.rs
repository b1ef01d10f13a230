//! The permissions that a path needs: a file `/a` those on the key `/a`, and a directory `/a` those on the prefix `/a/`.

use quorate_auth::{Access, Rights};

use crate::{Path, V2Action, V2Write, layout};

/// Whether a user may read the file, or the directory, at a normalized path.
#[must_use]
pub fn may_read(rights: &Rights<'_>, path: &str, dir: bool) -> bool {
    may(rights, Access::Read, path, dir)
}

/// Whether a user may change it. That includes reading: a response shows the previous value.
#[must_use]
pub fn may_change(rights: &Rights<'_>, path: &str, dir: bool) -> bool {
    may(rights, Access::Write, path, dir) && may_read(rights, path, dir)
}

/// Whether a user without the role `root` may send a write, for each kind of node that the write does not rule out.
#[must_use]
pub fn may_send(rights: &Rights<'_>, write: &V2Write) -> bool {
    let Ok(path) = Path::parse(&write.path) else {
        return false;
    };
    write.action() != V2Action::Expire
        && !(write.no_file && write.no_directory)
        && (write.no_file || may_change(rights, path.as_str(), false))
        && (write.no_directory || may_change(rights, path.as_str(), true))
}

fn may(rights: &Rights<'_>, access: Access, path: &str, dir: bool) -> bool {
    // The root is never a file, and no permission covers its empty path.
    if !dir && !path.is_empty() {
        return rights.may_access(access, path.as_bytes(), &[]);
    }
    let prefix = format!("{path}/").into_bytes();
    rights.may_access(access, &prefix, &layout::prefix_end(&prefix))
}
