//! Live configuration: the keys under a prefix or the values of a document, kept current in memory and cached on disk.
//!
//! ```no_run
//! # async fn example(client: quorate::Client) -> Result<(), quorate::Error> {
//! let config = client.config("shop").json().open().await?;
//! let limit = config.get("limit").and_then(|value| value.json()?.as_u64());
//! let mut changes = config.changes();
//! while let Some(snapshot) = changes.next().await {
//!     println!("{} keys at revision {}", snapshot.len(), snapshot.revision());
//! }
//! # Ok(())
//! # }
//! ```

mod cache;
mod document;
mod earlier;
mod read;
mod request;
mod shared;
mod subscriber;

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::SystemTime;

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use quorate_types::Error;

#[doc(hidden)]
pub use self::read::{directory, read_prefix};
pub use self::request::ConfigRequest;
use self::shared::{Shared, StopOnDrop};
use crate::CacheState;
use crate::client::is_abnormal;
#[doc(hidden)]
pub use crate::engine::config::without_byte_order_mark;
pub use crate::engine::config::{
    ConfigFreshness, ConfigSnapshot, ConfigValue, MAX_BYTES, MAX_KEYS, Rejection,
};

/// An open configuration; see [`Client::config`](crate::Client::config). Cheap to clone.
///
/// Reads come from memory, take no lock and never fail. Updates end when the last clone is dropped, or at
/// [`close`](Self::close).
#[derive(Clone)]
pub struct Config {
    shared: Arc<Shared>,
    _stop: Arc<StopOnDrop>,
}

impl Config {
    /// The prefix, which ends with `/`; or the name of a document.
    #[must_use]
    pub fn prefix(&self) -> &str {
        &self.shared.prefix
    }

    /// The current value of a key, which is given without the prefix. To read keys that belong together, use one
    /// [`snapshot`](Self::snapshot).
    #[must_use]
    pub fn get(&self, key: &str) -> Option<ConfigValue> {
        self.shared.current.load().get(key).cloned()
    }

    /// All current values. A snapshot has all of a transaction or none of it.
    #[must_use]
    pub fn snapshot(&self) -> ConfigSnapshot {
        ConfigSnapshot(self.shared.current.load_full())
    }

    /// Where the values come from, and how old they may be.
    #[must_use]
    pub fn freshness(&self) -> ConfigFreshness {
        let mut freshness = self.shared.state.lock().freshness(SystemTime::now());
        if self.shared.stop.is_cancelled() {
            freshness.state = freshness.state.max(CacheState::Stale);
            freshness.error = Some(self.shared.closed());
        }
        freshness
    }

    /// Why the cluster's newest values are not in force. `None` again once later ones are accepted.
    #[must_use]
    pub fn rejection(&self) -> Option<Rejection> {
        self.shared.state.lock().rejection().cloned()
    }

    /// The current snapshot, and then each later one. A slow reader skips to the newest.
    pub fn changes(&self) -> ConfigChanges {
        let next = |(config, last): (Self, Option<ConfigSnapshot>)| async move {
            let is_new = |snapshot: &ConfigSnapshot| {
                (last.as_ref()).is_none_or(|last| !Arc::ptr_eq(&last.0, &snapshot.0))
            };
            let newer = || Some(config.snapshot()).filter(is_new);
            let snapshot = config.shared.wait_while_open(newer).await.ok()?;
            Some((snapshot.clone(), (config, Some(snapshot))))
        };
        ConfigChanges(stream::unfold((self.clone(), None), next).fuse().boxed())
    }

    /// Ends the updates, for all clones. Reads keep returning the last values.
    pub fn close(&self) {
        self.shared.stop.cancel();
    }

    /// For bindings: as `Client::note_exit_code`, for this configuration alone.
    #[doc(hidden)]
    pub fn note_exit_code(&self, code: i32) {
        self.shared
            .has_failed
            .fetch_or(is_abnormal(code), Ordering::Relaxed);
    }

    /// For bindings: the snapshot that awaits `accept` or `reject`. See [`ConfigRequest::start`].
    #[doc(hidden)]
    pub async fn next_candidate(&self) -> Result<ConfigSnapshot, Error> {
        self.shared.next_candidate().await
    }

    /// For bindings: puts the candidate in force.
    #[doc(hidden)]
    pub fn accept(&self) {
        self.shared.accept();
    }

    /// For bindings: keeps the last good values instead of the candidate.
    #[doc(hidden)]
    pub fn reject(&self, message: impl Into<String>) {
        self.shared.reject(message.into());
    }

    /// For bindings: waits until the accepted values are in the disk cache, at most for the request timeout.
    #[doc(hidden)]
    pub async fn saved(&self) {
        self.shared.saved().await;
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Config")
            .field("prefix", &self.prefix())
            .finish_non_exhaustive()
    }
}

/// The stream of [`Config::changes`]. It keeps the configuration open, and ends when that or its client is closed.
#[must_use = "a stream does nothing until it is read"]
pub struct ConfigChanges(BoxStream<'static, ConfigSnapshot>);

impl ConfigChanges {
    /// The next snapshot; `None` once the configuration is closed.
    pub async fn next(&mut self) -> Option<ConfigSnapshot> {
        self.0.next().await
    }
}

impl Stream for ConfigChanges {
    type Item = ConfigSnapshot;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(cx)
    }
}

impl fmt::Debug for ConfigChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfigChanges").finish_non_exhaustive()
    }
}
