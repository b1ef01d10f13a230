//! Files in S3-compatible storage, through `object_store`. Every request is repeated after a transient fault.
//!
//! - `settings`: the `AWS_` variables; `credentials`: the current keys;
//! - `transport`, `signer`: send the library's requests; `rejection`: the meaning of error responses.

mod credentials;
mod rejection;
mod settings;
mod signer;
mod transport;

use std::fmt;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::aws::AmazonS3;
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::multipart::{MultipartStore as _, PartId};
use object_store::path::Path as Key;
use object_store::{GetOptions, GetRange, MultipartId, ObjectStore as _, ObjectStoreExt as _};
use quorate_http::{Backoff, Client, Route};
use quorate_tls::{ClientOptions, Connector};
use ring::digest::{self, Digest, SHA256};

use self::credentials::Credentials;
use self::settings::Variables;
use self::signer::Signer;
use crate::{FaultKind, blocking};

/// S3 takes 10,000 parts, so a file has at most 156 GiB. R2 requires parts of one size.
const PART_BYTES: u64 = 16 << 20;
/// More than any file of the log archive has.
const MAX_READ_BYTES: usize = 1 << 30;
/// Maximum pages in a listing, of 1,000 names each.
const MAX_PAGES: usize = 1_000;
/// A request is repeated for so long.
const RETRY_TIME: Duration = Duration::from_secs(30);
/// Before the first success, a wrong setting is the likelier cause.
const FIRST_RETRY_TIME: Duration = Duration::from_secs(5);
/// Minimum number of attempts, which matters when they time out.
const MIN_ATTEMPTS: u32 = 3;
const MAX_PAUSE: Duration = Duration::from_secs(3);

/// A prefix in a bucket.
pub(crate) struct S3 {
    store: AmazonS3,
    bucket: String,
    /// Empty, or ends with a slash.
    prefix: String,
    has_succeeded: AtomicBool,
}

/// The attempts at one request.
struct Attempts {
    failed: u32,
    deadline: Instant,
    backoff: Backoff,
}

impl Attempts {
    /// Waits for the next attempt, or returns the error if there is none.
    async fn after(&mut self, error: object_store::Error) -> anyhow::Result<()> {
        let mut fault = transport::fault_in(&error);
        self.failed += 1;
        ensure!(fault.kind == FaultKind::Transient, fault);
        if self.failed >= MIN_ATTEMPTS && Instant::now() >= self.deadline {
            fault.message += &format!(" ({} attempts)", self.failed);
            bail!(fault);
        }
        tracing::debug!("repeating a request to the storage: {fault}");
        self.backoff.wait().await;
        Ok(())
    }
}

impl S3 {
    /// `location` is `BUCKET/PREFIX`. The rest comes from the variables that AWS's own tools read.
    pub(crate) fn new(location: &str) -> anyhow::Result<Self> {
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        ensure!(
            !bucket.is_empty() && bucket.bytes().all(is_plain),
            "write s3://BUCKET/PREFIX, with the keys and the endpoint in the AWS_ variables"
        );
        let variables = Variables(&|name| std::env::var(name).ok());
        let (source, url) = (variables.source()?, variables.bucket_url(bucket)?);
        let options = ClientOptions {
            ca: variables.get("AWS_CA_BUNDLE").map(Into::into),
            ..ClientOptions::default()
        };
        let tls = match Connector::new(&options) {
            Err(_) if url.scheme() == "http" => Connector::default(),
            tls => tls?,
        };
        let signer = Signer {
            client: Client::new(tls.clone(), Route::Environment).with_keep_alive(),
            credentials: Credentials::new(source, tls)?,
            region: variables.region(),
        };
        let store = transport::builder(Arc::new(signer))
            .with_endpoint(url.as_str().trim_end_matches('/'))
            .with_skip_signature(true)
            // Google's storage lacks it.
            .with_disable_bulk_delete(true);
        let folders = prefix.split('/').filter(|folder| !folder.is_empty());
        Ok(Self {
            store: store.build()?,
            bucket: bucket.to_owned(),
            prefix: folders.flat_map(|folder| [folder, "/"]).collect(),
            has_succeeded: AtomicBool::new(false),
        })
    }

    /// The names of the files that start with `start`, and have no slash after that.
    pub(crate) async fn list(&self, start: &str) -> anyhow::Result<Vec<String>> {
        let (start, mut names) = (format!("{}{start}", self.prefix), Vec::new());
        let mut options = PaginatedListOptions {
            delimiter: Some("/".into()),
            ..PaginatedListOptions::default()
        };
        for _ in 0..MAX_PAGES {
            let page = self
                .retried(|| self.store.list_paginated(Some(&start), options.clone()))
                .await?;
            let keys = page.result.objects.iter().map(|one| one.location.as_ref());
            names.extend(keys.filter_map(|key| Some(key.strip_prefix(&self.prefix)?.to_owned())));
            options.page_token = page.page_token.filter(|token| !token.is_empty());
            if options.page_token.is_none() {
                return Ok(names);
            }
        }
        bail!("the listing has more than {MAX_PAGES} pages")
    }

    /// Uploads a file, and returns the hash for [`verify`](Self::verify).
    pub(crate) async fn upload(&self, path: &Path, name: &str) -> anyhow::Result<Digest> {
        let key = self.key(name)?;
        let upload = self.retried(|| self.store.create_multipart(&key)).await?;
        let uploading = async {
            let (parts, sent) = self.upload_parts(path, &key, &upload).await?;
            let completed = self
                .retried(|| self.store.complete_multipart(&key, &upload, parts.clone()))
                .await;
            self.unless_stored(completed.err(), name, sent)
                .await
                .map(|()| sent)
        };
        let uploaded = Box::pin(uploading).await;
        if uploaded.is_err() {
            // The first error is the one to report.
            let _ = self.store.abort_multipart(&key, &upload).await;
        }
        uploaded
    }

    /// Stores a small file, and reads it back.
    pub(crate) async fn put(&self, name: &str, bytes: Vec<u8>) -> anyhow::Result<()> {
        let (sent, bytes) =
            blocking(|| Ok((digest::digest(&SHA256, &bytes), Bytes::from(bytes)))).await?;
        let key = self.key(name)?;
        let put = self
            .retried(|| self.store.put(&key, bytes.clone().into()))
            .await;
        self.unless_stored(put.err(), name, sent).await?;
        match self.verify(name, sent).await {
            // The storage has compared its MD5. Writing it again and again would only fill the bucket.
            Err(error)
                if matches!(
                    FaultKind::of(&error),
                    FaultKind::Transient | FaultKind::Refused
                ) =>
            {
                tracing::warn!("stored {name}, but cannot read it back: {error:#}");
                Ok(())
            }
            verified => verified,
        }
    }

    /// If a write's response is lost, the storage may refuse its repetition: the upload has ended, or the file is locked.
    async fn unless_stored(
        &self,
        error: Option<anyhow::Error>,
        name: &str,
        sent: Digest,
    ) -> anyhow::Result<()> {
        let Some(error) = error else { return Ok(()) };
        let is_stored = FaultKind::of(&error) != FaultKind::Transient
            && self.has_hash(name, sent).await.unwrap_or(false);
        if is_stored { Ok(()) } else { Err(error) }
    }

    /// Reads a file back. It is deleted only if two whole reads differ from what was sent.
    pub(crate) async fn verify(&self, name: &str, sent: Digest) -> anyhow::Result<()> {
        if self.has_hash(name, sent).await? || self.has_hash(name, sent).await? {
            return Ok(());
        }
        // The difference is the error to report.
        let _ = self.delete(name).await;
        bail!(FaultKind::Damaged.because("the stored file differs from the uploaded one"))
    }

    pub(crate) async fn read(&self, name: &str) -> anyhow::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let append = |piece: &[u8]| {
            bytes.extend_from_slice(piece);
            ensure!(
                bytes.len() <= MAX_READ_BYTES,
                FaultKind::Damaged.because("it is too large")
            );
            Ok(())
        };
        self.get(name, append).await?;
        Ok(bytes)
    }

    pub(crate) async fn delete(&self, name: &str) -> anyhow::Result<()> {
        let key = self.key(name)?;
        self.retried(|| self.store.delete(&key)).await
    }

    /// Passes a file's content to `take`, each byte once. A large download that breaks off continues where it was.
    pub(crate) async fn get(
        &self,
        name: &str,
        mut take: impl FnMut(&[u8]) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let (key, mut attempts, mut done) = (self.key(name)?, self.attempts(), 0);
        loop {
            let range = (done >= PART_BYTES).then_some(GetRange::Offset(done));
            let options = GetOptions {
                range,
                ..GetOptions::default()
            };
            let error = match self.store.get_opts(&key, options).await {
                Err(error) => error,
                Ok(file) => {
                    let (mut at, mut pieces) = (file.range.start, file.into_stream());
                    loop {
                        let piece = match pieces.try_next().await {
                            Ok(Some(piece)) => piece,
                            Ok(None) => return Ok(()),
                            Err(error) => break error,
                        };
                        at += piece.len() as u64;
                        if at > done {
                            take(&piece[piece.len() - (at - done) as usize..])?;
                            (done, attempts) = (at, self.attempts());
                        }
                    }
                }
            };
            attempts.after(error).await?;
        }
    }

    fn key(&self, name: &str) -> anyhow::Result<Key> {
        Ok(Key::parse(format!("{}{name}", self.prefix))?)
    }

    async fn upload_parts(
        &self,
        path: &Path,
        key: &Key,
        upload: &MultipartId,
    ) -> anyhow::Result<(Vec<PartId>, Digest)> {
        let file = Arc::new(File::open(path)?);
        let (mut hash, mut parts) = (digest::Context::new(&SHA256), Vec::new());
        loop {
            let (file, mut part) = (Arc::clone(&file), Vec::new());
            (hash, part) = blocking(move || {
                (&*file).take(PART_BYTES).read_to_end(&mut part)?;
                hash.update(&part);
                Ok((hash, part))
            })
            .await?;
            if part.is_empty() {
                return Ok((parts, hash.finish()));
            }
            let (number, part) = (parts.len(), Bytes::from(part));
            let put = || {
                self.store
                    .put_part(key, upload, number, part.clone().into())
            };
            parts.push(self.retried(put).await?);
        }
    }

    async fn has_hash(&self, name: &str, expected: Digest) -> anyhow::Result<bool> {
        let mut hash = digest::Context::new(&SHA256);
        let add = |piece: &[u8]| {
            hash.update(piece);
            Ok(())
        };
        self.get(name, add).await?;
        Ok(hash.finish().as_ref() == expected.as_ref())
    }

    fn attempts(&self) -> Attempts {
        let time = if self.has_succeeded.load(Relaxed) {
            RETRY_TIME
        } else {
            FIRST_RETRY_TIME
        };
        Attempts {
            failed: 0,
            deadline: Instant::now() + time,
            backoff: Backoff::up_to(MAX_PAUSE),
        }
    }

    async fn retried<T, F: Future<Output = object_store::Result<T>>>(
        &self,
        send: impl Fn() -> F,
    ) -> anyhow::Result<T> {
        let mut attempts = self.attempts();
        loop {
            match send().await {
                Ok(result) => {
                    self.has_succeeded.store(true, Relaxed);
                    return Ok(result);
                }
                Err(error) => attempts.after(error).await?,
            }
        }
    }
}

impl fmt::Display for S3 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{}", self.bucket, self.prefix)
    }
}
