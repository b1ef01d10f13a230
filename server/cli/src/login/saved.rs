//! The token of `quorate login`, in one private file for each endpoint.
//!
//! A command uses it only if all its endpoints have that token, and its TLS options are those of the login. So the token
//! reaches no other cluster, even one with another CA behind the same forwarded port.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use quorate::Builder;
use quorate_server_base::address;
use quorate_server_base::authority::files;
use quorate_server_base::clock::now_ms;
use quorate_server_base::failure::{Failure, warn};
use quorate_tls::ClientOptions;
use quorate_types::input;
use serde::{Deserialize, Serialize};

use crate::{Connection, failed};

/// A saved login, stored as JSON.
#[derive(Deserialize, PartialEq, Serialize)]
struct Saved {
    token: String,
    expires_at_ms: u64,
    tls: Tls,
}

/// The certificates are in DER.
#[derive(Deserialize, PartialEq, Serialize)]
struct Tls {
    ca: Option<Vec<Vec<u8>>>,
    cert: Option<Vec<Vec<u8>>>,
    server_name: Option<String>,
}

impl Tls {
    fn of(options: ClientOptions) -> Self {
        let read = |file: PathBuf| {
            let certificates = quorate_tls::read_certificates(&file).unwrap_or_default();
            certificates.iter().map(|der| der.to_vec()).collect()
        };
        Self {
            ca: options.ca.map(read),
            cert: options.cert.map(read),
            server_name: options.server_name,
        }
    }
}

/// The login that was saved for all these endpoints, with these TLS options.
fn find(connection: &Connection) -> Option<Saved> {
    let mut logins = paths(connection).into_iter().map(|path| read(&path));
    let saved = logins.next()??;
    let fits = logins.all(|other| other.as_ref() == Some(&saved))
        && saved.tls == Tls::of(connection.security.tls());
    fits.then_some(saved)
}

/// The saved token, unless it has expired.
pub(super) fn token(connection: &Connection) -> Option<String> {
    find(connection)
        .filter(|saved| saved.expires_at_ms > now_ms())
        .map(|saved| saved.token)
}

/// Adds the saved token, unless the command has a user of its own.
pub(crate) fn apply(connection: &Connection, builder: Builder) -> Builder {
    if connection.security.names_a_user() {
        return builder;
    }
    let Some(saved) = find(connection) else {
        return builder;
    };
    if saved.expires_at_ms <= now_ms() {
        warn("the saved login has expired; run 'quorate login' or 'quorate logout'");
        builder
    } else if connection.backup.is_used(&connection.endpoints) {
        warn("the saved login is for one cluster, so it is not used with --backup-endpoints");
        builder
    } else {
        builder.token(saved.token)
    }
}

pub(super) fn save(connection: &Connection, token: String, ttl_ms: u64) -> Result<(), Failure> {
    let cannot = |why: &dyn std::fmt::Display| failed(format!("cannot save the login: {why}"));
    let directory = directory().ok_or_else(|| cannot(&"set HOME or XDG_STATE_HOME"))?;
    let created = fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&directory);
    created.map_err(|error| cannot(&format!("{}: {error}", directory.display())))?;
    let saved = Saved {
        token,
        expires_at_ms: now_ms().saturating_add(ttl_ms),
        tls: Tls::of(connection.security.tls()),
    };
    let content = serde_json::to_vec(&saved).map_err(|error| cannot(&error))?;
    for path in paths(connection) {
        // A new file, so that it inherits neither a link nor a mode.
        let _ = fs::remove_file(&path);
        files::write(&path, &content, files::PRIVATE).map_err(|error| cannot(&error.message()))?;
    }
    Ok(())
}

/// Removes the login of these endpoints, also for the other endpoints that it was saved for. `false` if there was none.
pub(super) fn remove(connection: &Connection) -> Result<bool, Failure> {
    let mut paths = paths(connection);
    let logins = Vec::from_iter(paths.iter().filter_map(|path| read(path)));
    let all = directory().and_then(|directory| fs::read_dir(directory).ok());
    let all = all
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    paths.extend(all.filter(|path| read(path).is_some_and(|saved| logins.contains(&saved))));
    let mut has_removed = false;
    for path in paths {
        match fs::remove_file(&path) {
            Ok(()) => has_removed = true,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(failed(format!("cannot remove {}: {error}", path.display()))),
        }
    }
    Ok(has_removed)
}

/// The endpoints as `SCHEME://HOST:PORT`. As in the SDK, any TLS option or one `https://` turns TLS on for all.
pub(super) fn origins(connection: &Connection) -> Vec<String> {
    let endpoints = connection.endpoints.iter();
    let endpoints = Vec::from_iter(endpoints.map(|one| input::address(one).to_ascii_lowercase()));
    let is_tls = connection.security.tls() != ClientOptions::default()
        || endpoints.iter().any(|one| address::is_tls(one));
    let scheme = if is_tls { "https" } else { "http" };
    let given = endpoints.iter().filter(|one| !one.is_empty());
    given
        .map(|one| format!("{scheme}://{}", address::bare(one)))
        .collect()
}

fn paths(connection: &Connection) -> Vec<PathBuf> {
    let directory = directory();
    let path = |origin: &String| {
        let name: String = url::form_urlencoded::byte_serialize(origin.as_bytes()).collect();
        Some(directory.as_ref()?.join(name + ".json"))
    };
    origins(connection).iter().filter_map(path).collect()
}

fn directory() -> Option<PathBuf> {
    let variable = |name| {
        env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let state = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")));
    Some(state?.join("quorate/logins"))
}

/// A damaged file counts as no login.
fn read(path: &Path) -> Option<Saved> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}
