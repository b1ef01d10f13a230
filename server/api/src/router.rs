//! Routes a request to its gRPC service, to a transcoder, or to the HTTP routes.

use std::convert::Infallible;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt, MapOk, TryFutureExt};
use http::{Request, Response};
use hyper::body::Incoming;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::service::Routes;
use tower::Service;

use super::forwarded::{self, Destinations, HasKey};
use super::grpc_size::Form;
use super::gzip::GzipBudget;
use super::http::dot_names;
use super::request_body::RequestBody;
use super::{BrowserPolicy, Budget, Scope, grpc_stream};

pub type Answer = BoxFuture<'static, Result<Response<Body>, Infallible>>;
type Handler = Arc<dyn Fn(Request<RequestBody>) -> Answer + Send + Sync>;

type IsPath = fn(&str) -> bool;
type Finish = fn(Response<Body>) -> Response<Body>;

/// Services of gRPC by name, in front of axum's routes: those allocate for each call.
#[derive(Clone)]
pub struct Router {
    services: Vec<(&'static str, Handler)>,
    /// The handler of all paths for which the function holds.
    transcoder: Option<(IsPath, Handler)>,
    gzip: Option<GzipBudget>,
    others: Routes,
    budget: Arc<Budget>,
    browsers: Arc<BrowserPolicy>,
    /// The routes for requests that edge nodes forward. Set only on a member's client port.
    forwarded: Option<Arc<Destinations>>,
}

impl Router {
    pub fn before(others: Routes, budget: Arc<Budget>, browsers: Arc<BrowserPolicy>) -> Self {
        Self {
            services: Vec::new(),
            transcoder: None,
            gzip: None,
            others: others.prepare(),
            budget,
            browsers,
            forwarded: None,
        }
    }

    /// Also serves what edge nodes forward, from their client port or from one of these ports. Call it last.
    #[must_use]
    pub fn with_forwarded(self, has_key: HasKey, ports: Vec<(&'static str, Self)>) -> Self {
        let client = self.clone();
        let forwarded = Some(Arc::new(Destinations {
            has_key,
            client,
            ports,
        }));
        Self { forwarded, ..self }
    }

    pub fn browsers(&self) -> &Arc<BrowserPolicy> {
        &self.browsers
    }

    /// Adds the handler that transcodes the requests for some paths into RPCs.
    pub fn set_transcoder(
        &mut self,
        is_path: IsPath,
        handler: impl Fn(Request<RequestBody>) -> Answer + Send + Sync + 'static,
    ) {
        self.transcoder = Some((is_path, Arc::new(handler)));
    }

    /// The same router, with `others` for all that has no handler.
    #[must_use]
    pub fn with_others(self, others: Routes) -> Self {
        let others = others.prepare();
        Self { others, ..self }
    }

    /// For services that accept compressed messages of up to this size.
    pub fn accept_gzip(&mut self, max_message_bytes: usize) {
        self.gzip = Some(GzipBudget::new(max_message_bytes));
    }

    /// A router for only `routes`, within the same budget.
    pub fn only(&self, routes: Routes) -> Self {
        Self::before(routes, Arc::clone(&self.budget), Arc::clone(&self.browsers))
    }

    /// The bound on the unsent responses of all routes.
    pub fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    /// Adds a gRPC service that tonic has generated, and so is always ready.
    pub fn add_service<S>(&mut self, service: S)
    where
        S: Service<Request<RequestBody>, Future = Answer>
            + NamedService
            + Clone
            + Send
            + Sync
            + 'static,
    {
        self.add_handler(S::NAME, move |request| service.clone().call(request));
    }

    /// Adds the handler of all methods of one gRPC service.
    pub fn add_handler(
        &mut self,
        name: &'static str,
        handler: impl Fn(Request<RequestBody>) -> Answer + Send + Sync + 'static,
    ) {
        self.services.push((name, Arc::new(handler)));
    }

    pub fn route(&self, request: Request<RequestBody>) -> Answer {
        let wanted = request.uri().path().split('/').nth(1);
        match self.services.iter().find(|(name, _)| Some(*name) == wanted) {
            Some((_, handler)) => handler(match &self.gzip {
                Some(gzip) => gzip.apply(request),
                None => request,
            }),
            None => match &self.transcoder {
                Some((is_path, handler)) if is_path(request.uri().path()) => handler(request),
                _ => self
                    .others
                    .clone()
                    .call(dot_names::unescape(request))
                    .boxed(),
            },
        }
    }

    /// The check runs when the response is polled, because only then is the connection's `Scope` entered.
    fn route_checked(&self, request: Request<RequestBody>) -> Answer {
        let router = self.clone();
        Box::pin(async move {
            match router.browsers.rejection(&request) {
                Some(rejection) => Ok(rejection),
                None => router.route(request).await,
            }
        })
    }

    fn route_client(&self, request: Request<RequestBody>) -> Answer {
        match self.browsers.concerns(&request) {
            true => self.route_checked(request),
            false => self.route(request),
        }
    }

    fn route_forwarded(destinations: Arc<Destinations>, request: Request<RequestBody>) -> Answer {
        Box::pin(async move {
            let router = match destinations.find(request.headers()) {
                Ok(router) => router,
                Err(error) => return Ok(forwarded::rejection(request.headers(), error)),
            };
            Scope::set_forwarded(request.headers());
            router.route_client(request).await
        })
    }

    /// Serves a request from a client's connection.
    pub fn call(&self, request: Request<Incoming>) -> MapOk<Answer, Finish> {
        // A function pointer for each form, so that the future needs no allocation.
        let finish: Finish = match Form::of(&request) {
            Form::Etcd => |response| finish(response, Form::Etcd),
            Form::SdkConfigurable => |response| finish(response, Form::SdkConfigurable),
            Form::Sdk => |response| finish(response, Form::Sdk),
            Form::Grpc => |response| finish(response, Form::Grpc),
        };
        let request = RequestBody::wrap(request);
        // Cheaper than hashing the name.
        let mut names = request.headers().keys();
        let is_forwarded = names.any(|name| name.as_str() == forwarded::KEY);
        let response = match self.forwarded.as_ref().filter(|_| is_forwarded) {
            Some(destinations) => Self::route_forwarded(Arc::clone(destinations), request),
            None => self.route_client(request),
        };
        response.map_ok(finish)
    }
}

fn finish(response: Response<Body>, form: Form) -> Response<Body> {
    grpc_stream::install_with(form.in_response(response), form)
}
