//! The name of a node.

use crate::{Code, V2Error};

/// The most segments in a path.
pub const MAX_DEPTH: usize = 128;
/// The longest path, in bytes.
pub const MAX_PATH_BYTES: usize = 4096;

/// `/a/b`, with no empty, `.` or `..` segment. The root is the empty string, as in etcd's responses.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Path(String);

impl Path {
    /// Normalizes a path; `..` does not leave the root.
    ///
    /// # Errors
    /// It is too long or too deep.
    pub fn parse(text: &str) -> Result<Self, V2Error> {
        let mut segments = Vec::new();
        for segment in text.split('/') {
            match segment {
                "" | "." => {}
                ".." => segments.truncate(segments.len().saturating_sub(1)),
                name => segments.push(name),
            }
        }
        let path: String = segments.iter().flat_map(|name| ["/", *name]).collect();
        if segments.len() > MAX_DEPTH || path.len() > MAX_PATH_BYTES {
            let cause = format!(
                "a key may have up to {MAX_PATH_BYTES} bytes in {MAX_DEPTH} segments; use a shorter one"
            );
            return Err(Code::InvalidField.at(cause, 0));
        }
        Ok(Self(path))
    }

    /// The normalized text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether this is the root directory.
    #[must_use]
    pub fn is_root(&self) -> bool {
        self.0.is_empty()
    }

    /// The parent's path and the last segment.
    pub(crate) fn split(&self) -> (&str, &str) {
        self.0.rsplit_once('/').unwrap_or_default()
    }

    /// The parent directory; the root is its own.
    #[must_use]
    pub fn parent(&self) -> Self {
        Self(self.split().0.to_owned())
    }

    /// The rest of `other`, from its slash on, if it is below this path.
    #[must_use]
    pub fn above<'a>(&self, other: &'a str) -> Option<&'a str> {
        let rest = other.strip_prefix(self.as_str())?;
        rest.starts_with('/').then_some(rest)
    }

    /// Whether `other` is below this path, and no segment on the way there begins with `_`.
    pub(crate) fn shows(&self, other: &str) -> bool {
        self.above(other).is_some_and(|rest| !rest.contains("/_"))
    }
}
