//! Builds `preload.c`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// The library for `LD_PRELOAD`, built into a directory.
pub(crate) fn build(directory: &Path) -> Result<PathBuf> {
    let library = directory.join("preload.so");
    let built = Command::new("cc")
        .args(["-shared", "-fPIC", "-O1", "-Wall", "-Wextra", "-o"])
        .arg(&library)
        .args([
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/chaos/preload.c"),
            "-ldl",
        ])
        .status();
    ensure!(
        built.context("running cc")?.success(),
        "preload.c does not compile"
    );
    Ok(library)
}
