//! Requests to the servers of an old registry, over connections that are kept open.

use std::cell::Cell;
use std::io::Read as _;
use std::time::Duration;

use bytes::Bytes;
use flate2::read::GzDecoder;
use http::Method;
use http::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE, USER_AGENT};
use quorate_http::{Client, Response, Route, Target};
use quorate_server_base::failure::Failure;
use quorate_server_cli::usage;
use quorate_tls::Connector;
use quorate_types::input;
use serde::de::DeserializeOwned;
use serde_json::Value;
use url::{Url, form_urlencoded};

use super::registry::Trouble;

const MAX_RESPONSE_BYTES: usize = 64 << 20;

pub(super) struct Http {
    title: &'static str,
    servers: Vec<Server>,
    /// The server that responded last.
    current: Cell<usize>,
    client: Client,
    timeout: Duration,
    /// The name and the value of a header with credentials.
    pub(super) credentials: Option<(&'static str, String)>,
}

struct Server {
    url: Url,
    target: Target,
}

/// Every request may be sent twice.
#[derive(Clone)]
pub(super) struct Request {
    method: Method,
    path: Vec<String>,
    query: String,
    /// The content type and the body.
    body: Option<(&'static str, String)>,
    /// Texts that an error must not quote, should the response repeat them.
    secrets: Vec<String>,
    /// Whether a server responds with 403 while it is starting.
    is_forbidden_at_start: bool,
}

impl Request {
    pub(super) fn new(method: Method, path: &[&str]) -> Self {
        Self {
            method,
            path: path.iter().map(|part| (*part).to_owned()).collect(),
            query: String::new(),
            body: None,
            secrets: Vec::new(),
            is_forbidden_at_start: false,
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

    pub(super) fn json(mut self, body: &Value) -> Self {
        self.body = Some(("application/json", body.to_string()));
        self
    }

    pub(super) fn forbidden_at_start(mut self) -> Self {
        self.is_forbidden_at_start = true;
        self
    }

    /// Whether another server may respond differently.
    fn is_unavailable(&self, status: u16) -> bool {
        matches!(status, 429 | 502..=504) || (status == 403 && self.is_forbidden_at_start)
    }

    pub(super) fn hiding(mut self, secret: &str) -> Self {
        self.secrets.push(secret.to_owned());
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
            usage(why)
        };
        let mut servers = Vec::new();
        for text in input::list(urls) {
            let url = Url::parse(text).map_err(|_| invalid())?;
            if !url.username().is_empty() || url.password().is_some() || url.query().is_some() {
                let why =
                    "the URL must have no user, password or query; use --registry-credentials";
                return Err(usage(why));
            }
            servers.push(Server {
                target: Target::of(&url).ok_or_else(invalid)?,
                url,
            });
        }
        if servers.is_empty() {
            return Err(invalid());
        }
        Ok(Self {
            title,
            servers,
            current: Cell::new(0),
            client: Client::new(tls, Route::Environment).with_keep_alive(),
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

    /// The body of a successful response.
    pub(super) async fn send(&self, request: &Request) -> Result<Bytes, Trouble> {
        Ok(self.exchange(request).await?.body)
    }

    /// A successful response, from the first server that is available.
    pub(super) async fn exchange(&self, request: &Request) -> Result<Response, Trouble> {
        let (title, first, mut why) = (self.title, self.current.get(), String::new());
        for index in (first..self.servers.len()).chain(0..first) {
            let server = &self.servers[index];
            let sent = self.addressed(server, request);
            let response = self
                .client
                .send(&sent)
                .await
                .map_err(|error| error.to_string());
            let error = match response.and_then(inflated) {
                Err(error) => error,
                Ok(response) if request.is_unavailable(response.status.as_u16()) => {
                    describe(request, &sent, &response)
                }
                Ok(response) => {
                    self.current.set(index);
                    if response.status.is_success() {
                        return Ok(response);
                    }
                    let why = format!("{title}: {}", describe(request, &sent, &response));
                    return Err(Trouble::Rejected(response.status.as_u16(), why));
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

    fn addressed(&self, server: &Server, request: &Request) -> quorate_http::Request {
        let mut url = server.url.clone();
        if let Ok(mut path) = url.path_segments_mut() {
            path.pop_if_empty().extend(&request.path);
        }
        url.set_query(Some(&*request.query).filter(|query| !query.is_empty()));
        let mut sent = quorate_http::Request::new(request.method.clone(), &url)
            .header(ACCEPT, "application/json")
            .header(ACCEPT_ENCODING, "gzip")
            .header(
                USER_AGENT,
                concat!("quorate-bridge/", env!("CARGO_PKG_VERSION")),
            )
            .timeout(self.timeout)
            .max_bytes(MAX_RESPONSE_BYTES);
        if let Some((name, value)) = &self.credentials {
            sent = sent.header(*name, value).hiding(value);
        }
        if let Some((kind, body)) = &request.body {
            sent = sent.header(CONTENT_TYPE, kind).body(body.clone());
        }
        request
            .secrets
            .iter()
            .fold(sent, |sent, secret| sent.hiding(secret))
    }
}

fn inflated(mut response: Response) -> Result<Response, String> {
    let encoding = response.headers.get(CONTENT_ENCODING);
    if encoding.is_some_and(|name| name == "gzip") && !response.body.is_empty() {
        let mut body = Vec::new();
        let mut reader = GzDecoder::new(&response.body[..]).take(MAX_RESPONSE_BYTES as u64 + 1);
        let size = reader.read_to_end(&mut body);
        if size.map_err(|error| format!("invalid gzip: {error}"))? > MAX_RESPONSE_BYTES {
            return Err(format!(
                "the response has more than {MAX_RESPONSE_BYTES} bytes"
            ));
        }
        response.body = body.into();
    }
    Ok(response)
}

/// The message of an error in JSON, which may be nested. Spring's has a timestamp too, which would make each a new problem.
fn message(body: &str) -> String {
    let error: Value = serde_json::from_str(body).unwrap_or_default();
    let mut texts = ["data", "message", "error"]
        .into_iter()
        .filter_map(|name| error[name].as_str());
    texts
        .find(|text| !text.is_empty())
        .map_or_else(|| body.to_owned(), message)
}

fn describe(request: &Request, sent: &quorate_http::Request, response: &Response) -> String {
    let outcome = match response.status.as_u16() {
        403 if request.is_forbidden_at_start => format!(
            "{}; a server that has started empty responds so for some minutes; if it lasts, check --registry-credentials",
            response.status
        ),
        401 | 403 => format!(
            "{}; check --registry-credentials and its rights",
            response.status
        ),
        _ => match sent.quote(&message(&String::from_utf8_lossy(&response.body))) {
            Some(text) => format!("{}: {text}", response.status),
            None => response.status.to_string(),
        },
    };
    format!(
        "{} {} got {outcome}",
        request.method,
        request.path.join("/")
    )
}

/// Takes 404 for success.
pub(super) fn unless_absent(response: Result<Bytes, Trouble>) -> Result<(), Trouble> {
    match response {
        Ok(_) | Err(Trouble::Rejected(404, _)) => Ok(()),
        Err(trouble) => Err(trouble),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::message;

    #[test]
    fn an_error_keeps_its_message_and_loses_its_timestamp() {
        let inner = json!({"code": 40000, "message": "set the switch", "data": null}).to_string();
        for (given, expected) in [(&*inner, "set the switch"), ("", "Gone")] {
            let body = json!({"timestamp": "12:00", "error": "Gone", "message": given});
            assert_eq!(message(&body.to_string()), expected);
        }
        assert_eq!(message("plain"), "plain");
    }
}
