//! The task that keeps a configuration current: it reads the prefix, watches it, and starts over after any fault.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quorate_types::{Backoff, Error, ErrorCode};
use tokio::time::sleep;

use super::cache::CacheFile;
use super::document::{Document, Listener};
use super::read::read_prefix;
use super::shared::Shared;
use crate::Client;
use crate::driver::now;
use crate::driver::tls_outage::is_tls_failure;
use crate::engine::config::{ConfigState, Position};
use crate::error::{is_denial, is_outage};
use crate::kv::{Compare, Comparison, Op, OpResult, RangeOptions, Txn};
use crate::watch::WatchOptions;

/// How long the watch may take to deliver a change that a check has found.
const DELIVERY_GRACE: Duration = Duration::from_secs(1);
/// How often opening looks whether all servers have failed.
const OUTAGE_POLL: Duration = Duration::from_millis(50);
/// The longest pause between two reads. After one that was too large, only the backoff limits the pause.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(2);

pub(super) struct Subscriber {
    pub(super) client: Client,
    pub(super) shared: Arc<Shared>,
    pub(super) cache: Option<CacheFile>,
    /// The timeout for opening the configuration.
    pub(super) timeout: Option<Duration>,
}

impl Subscriber {
    /// Runs until the configuration is closed.
    pub(super) async fn run(self, document: Option<Document>) {
        let mut listener = document.map(|document| Listener::new(&self, document));
        let subscribe = async {
            if let Some(cache) = self.cache.clone()
                && let Ok(cached) =
                    tokio::time::timeout(self.shared.request_timeout, cache.load()).await
            {
                self.shared.update(|state| state.set_cached(cached));
            }
            let subscribe = async {
                match &mut listener {
                    Some(document) => Box::pin(document.listen()).await,
                    None => Box::pin(self.subscribe()).await,
                }
            };
            tokio::join!(subscribe, self.await_outage(), self.await_timeout());
        };
        self.shared.stop.run_until_cancelled(subscribe).await;
        if let Some(listener) = listener {
            listener.leave().await;
        }
    }

    async fn subscribe(&self) {
        let (mut backoff, mut rng) = (Backoff::default(), self.client.inner.fork_rng());
        loop {
            let Err(error) = self.read_and_watch(&mut backoff).await;
            // Closing the client ends the watch, which is no fault.
            if self.shared.stop.is_cancelled() {
                return;
            }
            let mut pause = backoff.jittered(rng.f64());
            if error.code() != ErrorCode::ResourceExhausted {
                pause = pause.min(MAX_PAUSE.mul_f64(0.5 + rng.f64() / 2.0));
            }
            self.interrupted(error);
            sleep(pause).await;
        }
    }

    /// Lets opening use the cache once every server has failed, which may be long before a read times out.
    async fn await_outage(&self) {
        let started = now();
        while self.shared.current.load().is_unset() && now() < started + self.shared.request_timeout
        {
            sleep(OUTAGE_POLL).await;
            if self.client.inner.calls.servers().have_all_failed() {
                self.shared.update(ConfigState::allow_cache);
                return;
            }
        }
    }

    async fn await_timeout(&self) {
        let Some(timeout) = self.timeout else {
            return;
        };
        sleep(timeout).await;
        let operation = self.shared.operation();
        self.shared.update(|state| {
            let cause = state.error().map_or("no server responded", Error::message);
            let message = format!("{operation}: no values within {timeout:?}: {cause}");
            state.fail_open(Error::new(ErrorCode::Timeout, message));
        });
    }

    pub(super) fn interrupted(&self, error: Error) {
        self.interrupted_after(|_| (), error);
    }

    /// Makes a change and records the error in one step, so that no reader takes the change for live.
    pub(super) fn interrupted_after(&self, change: impl FnOnce(&mut ConfigState), error: Error) {
        let operation = self.shared.operation();
        let cause = Error::new(error.code(), format!("{operation}: {error}"));

        // A compaction or a restore overtook the read, and the next one will succeed.
        let is_race = error.code() == ErrorCode::OutOfRange;
        let is_news = self.shared.update(|state| {
            change(state);
            if is_denial(&error) && !is_tls_failure(&error) {
                state.set_cached(None);
            }
            if is_outage(&error) && self.timeout.is_some() {
                state.allow_cache();
            } else if !is_race {
                state.fail_open(cause.clone());
            }
            let is_news = state.error().is_none_or(|old| old.code() != error.code());
            state.interrupt(cause);
            is_news
        });
        if is_news && !is_race && !self.shared.current.load().is_unset() {
            tracing::warn!(prefix = ?self.shared.prefix, %error, "a configuration is stale; retrying");
        }
    }

    async fn read_and_watch(&self, backoff: &mut Backoff) -> Result<Infallible, Error> {
        let (client, prefix) = (&self.client, self.shared.prefix.as_str());
        let sent = SystemTime::now();
        let read = read_prefix(client, prefix, 0, 1).await?;
        let servers = client.inner.calls.servers();
        let (cluster, replaced) = (servers.cluster_id(), servers.cluster_replaced());
        let stream_broken = client.inner.watches.broken();
        let options = WatchOptions::new().prefix();
        let mut watch = client.start_watch(prefix, options.start_revision(read.revision + 1))?;
        (self.shared).update(|state| state.read(cluster, read.revision, &read.kvs, sent));
        drop(read);
        let apply = async {
            while let Some(batch) = watch.next().await {
                let events = batch?.events;
                self.shared.update(|state| state.apply(&events))?;
            }
            Err(self.shared.closed())
        };
        let check = async {
            loop {
                let interval = self.shared.state.lock().check_interval();
                sleep(interval).await;
                while !self.check().await? {}
                backoff.reset();
            }
        };
        let fault = |code, message| Err(Error::new(code, message));
        tokio::select! {
            biased;
            () = replaced.cancelled() => fault(ErrorCode::OutOfRange, "the cluster was restored or replaced"),
            result = apply => result,
            () = stream_broken => fault(ErrorCode::Unavailable, "the watch stream broke"),
            result = check => result,
        }
    }

    /// Compares the mirror with the cluster in a linearizable read. An idle watch cannot show that its member is cut
    /// off or lagging, and etcd does not end one whose permission is revoked. Returns `false` if changes that are still
    /// arriving leave the result open.
    async fn check(&self) -> Result<bool, Error> {
        let prefix = self.shared.prefix.as_str();
        let Position { revision, keys } = self.shared.state.lock().position();
        let no_put = Compare::mod_revision(prefix, Comparison::Less, revision + 1).prefix();
        let count = Op::range(RangeOptions::prefix(prefix).count_only());
        let sent = SystemTime::now();
        let txn = Txn::new().when([no_put]).then([count]);
        let result = self.client.txn(txn).await?;
        let is_same =
            matches!(&result.responses[..], [OpResult::Range(range)] if range.count == keys as u64);
        if !is_same {
            sleep(DELIVERY_GRACE).await;
            let reached = self.shared.state.lock().position().revision;
            if reached == revision {
                let message = "the watch has missed a change";
                return Err(Error::new(ErrorCode::Unavailable, message));
            }
            if reached < result.revision {
                return Ok(false);
            }
        }
        self.shared.update(|state| state.confirm(sent));
        Ok(true)
    }
}
