//! A response, whole or as a stream.

use std::time::Duration;

use bytes::Bytes;
use futures::TryFutureExt as _;
use http::header::RETRY_AFTER;
use http::{HeaderMap, StatusCode};

use crate::error::{Error, cause, within};

pub struct Response<B = Bytes> {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: B,
}

/// A body that is still arriving. Dropping it closes the connection.
pub struct Body {
    pub(crate) incoming: reqwest_tls::Response,
    pub(crate) timeout: Duration,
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
        let next = self.incoming.chunk();
        within(
            self.timeout,
            next.map_err(|error| Error::Connection(cause(error))),
        )
        .await
    }
}
