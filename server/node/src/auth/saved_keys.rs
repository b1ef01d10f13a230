//! Keeps an issuer's public keys in a file, for a member that starts while the issuer is down.
//!
//! The file has a line with the SHA-256 of the rest, in URL-safe base64, and then [`Saved`] as JSON.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_server_base::clock::now_ms;
use quorate_server_base::replacement::replace;
use quorate_server_config::sso::{IssuerOptions, KeySource};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::tokens::sha256;

const FILE: &str = "SERVICE_ACCOUNT_KEYS";
const UNFINISHED: &str = "SERVICE_ACCOUNT_KEYS.unfinished";
const FORMAT: u64 = 1;
/// Well above the largest response of an issuer.
const MAX_FILE_BYTES: u64 = 8 << 20;

#[derive(Deserialize, Serialize)]
struct Saved {
    format: u64,
    source: Source,
    fetched_at_ms: u64,
    /// The JWK set, as it was fetched.
    set: Value,
}

/// Many Kubernetes clusters have the same issuer name and the same URL, and differ only in their CA.
#[derive(Deserialize, PartialEq, Serialize)]
struct Source {
    issuer: String,
    url: String,
    /// The SHA-256 of each certificate in the CA file; empty for the system's CAs.
    cas: Vec<String>,
}

/// The file with an issuer's saved keys. Loading and saving block.
#[derive(Clone)]
pub(super) struct KeyFile {
    pub(super) path: PathBuf,
    issuer: IssuerOptions,
}

impl KeyFile {
    pub(super) fn new(data_dir: &Path, issuer: &IssuerOptions) -> Self {
        Self {
            path: data_dir.join(FILE),
            issuer: issuer.clone(),
        }
    }

    /// The JWK set and its age; `None` without a file. The error says why the file cannot be used.
    pub(super) fn load(&self) -> Result<Option<(Value, Duration)>, String> {
        let mut bytes = Vec::new();
        let file = File::open(&self.path);
        match file.and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes)) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error.to_string()),
        }
        let damaged = "the file is damaged";
        let document = checked(&bytes).ok_or(damaged)?;
        if document["format"] != FORMAT {
            return Err("a newer release has written the file".to_owned());
        }
        let saved: Saved = serde_json::from_value(document).map_err(|_| damaged)?;
        if saved.source != self.source() {
            return Err("they were fetched with another issuer, URL or CA".to_owned());
        }
        // A time in the future counts too, so that a clock that was ahead cannot keep keys for ever.
        let age = Duration::from_millis(now_ms().abs_diff(saved.fetched_at_ms));
        Ok(Some((saved.set, age)))
    }

    /// Replaces the file with a JWK set that was just fetched.
    pub(super) fn save(&self, set: Value) -> io::Result<()> {
        let json = serde_json::to_string(&Saved {
            format: FORMAT,
            source: self.source(),
            fetched_at_ms: now_ms(),
            set,
        })?;
        let content = format!("{}\n{json}", sha256(&json));
        replace(&self.path, content.as_bytes(), 0o600, UNFINISHED)
    }

    fn source(&self) -> Source {
        let (KeySource::Discovery(url) | KeySource::Keys(url)) = &self.issuer.keys;
        let files = self.issuer.tls.ca.iter();
        let cas = files.flat_map(|file| quorate_tls::read_certificates(file).unwrap_or_default());
        Source {
            issuer: self.issuer.name.clone(),
            url: url.to_string(),
            cas: cas.map(sha256).collect(),
        }
    }
}

fn checked(bytes: &[u8]) -> Option<Value> {
    let (sum, json) = str::from_utf8(bytes).ok()?.split_once('\n')?;
    serde_json::from_str(json)
        .ok()
        .filter(|_| sum == sha256(json))
}
