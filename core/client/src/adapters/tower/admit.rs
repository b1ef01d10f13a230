//! A layer for providers: it applies the policy's caller lists and limits to each request, and keeps the request's
//! baggage and trace context for the calls that its handler makes.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use http_body_util::{Either, Full};
use hyper::body::{Body, Frame, SizeHint};
use quorate_policy::{CALLER_HEADER, Call, REFUSED_HEADER, baggage, orca};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};
use tower::{Layer, Service};

use super::serving::{Serving, grpc_code, is_grpc};
use crate::adapters::context::{CallContext, joined, named, replace};
use crate::exchange::{Incoming, Rejected, refusal_mark};
use crate::{Admission, Client, Refusal};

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

    /// The `quorate-caller` header. Anybody can set it, so caller lists only guard against mistakes,
    /// and a policy with `callers.verified` denies every request.
    #[must_use]
    pub fn unverified_header() -> Self {
        Self(None)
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
/// A rejection by a caller list or by a limit per caller or key has the header [`REFUSED_HEADER`].
/// The inner service's own rejection gets it too, if a call in the request's context was refused.
///
/// A request counts against concurrency limits until its response body is dropped. Then it is reported as served, unless
/// its path is exempt.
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

    fn is_exempt(&self, head: &Parts) -> bool {
        self.exempt.iter().any(|path| path == head.uri.path())
    }

    async fn admit(
        &self,
        head: &mut Parts,
        refused: &Arc<AtomicBool>,
    ) -> Result<(Option<Admission>, CallContext), Refusal> {
        let mut context = CallContext::from_headers(&head.headers);
        if let Some(lane) = &self.entry {
            context = context.with_lane(lane(head).as_deref());
            replace(&mut head.headers, baggage::HEADER, context.baggage());
            head.headers.remove(CALLER_HEADER);
        }
        let is_exempt = self.is_exempt(head);
        let mut names = self.client.incoming_headers(&self.service);
        if names.is_none() && !is_exempt {
            self.client.policy_known(&self.service).await?;
            names = self.client.incoming_headers(&self.service);
        }
        let headers = named(&head.headers, names.unwrap_or_default());
        let claimed = joined(&head.headers, CALLER_HEADER);
        let certificate = self.callers.0.as_ref().and_then(|der| der(head));
        let incoming = Incoming {
            call: Call::new().caller(&claimed).headers(&headers),
            certificate: certificate.as_deref(),
            trusts_header: self.callers.0.is_none(),
        };
        let received = self.client.receive(&self.service, &incoming);
        replace(&mut head.headers, CALLER_HEADER, &received.caller);
        context.propagated = received.propagated;
        context.refused = Some(Arc::clone(refused));
        head.extensions.insert(context.clone());
        if is_exempt {
            return Ok((None, context));
        }
        let labels = self.labels.as_ref().map_or_else(Vec::new, |of| of(head));
        let call = Call::new()
            .caller(&received.caller)
            .verified(received.is_verified)
            .headers(&headers)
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
            let refused = Arc::default();
            let provider = (!layer.is_exempt(&head))
                .then(|| (layer.client.clone(), Arc::clone(&layer.service)));
            let mut serving = Serving::new(provider);
            let (admission, context) = match layer.admit(&mut head, &refused).await {
                Ok(admitted) => admitted,
                Err(refusal) => {
                    let response = refuse(&head, &refusal);
                    serving.respond(Some(response.status().as_u16()), response.headers());
                    return Ok(response.map(Either::Right));
                }
            };
            let handle = async move { inner.call(Request::from_parts(head, body)).await };
            let mut response = context
                .scope(handle)
                .await
                .inspect_err(|_| serving.fail())?;
            let status = response.status().as_u16();
            mark(&refused, Some(status), response.headers_mut());
            serving.respond(Some(status), response.headers());
            Ok(response.map(|body| {
                Either::Left(AdmittedBody {
                    body: Box::pin(body),
                    refused,
                    serving,
                    _admission: admission,
                })
            }))
        }
        .boxed()
    }
}

/// Marks the headers or trailers of a response that passes a refusal on, or that the handler has marked as one.
fn mark(refused: &AtomicBool, http_status: Option<u16>, headers: &mut HeaderMap) {
    if !refused.load(Ordering::Relaxed) && !headers.contains_key(REFUSED_HEADER) {
        return;
    }
    let code = grpc_code(headers);
    let Some(mark) = code.or(http_status).and_then(refusal_mark) else {
        return;
    };
    headers
        .entry(REFUSED_HEADER)
        .or_insert(HeaderValue::from_static(mark));
    if code.is_some() && !headers.contains_key(orca::TRAILER) {
        set(headers, orca::TRAILER, &orca::report(true));
    }
}

/// Sets a header, or a binary trailer of gRPC.
fn set(headers: &mut HeaderMap, name: &'static str, value: &str) {
    if name.ends_with("-bin") {
        let mut metadata = MetadataMap::new();
        metadata.insert_bin(name, MetadataValue::from_bytes(value.as_bytes()));
        headers.extend(metadata.into_headers());
    } else {
        replace(headers, name, value);
    }
}

fn refuse(request: &Parts, refusal: &Refusal) -> Response<Full<Bytes>> {
    let is_grpc = is_grpc(&request.headers);
    let rejection = Rejected::from(refusal).response(is_grpc);
    let mut response = if is_grpc {
        Status::new(Code::from(i32::from(rejection.status)), rejection.body).into_http()
    } else {
        let mut response = Response::new(Full::from(rejection.body));
        *response.status_mut() =
            StatusCode::from_u16(rejection.status).unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
        response
    };
    for (name, value) in &rejection.headers {
        set(response.headers_mut(), name, value);
    }
    response
}

/// The response body of an admitted request. It holds the request's place in concurrency limits.
pub struct AdmittedBody<B> {
    body: Pin<Box<B>>,
    refused: Arc<AtomicBool>,
    serving: Serving,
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
        let mut frame = ready!(self.body.as_mut().poll_frame(context));
        if let Some(Ok(frame)) = &mut frame
            && let Some(trailers) = frame.trailers_mut()
        {
            mark(&self.refused, None, trailers);
            self.serving.respond(None, trailers);
        }
        if matches!(frame, Some(Err(_))) {
            self.serving.fail();
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
