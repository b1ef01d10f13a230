//! For programs that use reqwest.
//!
//! [`Caller`] sends `http://service/path`: it picks an instance for each request, reports how it
//! went, and tries elsewhere what failed and may be sent twice.
//!
//! ```no_run
//! # async fn example(client: quorate::Client) -> Result<(), Box<dyn std::error::Error>> {
//! use quorate::adapters::reqwest::Caller;
//! let caller = Caller::from_builder(client, reqwest::Client::builder())?;
//! let request = caller.http().get("http://shop/items").header("accept", "application/json");
//! let answer = caller.send(request.build()?).await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`Resolver`] is for code that makes its own requests and can only be given a
//! [`reqwest::Client`]. It knows less: see there.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream};
use http::HeaderMap;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::Frame;
use quorate_types::{Error, ErrorCode};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::redirect::Policy;
use reqwest::{Body, Request, Response};
use tokio::time::Instant;

use super::exchange::{Settings, exchange};
use super::policy::HttpPolicy;
use crate::Client;
use crate::discovery::{PickOptions, ServiceHandle};

/// Sends requests to services by name. Cheap to clone.
///
/// The host of the URL is the service; a URL with a port is an address and is sent as it is. The
/// `Host` header, and with `https` the name in the certificate, are those of the instance's address.
/// The host matches a service's name in any letter case; it is an error if several services match.
///
/// A request's own timeout covers discovery and all attempts. The timeouts of the
/// [`reqwest::Client`] apply to each attempt, and only a connect timeout leads to another. A traffic
/// policy's `timeout` and `try_timeout` replace the client's total timeout, and include the body.
///
/// A retry needs a body in memory. That includes a multipart form of up to 16 MiB without files or streams.
#[derive(Clone)]
pub struct Caller {
    client: Client,
    http: reqwest::Client,
    hedge: bool,
}

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// There was no instance to send it to, or no service that is called so.
    #[error(transparent)]
    NoInstance(#[from] Error),
    /// The last attempt failed.
    #[error(transparent)]
    Http(#[from] reqwest::Error),
}

impl Caller {
    /// Finds instances with `client`, and calls them with the HTTP client that `builder` makes.
    ///
    /// Requests to services carry the caller's name, the baggage and the trace context. So that these never reach
    /// another origin, the builder's redirect policy is replaced: a redirect to another origin is returned as the response.
    ///
    /// # Errors
    /// As [`reqwest::ClientBuilder::build`].
    pub fn from_builder(client: Client, builder: reqwest::ClientBuilder) -> reqwest::Result<Self> {
        let same_origin = Policy::custom(|redirect| match redirect.previous().first() {
            Some(first) if first.origin() == redirect.url().origin() => {
                Policy::default().redirect(redirect)
            }
            _ => redirect.stop(),
        });
        Ok(Self {
            client,
            http: builder.redirect(same_origin).build()?,
            hedge: false,
        })
    }

    /// Also sends a late read to another instance, unless the service's policy sets `hedge`.
    #[must_use]
    pub fn hedged(mut self) -> Self {
        self.hedge = true;
        self
    }

    /// The HTTP client, for building requests.
    #[must_use]
    pub fn http(&self) -> &reqwest::Client {
        &self.http
    }

    /// Sends a request; the first to a service waits until something is known of it.
    ///
    /// An answer is an answer, also one with an error status: see
    /// [`Response::error_for_status`](reqwest::Response::error_for_status).
    ///
    /// # Errors
    /// [`CallError::NoInstance`] with `NoEndpoints`, `InvalidArgument`, `Unavailable`, `Timeout` or
    /// `Closed`; [`CallError::Http`] as [`reqwest::Client::execute`].
    pub async fn send(&self, mut request: Request) -> Result<Response, CallError> {
        let url = request.url();
        let name = match (url.host_str(), url.port()) {
            (Some(host), None) => host.to_owned(),
            _ => return Ok(self.http.execute(request).await?),
        };
        let (began, timeout) = (Instant::now(), request.timeout().copied());
        let service = service_of(&self.client, &name, timeout).await?;
        buffer_form(&mut request);
        let answer = exchange(
            &service,
            &HttpPolicy,
            request,
            Settings {
                deadline: timeout.and_then(|all| began.checked_add(all)),
                hedge: self.hedge,
            },
            |attempt, mut request| {
                redirect(&mut request, attempt.pick.address());
                let left = timeout.map(|all| all.saturating_sub(began.elapsed()));
                *request.timeout_mut() = left.into_iter().chain(attempt.limit).min();
                self.http.execute(request)
            },
            |error: &reqwest::Error| error,
            |error: &reqwest::Error| error.is_timeout() && !error.is_connect(),
        );
        Ok(answer.await??)
    }
}

/// The largest multipart form that is copied for retries.
const MAX_FORM_BYTES: usize = 16 << 20;

/// reqwest turns every multipart form into a stream, which can be sent only once. A form that can be read to its end
/// without waiting is in memory, and becomes bytes.
fn buffer_form(request: &mut Request) {
    let Some(length) = form_length(request.headers()).filter(|it| *it <= MAX_FORM_BYTES) else {
        return;
    };
    let Some(body) = request.body_mut().take_if(|body| body.as_bytes().is_none()) else {
        return;
    };
    let (mut rest, mut read) = (BodyStream::new(body), Vec::<u8>::new());
    let unread = loop {
        let Some(next) = rest.next().now_or_never() else {
            break None;
        };
        let Some(frame) = next else {
            *request.body_mut() = Some(Body::from(read));
            return;
        };
        match frame.as_ref().ok().and_then(Frame::data_ref) {
            Some(data) if read.len() + data.len() <= length => read.extend_from_slice(data),
            _ => break Some(frame),
        }
    };
    let start: reqwest::Result<_> = Ok(Frame::data(Bytes::from(read)));
    let frames = stream::iter(std::iter::once(start).chain(unread)).chain(rest);
    *request.body_mut() = Some(Body::wrap(StreamBody::new(frames)));
}

fn form_length(headers: &HeaderMap) -> Option<usize> {
    let kind = headers.get(CONTENT_TYPE)?.as_bytes();
    let length = headers.get(CONTENT_LENGTH)?.to_str().ok()?;
    length
        .parse()
        .ok()
        .filter(|_| kind.starts_with(b"multipart/"))
}

/// The service that a URL's host names.
async fn service_of(
    client: &Client,
    host: &str,
    timeout: Option<Duration>,
) -> Result<ServiceHandle, Error> {
    match client.service(host)?.into_matched()? {
        Some(service) => Ok(service),
        None => client.service(&client.service(host)?.find_host(timeout).await?),
    }
}

/// Replaces host and port. Addresses are checked when they are registered; one that fits no URL
/// leaves the request as it is, and it fails.
fn redirect(request: &mut Request, address: &str) {
    if let Some((host, port)) = address.rsplit_once(':')
        && let Ok(port) = port.parse()
    {
        let url = request.url_mut();
        let _ = url.set_host(Some(host)).map(|()| url.set_port(Some(port)));
    }
}

impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caller").finish_non_exhaustive()
    }
}

/// Resolves service names for a [`reqwest::Client`], instead of the DNS:
///
/// ```no_run
/// # fn example(client: quorate::Client) -> Result<(), reqwest::Error> {
/// use quorate::adapters::reqwest::Resolver;
/// let http = reqwest::Client::builder().dns_resolver(Resolver::new(client)).no_proxy().build()?;
/// // http.get("http://shop/items")
/// # Ok(())
/// # }
/// ```
///
/// What a resolver cannot do:
/// - Ports: with a URL without a port, each instance is called at its own, `https` too. A port in
///   the URL replaces that of every instance.
/// - Balancing: an instance is picked for each *connection*. reqwest keeps connections by the name
///   in the URL, so requests stay with an instance for as long as its connection is good, and an
///   instance that is gone from the registry but still answers is left only then.
///   `pool_max_idle_per_host(0)` picks for each request, at the price of a connection each.
/// - Reports: it does not hear how the requests went, so latencies, breakers and the retry budget
///   know nothing of them. If an instance cannot be reached, the next one is tried.
///
/// All names are looked up as services; a client for other hosts is another client.
#[derive(Clone, Debug)]
pub struct Resolver {
    client: Client,
}

/// Most addresses given to reqwest, which tries one after the other.
const MOST_ADDRESSES: usize = 4;

impl Resolver {
    /// Resolves the services that `client` finds.
    pub fn new(client: Client) -> Self {
        Self { client }
    }

    async fn addresses(&self, name: &str) -> Result<Vec<SocketAddr>, Error> {
        let service = service_of(&self.client, name, None).await?;
        let mut picks: Vec<String> = Vec::new();
        let mut addresses = Vec::new();
        for _ in 0..MOST_ADDRESSES {
            let been: Vec<&str> = picks.iter().map(String::as_str).collect();
            let options = PickOptions::default().excluding(&been);
            let pick = match service.pick(&options) {
                Err(error) if picks.is_empty() => return Err(error),
                Ok(pick) if !been.contains(&pick.id()) => pick,
                _ => break,
            };
            // Of a host with several addresses one is enough: the next is another instance.
            if let Ok(mut found) = tokio::net::lookup_host(pick.address()).await {
                addresses.extend(found.next());
            }
            picks.push(pick.id().to_owned());
        }
        if addresses.is_empty() {
            let message = format!("no instance of {name} has a resolvable address");
            return Err(Error::new(ErrorCode::NoEndpoints, message));
        }
        Ok(addresses)
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let resolver = self.clone();
        async move {
            let addresses = resolver.addresses(name.as_str()).await?;
            Ok(Box::new(addresses.into_iter()) as Addrs)
        }
        .boxed()
    }
}
