//! One HTTP request whose response is a small JSON document. Redirects are not followed.

use std::time::Duration;

use anyhow::Context as _;
use http::header::{ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, USER_AGENT};
use http::{Method, StatusCode};
use quorate_tls::{ClientOptions, Connector};
use serde_json::Value;
use url::{Position, Url};

use crate::http_client::{self, Target};
use crate::probe;

const MAX_RESPONSE_BYTES: usize = 1 << 20;

pub struct JsonRequest<'a> {
    pub url: &'a Url,
    /// Used if the URL is for HTTPS.
    pub tls: &'a ClientOptions,
    pub authorization: Option<String>,
    /// The content type and the body of a POST; `None`: a GET.
    pub body: Option<(&'static str, String)>,
    pub timeout: Duration,
}

impl JsonRequest<'_> {
    /// Returns the status and the document, which is null if the body is not JSON. The error is a clause for people.
    pub async fn send(self) -> Result<(StatusCode, Value), String> {
        let timeout = self.timeout;
        match tokio::time::timeout(timeout, Box::pin(self.exchange())).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => {
                Err(quorate_tls::explain(error.as_ref()).unwrap_or_else(|| probe::output(&error)))
            }
            Err(_) => Err(format!("no response within {timeout:?}")),
        }
    }

    async fn exchange(self) -> anyhow::Result<(StatusCode, Value)> {
        let target = Target::of(self.url).context("not an http:// or https:// URL")?;
        let mut request = http::Request::builder()
            .uri(&self.url[Position::BeforePath..Position::AfterQuery])
            .header(HOST, &target.authority)
            .header(USER_AGENT, concat!("quorate/", env!("CARGO_PKG_VERSION")))
            .header(ACCEPT, "application/json, application/jwk-set+json")
            .header(CONNECTION, "close");
        if let Some(authorization) = self.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let request = match self.body {
            Some((kind, body)) => request
                .method(Method::POST)
                .header(CONTENT_TYPE, kind)
                .body(body)?,
            None => request.body(String::new())?,
        };
        let tls = target
            .is_tls
            .then(|| Connector::new(self.tls).map(Connector::for_http1));
        let tls = tls.transpose()?;
        let socket = probe::connect(&target.address)
            .await
            .context("cannot connect")?;
        let (response, _connection) =
            http_client::send(socket, &target.address, tls.as_ref(), request).await?;
        let status = response.status();
        let body = axum::body::to_bytes(response.into_body(), MAX_RESPONSE_BYTES).await;
        let body = body.context("cannot read the response")?;
        Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
    }
}

/// A URL that may be trusted with secrets and for keys: HTTPS, or HTTP on this machine.
pub fn confidential_url(text: &str) -> Result<Url, &'static str> {
    let is_confidential = |url: &Url| {
        Target::of(url).is_some_and(|target| {
            target.login.is_none() && (target.is_tls || crate::address::is_local(&target.address))
        })
    };
    let url = Url::parse(text).ok().filter(is_confidential);
    url.ok_or("expected an https:// URL without a user; http:// works only for loopback")
}
