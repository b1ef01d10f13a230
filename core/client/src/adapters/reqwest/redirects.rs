//! Follows redirects in reqwest's place, because reqwest would send the adapter's headers to any host.
//!
//! The rules are reqwest's: RFC 9110, 15.4 for the method and body, and no credentials for another origin.

use std::time::Duration;

use http::{HeaderMap, Method, StatusCode, header};
use reqwest::{Request, Response};
use tokio::time::Instant;

const CREDENTIALS: [&str; 5] = [
    "authorization",
    "cookie",
    "cookie2",
    "proxy-authorization",
    "www-authenticate",
];
const BODY_HEADERS: [header::HeaderName; 4] = [
    header::CONTENT_ENCODING,
    header::CONTENT_LENGTH,
    header::CONTENT_TYPE,
    header::TRANSFER_ENCODING,
];

/// A copy of a request that was sent.
pub(super) struct Sent {
    request: Request,
    /// Whether its body was a stream, which the copy lacks.
    lacks_body: bool,
    at: Instant,
}

impl Sent {
    pub(super) fn of(request: &mut Request) -> Option<Self> {
        let lacks_body = request.body().is_some_and(|body| body.as_bytes().is_none());
        let stream = request.body_mut().take_if(|_| lacks_body);
        let copy = request.try_clone();
        if lacks_body {
            *request.body_mut() = stream;
        }
        Some(Self {
            request: copy?,
            lacks_body,
            at: Instant::now(),
        })
    }

    /// Follows at most `limit` redirects within the request's timeout. `own` are the headers that the program set.
    pub(super) async fn follow(
        mut self,
        http: &reqwest::Client,
        mut response: Response,
        own: &HeaderMap,
        limit: usize,
    ) -> reqwest::Result<Response> {
        for _ in 0..limit {
            let Some(request) = self.redirected(&response, own) else {
                break;
            };
            response = http.execute(request).await?;
        }
        Ok(response)
    }

    /// The next request; `None` if the response is no redirect, or one that needs a streamed body again.
    fn redirected(&mut self, response: &Response, own: &HeaderMap) -> Option<Request> {
        let request = &mut self.request;
        let drops_body = match response.status() {
            StatusCode::SEE_OTHER => true,
            StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND => request.method() == Method::POST,
            StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => false,
            _ => return None,
        };
        let location = response.headers().get(header::LOCATION)?;
        let location = std::str::from_utf8(location.as_bytes()).ok()?;
        let url = request.url().join(location).ok()?;
        if url.origin() != request.url().origin() {
            let headers = request.headers_mut();
            // What an earlier redirect has removed stays removed.
            let kept = own.iter().filter(|(name, _)| {
                headers.contains_key(*name) && !CREDENTIALS.contains(&name.as_str())
            });
            *headers = kept
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect();
        }
        *request.url_mut() = url;
        if drops_body {
            (*request.body_mut(), self.lacks_body) = (None, false);
            for name in BODY_HEADERS {
                request.headers_mut().remove(name);
            }
            if request.method() != Method::HEAD {
                *request.method_mut() = Method::GET;
            }
        }
        let mut next = request.try_clone().filter(|_| !self.lacks_body)?;
        let left = |all: &Duration| all.saturating_sub(self.at.elapsed());
        *next.timeout_mut() = request.timeout().map(left);
        Some(next)
    }
}
