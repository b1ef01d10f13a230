//! A request, its limits, and the secrets that no error may quote.

use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HOST, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use url::{Position, Url, form_urlencoded};

use crate::{Error, Response, Target, basic};

/// Maximum length of a response's text in an error, in characters.
const MAX_QUOTED: usize = 300;
/// Minimum number of consecutive letters and digits that identify a secret, however the rest of it is escaped.
const MIN_SECRET_RUN: usize = 8;

/// An HTTP request. By default it is sent once, and its response may take 10 s and have 1 MiB.
#[derive(Clone)]
#[must_use]
pub struct Request {
    method: Method,
    /// The error is the first defect of the request.
    target: Result<Target, &'static str>,
    path: String,
    headers: HeaderMap,
    body: Bytes,
    secrets: Vec<String>,
    pub(crate) timeout: Duration,
    pub(crate) max_bytes: usize,
    pub(crate) retries: u32,
}

impl Request {
    /// A user and a password in the URL are not sent; see [`login`](Self::login).
    pub fn new(method: Method, url: &Url) -> Self {
        let target = Target::of(url).ok_or("not an http:// or https:// URL");
        Self::with(
            method,
            target,
            &url[Position::BeforePath..Position::AfterQuery],
        )
    }

    /// `path` includes the query.
    pub fn to(method: Method, target: &Target, path: &str) -> Self {
        Self::with(method, Ok(target.clone()), path)
    }

    fn with(method: Method, target: Result<Target, &'static str>, path: &str) -> Self {
        Self {
            method,
            target,
            path: path.to_owned(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
            secrets: Vec::new(),
            timeout: Duration::from_secs(10),
            max_bytes: 1 << 20,
            retries: 0,
        }
    }

    pub fn header(mut self, name: impl TryInto<HeaderName>, value: &str) -> Self {
        match (name.try_into(), HeaderValue::from_str(value)) {
            (Ok(name), Ok(value)) => drop(self.headers.insert(name, value)),
            _ => self.target = Err("a header has a control character"),
        }
        self
    }

    pub fn headers(mut self, headers: HeaderMap) -> Self {
        self.headers.extend(headers);
        self
    }

    pub fn authorization(self, value: Option<&str>) -> Self {
        let Some(value) = value else { return self };
        let secret = value.split_once(' ').map_or(value, |(_, rest)| rest);
        self.header(AUTHORIZATION, value).hiding(secret)
    }

    /// Basic authentication with a user and a password.
    pub fn login(self, login: Option<&(String, String)>) -> Self {
        let Some(login) = login else { return self };
        self.authorization(Some(&basic(login))).hiding(&login.1)
    }

    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    pub fn json(self, body: &serde_json::Value) -> Self {
        self.header(CONTENT_TYPE, "application/json")
            .body(body.to_string())
    }

    pub fn form(self, pairs: &[(&str, &str)]) -> Self {
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(pairs)
            .finish();
        self.header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form)
    }

    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the maximum size of the response's body.
    pub fn max_bytes(mut self, max_bytes: usize) -> Self {
        self.max_bytes = max_bytes;
        self
    }

    /// Lets [`Client::send`](crate::Client::send) repeat it three times after a transient failure, within the one timeout.
    pub fn retried(mut self) -> Self {
        self.retries = 3;
        self
    }

    /// No response that repeats this text is quoted.
    pub fn hiding(mut self, secret: &str) -> Self {
        self.secrets
            .extend((!secret.is_empty()).then(|| secret.to_owned()));
        self
    }

    /// For a path or a query that has a token somewhere.
    pub fn hiding_parts(self, path: &str) -> Self {
        let parts = path.split(['/', '?', '&', '=']);
        parts.filter(|part| part.len() > 2).fold(self, Self::hiding)
    }

    /// A response's status, and the server's explanation if that can be shown.
    pub fn explain(&self, response: &Response) -> String {
        match self.quote(&String::from_utf8_lossy(&response.body)) {
            Some(text) => format!("{}: {text}", response.status),
            None => response.status.to_string(),
        }
    }

    /// The start of a server's text as one line; `None` if it has no word, or has a secret.
    pub fn quote(&self, text: &str) -> Option<String> {
        let is_repeated = |secret: &String| {
            let encoded = String::from_iter(form_urlencoded::byte_serialize(secret.as_bytes()));
            let escaped = serde_json::Value::from(secret.as_str()).to_string();
            let runs = secret.split(|one: char| !one.is_alphanumeric());
            runs.filter(|run| run.len() >= MIN_SECRET_RUN)
                .chain([secret.as_str(), &encoded, &escaped[1..escaped.len() - 1]])
                .any(|form| text.contains(form))
        };
        if !text.contains(char::is_alphanumeric) || self.secrets.iter().any(is_repeated) {
            return None;
        }
        let words = text.split(|one: char| one.is_whitespace() || one.is_control());
        let line = words
            .filter(|word| !word.is_empty())
            .flat_map(|word| " ".chars().chain(word.chars()));
        Some(line.skip(1).take(MAX_QUOTED).collect())
    }

    pub(crate) fn target(&self) -> Result<&Target, Error> {
        self.target.as_ref().map_err(Error::permanent)
    }

    pub(crate) fn message(&self, mut url: Url) -> Result<reqwest_tls::Request, Error> {
        let (path, query) = match self.path.split_once('?') {
            Some((path, query)) => (path, Some(query)),
            None => (&*self.path, None),
        };
        url.set_path(path);
        url.set_query(query);
        let mut message = reqwest_tls::Request::new(self.method.clone(), url);
        *message.body_mut() = Some(self.body.clone().into());
        let headers = message.headers_mut();
        let host = HeaderValue::from_str(&self.target()?.authority);
        headers.insert(HOST, host.map_err(Error::permanent)?);
        let agent = concat!("quorate/", env!("CARGO_PKG_VERSION"));
        headers.insert(USER_AGENT, HeaderValue::from_static(agent));
        // Google's servers require it of an empty body too.
        if matches!(self.method, Method::POST | Method::PUT) {
            headers.insert(CONTENT_LENGTH, self.body.len().into());
        }
        headers.extend(self.headers.clone());
        Ok(message)
    }
}
