//! A response, whole or as a stream.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, RETRY_AFTER, TRANSFER_ENCODING};
use http::{HeaderMap, StatusCode};

use crate::error::{Error, cause, within};

pub struct Response<B = Bytes> {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: B,
}

/// A body that is still arriving. Dropping it closes the connection.
pub struct Body {
    incoming: reqwest_tls::Response,
    timeout: Duration,
    /// Whether it has neither a length nor chunks.
    ends_at_close: bool,
}

impl<B> Response<B> {
    pub fn retry_after(&self) -> Option<Duration> {
        let seconds = self.headers.get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
        Some(Duration::from_secs(seconds))
    }
}

impl Response {
    /// Null if the body is not JSON.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }
}

impl Response<Body> {
    pub(crate) fn new(mut incoming: reqwest_tls::Response, timeout: Duration) -> Self {
        let headers = std::mem::take(incoming.headers_mut());
        let is_framed =
            headers.contains_key(CONTENT_LENGTH) || headers.contains_key(TRANSFER_ENCODING);
        Self {
            status: incoming.status(),
            headers,
            body: Body {
                incoming,
                timeout,
                ends_at_close: !is_framed,
            },
        }
    }

    /// Reads the rest of the body, and fails if it has more than `max_bytes`.
    pub async fn whole(mut self, max_bytes: usize) -> Result<Response, Error> {
        let mut bytes = Vec::new();
        while let Some(chunk) = self.body.chunk().await? {
            if bytes.len() + chunk.len() > max_bytes {
                return Err(Error::Permanent(format!(
                    "the response has more than {max_bytes} bytes"
                )));
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(Response {
            status: self.status,
            headers: self.headers,
            body: bytes.into(),
        })
    }

    /// Reads as much of the body as arrives in time, up to `max_bytes`: for an error page.
    pub async fn start(mut self, max_bytes: usize, timeout: Duration) -> Response {
        let mut bytes = Vec::new();
        let reading = async {
            while bytes.len() < max_bytes
                && let Ok(Some(chunk)) = self.body.chunk().await
            {
                bytes.extend(chunk.into_iter().take(max_bytes - bytes.len()));
            }
        };
        drop(tokio::time::timeout(timeout, reading).await);
        Response {
            status: self.status,
            headers: self.headers,
            body: bytes.into(),
        }
    }
}

impl Body {
    /// `None` at the end. Each chunk has the request's timeout.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        let next = async {
            match self.incoming.chunk().await {
                // As in Go, a server may close its connection without TLS's close_notify.
                Err(error) if self.ends_at_close && is_eof(&error) => Ok(None),
                chunk => chunk.map_err(|error| Error::Connection(cause(error))),
            }
        };
        within(self.timeout, next).await
    }
}

fn is_eof(error: &(dyn std::error::Error + 'static)) -> bool {
    let kind = error.downcast_ref().map(io::Error::kind);
    kind == Some(io::ErrorKind::UnexpectedEof) || error.source().is_some_and(is_eof)
}
