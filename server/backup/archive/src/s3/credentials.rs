//! The current keys for the storage. `object_store` fetches temporary ones, and renews them five minutes before they expire.

use std::fmt;
use std::sync::Arc;

use object_store::aws::{AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider};
use object_store::client::{HttpRequest, HttpResponse};
use parking_lot::Mutex;
use quorate_http::{Client, Route};
use quorate_tls::Connector;

use super::settings::Source;
use super::transport::{self, Exchange};
use crate::fault::{Fault, FaultKind};

pub(super) struct Credentials {
    issuer: Arc<Issuer>,
    provider: Mutex<AwsCredentialProvider>,
}

/// The service that issues temporary keys.
struct Issuer {
    source: Source,
    client: Client,
}

impl Credentials {
    pub(super) fn new(source: Source, tls: Connector) -> object_store::Result<Self> {
        let route = match source {
            Source::WebIdentity { .. } => Route::Environment,
            // A proxy would return the keys of its own machine.
            _ => Route::Direct,
        };
        let issuer = Arc::new(Issuer {
            source,
            client: Client::new(tls, route),
        });
        Ok(Self {
            provider: Mutex::new(provider(&issuer)?),
            issuer,
        })
    }

    pub(super) async fn get(&self) -> Result<Arc<AwsCredential>, Fault> {
        let provider = Arc::clone(&self.provider.lock());
        provider.get_credential().await.map_err(|error| {
            let Fault { kind, message } = transport::fault_in(&error);
            // The issuer's 404 says nothing about a file.
            let kind = if kind == FaultKind::Transient {
                kind
            } else {
                FaultKind::Refused
            };
            kind.because(format!(
                "cannot get credentials for {}: {message}",
                self.issuer.source
            ))
        })
    }

    /// Drops keys that the storage takes for expired, as it does if this clock is behind. Returns whether new ones can be fetched.
    pub(super) fn discard(&self) -> bool {
        !matches!(self.issuer.source, Source::Keys { .. })
            && provider(&self.issuer)
                .map(|new| *self.provider.lock() = new)
                .is_ok()
    }
}

/// Each arm must set all that its provider needs: otherwise the library falls back to instance metadata.
fn provider(issuer: &Arc<Issuer>) -> object_store::Result<AwsCredentialProvider> {
    let builder = transport::builder(issuer.clone());
    let builder = match issuer.source.clone() {
        Source::Keys { id, secret, token } => {
            let keys = AwsCredential {
                key_id: id,
                secret_key: secret,
                token,
            };
            return Ok(Arc::new(object_store::StaticCredentialProvider::new(keys)));
        }
        Source::WebIdentity {
            url,
            token_file,
            role,
            session,
        } => builder
            .with_config(Key::StsEndpoint, url)
            .with_config(Key::WebIdentityTokenFile, token_file)
            .with_config(Key::RoleArn, role)
            .with_config(Key::RoleSessionName, session),
        // The library requires a token file, and panics on a line break in it. So `exchange` adds the token.
        Source::Container { url, .. } => builder
            .with_config(Key::ContainerCredentialsFullUri, url)
            .with_config(Key::ContainerAuthorizationTokenFile, "/dev/null"),
        Source::Instance { url } => {
            builder.with_metadata_endpoint(url.as_str().trim_end_matches('/'))
        }
    };
    Ok(Arc::clone(builder.build()?.credentials()))
}

#[async_trait::async_trait]
impl Exchange for Issuer {
    async fn exchange(&self, mut message: HttpRequest) -> Result<HttpResponse, Fault> {
        let token = match &self.source {
            Source::Container {
                token_file: Some(file),
                ..
            } => {
                let unreadable =
                    |error| FaultKind::Transient.because(format!("cannot read {file}: {error}"));
                Some(tokio::fs::read_to_string(file).await.map_err(unreadable)?)
            }
            Source::Container { token, .. } => token.clone(),
            _ => None,
        };
        message.headers_mut().remove(http::header::AUTHORIZATION);
        let (url, request) = transport::request(message)?;
        let identity = url
            .query_pairs()
            .find(|(name, _)| name == "WebIdentityToken")
            .unwrap_or_default()
            .1;
        let request = request
            .authorization(token.as_deref().map(str::trim))
            .hiding(&identity);
        let response = self
            .client
            .send(&request)
            .await
            .map_err(|error| transport::unreachable(&url, &error))?;
        match response.status.is_success() {
            true => Ok(transport::response(response, Into::into)),
            false => Err(super::rejection::Rejection::of(&response).fault(&url, &request)),
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Keys { .. } => f.write_str("AWS_ACCESS_KEY_ID"),
            Self::WebIdentity { role, .. } => write!(f, "the role {role}"),
            Self::Container { .. } => f.write_str("the container's role"),
            Self::Instance { .. } => f.write_str("the instance's role"),
        }
    }
}
