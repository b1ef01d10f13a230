//! Sends requests, repeats them, and keeps idle connections.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::header::{CONNECTION, CONTENT_TYPE, PROXY_AUTHORIZATION};
use http::{HeaderValue, StatusCode};
use parking_lot::Mutex;
use quorate_tls::Connector;
use tokio::time::{Instant, sleep};

use crate::error::within;
use crate::route::Connection;
use crate::{Backoff, Body, Error, Request, Response, Route, Target, is_transient};

/// A response with a longer `Retry-After` is returned to the caller.
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// Connecting may take a sixth of a request's timeout, and at least this long.
const MIN_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the direct connection after a request through a proxy was blocked.
const BYPASS_TIMEOUT: Duration = Duration::from_secs(2);
/// S3 closes a connection after 20 s, and a firewall may drop one silently.
const MAX_IDLE_TIME: Duration = Duration::from_secs(15);
const MAX_IDLE_CONNECTIONS: usize = 256;

/// An HTTP client. Clones share their idle connections.
#[derive(Clone)]
pub struct Client {
    tls: Connector,
    route: Route,
    pool: Option<Arc<Pool>>,
}

#[derive(Default)]
pub(crate) struct Pool(Mutex<Vec<(Instant, Connection)>>);

impl Client {
    /// Each request gets a connection of its own.
    pub fn new(tls: Connector, route: Route) -> Self {
        Self {
            tls: tls.for_http1(),
            route,
            pool: None,
        }
    }

    /// Reuses connections. A request that fails on an old one is sent again, so all requests must be idempotent.
    #[must_use]
    pub fn with_keep_alive(mut self) -> Self {
        self.pool = Some(Arc::default());
        self
    }

    /// Returns the whole response, with any status, within the request's timeout.
    pub fn send<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Response, Error>> {
        let attempt =
            move || async move { self.stream(request).await?.whole(request.max_bytes).await };
        Box::pin(within(request.timeout, async move {
            let mut backoff = Backoff::up_to(MAX_PAUSE);
            for _ in 0..request.retries {
                let requested = match attempt().await {
                    Ok(response)
                        if is_transient(response.status)
                            && response.retry_after() <= Some(MAX_PAUSE) =>
                    {
                        response.retry_after()
                    }
                    Err(error) if error.is_transient() => None,
                    outcome => return outcome,
                };
                sleep(backoff.pause().max(requested.unwrap_or_default())).await;
            }
            attempt().await
        }))
    }

    /// Returns when the response's head has arrived, within the request's timeout.
    pub fn stream<'a>(
        &'a self,
        request: &'a Request,
    ) -> BoxFuture<'a, Result<Response<Body>, Error>> {
        Box::pin(within(request.timeout, async move {
            let target = request.target()?;
            if let Some(idle) = self.pool.as_ref().and_then(|pool| pool.take(target))
                && let Ok(response) = self.exchange(idle, request).await
            {
                return Ok(self.bypass(request, response).await);
            }
            let timeout = MIN_CONNECT_TIMEOUT.max(request.timeout / 6);
            let connection = self.route.connect(target, &self.tls, timeout).await?;
            let response = self.exchange(connection, request).await?;
            Ok(self.bypass(request, response).await)
        }))
    }

    /// Sends a forbidden request again without the environment's proxy: a server may admit only its own network, as a bucket
    /// behind a VPC endpoint does. Likewise after an error page, with which a proxy that inspects TLS reports an unreachable server.
    async fn bypass(&self, request: &Request, response: Response<Body>) -> Response<Body> {
        let proxy = response
            .body
            .connection
            .as_ref()
            .and_then(|one| one.proxy.as_ref());
        let is_page = response
            .headers
            .get(CONTENT_TYPE)
            .is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"));
        let is_blocked = response.status == StatusCode::FORBIDDEN
            || (is_page && matches!(response.status.as_u16(), 502..=504));
        if !is_blocked || !proxy.is_some_and(|proxy| proxy.is_optional) {
            return response;
        }
        let direct = async {
            let connection = Route::Direct
                .connect(request.target()?, &self.tls, BYPASS_TIMEOUT)
                .await?;
            self.exchange(connection, request).await
        };
        direct.await.unwrap_or(response)
    }

    async fn exchange(
        &self,
        mut connection: Connection,
        request: &Request,
    ) -> Result<Response<Body>, Error> {
        let forwarder = connection
            .proxy
            .as_ref()
            .filter(|proxy| proxy.forwards(&connection.target));
        let mut message = request.message(forwarder.is_some())?;
        if let Some(login) = forwarder.and_then(|proxy| proxy.login()) {
            message
                .headers_mut()
                .insert(PROXY_AUTHORIZATION, login.clone());
        }
        if self.pool.is_none() {
            message
                .headers_mut()
                .insert(CONNECTION, HeaderValue::from_static("close"));
        }
        connection.requests.ready().await.map_err(Error::of)?;
        let response = connection.requests.send_request(message).await;
        let (head, incoming) = response.map_err(Error::of)?.into_parts();
        // After an error, a new connection may reach another server or take the other route.
        let is_healthy = head.status != StatusCode::FORBIDDEN && !is_transient(head.status);
        let body = Body {
            incoming,
            timeout: request.timeout,
            connection: Some(connection),
            pool: self.pool.clone().filter(|_| is_healthy),
        };
        Ok(Response {
            status: head.status,
            headers: head.headers,
            body,
        })
    }
}

impl Pool {
    fn take(&self, target: &Target) -> Option<Connection> {
        let mut idle = self.0.lock();
        idle.retain(|(since, one)| since.elapsed() < MAX_IDLE_TIME && !one.requests.is_closed());
        let at = idle.iter().rposition(|(_, one)| one.target == *target)?;
        Some(idle.remove(at).1)
    }

    pub(crate) fn keep(&self, connection: Connection) {
        let mut idle = self.0.lock();
        if idle.len() < MAX_IDLE_CONNECTIONS {
            idle.push((Instant::now(), connection));
        }
    }
}
