//! Files in S3-compatible storage. A signed URL is a credential, so no error contains one.

use std::fmt;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use axum::body::{Body, to_bytes};
use futures::TryStreamExt as _;
use http::header::{CONNECTION, CONTENT_LENGTH, ETAG, HOST};
use http::{HeaderMap, Request};
use quorate_server_base::http_client::{self, Target};
use quorate_server_base::probe;
use quorate_tls::{ClientOptions, Connector};
use ring::digest::{self, Digest, SHA256};
use rusty_s3::actions::{CompleteMultipartUploadResponse, CreateMultipartUpload, ListObjectsV2};
use rusty_s3::{Bucket, Credentials, S3Action, UrlStyle};
use tokio::time::timeout;
use url::{Position, Url};

use crate::blocking;

/// S3 takes 10,000 parts, so a file has at most 156 GiB.
const PART_BYTES: u64 = 16 << 20;
/// For the head of a response, which follows the upload of a part, and for each piece of its body.
const TIMEOUT: Duration = Duration::from_secs(300);
/// It also allows for a clock that is behind the storage's.
const SIGNATURE_TTL: Duration = Duration::from_secs(3_600);
const MAX_DOCUMENT_BYTES: usize = 16 << 20;
/// More than any file of the log archive has.
const MAX_READ_BYTES: usize = 1 << 30;
/// Of 1,000 names each.
const MAX_PAGES: usize = 1_000;

/// A prefix in a bucket.
pub(crate) struct S3 {
    bucket: Bucket,
    /// Empty, or ends with a slash.
    prefix: String,
    credentials: Credentials,
    tls: Option<Connector>,
}

/// The first of these variables that has a value.
fn variable(names: &[&str]) -> Option<String> {
    let mut values = names.iter().filter_map(|name| std::env::var(name).ok());
    values.find(|value| !value.trim().is_empty())
}

impl S3 {
    /// `location` is `BUCKET/PREFIX`. The rest comes from the variables that AWS's own tools read.
    pub(crate) fn new(location: &str) -> anyhow::Result<Self> {
        let (name, prefix) = location.split_once('/').unwrap_or((location, ""));
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        ensure!(
            !name.is_empty() && name.bytes().all(is_plain),
            "write s3://BUCKET/PREFIX, with the keys and the endpoint in the AWS_ variables"
        );
        let credentials =
            Credentials::from_env().context("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")?;
        let region = variable(&["AWS_REGION", "AWS_DEFAULT_REGION"])
            .unwrap_or_else(|| "us-east-1".to_owned());
        let (endpoint, style) = match variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]) {
            Some(endpoint) => (endpoint, UrlStyle::Path),
            // AWS's certificates cover no host name with more dots.
            None if name.contains('.') => {
                (format!("https://s3.{region}.amazonaws.com"), UrlStyle::Path)
            }
            None => (
                format!("https://s3.{region}.amazonaws.com"),
                UrlStyle::VirtualHost,
            ),
        };
        let endpoint = Url::parse(&endpoint).ok();
        let bucket = endpoint.and_then(|url| Bucket::new(url, style, name.to_owned(), region).ok());
        let bucket = bucket.context(
            "AWS_ENDPOINT_URL must be an http:// or https:// URL, and AWS_REGION a region's name",
        )?;
        let options = ClientOptions {
            ca: variable(&["AWS_CA_BUNDLE"]).map(Into::into),
            ..ClientOptions::default()
        };
        let tls = (bucket.base_url().scheme() == "https").then(|| Connector::new(&options));
        let folders = prefix.split('/').filter(|folder| !folder.is_empty());
        Ok(Self {
            bucket,
            prefix: folders.flat_map(|folder| [folder, "/"]).collect(),
            credentials,
            tls: tls.transpose()?.map(Connector::for_http1),
        })
    }

    /// The names of the files that start with `start`, and have no slash after that.
    pub(crate) async fn list(&self, start: &str) -> anyhow::Result<Vec<String>> {
        let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
        action.with_prefix(self.key(start));
        action.with_delimiter("/");
        let mut names = Vec::new();
        for _ in 0..MAX_PAGES {
            let page =
                ListObjectsV2::parse_response(&self.text(signed(&action), Vec::new()).await?.1)?;
            let keys = page.contents.iter();
            names.extend(
                keys.filter_map(|one| Some(one.key.strip_prefix(&self.prefix)?.to_owned())),
            );
            match page.next_continuation_token {
                Some(token) => action.with_continuation_token(token),
                None => return Ok(names),
            }
        }
        bail!("the listing has more than {MAX_PAGES} pages")
    }

    /// Uploads a file, and reads it back. One that differs is deleted.
    pub(crate) async fn upload(&self, path: &Path, name: &str) -> anyhow::Result<()> {
        let (key, credentials) = (self.key(name), Some(&self.credentials));
        let create = signed(&self.bucket.create_multipart_upload(credentials, &key));
        let created =
            CreateMultipartUpload::parse_response(&self.text(create, Vec::new()).await?.1)?;
        let verified = async {
            let sent = self.upload_parts(path, &key, created.upload_id()).await?;
            self.verify(name, sent).await
        };
        let verified = verified.await;
        if verified.is_err() {
            // Either the upload or the file exists. The first error is the one to report.
            let abort = signed(&self.bucket.abort_multipart_upload(
                credentials,
                &key,
                created.upload_id(),
            ));
            let _ = self.text(abort, Vec::new()).await;
            let _ = self.delete(name).await;
        }
        verified
    }

    /// Stores a small file, and reads it back. One that differs is deleted.
    pub(crate) async fn put(&self, name: &str, bytes: Vec<u8>) -> anyhow::Result<()> {
        let (sent, bytes) = blocking(|| Ok((digest::digest(&SHA256, &bytes), bytes))).await?;
        let put = signed(
            &self
                .bucket
                .put_object(Some(&self.credentials), &self.key(name)),
        );
        self.text(put, bytes).await?;
        let verified = self.verify(name, sent).await;
        if verified.is_err() {
            // The first error is the one to report.
            let _ = self.delete(name).await;
        }
        verified
    }

    pub(crate) async fn read(&self, name: &str) -> anyhow::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let append = |piece: &[u8]| {
            bytes.extend_from_slice(piece);
            ensure!(bytes.len() <= MAX_READ_BYTES, "it is too large");
            Ok(())
        };
        self.get(name, append).await?;
        Ok(bytes)
    }

    pub(crate) async fn delete(&self, name: &str) -> anyhow::Result<()> {
        let delete = signed(
            &self
                .bucket
                .delete_object(Some(&self.credentials), &self.key(name)),
        );
        self.text(delete, Vec::new()).await.map(drop)
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    async fn upload_parts(&self, path: &Path, key: &str, upload: &str) -> anyhow::Result<Digest> {
        let (file, credentials) = (Arc::new(File::open(path)?), Some(&self.credentials));
        let (mut hash, mut tags) = (digest::Context::new(&SHA256), Vec::new());
        for number in 1..=u16::MAX {
            let (file, mut part) = (Arc::clone(&file), Vec::new());
            (hash, part) = blocking(move || {
                (&*file).take(PART_BYTES).read_to_end(&mut part)?;
                hash.update(&part);
                Ok((hash, part))
            })
            .await?;
            if part.is_empty() {
                break;
            }
            let put = signed(&self.bucket.upload_part(credentials, key, number, upload));
            let (headers, _) = self.text(put, part).await?;
            tags.push(
                headers
                    .get(ETAG)
                    .context("the response has no ETag")?
                    .to_str()?
                    .to_owned(),
            );
        }
        let (complete, body) = {
            let action = self.bucket.complete_multipart_upload(
                credentials,
                key,
                upload,
                tags.iter().map(String::as_str),
            );
            (signed(&action), action.body())
        };
        // S3 can report a failure of this request with the status 200.
        let (_, text) = self.text(complete, body.into()).await?;
        ensure!(
            CompleteMultipartUploadResponse::parse(&text).is_ok(),
            "the upload was not completed: {}",
            error_code(&text)
        );
        Ok(hash.finish())
    }

    async fn verify(&self, name: &str, sent: Digest) -> anyhow::Result<()> {
        let mut hash = digest::Context::new(&SHA256);
        let add = |piece: &[u8]| {
            hash.update(piece);
            Ok(())
        };
        self.get(name, add).await?;
        ensure!(
            hash.finish().as_ref() == sent.as_ref(),
            "the stored file differs from the uploaded one"
        );
        Ok(())
    }

    /// Passes a file's content to `take`, piece by piece.
    pub(crate) async fn get(
        &self,
        name: &str,
        mut take: impl FnMut(&[u8]) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let get = signed(
            &self
                .bucket
                .get_object(Some(&self.credentials), &self.key(name)),
        );
        let (response, _connection) = self.send(get, Vec::new()).await?;
        let mut pieces = response.into_body().into_data_stream();
        while let Some(piece) = timeout(TIMEOUT, pieces.try_next())
            .await
            .context(NO_RESPONSE)??
        {
            take(&piece)?;
        }
        Ok(())
    }

    async fn text(&self, request: Signed, body: Vec<u8>) -> anyhow::Result<(HeaderMap, String)> {
        let (response, _connection) = self.send(request, body).await?;
        let (head, body) = response.into_parts();
        Ok((head.headers, read(body).await?))
    }

    /// Fails unless the status is a success. The body arrives only while the second value is kept.
    async fn send(
        &self,
        (method, url): Signed,
        body: Vec<u8>,
    ) -> anyhow::Result<(http::Response<Body>, impl Send + use<>)> {
        let target = Target::of(&url).context("the endpoint has no address")?;
        let request = Request::builder()
            .method(method)
            .uri(&url[Position::BeforePath..])
            .header(HOST, &target.authority)
            .header(CONTENT_LENGTH, body.len())
            .header(CONNECTION, "close")
            .body(Body::from(body))?;
        let sending = async {
            let socket = probe::connect(&target.address).await;
            let socket = socket.with_context(|| format!("cannot connect to {}", target.address))?;
            http_client::send(socket, &target.address, self.tls.as_ref(), request).await
        };
        let (response, connection) = timeout(TIMEOUT, Box::pin(sending))
            .await
            .context(NO_RESPONSE)??;
        let status = response.status();
        if !status.is_success() {
            let text = read(response.into_body()).await.unwrap_or_default();
            bail!("the storage responds with {status} ({})", error_code(&text));
        }
        Ok((response, connection))
    }
}

const NO_RESPONSE: &str = "the storage does not respond";

/// A method and its URL.
type Signed = (&'static str, Url);

fn signed<'a, A: S3Action<'a>>(action: &A) -> Signed {
    (A::METHOD.to_str(), action.sign(SIGNATURE_TTL))
}

async fn read(body: Body) -> anyhow::Result<String> {
    let bytes = timeout(TIMEOUT, to_bytes(body, MAX_DOCUMENT_BYTES))
        .await
        .context(NO_RESPONSE)??;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The code in an error document, such as `NoSuchBucket`. The rest of it may repeat the signature.
fn error_code(document: &str) -> &str {
    let code = document
        .split_once("<Code>")
        .and_then(|(_, rest)| rest.split_once('<'));
    code.map_or("no error code", |(code, _)| code)
}

impl fmt::Display for S3 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{}", self.bucket.name(), self.prefix)
    }
}
