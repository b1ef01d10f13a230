//! Why a request has no response, and whether another attempt may succeed.

use std::time::Duration;

use http::StatusCode;

/// A request's failure. Its text is a clause, and quotes no path, header or body.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The connection could not be made, or broke.
    #[error("{0}")]
    Connection(String),
    /// A certificate was rejected, the request is malformed, or the response is too large.
    #[error("{0}")]
    Permanent(String),
}

impl Error {
    pub fn is_transient(&self) -> bool {
        !matches!(self, Self::Permanent(_))
    }

    pub(crate) fn permanent(why: impl ToString) -> Self {
        Self::Permanent(why.to_string())
    }
}

/// The innermost error. Those around it name only reqwest's layers, and the URL.
pub(crate) fn cause(error: reqwest_tls::Error) -> String {
    let error = anyhow::Error::new(error.without_url());
    error.root_cause().to_string()
}

/// Whether a server expects a request with this response to be sent again.
pub fn is_transient(status: StatusCode) -> bool {
    matches!(status.as_u16(), 408 | 429 | 500 | 502..=504 | 520..=524)
}

pub(crate) async fn within<T>(
    timeout: Duration,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    tokio::time::timeout(timeout, work)
        .await
        .unwrap_or(Err(Error::Timeout(timeout)))
}
