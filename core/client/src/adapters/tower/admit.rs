//! A layer for providers: it applies the policy's caller lists and limits to each request, and keeps the request's
//! baggage and trace context for the calls that its handler makes.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::request::Parts;
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::{Either, Full};
use hyper::body::{Body, Frame, SizeHint};
use quorate_policy::{CALLER_HEADER, Call, baggage};
use tonic::{Code, Status};
use tower::{Layer, Service};

use crate::adapters::context::{CallContext, joined, replace};
use crate::{Admission, Client, ErrorCode, Refusal, caller_of_certificate_der};

type Reader<T> = Option<Arc<dyn Fn(&Parts) -> T + Send + Sync>>;

/// Where an [`AdmitLayer`] finds the caller's name. A layer cannot see the connection, so the program has to choose.
#[derive(Clone)]
pub struct CallerSource(Reader<Option<Vec<u8>>>);

impl CallerSource {
    /// The peer's verified certificate, which `der` returns: for servers with mutual TLS. With tonic, it is in the
    /// extension `TlsConnectInfo`. A request without one has no caller, whatever its headers.
    pub fn certificate(der: impl Fn(&Parts) -> Option<Vec<u8>> + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(der)))
    }

    /// The `quorate-caller` header. Anybody can set it, so caller lists only guard against mistakes.
    #[must_use]
    pub fn unverified_header() -> Self {
        Self(None)
    }

    fn caller(&self, head: &Parts) -> String {
        match &self.0 {
            Some(der) => der(head)
                .and_then(|der| caller_of_certificate_der(&der))
                .unwrap_or_default(),
            None => joined(&head.headers, CALLER_HEADER),
        }
    }
}

impl fmt::Debug for CallerSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            self.0
                .as_ref()
                .map_or("UnverifiedHeader", |_| "Certificate"),
        )
    }
}

/// Calls [`Client::admit`] for each request of an HTTP or gRPC server, and runs the inner service in the request's
/// [`CallContext`], which is also in the request's extensions.
///
/// | refusal | HTTP | gRPC |
/// |---|---|---|
/// | by a caller list | 403 | `PERMISSION_DENIED` |
/// | by a limit | 429 with `Retry-After` | `RESOURCE_EXHAUSTED` with `grpc-retry-pushback-ms` |
/// | any other | 503 | `UNAVAILABLE` |
///
/// A request counts against concurrency limits until its response body is dropped.
///
/// ```no_run
/// # fn example(client: quorate::Client) {
/// use axum::{Router, routing::get};
/// use quorate::adapters::tower::{AdmitLayer, CallerSource};
/// let admit = AdmitLayer::new(client, "shop", CallerSource::unverified_header());
/// let app: Router = Router::new().route("/items", get("")).layer(admit);
/// # }
/// ```
#[derive(Clone)]
#[must_use]
pub struct AdmitLayer {
    client: Client,
    service: Arc<str>,
    exempt: Vec<String>,
    labels: Reader<Vec<(String, String)>>,
    callers: CallerSource,
    entry: Reader<Option<String>>,
}

impl AdmitLayer {
    /// Applies the policy of `service`. The inner service finds the name from `callers` in the request's
    /// `quorate-caller` header, and no other.
    pub fn new(client: Client, service: &str, callers: CallerSource) -> Self {
        Self {
            client,
            service: service.into(),
            exempt: Vec::new(),
            labels: None,
            callers,
            entry: None,
        }
    }

    /// Always admits requests for exactly these paths, such as those of health checks, whose callers have no name.
    pub fn exempt(mut self, paths: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.exempt.extend(paths.into_iter().map(Into::into));
        self
    }

    /// Gives each request the labels that limits match or count by.
    pub fn labels(
        mut self,
        labels: impl Fn(&Parts) -> Vec<(String, String)> + Send + Sync + 'static,
    ) -> Self {
        self.labels = Some(Arc::new(labels));
        self
    }

    /// For requests from outsiders: removes their caller header and their lane, and sets the lane that `lane` returns.
    pub fn entry(
        mut self,
        lane: impl Fn(&Parts) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        self.entry = Some(Arc::new(lane));
        self
    }

    async fn admit(&self, head: &mut Parts) -> Result<(Option<Admission>, CallContext), Refusal> {
        let mut context = CallContext::from_headers(&head.headers);
        if let Some(lane) = &self.entry {
            context = context.with_lane(lane(head).as_deref());
            replace(&mut head.headers, baggage::HEADER, context.baggage());
            head.headers.remove(CALLER_HEADER);
        }
        let caller = self.callers.caller(head);
        replace(&mut head.headers, CALLER_HEADER, &caller);
        head.extensions.insert(context.clone());
        if self.exempt.iter().any(|path| path == head.uri.path()) {
            return Ok((None, context));
        }
        let labels = self
            .labels
            .as_ref()
            .map(|labels| labels(head))
            .unwrap_or_default();
        let call = Call::new()
            .caller(&caller)
            .method(head.method.as_str())
            .path(head.uri.path())
            .labels(&labels);
        let admission = self.client.admit(&self.service, &call).await?;
        Ok((Some(admission), context))
    }
}

impl fmt::Debug for AdmitLayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdmitLayer")
            .field("service", &self.service)
            .field("callers", &self.callers)
            .finish_non_exhaustive()
    }
}

impl<S> Layer<S> for AdmitLayer {
    type Service = Admit<S>;

    fn layer(&self, inner: S) -> Admit<S> {
        Admit {
            layer: Arc::new(self.clone()),
            inner,
        }
    }
}

/// The service of an [`AdmitLayer`].
#[derive(Clone, Debug)]
pub struct Admit<S> {
    layer: Arc<AdmitLayer>,
    inner: S,
}

impl<S, Q, A> Service<Request<Q>> for Admit<S>
where
    S: Service<Request<Q>, Response = Response<A>> + Clone + Send + 'static,
    S::Future: Send,
    Q: Send + 'static,
{
    type Response = Response<Either<AdmittedBody<A>, Full<Bytes>>>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Self::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Q>) -> Self::Future {
        // The original is ready; its clone may not be.
        let clone = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, clone);
        let layer = Arc::clone(&self.layer);
        async move {
            let (mut head, body) = request.into_parts();
            let (admission, context) = match layer.admit(&mut head).await {
                Ok(admitted) => admitted,
                Err(refusal) => return Ok(refuse(&head, &refusal).map(Either::Right)),
            };
            let handle = async move { inner.call(Request::from_parts(head, body)).await };
            Ok(context.scope(handle).await?.map(|body| {
                Either::Left(AdmittedBody {
                    body: Box::pin(body),
                    _admission: admission,
                })
            }))
        }
        .boxed()
    }
}

fn refuse(request: &Parts, refusal: &Refusal) -> Response<Full<Bytes>> {
    let (status, code) = match refusal.code() {
        ErrorCode::PermissionDenied => (StatusCode::FORBIDDEN, Code::PermissionDenied),
        ErrorCode::ResourceExhausted => (StatusCode::TOO_MANY_REQUESTS, Code::ResourceExhausted),
        _ => (StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable),
    };
    let message = refusal.error().message();
    let millis = refusal
        .retry_after()
        .map(|wait| wait.as_micros().div_ceil(1000).max(1) as u64);
    let content_type = request.headers.get(CONTENT_TYPE);
    if content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc")) {
        let mut response = Status::new(code, message).into_http();
        if let Some(millis) = millis {
            response
                .headers_mut()
                .insert("grpc-retry-pushback-ms", millis.into());
        }
        return response;
    }
    let mut response = Response::new(Full::from(format!("{message}\n")));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("text/plain; charset=utf-8"),
    );
    headers.extend(millis.map(|millis| (RETRY_AFTER, HeaderValue::from(millis.div_ceil(1000)))));
    response
}

/// The response body of an admitted request. It holds the request's place in concurrency limits.
pub struct AdmittedBody<B> {
    body: Pin<Box<B>>,
    _admission: Option<Admission>,
}

impl<B> fmt::Debug for AdmittedBody<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdmittedBody").finish_non_exhaustive()
    }
}

impl<B: Body> Body for AdmittedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        self.body.as_mut().poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
