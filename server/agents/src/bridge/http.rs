//! Requests to the servers of an old registry, over connections that are kept open.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE, HOST, USER_AGENT};
use http::{Method, StatusCode};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use quorate_server_base::address;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::http_client::Target;
use quorate_server_base::printable::printable;
use quorate_tls::{Connector, Stream};
use quorate_types::input;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;
use url::{Position, Url, form_urlencoded};

use super::registry::Trouble;

const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// Of a response's text in an error.
const MAX_QUOTED: usize = 200;

pub(super) struct Http {
    title: &'static str,
    servers: Vec<Server>,
    /// The server that responded last.
    current: Cell<usize>,
    tls: Connector,
    timeout: Duration,
    /// The name and the value of a header with credentials.
    pub(super) credentials: Option<(&'static str, String)>,
}

struct Server {
    url: Url,
    target: Target,
    idle: RefCell<Vec<Connection>>,
}

type Connection = (SendRequest<Body>, AbortOnDropHandle<hyper::Result<()>>);

/// Every request may be sent twice.
#[derive(Clone)]
pub(super) struct Request {
    method: Method,
    path: Vec<String>,
    query: String,
    /// With its type.
    body: Option<(&'static str, String)>,
    /// Texts that an error must not quote, should the response repeat them.
    secrets: Vec<String>,
}

impl Request {
    pub(super) fn new(method: Method, path: &[&str]) -> Self {
        Self {
            method,
            path: path.iter().map(|part| (*part).to_owned()).collect(),
            query: String::new(),
            body: None,
            secrets: Vec::new(),
        }
    }

    pub(super) fn query(mut self, pairs: &[(&str, &str)]) -> Self {
        let mut query = form_urlencoded::Serializer::new(self.query);
        self.query = query.extend_pairs(pairs).finish();
        self
    }

    pub(super) fn form(mut self, pairs: &[(&str, &str)]) -> Self {
        let mut form = form_urlencoded::Serializer::new(String::new());
        let form = form.extend_pairs(pairs).finish();
        self.body = Some(("application/x-www-form-urlencoded", form));
        self
    }

    pub(super) fn json(mut self, body: &serde_json::Value) -> Self {
        self.body = Some(("application/json", body.to_string()));
        self
    }

    pub(super) fn hiding(mut self, secret: &str) -> Self {
        let encoded = form_urlencoded::byte_serialize(secret.as_bytes()).collect();
        self.secrets.extend([secret.to_owned(), encoded]);
        self
    }
}

impl Http {
    /// The errors do not quote `urls`, which may have a password.
    pub(super) fn new(
        title: &'static str,
        urls: &str,
        tls: Connector,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let invalid = || {
            let why =
                format!("invalid URL of {title}: expected http://HOST:PORT or https://HOST:PORT");
            Failure::new(Exit::Usage, why)
        };
        let mut servers = Vec::new();
        for text in input::list(urls) {
            let url = Url::parse(text).map_err(|_| invalid())?;
            if !url.username().is_empty() || url.password().is_some() || url.query().is_some() {
                let why =
                    "the URL must have no user, password or query; use --registry-credentials";
                return Err(Failure::new(Exit::Usage, why));
            }
            servers.push(Server {
                target: Target::of(&url).ok_or_else(invalid)?,
                url,
                idle: RefCell::default(),
            });
        }
        if servers.is_empty() {
            return Err(invalid());
        }
        Ok(Self {
            title,
            servers,
            current: Cell::new(0),
            tls,
            timeout,
            credentials: None,
        })
    }

    /// Gives the URLs without a path this one.
    pub(super) fn below(mut self, path: &str) -> Self {
        for server in self.servers.iter_mut().filter(|one| one.url.path() == "/") {
            server.url.set_path(path);
        }
        self
    }

    /// The body of a successful response, from the first server that is available.
    pub(super) async fn send(&self, request: &Request) -> Result<Bytes, Trouble> {
        let (title, first, mut why) = (self.title, self.current.get(), String::new());
        for index in (first..self.servers.len()).chain(0..first) {
            let server = &self.servers[index];
            let exchange = Box::pin(self.exchange(server, request));
            let error = match tokio::time::timeout(self.timeout, exchange).await {
                Err(_) => format!("no response within {:?}", self.timeout),
                Ok(Err(error)) => format!("{error:#}"),
                Ok(Ok((status, body))) if matches!(status.as_u16(), 429 | 502..=504) => {
                    self.describe(request, status, &body)
                }
                Ok(Ok((status, body))) => {
                    self.current.set(index);
                    if status.is_success() {
                        return Ok(body);
                    }
                    let why = format!("{title}: {}", self.describe(request, status, &body));
                    return Err(Trouble::Rejected(status.as_u16(), why));
                }
            };
            why = format!("cannot reach {title} at {}: {error}", server.target.address);
        }
        Err(Trouble::Unavailable(why))
    }

    /// The error does not quote the body, which may be a configuration or a token.
    pub(super) fn parse<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, Trouble> {
        serde_json::from_slice(body).map_err(|_| {
            let title = self.title;
            let why = format!("a response is not in {title}'s format; check the URL");
            Trouble::Rejected(0, why)
        })
    }

    fn describe(&self, request: &Request, status: StatusCode, body: &[u8]) -> String {
        let start = format!("{} {} got {status}", request.method, request.path.join("/"));
        if matches!(status.as_u16(), 401 | 403) {
            return format!("{start}; check --registry-credentials and its rights");
        }
        let text = String::from_utf8_lossy(body);
        let mut secrets = (request.secrets.iter()).chain(self.credentials.iter().map(|one| &one.1));
        if text.is_empty() || secrets.any(|secret| text.contains(secret)) {
            return start;
        }
        format!("{start}: {}", printable(text.trim(), MAX_QUOTED))
    }

    async fn exchange(
        &self,
        server: &Server,
        request: &Request,
    ) -> anyhow::Result<(StatusCode, Bytes)> {
        let idle = server.idle.borrow_mut().pop();
        // The server may have closed it meanwhile.
        if let Some(connection) = idle
            && let Ok(response) = self.exchange_on(connection, server, request).await
        {
            return Ok(response);
        }
        let target = &server.target;
        let socket = TcpStream::connect(&target.address).await?;
        socket.set_nodelay(true)?;
        let stream = match target.is_tls {
            true => Box::pin(self.tls.connect(address::split(&target.address).0, socket)).await?,
            false => Stream::from(socket),
        };
        let (requests, driver) = handshake(TokioIo::new(stream)).await?;
        let connection = (requests, AbortOnDropHandle::new(tokio::spawn(driver)));
        self.exchange_on(connection, server, request).await
    }

    async fn exchange_on(
        &self,
        mut connection: Connection,
        server: &Server,
        request: &Request,
    ) -> anyhow::Result<(StatusCode, Bytes)> {
        let mut url = server.url.clone();
        if let Ok(mut path) = url.path_segments_mut() {
            path.pop_if_empty().extend(&request.path);
        }
        url.set_query(Some(&*request.query).filter(|query| !query.is_empty()));
        let mut head = http::Request::builder()
            .method(&request.method)
            .uri(&url[Position::BeforePath..Position::AfterQuery])
            .header(HOST, &server.target.authority)
            .header(ACCEPT, "application/json")
            .header(
                USER_AGENT,
                concat!("quorate-bridge/", env!("CARGO_PKG_VERSION")),
            );
        if let Some((name, value)) = &self.credentials {
            head = head.header(*name, value);
        }
        let message = match &request.body {
            Some((kind, body)) => head.header(CONTENT_TYPE, *kind).body(body.clone().into()),
            None => head.body(Body::empty()),
        };
        connection.0.ready().await?;
        let (head, body) = connection.0.send_request(message?).await?.into_parts();
        let body = to_bytes(Body::new(body), MAX_RESPONSE_BYTES).await?;
        server.idle.borrow_mut().push(connection);
        Ok((head.status, body))
    }
}

/// Takes 404 for success.
pub(super) fn unless_absent(response: Result<Bytes, Trouble>) -> Result<(), Trouble> {
    match response {
        Ok(_) | Err(Trouble::Rejected(404, _)) => Ok(()),
        Err(trouble) => Err(trouble),
    }
}
