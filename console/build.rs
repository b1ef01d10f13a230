//! Bundles the console with npm, in a copy below `OUT_DIR`, and lists the resulting files for `lib.rs`.
//!
//! A failure is a warning, unless `QUORATE_CONSOLE` is `require`. With `skip`, nothing is tried.

use std::fmt::Write as _;
use std::hash::{DefaultHasher, Hasher};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

const MODE: &str = "QUORATE_CONSOLE";
const LOCK: &str = "package-lock.json";
const SOURCES: [&str; 5] = ["package.json", LOCK, "tsconfig.json", "scripts", "src"];
/// The npm arguments that install the dependencies. `npm ci` fails on a registry that lacks esbuild's packages for
/// other platforms. The limits on fetching keep a build without a network from waiting for minutes.
const INSTALL: &str = "install --no-save --omit=dev --include=optional --ignore-scripts --no-audit --no-fund \
                       --prefer-offline --fetch-retries=1 --fetch-timeout=60000 --loglevel=error";

fn main() -> io::Result<()> {
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or(io::ErrorKind::NotFound)?);
    let files = match env::var(MODE).unwrap_or_default().as_str() {
        "skip" => None,
        "" => bundle(&out).inspect_err(warn).ok(),
        "require" => bundle(&out).inspect_err(fail).ok(),
        other => {
            println!("cargo::error={MODE} is {other:?}; it must be 'require', 'skip' or unset");
            None
        }
    };
    // Not after a success: make sets the variable and plain cargo does not, and each change would recompile the server.
    if files.is_none() {
        println!("cargo::rerun-if-env-changed={MODE}");
    }
    fs::write(
        out.join("files.rs"),
        format!("&[{}]", files.unwrap_or_default()),
    )
}

fn warn(error: &io::Error) {
    report(
        "warning",
        &format!(
            "the server is built without its web console: {error}\n\
         to get it, install Node.js 20.11 or newer with npm, and build again with {MODE}=require"
        ),
    );
}

fn fail(error: &io::Error) {
    report(
        "error",
        &format!(
            "cannot build the web console: {error}\n\
         it needs Node.js 20.11 or newer with npm; to build the server without it, set {MODE}=skip"
        ),
    );
}

fn report(level: &str, text: &str) {
    for line in text.lines().filter(|line| !line.is_empty()) {
        println!("cargo::{level}={line}");
    }
}

/// Returns the elements of `FILES`, as Rust.
fn bundle(out: &Path) -> io::Result<String> {
    for source in SOURCES {
        println!("cargo::rerun-if-changed={source}");
    }
    let project = out.join("project");
    fs::create_dir_all(&project)?;
    for source in SOURCES {
        copy(Path::new(source), &project.join(source))?;
    }
    let installed = project.join("node_modules/.installed");
    if fs::read(&installed).ok() != Some(fs::read(LOCK)?) {
        npm(&project, INSTALL)?;
        fs::copy(LOCK, installed)?;
    }
    npm(&project, "run --silent build")?;
    list(&project.join("dist"))
}

/// Replaces a file or a directory.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        if to.exists() {
            fs::remove_dir_all(to)?;
        }
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            copy(&from.join(&name), &to.join(&name))?;
        }
    } else if from.is_file() {
        // Not `fs::copy`, which would keep a read-only source's permissions.
        fs::write(to, fs::read(from)?)?;
    }
    Ok(())
}

fn npm(project: &Path, arguments: &str) -> io::Result<()> {
    let output = Command::new("npm")
        .args(arguments.split_whitespace())
        .current_dir(project)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| io::Error::other(format!("cannot run npm: {error}")))?;
    if output.status.success() {
        return Ok(());
    }
    let printed = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("npm failed:\n{printed}")))
}

fn list(dist: &Path) -> io::Result<String> {
    let mut paths = vec!["index.html".to_owned(), "licenses.txt".to_owned()];
    for entry in fs::read_dir(dist.join("assets"))? {
        paths.push(format!("assets/{}", entry?.file_name().display()));
    }
    paths.retain(|path| !path.ends_with(".gz"));
    paths.sort();
    let mut rust = String::new();
    for path in paths {
        let (plain, gzip) = (dist.join(&path), dist.join(format!("{path}.gz")));
        let mut hasher = DefaultHasher::new();
        hasher.write(&fs::read(&plain)?);
        let etag = format!("W/\"{:016x}\"", hasher.finish());
        let _ = writeln!(
            rust,
            "File {{ path: {path:?}, plain: include_bytes!({plain:?}), gzip: include_bytes!({gzip:?}), etag: {etag:?} }},"
        );
    }
    Ok(rust)
}
