//! The options of a configuration, and opening it.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use antidote::Mutex;
use arc_swap::ArcSwap;
use quorate_policy::qualified_name;
use quorate_types::Error;
use tokio::sync::Notify;

use super::cache::CacheFile;
use super::document::Document;
use super::shared::{Shared, StopOnDrop};
use super::subscriber::Subscriber;
use super::{Config, ConfigSnapshot, directory};
use crate::Client;
use crate::engine::config::ConfigState;

type Verdict = Result<(), Box<dyn std::error::Error + Send + Sync>>;
type Validator = dyn Fn(&ConfigSnapshot) -> Verdict + Send + Sync;

/// The options of a configuration; see [`Client::config`].
#[derive(Clone)]
#[must_use = "a request does nothing until open()"]
pub struct ConfigRequest {
    client: Client,
    prefix: String,
    document: bool,
    json: bool,
    validator: Option<Arc<Validator>>,
    timeout: Option<Duration>,
}

impl Client {
    /// The configuration in the keys under `prefix`. The prefix is a directory: `app` means `app/`.
    pub fn config(&self, prefix: impl Into<String>) -> ConfigRequest {
        ConfigRequest {
            client: self.clone(),
            prefix: prefix.into(),
            document: false,
            json: false,
            validator: None,
            timeout: None,
        }
    }
}

impl ConfigRequest {
    /// Reads the configuration document `NAME` or `NAMESPACE/NAME` instead of the keys under a prefix. Its keys are
    /// like `db.url`. `NAME?profiles=prod,eu` also reads the sections of those profiles.
    pub fn document(mut self) -> Self {
        self.document = true;
        self
    }

    /// Rejects a snapshot unless all its values are JSON. This is checked before the validator runs.
    pub fn json(mut self) -> Self {
        self.json = true;
        self
    }

    /// Checks each snapshot before it takes effect. After an error or a panic, the last good snapshot stays. The
    /// validator runs on the client's runtime, so it must not block. It may see an older snapshot after rejecting a
    /// newer one.
    pub fn validator(
        mut self,
        validator: impl Fn(&ConfigSnapshot) -> Verdict + Send + Sync + 'static,
    ) -> Self {
        self.validator = Some(Arc::new(validator));
        self
    }

    /// How long [`open`](Self::open) waits for a server if nothing is cached. Default: the request timeout.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Reads the current values. If no server is reachable, or the values are rejected or too large, it starts with
    /// the last good ones in the [cache directory](crate::Builder::cache_dir). A document with secrets is not cached.
    /// If a document is rejected, its earlier versions are tried first, newest first.
    ///
    /// # Errors
    /// `InvalidArgument` for an empty prefix; `PermissionDenied` or `Unauthenticated`. Without cached values also
    /// `NotFound` for a document that does not exist, `Unavailable` or `Timeout`, `FailedPrecondition` if the values are rejected, and `ResourceExhausted` beyond
    /// [`MAX_KEYS`](super::MAX_KEYS) or [`MAX_BYTES`](super::MAX_BYTES).
    pub async fn open(mut self) -> Result<Config, Error> {
        let (inner, validator) = (Arc::clone(&self.client.inner), self.validator.take());
        let config = self.start(validator.is_some())?;
        let shared = Arc::clone(&config.shared);
        while !validate_next(&shared, validator.as_deref()).await? {}
        let validate =
            async move { while validate_next(&shared, validator.as_deref()).await.is_ok() {} };
        inner.tasks.spawn_on(validate, &inner.runtime);
        config.saved().await;
        Ok(config)
    }

    /// For bindings, which validate on their own thread: starts reading, and leaves each
    /// [candidate](Config::next_candidate) to the caller. The configuration is open once one is accepted.
    #[doc(hidden)]
    pub fn start(self, has_validator: bool) -> Result<Config, Error> {
        let inner = Arc::clone(&self.client.inner);
        let options = &inner.options;
        // Only a prefix ends with a slash, so the two never share a cache file.
        let (document, prefix) = if self.document {
            let document = Document::parse(&self.prefix, &options.namespace)?;
            let name = document.name();
            (Some(document), name)
        } else {
            (None, directory(&self.prefix)?)
        };
        let without_profiles = document.as_ref().map(|one| qualified_name(&one.key));
        let cache = inner.session.shared.disk.clone().map(|disk| {
            let file_name = |prefix: &str| disk.names.config(prefix, self.json, has_validator);
            CacheFile {
                name: file_name(&prefix),
                without_profiles: without_profiles
                    .filter(|name| *name != prefix)
                    .map(|name| file_name(&name)),
                disk,
            }
        });
        let mut state = ConfigState::new(prefix.clone(), self.json, options.request_timeout);
        state.is_cache_reserve = options.has_default_cache;
        state.may_have_earlier = self.document;
        let stop = inner.closing.child_token();
        let shared = Arc::new(Shared {
            prefix,
            current: ArcSwap::default(),
            state: Mutex::new(state),
            changed: Notify::new(),
            stop,
            has_failed: AtomicBool::new(false),
            is_saving: cache.as_ref().map(|_| AtomicBool::new(false)),
            request_timeout: options.request_timeout,
        });
        if let Some(cache) = cache.clone() {
            let write = cache.keep_current(Arc::clone(&shared));
            inner.tasks.spawn_on(write, &inner.runtime);
        }
        let subscriber = Subscriber {
            client: self.client,
            shared: Arc::clone(&shared),
            cache,
            timeout: self.timeout,
        };
        inner
            .tasks
            .spawn_on(Box::pin(subscriber.run(document)), &inner.runtime);
        Ok(Config {
            _stop: Arc::new(StopOnDrop(Arc::clone(&shared))),
            shared,
        })
    }
}

/// Accepts or rejects one candidate. Returns whether it was accepted.
async fn validate_next(shared: &Shared, validator: Option<&Validator>) -> Result<bool, Error> {
    let candidate = shared.next_candidate().await?;
    let validate = || validator.map_or(Ok(()), |validator| validator(&candidate));
    let verdict = catch_unwind(AssertUnwindSafe(validate))
        .unwrap_or_else(|_| Err("the validator panicked".into()));
    match &verdict {
        Ok(()) => shared.accept(),
        Err(error) => shared.reject(error.to_string()),
    }
    Ok(verdict.is_ok())
}

impl fmt::Debug for ConfigRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfigRequest")
            .field("prefix", &self.prefix)
            .field("document", &self.document)
            .field("json", &self.json)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}
