//! Configures reqwest for a server, sends requests, and repeats them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::HeaderValue;
use http::header::CONNECTION;
use parking_lot::Mutex;
use quorate_tls::Connector;
use reqwest_tls as reqwest;
use tokio::time::sleep;
use url::{Host, Url};

use crate::error::{cause, within};
use crate::lookup::Resolver;
use crate::{Backoff, Body, Error, Proxy, Request, Response, Route, Target, is_transient};

/// A response with a longer `Retry-After` is returned to the caller.
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// Connecting may take a sixth of a request's timeout, and at least this long. A name's addresses share that time.
const MIN_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// S3 closes a connection after 20 s, and a firewall may drop one silently.
const MAX_IDLE_TIME: Duration = Duration::from_secs(15);
const MAX_IDLE_CONNECTIONS: usize = 256;

/// An HTTP client that follows no redirect. Clones share their idle connections.
#[derive(Clone)]
pub struct Client {
    tls: Connector,
    route: Route,
    kept: Option<Arc<Mutex<HashMap<Target, Server>>>>,
}

/// reqwest's client for one target.
#[derive(Clone)]
struct Server {
    http: reqwest::Client,
    origin: Url,
    proxy: Option<Proxy>,
    connect_timeout: Duration,
}

impl Client {
    /// Each request gets a connection of its own.
    pub fn new(tls: Connector, route: Route) -> Self {
        let kept = None;
        Self { tls, route, kept }
    }

    /// Reuses connections.
    #[must_use]
    pub fn with_keep_alive(mut self) -> Self {
        self.kept = Some(Arc::default());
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
            let known = self
                .kept
                .as_ref()
                .and_then(|kept| kept.lock().get(target).cloned());
            let server = known.map_or_else(|| self.server(target, request.timeout), Ok)?;
            let mut message = request.message(server.origin.clone())?;
            if self.kept.is_none() {
                let close = HeaderValue::from_static("close");
                message.headers_mut().insert(CONNECTION, close);
            }
            let sent = server.http.execute(message).await;
            let incoming = sent.map_err(|error| server.failure(error))?;
            let status = incoming.status();
            match &self.kept {
                // A new connection may reach a healthier server.
                Some(kept) if is_transient(status) => drop(kept.lock().remove(target)),
                Some(kept) => drop(kept.lock().entry(target.clone()).or_insert(server)),
                None => {}
            }
            Ok(Response::new(incoming, request.timeout))
        }))
    }

    fn server(&self, target: &Target, timeout: Duration) -> Result<Server, Error> {
        let (proxy, mut origin) = (self.route.proxy(target)?, target.origin()?);
        let connect_timeout = MIN_CONNECT_TIMEOUT.max(timeout / 6).min(timeout);
        let mut builder = reqwest::Client::builder()
            .use_preconfigured_tls(self.tls.for_http1().map_err(Error::permanent)?)
            .redirect(reqwest::redirect::Policy::none())
            .no_proxy()
            .connect_timeout(connect_timeout)
            .pool_idle_timeout(MAX_IDLE_TIME)
            .pool_max_idle_per_host(self.kept.as_ref().map_or(0, |_| MAX_IDLE_CONNECTIONS));
        let mut dialled = None;
        if let Some(Proxy(url)) = &proxy {
            builder = builder.proxy(reqwest::Proxy::all(url.clone()).map_err(Error::permanent)?);
        } else if let Some(name) = self.tls.server_name().filter(|_| target.is_tls)
            && let Ok(Host::Domain(name)) = Host::parse(&name.to_str())
        {
            // reqwest takes the handshake's server name from the URL.
            origin.set_host(Some(&name)).map_err(Error::permanent)?;
            dialled = Some(target.host_and_port().0.to_owned());
        }
        let http = builder.dns_resolver2(Resolver { dialled }).build();
        Ok(Server {
            http: http.map_err(Error::permanent)?,
            origin,
            proxy,
            connect_timeout,
        })
    }
}

impl Server {
    fn failure(&self, error: reqwest::Error) -> Error {
        let way = self.proxy.as_ref();
        let way = way.map_or_else(String::new, |proxy| format!(" through the proxy {proxy}"));
        match quorate_tls::explain(&error) {
            Some(why) if way.is_empty() => Error::Permanent(why),
            Some(why) => Error::Permanent(format!("cannot connect{way}: {why}")),
            None if !error.is_connect() => {
                Error::Connection(format!("the request{way} failed: {}", cause(error)))
            }
            None if error.is_timeout() && way.is_empty() => Error::Timeout(self.connect_timeout),
            None => Error::Connection(format!("cannot connect{way}: {}", cause(error))),
        }
    }
}
