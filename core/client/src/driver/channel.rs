//! A gRPC channel that adds the client's token to each request, and logs in when it has none.
//!
//! A server rejects a token before it handles the request. A unary request is therefore kept, and sent again after a new
//! login. A stream cannot be kept: its owner reports the rejection to its [`StreamLogin`], and opens another.
//!
//! Quorate lets a stream outlast its token. etcd checks the token for each new watch and renewal, so those streams
//! reconnect there.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use antidote::Mutex;
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, StreamExt, stream};
use http::HeaderValue;
use http_body_util::{BodyExt, BodyStream, Full, StreamBody};
use quorate_types::{Error, ErrorCode};
use tokio::sync::oneshot;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;

use super::dialer::{Certificate, Dialer};
use super::login::{Login, Token};
use super::now;
use super::silence::Awaiting;
use super::transport::Transport;
use crate::error::{Failure, denial};

/// The most logins for one request. A token's expiry is in whole seconds, so even a new one can be rejected.
const MAX_LOGINS: usize = 3;
/// How long new streams rely on authentication being off. One that opens without a token after it was switched on would
/// run as the user of the client's certificate.
const OFF_IS_FRESH_FOR: Duration = Duration::from_secs(1);

type Request = http::Request<Body>;
type Response = http::Response<Body>;
type LoginResult = Result<Arc<Token>, Status>;

/// Where a client's token comes from.
#[derive(Clone, Debug)]
pub(super) enum Identity {
    Anonymous,
    Token(HeaderValue),
    Login(Arc<Login>),
}

/// An authenticated connection to one server, for unary and server-streaming calls; cheap to clone.
#[derive(Clone, Debug)]
pub struct Channel {
    link: Arc<Link>,
    purpose: Purpose,
}

#[derive(Debug)]
struct Link {
    transport: Transport,
    address: String,
    dialer: Dialer,
    /// The client's certificate when the connection was opened.
    certificate: Option<Certificate>,
    /// The login that all requests on this connection wait for. It is not shared further, so that a silent server does
    /// not hold up a failover.
    pending_login: Mutex<Option<Shared<oneshot::Receiver<LoginResult>>>>,
    denial: Mutex<Option<Error>>,
}

#[derive(Clone, Debug)]
enum Purpose {
    Call,
    Stream(UsedToken),
    Login,
}

type UsedToken = Arc<Mutex<Option<Arc<Token>>>>;

/// The login under which a stream was opened.
#[derive(Debug)]
pub(crate) struct StreamLogin {
    channel: Channel,
    token: UsedToken,
}

impl StreamLogin {
    pub(super) fn channel(&self) -> &Channel {
        &self.channel
    }

    /// Whether the client's certificate alone says who it is.
    pub(crate) fn is_by_certificate(&self) -> bool {
        matches!(self.channel.identity(), Identity::Anonymous)
            && self.channel.link.certificate.is_some()
    }

    /// Whether the client can log in again.
    pub(crate) fn is_by_password(&self) -> bool {
        matches!(self.channel.identity(), Identity::Login(_))
    }

    /// Whether the stream has no token because authentication was off. A denial on it is then one of the certificate's
    /// user, and a login may help.
    pub(crate) fn was_skipped(&self) -> bool {
        let token = self.token.lock();
        token.as_ref().is_some_and(|token| token.header.is_none())
    }

    /// Whether the stream got as far as its request, and did not fail at the login.
    pub(super) fn was_sent(&self) -> bool {
        !self.is_by_password() || self.token.lock().is_some()
    }

    pub(super) fn is_rejected_by(&self, status: &Status) -> bool {
        is_rejected(self.token.lock().as_deref(), status)
    }

    /// Discards the stream's token after the server has rejected it. Returns whether the next stream logs in again.
    pub(crate) fn rejected(&self) -> bool {
        let (Identity::Login(login), Some(token)) = (self.channel.identity(), &*self.token.lock())
        else {
            return false;
        };
        login.discard(token);
        true
    }
}

impl Channel {
    pub(super) fn new(transport: Transport, address: &str, dialer: Dialer) -> Self {
        Self {
            link: Arc::new(Link {
                transport,
                address: address.to_owned(),
                certificate: dialer.certificate(),
                dialer,
                pending_login: Mutex::default(),
                denial: Mutex::default(),
            }),
            purpose: Purpose::Call,
        }
    }

    /// The channel for one bidirectional stream.
    pub(crate) fn for_stream(&self) -> (Self, StreamLogin) {
        let login = StreamLogin {
            channel: self.clone(),
            token: UsedToken::default(),
        };
        let purpose = Purpose::Stream(Arc::clone(&login.token));
        (self.with_purpose(purpose), login)
    }

    /// The channel for a call whose requests are a stream. It is not repeated if its token is rejected.
    #[must_use]
    pub fn streaming(&self) -> Self {
        self.for_stream().0
    }

    /// Why the latest call failed, if it was for its credentials or a missing permission.
    #[must_use]
    pub fn denial(&self) -> Option<Error> {
        self.link.denial.lock().clone()
    }

    /// Has the connection watched for silence, until the result is dropped.
    pub(crate) fn awaiting(&self) -> Awaiting {
        self.link.transport.awaiting()
    }

    pub(super) fn address(&self) -> &str {
        &self.link.address
    }

    /// Whether the client's certificate has been renewed since this connection was opened.
    pub(super) fn has_old_certificate(&self) -> bool {
        let both = self
            .link
            .certificate
            .as_ref()
            .zip(self.link.dialer.certificate());
        both.is_some_and(|(then, now)| !Arc::ptr_eq(then, &now))
    }

    fn identity(&self) -> &Identity {
        &self.link.dialer.identity
    }

    fn with_purpose(&self, purpose: Purpose) -> Self {
        Self {
            link: Arc::clone(&self.link),
            purpose,
        }
    }

    async fn send(&self, request: Request) -> Result<Response, Status> {
        match (self.identity(), &self.purpose) {
            (Identity::Anonymous, _) | (_, Purpose::Login) => self.transmit(request, None).await,
            (Identity::Token(token), _) => self.transmit(request, Some(token)).await,
            (Identity::Login(login), Purpose::Stream(used)) => {
                if let Some(token) = login.token()
                    && token.header.is_none()
                    && token.issued + OFF_IS_FRESH_FOR < now()
                {
                    login.discard(&token);
                }
                let token = self.token(login).await?;
                *used.lock() = Some(Arc::clone(&token));
                self.transmit(request, token.header.as_ref()).await
            }
            (Identity::Login(login), Purpose::Call) => self.send_repeating(login, request).await,
        }
    }

    async fn send_repeating(
        &self,
        login: &Arc<Login>,
        request: Request,
    ) -> Result<Response, Status> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let mut logins = 1;
        loop {
            let token = self.token(login).await?;
            let request = Request::from_parts(head.clone(), Body::new(Full::new(body.clone())));
            let response = self.transmit(request, token.header.as_ref()).await?;
            let status = status_of(&response);
            if logins == MAX_LOGINS
                || !status.is_some_and(|status| is_rejected(Some(&token), &status))
            {
                return Ok(response);
            }
            login.discard(&token);
            logins += 1;
        }
    }

    /// The current token, or that of a new login. The login is a task of its own, so that a caller's timeout does not
    /// waste the server's work.
    async fn token(&self, login: &Arc<Login>) -> LoginResult {
        let result = {
            let mut pending = self.link.pending_login.lock();
            if let Some(token) = login.token() {
                return Ok(token);
            }
            let start = || {
                let (done, result) = oneshot::channel();
                let (login, channel) = (Arc::clone(login), self.with_purpose(Purpose::Login));
                tokio::spawn(async move {
                    let result = login.log_in(channel.clone()).await;
                    *channel.link.pending_login.lock() = None;
                    // Every caller may have left.
                    let _ = done.send(result);
                });
                result.shared()
            };
            pending.get_or_insert_with(start).clone()
        };
        let ended = |_| Err(Status::unavailable("the client's runtime has shut down"));
        result.await.unwrap_or_else(ended)
    }

    async fn transmit(
        &self,
        mut request: Request,
        token: Option<&HeaderValue>,
    ) -> Result<Response, Status> {
        if let Some(token) = token {
            request.headers_mut().insert("token", token.clone());
        }
        let needs_status = matches!(self.purpose, Purpose::Call)
            && (token.is_some() || self.link.dialer.uses_tls())
            // Its first message may take longer than any request.
            && !request.uri().path().ends_with("/Snapshot");
        let mut transport = self.link.transport.connection().await?;
        let sent = async {
            poll_fn(|context| transport.poll_ready(context)).await?;
            transport.call(request).await
        };
        let response = sent
            .await
            .map_err(|error| Status::from_error(error.into()))?;
        if needs_status {
            with_early_status(response).await
        } else {
            Ok(response)
        }
    }
}

/// Moves the status of a response without a message into its headers, where most servers put it. etcd over TLS sends
/// the headers first.
async fn with_early_status(response: Response) -> Result<Response, Status> {
    let (mut head, mut body) = response.into_parts();
    let first = body.frame().await.transpose()?;
    let body = match first.map(|frame| frame.into_trailers()) {
        None => Body::empty(),
        Some(Ok(trailers)) => {
            head.headers.extend(trailers);
            Body::empty()
        }
        Some(Err(data)) => {
            let frames = stream::iter([Ok(data)]).chain(BodyStream::new(body));
            Body::new(StreamBody::new(frames))
        }
    };
    Ok(Response::from_parts(head, body))
}

/// Whether a status rejects the identity of a request, which had the token of this login.
fn is_rejected(token: Option<&Token>, status: &Status) -> bool {
    match Failure::from_status(status).code {
        ErrorCode::Unauthenticated => true,
        // Authentication has been switched on, and the server took the certificate's user.
        ErrorCode::PermissionDenied => token.is_some_and(|token| token.header.is_none()),
        _ => false,
    }
}

/// The status of a response that has no message.
fn status_of(response: &Response) -> Option<Status> {
    Status::from_header_map(response.headers())
}

impl Service<Request> for Channel {
    type Response = Response;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let channel = self.clone();
        Box::pin(async move {
            let result = channel.send(request).await;
            *channel.link.denial.lock() = match &result {
                Ok(response) => status_of(response).as_ref().and_then(denial),
                Err(status) => denial(status),
            };
            result
        })
    }
}
