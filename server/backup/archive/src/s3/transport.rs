//! Lets `object_store` send its requests with `quorate-http`. A failure passes through the library as a [`Fault`].

use std::error::Error;
use std::fmt;
use std::sync::Arc;

use object_store::aws::AmazonS3Builder;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService,
};
use object_store::{ClientOptions, RetryConfig};
use quorate_http::{Request, Response};
use url::Url;

use crate::fault::{Fault, FaultKind};

#[async_trait::async_trait]
pub(super) trait Exchange: Send + Sync {
    /// Fails unless the response is a success.
    async fn exchange(&self, message: HttpRequest) -> Result<HttpResponse, Fault>;
}

#[derive(Clone)]
struct Transport(Arc<dyn Exchange>);

/// The library's retries are off: they repeat an old signature, and do not cover the body of a listing.
pub(super) fn builder(exchange: Arc<dyn Exchange>) -> AmazonS3Builder {
    AmazonS3Builder::new()
        // The endpoint includes the bucket.
        .with_bucket_name("")
        .with_virtual_hosted_style_request(true)
        .with_http_connector(Transport(exchange))
        .with_retry(RetryConfig {
            max_retries: 0,
            ..RetryConfig::default()
        })
}

/// The message's body must be in one piece.
pub(super) fn request(message: HttpRequest) -> Result<(Url, Request), Fault> {
    let (head, body) = message.into_parts();
    let url =
        Url::parse(&head.uri.to_string()).map_err(|error| FaultKind::Refused.because(error))?;
    let request = Request::new(head.method, &url).headers(head.headers);
    Ok((
        url,
        request.body(body.as_bytes().cloned().unwrap_or_default()),
    ))
}

pub(super) fn response<B>(
    received: Response<B>,
    body: impl FnOnce(B) -> HttpResponseBody,
) -> HttpResponse {
    let mut response = HttpResponse::new(body(received.body));
    (*response.status_mut(), *response.headers_mut()) = (received.status, received.headers);
    response
}

pub(super) fn unreachable(url: &Url, error: &quorate_http::Error) -> Fault {
    let kind = if error.is_transient() {
        FaultKind::Transient
    } else {
        FaultKind::Refused
    };
    kind.because(format!("{}: {error}", url.authority()))
}

/// An error of the library itself is about a malformed response, which may be one that was cut.
pub(super) fn fault_in(error: &object_store::Error) -> Fault {
    let mut chain = std::iter::successors(Some(error as &dyn Error), |&error| error.source());
    let own = chain.find_map(|error| error.downcast_ref::<Fault>());
    own.cloned()
        .unwrap_or_else(|| FaultKind::Transient.because(error.source().unwrap_or(error)))
}

impl From<Fault> for HttpError {
    fn from(fault: Fault) -> Self {
        Self::new(HttpErrorKind::Unknown, fault)
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, message: HttpRequest) -> Result<HttpResponse, HttpError> {
        Ok(self.0.exchange(message).await?)
    }
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Transport")
    }
}
