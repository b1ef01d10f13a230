//! A kubeconfig's `auth-provider` named `oidc`: an ID token, which a refresh token renews.
//!
//! An issuer may accept each refresh token only once. So, as kubectl does, this writes new tokens to the kubeconfig,
//! and it looks there for kubectl's before it refreshes.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use http::Method;
use quorate_http::{Client, Request, Route};
use quorate_server_base::failure::warn;
use quorate_tls::Connector;
use serde_json::Value;
use tokio::sync::Mutex;
use url::{Url, form_urlencoded};

use super::credentials::is_fresh;
use super::kubeconfig_file::{Entry, File};

const REFRESH_TIMEOUT: Duration = Duration::from_secs(60);
const ID_TOKEN: &str = "id-token";
const REFRESH_TOKEN: &str = "refresh-token";

pub(super) struct Oidc {
    path: PathBuf,
    user: String,
    issuer: String,
    client_id: String,
    client_secret: String,
    tls: Connector,
    state: Mutex<State>,
}

/// The two differ while the kubeconfig cannot be written.
struct State {
    current: Tokens,
    stored: Tokens,
}

#[derive(Clone, PartialEq, Eq)]
struct Tokens {
    id: String,
    refresh: String,
}

impl Oidc {
    pub(super) fn of(name: &str, user: Entry<'_>) -> Result<Self, String> {
        let config = user.child("auth-provider").child("config");
        let mut tls = Connector::default();
        if let Some(pem) = config.pem("idp-certificate-authority")? {
            tls = tls.with_ca_pem(&pem).map_err(|error| error.to_string())?;
        }
        let required = |key: &str| {
            let text = config.text(key).map(str::to_owned);
            text.ok_or_else(|| format!("the auth-provider oidc needs {key}"))
        };
        let stored = Tokens::of(user);
        Ok(Self {
            path: user.file().to_owned(),
            user: name.to_owned(),
            issuer: required("idp-issuer-url")?,
            client_id: required("client-id")?,
            client_secret: config.child("client-secret").scalar(),
            tls,
            state: Mutex::new(State {
                current: stored.clone(),
                stored,
            }),
        })
    }

    pub(super) async fn token(&self) -> Result<String, String> {
        let mut state = self.state.lock().await;
        if !state.current.is_fresh()
            && let Ok(file) = File::read(self.path.clone())
            && let Some(stored) = file.find("user", &self.user).map(Tokens::of)
            && stored != state.stored
        {
            *state = State {
                current: stored.clone(),
                stored,
            };
        }
        if !state.current.is_fresh() {
            let new = tokio::time::timeout(
                REFRESH_TIMEOUT,
                Box::pin(self.refresh(&state.current.refresh)),
            )
            .await;
            state.current = new
                .unwrap_or_else(|elapsed| Err(elapsed.into()))
                .map_err(|error| {
                    format!(
                        "cannot renew the kubeconfig's id-token at {}: {error:#}",
                        self.issuer
                    )
                })?;
            let new = state.current.clone();
            let settings = [(ID_TOKEN, &*new.id), (REFRESH_TOKEN, &*new.refresh)];
            match File::update_auth_provider(&self.path, &self.user, &settings) {
                Ok(()) => state.stored = new,
                Err(why) => warn(format_args!(
                    "cannot save the new tokens in {}: {why}; the next start may need a new login",
                    self.path.display()
                )),
            }
        }
        Ok(state.current.id.clone())
    }

    async fn refresh(&self, token: &str) -> anyhow::Result<Tokens> {
        ensure!(!token.is_empty(), "it has no refresh-token; log in again");
        let discovery = format!(
            "{}/.well-known/openid-configuration",
            self.issuer.trim_end_matches('/')
        );
        let metadata = self
            .call(Request::new(Method::GET, &Url::parse(&discovery)?).retried())
            .await?;
        let endpoint = metadata["token_endpoint"]
            .as_str()
            .context("the issuer has no token_endpoint")?;
        let endpoint = Url::parse(endpoint)?;
        let post = |client: &[(&str, &str)]| {
            let mut form = vec![("grant_type", "refresh_token"), ("refresh_token", token)];
            form.extend(client.iter().filter(|(_, value)| !value.is_empty()));
            Request::new(Method::POST, &endpoint)
                .form(&form)
                .hiding(token)
                .hiding(&self.client_secret)
        };
        // Issuers take the client's credentials in the header or in the body (RFC 6749, section 2.3.1).
        let escaped =
            |text: &str| String::from_iter(form_urlencoded::byte_serialize(text.as_bytes()));
        let login = (escaped(&self.client_id), escaped(&self.client_secret));
        let response = match self.call(post(&[]).login(Some(&login))).await {
            Ok(response) => response,
            Err(_) => {
                let client = [
                    ("client_id", &*self.client_id),
                    ("client_secret", &*self.client_secret),
                ];
                self.call(post(&client)).await?
            }
        };
        let text = |key: &str| response[key].as_str().filter(|text| !text.is_empty());
        Ok(Tokens {
            id: text("id_token")
                .context("the response has no id_token; log in with the scope openid")?
                .to_owned(),
            refresh: text("refresh_token").unwrap_or(token).to_owned(),
        })
    }

    async fn call(&self, request: Request) -> anyhow::Result<Value> {
        let request = request.timeout(REFRESH_TIMEOUT);
        let response = Client::new(self.tls.clone(), Route::Environment)
            .send(&request)
            .await?;
        ensure!(
            response.status.is_success(),
            "the issuer responded with {}; log in again if this lasts",
            request.explain(&response)
        );
        serde_json::from_slice(&response.body)
            .map_err(|_| anyhow!("the issuer's response is not JSON"))
    }
}

impl Tokens {
    fn of(user: Entry<'_>) -> Self {
        let config = user.child("auth-provider").child("config");
        let [id, refresh] = [ID_TOKEN, REFRESH_TOKEN].map(|key| config.child(key).scalar());
        Self { id, refresh }
    }

    /// The API server verifies the token, so only its expiry is read here.
    fn is_fresh(&self) -> bool {
        let expiry = || {
            let claims = BASE64_URL_SAFE_NO_PAD
                .decode(self.id.split('.').nth(1)?)
                .ok()?;
            serde_json::from_slice::<Value>(&claims).ok()?["exp"].as_f64()
        };
        expiry().is_some_and(|expiry| is_fresh(expiry as i64))
    }
}
