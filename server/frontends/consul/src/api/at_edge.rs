//! The agent routes at an edge node. Both a member and the edge node's own handlers, which use its ledger, can serve them.
//!
//! | Request | In step with a member | Otherwise |
//! |---|---|---|
//! | query | the member; the ledger if that is unavailable | the ledger |
//! | write | the member, and then the ledger | the ledger, which sends it later |
//! | heartbeat | the ledger, which reports it at once | the ledger |
//!
//! A request that the ledger cannot serve, such as another host's, goes to the member.

use std::sync::Arc;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::request::Parts;
use http::{HeaderMap, Method, StatusCode, Uri};
use quorate_server_api::http::inert;
use quorate_server_api::{caller, forwarded};
use quorate_server_base::service_error::to_error;
use quorate_types::{Error, ErrorCode};

use super::error::{Rejection, invalid, replace_503};
use super::{Api, body, left_out};
use crate::service::{Keeper, Relayed};

/// Maximum size of an edge node's call. A receipt has an instance and its probes.
const MAX_CALL_BYTES: usize = 256 << 10;
/// Maximum size of a member's response with status 503. That of `agent/health` lists instances.
const MAX_FAILURE_BYTES: usize = 16 << 20;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Route {
    Query,
    Write,
    Heartbeat,
}

/// Marks a query that has been at a member. A second wait would outlast its client's timeout.
#[derive(Clone)]
pub(super) struct HasWaited;

impl Route {
    pub(crate) fn of(method: &Method, path: &str) -> Option<Self> {
        let mut parts = path.strip_prefix("/v1/agent/")?.split('/');
        match (method.as_str(), parts.next()?, parts.next()) {
            ("GET", "services" | "checks", None) | ("GET", "service" | "health", Some(_)) => {
                Some(Self::Query)
            }
            ("PUT", "service" | "check", Some("register" | "deregister"))
            | ("PUT", "service", Some("maintenance"))
            | ("PUT", "maintenance", None) => Some(Self::Write),
            ("PUT", "check", Some("pass" | "warn" | "fail" | "update")) => Some(Self::Heartbeat),
            _ => None,
        }
    }
}

/// A member's handler of an edge node's own calls. The edge node removes that header from its clients' requests.
pub(super) async fn serve_agent(
    State(api): State<Api>,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<Vec<u8>, Rejection> {
    let caller = caller::from_headers(&headers);
    if caller.edge.is_none() || caller.is_read_only || !headers.contains_key(forwarded::AGENT) {
        return Err(left_out::route(&api, &format!("PUT {}", uri.path())));
    }
    let call = to_bytes(body, MAX_CALL_BYTES).await;
    let call = call.map_err(|error| invalid(format!("cannot read the call: {error}")))?;
    Ok(Box::pin(api.consul.serve_agent(&caller, &call)).await?)
}

/// An edge node's middleware. `next` has its own handlers.
pub(super) async fn relay(State(api): State<Api>, request: Request, next: Next) -> Response {
    let (Some(keeper), Some(route)) = (
        api.consul.keeper(),
        Route::of(request.method(), request.uri().path()),
    ) else {
        return next.run(request).await;
    };
    let (head, body) = request.into_parts();
    let uri = head.uri.clone();
    let serving = async {
        let mut described = head.clone();
        described.extensions.clear();
        keeper.upstream.describe_client(&mut described);
        let body = body::bytes(body).await?;
        let exchange = Exchange {
            keeper,
            next,
            head,
            described,
            body,
        };
        exchange.serve(route).await
    };
    let response = Box::pin(serving).await;
    let response = response.unwrap_or_else(|error| inert(Rejection::from(error).into_response()));
    replace_503(uri.path(), response)
}

/// One client's request.
struct Exchange<'a> {
    keeper: &'a Keeper,
    next: Next,
    head: Parts,
    /// The head for a member.
    described: Parts,
    body: Bytes,
}

impl Exchange<'_> {
    async fn serve(mut self, route: Route) -> Result<Response, Error> {
        if route != Route::Heartbeat {
            self.keeper.catch_up().await;
        }
        if route == Route::Heartbeat || !self.keeper.is_in_step() {
            return match self.at_ledger(false).await {
                Some(local) if local.extensions().get::<ErrorCode>().is_none() => Ok(local),
                // A member may know more, but a write must not overtake those that wait.
                Some(local)
                    if route == Route::Write || self.keeper.upstream.connection().is_none() =>
                {
                    Ok(local)
                }
                local => self.at_member().await.or_else(|error| local.ok_or(error)),
            };
        }
        let (remote, is_unavailable) = match self.at_member().await {
            Ok(remote) if route == Route::Write && remote.status() == StatusCode::OK => {
                self.at_ledger(true).await;
                return Ok(remote);
            }
            Ok(remote)
                if route == Route::Query && remote.status() == StatusCode::SERVICE_UNAVAILABLE =>
            {
                let (head, body) = remote.into_parts();
                let body = to_bytes(body, MAX_FAILURE_BYTES).await.unwrap_or_default();
                // In `agent/health`, that status also stands for a critical instance.
                let is_error = body.starts_with(ErrorCode::Unavailable.name().as_bytes());
                (Ok(Response::from_parts(head, body.into())), is_error)
            }
            Ok(remote) => (Ok(remote), false),
            Err(error) => (Err(error), true),
        };
        // The members stop listing a host that leaves.
        let is_unlisted = route == Route::Query && self.keeper.is_leaving();
        if !is_unavailable && !is_unlisted {
            return remote;
        }
        self.head.extensions.insert(HasWaited);
        self.at_ledger(false).await.map_or(remote, Ok)
    }

    async fn at_member(&self) -> Result<Response, Error> {
        let sent = self
            .keeper
            .upstream
            .send(self.described.clone(), self.body.clone());
        Ok(sent.await.map_err(|error| to_error(&error))?.map(Body::new))
    }

    /// `None` if the request needs a member.
    async fn at_ledger(&self, is_delivered: bool) -> Option<Response> {
        if !self.keeper.knows_host() {
            return None;
        }
        let mut head = self.head.clone();
        head.extensions.insert(Arc::new(Relayed {
            head: self.described.clone(),
            body: self.body.clone(),
            is_delivered,
        }));
        let request = Request::from_parts(head, self.body.clone().into());
        let response = self.next.clone().run(request).await;
        (response.extensions().get() != Some(&ErrorCode::Unavailable)).then_some(response)
    }
}
