//! GET requests to a Kubernetes API server, and what their errors mean.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::TryFutureExt as _;
use http::header::{ACCEPT, AUTHORIZATION, RETRY_AFTER};
use http::{HeaderMap, StatusCode};
use quorate_tls::Connector;
use serde::Deserialize;
use url::{Position, Url};

use super::credentials::Credentials;
use super::transport::{self, Connection, Proxy};

/// For a response's head, and again for its body.
const TIMEOUT: Duration = Duration::from_secs(60);
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);
const MAX_ERROR_BYTES: usize = 64 << 10;

pub(super) struct ApiServer {
    pub(super) url: Url,
    pub(super) proxy: Option<Proxy>,
    pub(super) tls: Connector,
    pub(super) credentials: Credentials,
    pub(super) impersonation: HeaderMap,
}

/// The body of a successful response.
pub(super) struct Response {
    pub(super) body: Body,
    _connection: Connection,
}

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
    Interrupted(axum::Error),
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
        let mut request = http::Request::builder().header(ACCEPT, accept);
        for (name, value) in &self.impersonation {
            request = request.header(name, value);
        }
        if let Some(authorization) = login.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let send = transport::send(
            &url,
            self.proxy.as_ref(),
            &login.tls,
            request,
            String::new(),
        );
        let (response, connection) = timed(send).await?.map_err(|error| {
            let address = &url[Position::BeforeHost..Position::AfterPort];
            ApiError::Connection(format!(
                "cannot reach the API server at {address}: {error:#}"
            ))
        })?;
        let (head, body) = response.into_parts();
        let response = Response {
            body,
            _connection: connection,
        };
        if head.status == StatusCode::OK {
            return Ok(response);
        }
        if head.status == StatusCode::UNAUTHORIZED {
            self.credentials.forget().await;
        }
        let seconds = head
            .headers
            .get(RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        let retry_after = seconds.map(|seconds| Duration::from_secs(seconds).min(MAX_RETRY_AFTER));
        let body = response.bytes(MAX_ERROR_BYTES).await.unwrap_or_default();
        let body: ApiStatus = serde_json::from_slice(&body).unwrap_or_default();
        Err(ApiError::Status(head.status, body.message, retry_after))
    }
}

impl Response {
    pub(super) async fn bytes(self, limit: usize) -> Result<Bytes, ApiError> {
        timed(axum::body::to_bytes(self.body, limit))
            .await?
            .map_err(ApiError::Interrupted)
    }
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
