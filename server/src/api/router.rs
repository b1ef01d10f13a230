//! Routes a request to its gRPC service, or to the HTTP routes.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::{BoxFuture, FutureExt, MapOk, TryFutureExt};
use http::{Request, Response};
use hyper::body::Incoming;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::service::Routes;
use tower::Service;

use super::request_body::RequestBody;
use super::{Budget, grpc_stream};

type Answer = BoxFuture<'static, Result<Response<Body>, Infallible>>;
type Handler = Arc<dyn Fn(Request<RequestBody>) -> Answer + Send + Sync>;

/// Services of gRPC by name, in front of axum's routes: those allocate for each call.
#[derive(Clone)]
pub(crate) struct Router {
    services: Vec<(&'static str, Handler)>,
    others: Routes,
    budget: Arc<Budget>,
}

impl Router {
    pub(super) fn before(others: Routes, budget: Arc<Budget>) -> Self {
        Self {
            services: Vec::new(),
            others: others.prepare(),
            budget,
        }
    }

    /// A router for only `routes`, within the same budget.
    pub(crate) fn only(&self, routes: Routes) -> Self {
        Self::before(routes, Arc::clone(&self.budget))
    }

    /// The bound on the unsent responses of all routes.
    pub(crate) fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    /// Adds one that tonic has generated, and so is always ready.
    pub(super) fn add_service<S>(mut self, service: S) -> Self
    where
        S: Service<Request<RequestBody>, Future = Answer>
            + NamedService
            + Clone
            + Send
            + Sync
            + 'static,
    {
        self.services.push((
            S::NAME,
            Arc::new(move |request| service.clone().call(request)),
        ));
        self
    }
}

impl Service<Request<Incoming>> for &Router {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = MapOk<Answer, fn(Response<Body>) -> Response<Body>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Incoming>) -> Self::Future {
        let request = RequestBody::wrap(request);
        let wanted = request.uri().path().split('/').nth(1);
        let response = match self.services.iter().find(|(name, _)| Some(*name) == wanted) {
            Some((_, handler)) => handler(request),
            None => self.others.clone().call(request).boxed(),
        };
        response.map_ok(grpc_stream::install)
    }
}
