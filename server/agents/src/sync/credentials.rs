//! The bearer token for the API server. No error quotes it.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::{SystemTime, UNIX_EPOCH};

use http::HeaderValue;
use serde::Deserialize;
use serde_json::json;
use tokio::process::Command;
use tokio::sync::Mutex;

/// A plugin's token is replaced this many seconds before it expires.
const EXPIRY_MARGIN_SECONDS: i64 = 10;

pub(super) enum Token {
    Fixed(String),
    /// Read for each request, because the kubelet replaces it before it expires.
    File(PathBuf),
    /// With its last token, and that token's expiry in Unix seconds.
    Plugin(Plugin, Mutex<Option<(String, i64)>>),
}

/// A client-go credential plugin, such as `aws eks get-token`.
pub(super) struct Plugin {
    pub(super) api_version: String,
    pub(super) command: PathBuf,
    pub(super) arguments: Vec<String>,
    pub(super) environment: Vec<(String, String)>,
}

#[derive(Deserialize)]
struct ExecCredential {
    status: ExecStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ExecStatus {
    token: String,
    expiration_timestamp: Option<String>,
}

impl Token {
    /// The value of the `Authorization` header.
    pub(super) async fn header(&self) -> Result<HeaderValue, String> {
        let token = match self {
            Self::Fixed(token) => token.clone(),
            Self::File(path) => tokio::fs::read(path)
                .await
                .map_err(|error| error.to_string())
                .and_then(|bytes| quorate_server_config::decode(&bytes))
                .map_err(|error| format!("cannot read the token in {}: {error}", path.display()))?,
            Self::Plugin(plugin, cached) => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH);
                let soon = now.unwrap_or_default().as_secs() as i64 + EXPIRY_MARGIN_SECONDS;
                let mut cached = cached.lock().await;
                match &*cached {
                    Some((token, expiry)) if *expiry > soon => token.clone(),
                    _ => cached.insert(plugin.run().await?).0.clone(),
                }
            }
        };
        let header = HeaderValue::try_from(format!("Bearer {}", token.trim()));
        let mut header = header.map_err(|_| "the token has a line break or a control character")?;
        header.set_sensitive(true);
        Ok(header)
    }

    /// Drops a plugin's token that the API server has rejected.
    pub(super) async fn forget(&self) {
        if let Self::Plugin(_, cached) = self {
            *cached.lock().await = None;
        }
    }
}

impl Plugin {
    async fn run(&self) -> Result<(String, i64), String> {
        let failed =
            |why: String| format!("the credential plugin {} {why}", self.command.display());
        let info = json!({"apiVersion": self.api_version, "kind": "ExecCredential", "spec": {"interactive": false}});
        let mut command = Command::new(&self.command);
        command
            .args(&self.arguments)
            .envs(self.environment.iter().cloned())
            .env("KUBERNETES_EXEC_INFO", info.to_string())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .kill_on_drop(true);
        let output = async { command.spawn()?.wait_with_output().await }.await;
        let output = output.map_err(|error| failed(format!("cannot run: {error}")))?;
        if !output.status.success() {
            return Err(failed(format!("failed with {}", output.status)));
        }
        let ExecCredential { status } = serde_json::from_slice(&output.stdout).map_err(|_| {
            failed("printed no token; its client certificates are not supported".to_owned())
        })?;
        let expiry = status.expiration_timestamp.unwrap_or_default();
        let expiry = chrono::DateTime::parse_from_rfc3339(&expiry);
        Ok((status.token, expiry.map_or(i64::MAX, |at| at.timestamp())))
    }
}
