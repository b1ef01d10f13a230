//! The credentials for requests to the API server. No error quotes a secret.

use std::path::PathBuf;

use http::HeaderValue;
use quorate_http::basic;
use quorate_server_base::clock::now_ms;
use quorate_server_cli::input_file::read_text;
use quorate_tls::Connector;

use super::exec_plugin::Plugin;
use super::oidc::Oidc;

/// Credentials are replaced this many seconds before they expire.
const EXPIRY_MARGIN_SECONDS: i64 = 10;
const MAX_TOKEN_BYTES: usize = 256 << 10;

pub(super) enum Credentials {
    /// At most the connector's client certificate.
    None,
    Token(String),
    /// Read for each request, because the kubelet replaces it before it expires. The token applies if that fails.
    TokenFile(PathBuf, Option<String>),
    Password((String, String)),
    Plugin(Box<Plugin>),
    Oidc(Box<Oidc>),
}

/// The credentials of one request.
#[derive(Clone)]
pub(super) struct Login {
    pub(super) authorization: Option<HeaderValue>,
    pub(super) tls: Connector,
}

impl Credentials {
    /// `tls` is the cluster's connector, to which a plugin may add a client certificate.
    pub(super) async fn login(&self, tls: &Connector) -> Result<Login, String> {
        let authorization = match self {
            Self::None => None,
            Self::Token(token) => Some(bearer(token)?),
            Self::TokenFile(path, fallback) => {
                let path = path.clone();
                let read = move || {
                    read_text(&path, "token", MAX_TOKEN_BYTES)
                        .map_err(|failure| failure.to_string())
                };
                let token = tokio::task::spawn_blocking(read)
                    .await
                    .unwrap_or_else(|error| Err(error.to_string()))
                    .or_else(|error| fallback.clone().ok_or(error))
                    .map_err(|error| format!("cannot read the token: {error}"))?;
                Some(bearer(&token)?)
            }
            Self::Password(login) => Some(sensitive(basic(login))?),
            Self::Plugin(plugin) => return Box::pin(plugin.login(tls)).await,
            Self::Oidc(oidc) => Some(bearer(&Box::pin(oidc.token()).await?)?),
        };
        let tls = tls.clone();
        Ok(Login { authorization, tls })
    }

    /// Drops a plugin's credentials after the API server has rejected them.
    pub(super) async fn forget(&self) {
        if let Self::Plugin(plugin) = self {
            plugin.forget().await;
        }
    }
}

pub(super) fn bearer(token: &str) -> Result<HeaderValue, String> {
    sensitive(format!("Bearer {}", token.trim()))
}

fn sensitive(text: String) -> Result<HeaderValue, String> {
    let header = HeaderValue::try_from(text);
    let mut header = header.map_err(|_| "the token has a line break or a control character")?;
    header.set_sensitive(true);
    Ok(header)
}

/// Whether credentials that expire at this Unix time last for another request.
pub(super) fn is_fresh(expiry: i64) -> bool {
    expiry > (now_ms() / 1_000) as i64 + EXPIRY_MARGIN_SECONDS
}
