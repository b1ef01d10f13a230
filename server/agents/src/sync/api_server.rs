//! GET requests to a Kubernetes API server, each on a connection of its own.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::StatusCode;
use http::header::{ACCEPT, AUTHORIZATION, HOST, USER_AGENT};
use quorate_server_base::http_client;
use quorate_server_base::http_client::Target;
use quorate_tls::Connector;
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;
use url::{Position, Url};

use super::credentials::Token;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_ERROR_BYTES: usize = 64 << 10;

pub(super) struct ApiServer {
    url: Url,
    target: Target,
    tls: Connector,
    token: Option<Token>,
}

/// The body of a successful response.
pub(super) struct Response {
    pub(super) body: Body,
    _connection: AbortOnDropHandle<hyper::Result<()>>,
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
    /// The request could not be sent, or its response broke off.
    #[error("{0}")]
    Connection(String),
    #[error("the API server responded with {0}: {1}{advice}", advice = advice(*.0))]
    Status(StatusCode, String),
    /// The response cannot be used.
    #[error("{0}")]
    Invalid(String),
}

impl ApiServer {
    /// # Errors
    /// `server` is no HTTP URL.
    pub(super) fn new(server: &str, tls: Connector, token: Option<Token>) -> Result<Self, String> {
        let invalid = "the API server's address must be a URL such as https://HOST:6443";
        let url = Url::parse(server).map_err(|_| invalid)?;
        let target = Target::of(&url).ok_or(invalid)?;
        Ok(Self {
            // As kubectl does, send no credentials in clear text.
            token: token.filter(|_| target.is_tls),
            tls: tls.for_http1(),
            url,
            target,
        })
    }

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
        url.query_pairs_mut().extend_pairs(query);
        let mut request = http::Request::get(&url[Position::BeforePath..Position::AfterQuery])
            .header(HOST, &self.target.authority)
            .header(ACCEPT, accept)
            .header(
                USER_AGENT,
                concat!("quorate-sync/", env!("CARGO_PKG_VERSION")),
            );
        if let Some(token) = &self.token {
            let header = token.header().await.map_err(ApiError::Connection)?;
            request = request.header(AUTHORIZATION, header);
        }
        let address = &self.target.address;
        let send = async {
            let socket =
                tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await??;
            let tls = self.target.is_tls.then_some(&self.tls);
            http_client::send(socket, address, tls, request.body(String::new())?).await
        };
        let (response, connection) = send.await.map_err(|error| {
            ApiError::Connection(format!(
                "cannot reach the API server at {address}: {error:#}"
            ))
        })?;
        let status = response.status();
        let response = Response {
            body: response.into_body(),
            _connection: connection,
        };
        if status == StatusCode::OK {
            return Ok(response);
        }
        if let (StatusCode::UNAUTHORIZED, Some(token)) = (status, &self.token) {
            token.forget().await;
        }
        let body = response.bytes(MAX_ERROR_BYTES).await.unwrap_or_default();
        let body: ApiStatus = serde_json::from_slice(&body).unwrap_or_default();
        Err(ApiError::Status(status, body.message))
    }
}

impl Response {
    pub(super) async fn bytes(self, limit: usize) -> Result<Bytes, ApiError> {
        let bytes = axum::body::to_bytes(self.body, limit).await;
        bytes.map_err(|error| ApiError::connection(&error))
    }
}

impl ApiError {
    pub(super) fn connection(error: &axum::Error) -> Self {
        Self::Connection(format!("cannot read the API server's response: {error}"))
    }

    /// Whether a watch cannot continue: its version has expired, or is ahead of a restored cluster's (504).
    pub(super) fn needs_list(&self) -> bool {
        matches!(
            self,
            Self::Invalid(_) | Self::Status(StatusCode::GONE | StatusCode::GATEWAY_TIMEOUT, _)
        )
    }

    /// A proxy, or a TLS port that gets plain HTTP, also responds with 400, but without a message.
    pub(super) fn is_bad_request(&self) -> bool {
        matches!(self, Self::Status(StatusCode::BAD_REQUEST, message) if !message.is_empty())
    }
}

impl From<ApiStatus> for ApiError {
    fn from(ApiStatus { code, message }: ApiStatus) -> Self {
        match StatusCode::from_u16(code) {
            Ok(status) => Self::Status(status, message),
            Err(_) => Self::Invalid("the watch has an event of an unknown type".to_owned()),
        }
    }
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
