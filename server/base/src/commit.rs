//! The commit that the binary was built from. Only the top crate embeds it, so a new commit recompiles no other.

use std::sync::OnceLock;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Sets the commit, once, when the process starts. It is empty if the build did not know it.
pub fn set(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// The abbreviated hash, if the build knew it.
pub fn get() -> Option<&'static str> {
    COMMIT.get().copied().filter(|commit| !commit.is_empty())
}
