//! A kubeconfig's `exec`: a client-go credential plugin, such as `aws eks get-token`.

use std::io::{ErrorKind, IsTerminal as _};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use quorate_tls::Connector;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;
use tokio::sync::Mutex;

use super::credentials::{Login, bearer, is_fresh};
use super::kubeconfig_file::Entry;

const TIMEOUT: Duration = Duration::from_secs(60);
/// Time for a person to log in.
const INTERACTIVE_TIMEOUT: Duration = Duration::from_secs(600);
const MAX_OUTPUT_BYTES: u64 = 1 << 20;
/// The cluster's extension that is meant for the plugin.
const EXTENSION: &str = "client.authentication.k8s.io/exec";

pub(super) struct Plugin {
    command: PathBuf,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    install_hint: String,
    is_interactive: bool,
    /// The last credentials, and their expiry in Unix seconds.
    issued: Mutex<Option<(Login, i64)>>,
}

#[derive(Deserialize)]
struct ExecCredential {
    status: ExecStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ExecStatus {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<String>,
}

impl Plugin {
    /// `None` if `exec` has no command.
    pub(super) fn of(exec: Entry<'_>, cluster: Entry<'_>) -> Result<Option<Self>, String> {
        let Some(command) = exec.text("command") else {
            return Ok(None);
        };
        let is_interactive =
            std::io::stdin().is_terminal() && exec.text("interactiveMode") != Some("Never");
        if exec.text("interactiveMode") == Some("Always") && !is_interactive {
            return Err(
                "the credential plugin has interactiveMode: Always; run the sync in a terminal"
                    .to_owned(),
            );
        }
        let mut info = json!({
            "apiVersion": exec.child("apiVersion").scalar(),
            "kind": "ExecCredential",
            "spec": {"interactive": is_interactive},
        });
        if exec.flag("provideClusterInfo") {
            info["spec"]["cluster"] = cluster_info(cluster)?;
        }
        let variable =
            |entry: Entry<'_>| (entry.child("name").scalar(), entry.child("value").scalar());
        let info = ("KUBERNETES_EXEC_INFO".to_owned(), info.to_string());
        Ok(Some(Self {
            // A bare name is looked up in PATH.
            command: exec
                .path("command")
                .filter(|_| command.contains('/'))
                .unwrap_or_else(|| command.into()),
            arguments: exec.list("args").map(Entry::scalar).collect(),
            environment: exec.list("env").map(variable).chain([info]).collect(),
            install_hint: exec
                .text("installHint")
                .unwrap_or("check the kubeconfig's exec")
                .trim()
                .to_owned(),
            is_interactive,
            issued: Mutex::default(),
        }))
    }

    /// Runs the plugin, unless its last credentials are still valid.
    pub(super) async fn login(&self, tls: &Connector) -> Result<Login, String> {
        let mut issued = self.issued.lock().await;
        if let Some((login, expiry)) = &*issued
            && is_fresh(*expiry)
        {
            return Ok(login.clone());
        }
        let limit = if self.is_interactive {
            INTERACTIVE_TIMEOUT
        } else {
            TIMEOUT
        };
        let output = tokio::time::timeout(limit, self.run()).await;
        let new = output
            .unwrap_or_else(|_| Err(format!("did not finish within {limit:?}")))
            .and_then(|output| parse(&output, tls))
            .map_err(|why| format!("the credential plugin {} {why}", self.command.display()))?;
        Ok(issued.insert(new).0.clone())
    }

    pub(super) async fn forget(&self) {
        *self.issued.lock().await = None;
    }

    async fn run(&self) -> Result<Vec<u8>, String> {
        let cannot_run = |error: std::io::Error| match error.kind() {
            ErrorKind::NotFound => format!("cannot run: {error}; {}", self.install_hint),
            _ => format!("cannot run: {error}"),
        };
        let mut child = Command::new(&self.command)
            .args(&self.arguments)
            .envs(self.environment.iter().cloned())
            .stdin(if self.is_interactive {
                Stdio::inherit()
            } else {
                Stdio::null()
            })
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(cannot_run)?;
        let mut output = Vec::new();
        if let Some(stdout) = child.stdout.take() {
            stdout
                .take(MAX_OUTPUT_BYTES)
                .read_to_end(&mut output)
                .await
                .map_err(cannot_run)?;
        }
        match child.wait().await.map_err(cannot_run)? {
            status if status.success() => Ok(output),
            status => Err(format!("failed with {status}")),
        }
    }
}

fn parse(output: &[u8], tls: &Connector) -> Result<(Login, i64), String> {
    let ExecCredential { status } =
        serde_json::from_slice(output).map_err(|_| "printed no ExecCredential with a status")?;
    let [token, certificate, key] = [
        status.token,
        status.client_certificate_data,
        status.client_key_data,
    ]
    .map(|text| text.filter(|text| !text.is_empty()));
    let tls = match (certificate, key) {
        (None, None) if token.is_some() => tls.clone(),
        (Some(certificate), Some(key)) => (tls.clone())
            .with_identity_pem(certificate.as_bytes(), key.as_bytes())
            .map_err(|error| format!("printed unusable credentials: {error}"))?,
        _ => return Err("printed neither a token, nor a certificate with its key".to_owned()),
    };
    let authorization = token.as_deref().map(bearer).transpose()?;
    let expiry =
        chrono::DateTime::parse_from_rfc3339(&status.expiration_timestamp.unwrap_or_default());
    Ok((
        Login { authorization, tls },
        expiry.map_or(i64::MAX, |at| at.timestamp()),
    ))
}

fn cluster_info(cluster: Entry<'_>) -> Result<Value, String> {
    use base64::Engine as _;
    let ca = cluster.pem("certificate-authority")?;
    let extension = cluster
        .list("extensions")
        .find(|one| one.text("name") == Some(EXTENSION));
    let flag = |key| Value::from(cluster.flag(key).then_some(true));
    let fields = [
        ("server", cluster.text("server").into()),
        ("tls-server-name", cluster.text("tls-server-name").into()),
        ("proxy-url", cluster.text("proxy-url").into()),
        ("insecure-skip-tls-verify", flag("insecure-skip-tls-verify")),
        ("disable-compression", flag("disable-compression")),
        (
            "certificate-authority-data",
            ca.map(|pem| base64::prelude::BASE64_STANDARD.encode(pem))
                .into(),
        ),
        (
            "config",
            extension.map(|one| one.child("extension").json()).into(),
        ),
    ];
    Ok(fields
        .into_iter()
        .filter(|(_, value): &(&str, Value)| !value.is_null())
        .collect())
}
