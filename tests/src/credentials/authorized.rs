//! A gRPC channel that adds a token to each request.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_proto::etcdserverpb::AuthenticateRequest;
use quorate_proto::etcdserverpb::auth_client::AuthClient;
use tonic::body::Body;
use tonic::codegen::StdError;
use tonic::codegen::http::{HeaderValue, Request, Response};
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tower::{Service, ServiceExt};

/// A channel for tonic's clients, with a token if it has a user.
///
/// A request whose token is rejected fails, and the next one logs in again.
#[derive(Clone, Debug)]
pub struct Authorized {
    channel: Channel,
    login: Option<AuthenticateRequest>,
    token: Arc<Mutex<Option<HeaderValue>>>,
}

impl Authorized {
    pub(super) fn new(channel: Channel, login: Option<AuthenticateRequest>) -> Self {
        Self {
            channel,
            login,
            token: Arc::default(),
        }
    }

    /// A channel that always sends this token.
    ///
    /// # Errors
    /// When the token cannot be a header's value.
    pub fn with_token(channel: Channel, token: &str) -> anyhow::Result<Self> {
        let authorized = Self::new(channel, None);
        *authorized.token.lock() = Some(token.parse()?);
        Ok(authorized)
    }

    async fn token(&self) -> Result<Option<HeaderValue>, StdError> {
        let known = self.token.lock().clone();
        let (None, Some(login)) = (&known, &self.login) else {
            return Ok(known);
        };
        // As the SDKs do, so that the login needs no quorum.
        let mut request = tonic::Request::new(login.clone());
        let local = MetadataValue::from_static("local");
        request.metadata_mut().insert("quorate-login", local);
        let mut auth = AuthClient::new(self.channel.clone());
        let token: HeaderValue = auth.authenticate(request).await?.get_ref().token.parse()?;
        *self.token.lock() = Some(token.clone());
        Ok(Some(token))
    }

    async fn send(self, mut request: Request<Body>) -> Result<Response<Body>, StdError> {
        if let Some(token) = self.token().await? {
            request.headers_mut().insert("token", token);
        }
        let response = self.channel.oneshot(request).await?;
        let status = Status::from_header_map(response.headers());
        if self.login.is_some() && status.is_some_and(|it| it.code() == Code::Unauthenticated) {
            *self.token.lock() = None;
        }
        Ok(response)
    }
}

impl Service<Request<Body>> for Authorized {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = BoxFuture<'static, Result<Response<Body>, StdError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.clone().send(request))
    }
}
