//! The keys that hold the tree. This is a stored format.
//!
//! | Key | Value |
//! |---|---|
//! | `_v2/index` | the index of the last change, in decimal |
//! | `_v2/nodes/a/b//c` | the [`V2Node`](crate::V2Node) `/a/b/c` |
//! | `_v2/expiry/` Unix ms in 20 digits, then the path | none |
//! | `_v2/events/` the index modulo 1,000 | a [`V2Event`](crate::V2Event) |
//!
//! The second slash before a node's name gives a directory's children one prefix, and all its descendants another.
//!
//! A v3 client can write these keys too. A key or value that does not decode is treated as absent.

use crate::Path;

/// The index of the last change.
pub const INDEX: &[u8] = b"_v2/index";
/// The prefix of the history.
pub const EVENTS: &str = "_v2/events/";
/// The number of events in the history.
pub const HISTORY: u64 = 1000;
pub(crate) const EXPIRY: &str = "_v2/expiry/";
const NODES: &str = "_v2/nodes";

/// The key of a node other than the root.
#[must_use]
pub fn node(path: &Path) -> Vec<u8> {
    let (parent, name) = path.split();
    format!("{NODES}{parent}//{name}").into_bytes()
}

/// The inverse of [`node`].
pub(crate) fn node_path(key: &[u8]) -> Option<Path> {
    let path = Path::parse(str::from_utf8(key).ok()?.strip_prefix(NODES)?).ok()?;
    (!path.is_root() && node(&path) == key).then_some(path)
}

pub(crate) fn children(path: &Path) -> Vec<u8> {
    format!("{NODES}{}//", path.as_str()).into_bytes()
}

pub(crate) fn descendants(path: &Path) -> Vec<u8> {
    format!("{NODES}{}/", path.as_str()).into_bytes()
}

pub(crate) fn event(index: u64) -> Vec<u8> {
    format!("{EVENTS}{:03}", index % HISTORY).into_bytes()
}

pub(crate) fn expiry(at_ms: u64, path: &str) -> Vec<u8> {
    format!("{EXPIRY}{at_ms:020}{path}").into_bytes()
}

/// The inverse of [`expiry`].
pub(crate) fn expiry_entry(key: &[u8]) -> Option<(u64, Path)> {
    let entry = str::from_utf8(key).ok()?.strip_prefix(EXPIRY)?;
    let (at_ms, path) = entry.split_at_checked(20)?;
    let (at_ms, path) = (at_ms.parse().ok()?, Path::parse(path).ok()?);
    (at_ms > 0 && expiry(at_ms, path.as_str()) == key).then_some((at_ms, path))
}

/// The end of the range of keys with a prefix, which must end with a slash.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    [prefix.strip_suffix(b"/").unwrap_or(prefix), b"0"].concat()
}
