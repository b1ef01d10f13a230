//! Keeps other sites' pages from using a visitor's browser against this server.
//!
//! A browser sends some requests without a CORS preflight: a plain POST, which can be a gRPC call too, and a WebSocket
//! upgrade. It adds cookies and client certificates to them by itself. And after DNS rebinding, it takes this server
//! for the attacker's own site, which only the `Host` header reveals.

use std::net::IpAddr;

use axum::response::IntoResponse;
use http::uri::Authority;
use http::{HeaderMap, Method, Request, Response, Uri, header};
use quorate_server_base::printable::printable;
use quorate_server_config::Config;
use quorate_server_node::auth::Auth;
use quorate_types::ErrorCode;
use tonic::body::Body;
use tower_http::cors::CorsLayer;

use super::error::HttpError;
use super::{Origins, credentials, is_grpc};
use crate::{Scope, caller};

const SEC_FETCH_SITE: &str = "sec-fetch-site";

/// The origins and host names that requests may have.
#[derive(Clone)]
pub struct BrowserPolicy {
    pub(super) origins: Origins,
    /// The names of this server, beside `localhost` and IP addresses.
    hosts: Vec<String>,
    /// Whether every HTTP request must have one of them, and not only a browser's.
    checks_every_host: bool,
    /// Set by [`guarding_loopback`](Self::guarding_loopback).
    loopback_guard: Option<Auth>,
}

impl BrowserPolicy {
    /// `whitelist` holds host names. As in etcd, one with `*` is the same as none.
    pub fn new<'a>(
        origins: Origins,
        whitelist: &[String],
        advertised_urls: impl IntoIterator<Item = &'a String>,
    ) -> Self {
        let advertised = advertised_urls.into_iter();
        let advertised = advertised.filter_map(|url| Some(url.parse::<Uri>().ok()?.host()?.into()));
        Self {
            origins,
            hosts: whitelist.iter().cloned().chain(advertised).collect(),
            checks_every_host: !whitelist.is_empty() && whitelist.iter().all(|host| host != "*"),
            loopback_guard: None,
        }
    }

    /// While only loopback protects the server, checks the host of every local request. In some browsers, a page can
    /// make a GET look like a program's.
    #[must_use]
    pub fn guarding_loopback(self, config: &Config, auth: &Auth) -> Self {
        let loopback_guard = (!config.insecure).then(|| auth.clone());
        Self {
            loopback_guard,
            ..self
        }
    }

    /// Whether a request needs [`rejection`](Self::rejection). Those of gRPC clients never do.
    pub(crate) fn concerns<B>(&self, request: &Request<B>) -> bool {
        let headers = request.headers();
        // A page's POST always has an origin.
        let is_rpc = request.method() == Method::POST && is_grpc(headers);
        headers.contains_key(header::ORIGIN)
            || (!is_rpc
                && (headers.contains_key(SEC_FETCH_SITE)
                    || !self.is_own_host(request.uri(), headers)))
    }

    /// The response to a request that must not be served.
    pub fn rejection<B>(&self, request: &Request<B>) -> Option<Response<Body>> {
        let mut checked = self.check_site(request);
        if self.checks_every_host || (checked.is_ok() && self.may_be_rebound(request)) {
            checked = self
                .check_host(request.uri(), request.headers())
                .and(checked);
        }
        Some(checked.err()?.into_response().map(Body::new))
    }

    /// Whether a page may have sent the request after DNS rebinding, which TLS would have stopped.
    fn may_be_rebound<B>(&self, request: &Request<B>) -> bool {
        let headers = request.headers();
        let origin = headers.get(header::ORIGIN);
        if Scope::is_tls()
            || self.origins.allows_any()
            || origin.is_some_and(|origin| self.origins.lists(origin))
        {
            return false;
        }
        let agent = headers.get(header::USER_AGENT);
        // WebSocket libraries send an origin too. A page cannot change the user agent of a WebSocket.
        let is_browser = agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
            || headers.contains_key(SEC_FETCH_SITE)
            || (origin.is_some() && !super::wants_websocket(headers));
        let is_local = Scope::source().is_some_and(|source| source.to_canonical().is_loopback());
        // Nobody can register a name without a dot.
        let is_domain = authority(request.uri(), headers).is_some_and(|host| host.contains(&b'.'));
        let guard = self
            .loopback_guard
            .as_ref()
            .filter(|_| is_local && is_domain);
        is_browser || guard.is_some_and(|auth| !auth.is_enabled())
    }

    /// The CORS layer for a request to a route outside axum, if it needs one.
    pub fn cors(&self, headers: &HeaderMap) -> Option<CorsLayer> {
        headers
            .get(header::ORIGIN)
            .and_then(|_| self.origins.layer())
    }

    /// Whether a request comes from a program, from a page of this server, or from an origin that is listed by name.
    pub fn trusts(&self, uri: &Uri, headers: &HeaderMap) -> bool {
        let origin = headers.get(header::ORIGIN);
        let is_own = match headers.get(SEC_FETCH_SITE) {
            Some(site) => site == "same-origin" || site == "none",
            None => origin.is_none_or(|origin| {
                let theirs = origin.to_str().ok().and_then(|url| url.split_once("://"));
                let both = theirs.zip(authority(uri, headers));
                both.is_some_and(|((_, theirs), ours)| ours.eq_ignore_ascii_case(theirs.as_bytes()))
            }),
        };
        is_own || origin.is_some_and(|origin| self.origins.lists(origin))
    }

    fn is_own_host(&self, uri: &Uri, headers: &HeaderMap) -> bool {
        // Every browser sends one.
        let Some(given) = authority(uri, headers) else {
            return true;
        };
        let parsed = Authority::try_from(given).ok();
        parsed.as_ref().map(Authority::host).is_some_and(|host| {
            let host = host.strip_suffix('.').unwrap_or(host);
            let mut names = self.hosts.iter().map(String::as_str).chain(["localhost"]);
            host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
                || names.any(|name| name.eq_ignore_ascii_case(host))
        })
    }

    /// Rejects a host name that an attacker could have pointed at this server.
    pub fn check_host(&self, uri: &Uri, headers: &HeaderMap) -> Result<(), HttpError> {
        if Scope::forwarded().is_some_and(|client| client.is_known_host)
            || self.is_own_host(uri, headers)
        {
            return Ok(());
        }
        let given = authority(uri, headers).unwrap_or_default();
        let given = printable(&String::from_utf8_lossy(given), 256);
        let why = format!(
            "this server is not known as {given:?}; use its IP address, or add the name to 'quorate serve --host-whitelist'"
        );
        let error = HttpError::new(ErrorCode::PermissionDenied, why);
        Err(error.with_status(http::StatusCode::MISDIRECTED_REQUEST))
    }

    fn check_site<B>(&self, request: &Request<B>) -> Result<(), HttpError> {
        let headers = request.headers();
        if self.trusts(request.uri(), headers) {
            return Ok(());
        }
        let why = if headers.contains_key(header::ORIGIN) && self.origins.allows_any() {
            let sender = caller::from_headers(headers).credentials;
            let is_ambient = credentials::cookie(headers).is_some() || sender.has_certificate();
            if !is_ambient || sender.has_token() {
                return Ok(());
            }
            "with --cors '*', a page of another origin cannot use a cookie or a client certificate; send a token, or \
             list the origin in the server's --cors"
        } else if request.method().is_safe() && !super::wants_websocket(headers) {
            // The browser hides the response from the page.
            return Ok(());
        } else {
            "a page of another origin is not allowed to make changes or open a WebSocket; allow its origin with \
             the server's --cors"
        };
        Err(HttpError::new(ErrorCode::PermissionDenied, why))
    }
}

/// The host and port that the client has addressed, in HTTP/2 or HTTP/1.1.
fn authority<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> Option<&'a [u8]> {
    match uri.authority() {
        Some(authority) => Some(authority.as_str().as_bytes()),
        None => Some(headers.get(header::HOST)?.as_bytes()),
    }
}
