//! GET requests to a Kubernetes API server, and what their errors mean.

use std::time::Duration;

use bytes::Bytes;
use futures::TryFutureExt as _;
use http::header::{ACCEPT, AUTHORIZATION, USER_AGENT};
use http::{HeaderMap, Method, StatusCode};
use quorate_http::{Body, Client, Request, Route};
use quorate_tls::Connector;
use serde::Deserialize;
use url::{Position, Url};

use super::credentials::Credentials;

/// Timeout for a response's head, and again for its body.
const TIMEOUT: Duration = Duration::from_secs(60);
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);
const MAX_ERROR_BYTES: usize = 64 << 10;

pub(super) struct ApiServer {
    pub(super) url: Url,
    pub(super) route: Route,
    pub(super) tls: Connector,
    pub(super) credentials: Credentials,
    pub(super) impersonation: HeaderMap,
}

pub(super) type Response = quorate_http::Response<Body>;

/// The body of an error response, or the object of a watch's `ERROR` event.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ApiStatus {
    code: u16,
    message: String,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ApiError {
    /// The request could not be sent, or timed out.
    #[error("{0}")]
    Connection(String),
    /// The response broke off, as when a load balancer closes an idle connection.
    #[error("cannot read the API server's response: {0}")]
    Interrupted(quorate_http::Error),
    /// With the response's `Retry-After`.
    #[error("the API server responded with {0}: {1}{advice}", advice = advice(*.0))]
    Status(StatusCode, String, Option<Duration>),
    /// The response cannot be used.
    #[error("{0}")]
    Invalid(String),
    #[error("the resource version went back, as after a restore of the cluster")]
    Restored,
}

impl ApiServer {
    /// Parameters without a value are left out.
    pub(super) async fn get(
        &self,
        path: &str,
        query: &[(&str, &str)],
        accept: &str,
    ) -> Result<Response, ApiError> {
        let mut url = self.url.clone();
        url.set_path(&format!("{}/{path}", self.url.path().trim_end_matches('/')));
        let query = query.iter().filter(|(_, value)| !value.is_empty());
        url.query_pairs_mut().clear().extend_pairs(query);
        let login = self
            .credentials
            .login(&self.tls)
            .await
            .map_err(ApiError::Connection)?;
        let request = Request::new(Method::GET, &url)
            .header(ACCEPT, accept)
            .header(
                USER_AGENT,
                concat!("quorate-sync/", env!("CARGO_PKG_VERSION")),
            )
            .headers(self.impersonation.clone())
            .headers(HeaderMap::from_iter(
                login.authorization.map(|value| (AUTHORIZATION, value)),
            ))
            .timeout(TIMEOUT);
        let client = Client::new(login.tls, self.route.clone());
        let response = client.stream(&request).await.map_err(|error| {
            let address = &url[Position::BeforeHost..Position::AfterPort];
            ApiError::Connection(format!("cannot reach the API server at {address}: {error}"))
        })?;
        if response.status == StatusCode::OK {
            return Ok(response);
        }
        if response.status == StatusCode::UNAUTHORIZED {
            self.credentials.forget().await;
        }
        let retry_after = response.retry_after().map(|time| time.min(MAX_RETRY_AFTER));
        let response = response.start(MAX_ERROR_BYTES, TIMEOUT).await;
        let body: ApiStatus = serde_json::from_slice(&response.body).unwrap_or_default();
        Err(ApiError::Status(response.status, body.message, retry_after))
    }
}

pub(super) async fn body(response: Response, limit: usize) -> Result<Bytes, ApiError> {
    let whole = timed(response.whole(limit)).await?;
    Ok(whole.map_err(ApiError::Interrupted)?.body)
}

impl ApiError {
    pub(super) fn status(&self) -> Option<StatusCode> {
        match self {
            Self::Status(status, ..) => Some(*status),
            _ => None,
        }
    }

    pub(super) fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Status(.., retry_after) => *retry_after,
            _ => None,
        }
    }

    /// A proxy, or a TLS port that gets plain HTTP, also responds with 400, but without a message.
    pub(super) fn is_bad_request(&self) -> bool {
        matches!(self, Self::Status(StatusCode::BAD_REQUEST, message, _) if !message.is_empty())
    }
}

impl From<ApiStatus> for ApiError {
    fn from(ApiStatus { code, message }: ApiStatus) -> Self {
        match StatusCode::from_u16(code) {
            Ok(status) => Self::Status(status, message, None),
            Err(_) => Self::Invalid("the watch has an event of an unknown type".to_owned()),
        }
    }
}

pub(super) fn timed<T>(step: impl Future<Output = T>) -> impl Future<Output = Result<T, ApiError>> {
    let step = tokio::time::timeout(TIMEOUT, Box::pin(step));
    step.map_err(|_| ApiError::Connection(format!("no response within {TIMEOUT:?}")))
}

fn advice(status: StatusCode) -> &'static str {
    match status {
        StatusCode::UNAUTHORIZED => "; check the kubeconfig's user, or the service account's token",
        StatusCode::FORBIDDEN => {
            "; allow list and watch on endpointslices, and on pods unless --no-pods is set"
        }
        StatusCode::NOT_FOUND => {
            "; check the server's address, and that it runs Kubernetes 1.21 or newer"
        }
        _ => "",
    }
}
