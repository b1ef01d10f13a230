//! Signs and sends each request to the storage.
//!
//! Object Lock requires a checksum of each upload. `object_store` can send only `x-amz-checksum-*`, which some other storage
//! rejects. All accept `Content-MD5`, and the signature must cover it, so the library's signer is called here.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::header::CONTENT_LENGTH;
use http::{HeaderValue, Method};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use md5::{Digest as _, Md5};
use object_store::aws::AwsAuthorizer;
use object_store::client::{HttpError, HttpRequest, HttpResponse, HttpResponseBody};
use quorate_http::{Body, Client, Request};
use url::Url;

use super::credentials::Credentials;
use super::rejection::Rejection;
use super::transport::{self, Exchange};
use crate::blocking;
use crate::fault::{Fault, FaultKind};

/// Timeout for the head of a response, and for each piece of its body.
const TIMEOUT: Duration = Duration::from_secs(45);
/// An upload gets another second for so many bytes.
const BYTES_PER_SECOND: usize = 64 << 10;
/// The storage may take minutes to join the parts of an upload.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(300);
const MAX_DOCUMENT_BYTES: usize = 16 << 20;

pub(super) struct Signer {
    pub(super) client: Client,
    pub(super) credentials: Credentials,
    pub(super) region: String,
}

impl Signer {
    async fn signed(&self, message: HttpRequest) -> Result<(Url, Request), Fault> {
        let (keys, region) = (self.credentials.get().await?, self.region.clone());
        let (mut head, body) = message.into_parts();
        let body = body
            .collect()
            .await
            .map_err(|error| FaultKind::Refused.because(error))?
            .to_bytes();
        let timeout = match head.method {
            Method::POST if !body.is_empty() => COMPLETION_TIMEOUT,
            _ => TIMEOUT + Duration::from_secs((body.len() / BYTES_PER_SECOND) as u64),
        };
        let signing = blocking(move || {
            let token = keys.token.as_deref().unwrap_or_default();
            anyhow::ensure!(
                ![&keys.key_id, token, &region]
                    .concat()
                    .contains(char::is_control),
                "the key's ID, its token or the region has a control character"
            );
            if head.method == Method::PUT {
                head.headers.insert(
                    "content-md5",
                    HeaderValue::try_from(BASE64_STANDARD.encode(Md5::digest(&body)))?,
                );
            }
            let mut message = HttpRequest::from_parts(head, body.into());
            AwsAuthorizer::new(&keys, "s3", &region).try_authorize(&mut message, None)?;
            let authorization =
                String::from_utf8_lossy(message.headers()["authorization"].as_bytes()).into_owned();
            let (url, request) = transport::request(message)?;
            let signature = authorization.rsplit('=').next().unwrap_or_default();
            Ok((
                url,
                request.timeout(timeout).hiding(token).hiding(signature),
            ))
        });
        signing
            .await
            .map_err(|error| FaultKind::Refused.because(error))
    }
}

#[async_trait::async_trait]
impl Exchange for Signer {
    async fn exchange(&self, message: HttpRequest) -> Result<HttpResponse, Fault> {
        let method = message.method().clone();
        let (url, request) = self.signed(message).await?;
        let unreachable = |error| transport::unreachable(&url, &error);
        let mut response = self.client.stream(&request).await.map_err(unreachable)?;
        let is_success = response.status.is_success();
        if is_success && method == Method::GET && url.query().is_none() {
            // The library requires a length, which a gateway that sends chunks omits. Nothing here reads it.
            response.headers.entry(CONTENT_LENGTH).or_insert(0.into());
            return Ok(transport::response(response, |body| download(url, body)));
        }
        let response = response
            .whole(MAX_DOCUMENT_BYTES)
            .await
            .map_err(unreachable)?;
        // The library takes any other document for an empty listing.
        if is_success
            && method == Method::GET
            && !String::from_utf8_lossy(&response.body).contains("ListBucket")
        {
            return Err(FaultKind::Transient.because(format!(
                "the response of {} is not a listing of a bucket",
                url.authority()
            )));
        }
        // The completion of an upload can fail with the status 200.
        if is_success && (method != Method::POST || Rejection::of(&response).code.is_empty()) {
            return Ok(transport::response(response, Into::into));
        }
        let mut rejection = Rejection::of(&response);
        rejection.region.take_if(|region| *region == self.region);
        let mut fault = rejection.fault(&url, &request);
        if rejection.has_expired() && self.credentials.discard() {
            fault.kind = FaultKind::Transient;
        }
        Err(fault)
    }
}

fn download(url: Url, body: Body) -> HttpResponseBody {
    let frames = futures::stream::try_unfold((url, body), |(url, mut body)| async {
        let chunk = body
            .chunk()
            .await
            .map_err(|error| transport::unreachable(&url, &error))?;
        Ok::<_, HttpError>(chunk.map(|chunk| (Frame::data(chunk), (url, body))))
    });
    HttpResponseBody::new(StreamBody::new(frames))
}
