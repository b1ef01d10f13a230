//! The certificates and users of a scenario that has `security`.

use anyhow::{Context, Result, bail};
use serde_json::Value;

use super::values::Variables;
use crate::pki::{Leaf, Pki, Tls};
use crate::server::Server;

const APP_PASSWORD: &str = "app-password";

/// How a scenario's servers are secured.
#[derive(Clone, Debug)]
pub struct Security {
    /// Whether clients need a certificate.
    pub tls: Tls,
    /// Whether authentication is on, with the users `root` and `app`.
    pub auth: bool,
    /// Further flags of every server.
    pub flags: Vec<String>,
}

impl Security {
    /// Reads a scenario's `security`.
    ///
    /// # Errors
    /// When it does not follow the schema.
    pub fn read(value: &Value) -> Result<Self> {
        let tls = match value["tls"].as_str() {
            Some("server") => Tls::Server,
            Some("mutual") => Tls::Mutual,
            _ => bail!("'tls' must be 'server' or 'mutual'"),
        };
        let mut flags: Vec<String> = match value.get("flags") {
            Some(flags) => serde_json::from_value(flags.clone()).context("flags")?,
            None => Vec::new(),
        };
        flags.extend(["--bcrypt-cost", "4"].map(str::to_owned));
        let auth = value["auth"] == true;
        Ok(Self { tls, auth, flags })
    }
}

/// Creates a CA with certificates for the servers and for `app`, and variables for their files that start with `prefix`.
///
/// # Errors
/// When a file cannot be written.
pub fn certificates(prefix: &str, variables: &mut Variables) -> Result<Pki> {
    let pki = Pki::new()?;
    let app = pki.ca.issue(&Leaf::client("app"))?;
    for (name, file) in [
        ("ca", &pki.ca.cert),
        ("server_cert", &pki.server.cert),
        ("server_key", &pki.server.key),
        ("app_cert", &app.cert),
        ("app_key", &app.key),
        ("app_credentials", &app.credentials),
    ] {
        variables.set(format!("{prefix}{name}"), file.as_str());
    }
    Ok(pki)
}

/// Creates the user `app`, which may use the keys under `app/`, and register and discover the service `shop`.
///
/// # Errors
/// When the server rejects that.
pub async fn add_app(server: &Server, variables: &mut Variables) -> Result<()> {
    let (root, address) = (server.credentials(), server.address());
    root.add_user(address, "app", APP_PASSWORD, "app/").await?;
    server
        .command("role grant-service app discover,register shop")
        .await?;
    let token = root.with_login("app", APP_PASSWORD).token(address).await?;
    variables.set("app_token", token);
    Ok(())
}
