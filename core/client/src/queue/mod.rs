//! Work queues: each item goes to one consumer at a time, until one acknowledges it.
//!
//! ```no_run
//! # async fn example(client: quorate::Client) -> Result<(), quorate::Error> {
//! let queue = client.queue("thumbnails").max_deliveries(3);
//! queue.put("cat.png").await?;
//!
//! queue
//!     .run(async |claim| {
//!         println!("delivery {} of {:?}", claim.deliveries(), claim.value());
//!         Ok::<(), std::io::Error>(())
//!     })
//!     .await?;
//! # Ok(())
//! # }
//! ```
//!
//! Delivery is at least once: an item whose consumer dies or releases it returns to the front of the queue.

mod claim;
mod claiming;
mod delays;
mod idle_leases;
mod maintenance;
mod put;
mod run;
mod write_once;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use antidote::Mutex;
use quorate_types::{Error, ErrorCode};
use tokio::sync::watch;

pub use self::claim::{Claim, Item, ReleaseOptions, UndeliveredClaim};
use self::idle_leases::IdleLeases;
pub use self::maintenance::{MAX_DEAD_LETTERS, QueueStatus};
pub use self::put::{ItemOptions, MAX_ITEM_BYTES};
use self::run::RunOptions;
pub use self::run::{DEFAULT_MAX_RETRY_DELAY, DEFAULT_RETRY_DELAY, MAX_CONCURRENCY};
pub(crate) use self::write_once::Markers;
use crate::Client;
use crate::engine::layout::check_name;
pub use crate::engine::queue::item::MAX_DELAY;
use crate::engine::queue::keys::{Keys, SETTINGS};
use crate::engine::queue::pace::Pace;
pub use crate::engine::queue::settings::DEFAULT_MAX_DELIVERIES;
use crate::engine::queue::settings::{
    AT_SIZE, KIND, MAX_DELIVERIES, ON_ITEM, ON_RELEASE, PRIORITY, Settings,
};
use crate::holding::{DEFAULT_TTL, HoldLimits};
use crate::kv::{Txn, TxnResult};
use crate::waiting::patient_txn;

const MAX_LABEL_BYTES: usize = 256;

/// A work queue; see [`Client::queue`]. Clones share cached settings and idle leases, so keep one and clone it.
///
/// The kind, `max_deliveries` and the conditions are stored with the queue. A handle that leaves one out
/// follows the stored value. One that states another fails with [`ErrorCode::Conflict`], until [`Queue::reset`].
#[derive(Clone)]
#[must_use]
pub struct Queue {
    client: Client,
    name: Arc<str>,
    keys: Keys,
    ttl: Duration,
    limits: HoldLimits,
    stated: Settings,
    /// The stored settings, once they are known to include the stated ones.
    stored: Arc<Mutex<Option<Settings>>>,
    idle_leases: Arc<IdleLeases>,
    pace: watch::Sender<Pace>,
    running: RunOptions,
}

impl Client {
    /// The queue of this name, FIFO by default. An invalid name or setting fails each of its calls.
    pub fn queue(&self, name: impl Into<String>) -> Queue {
        let name = name.into();
        Queue {
            client: self.clone(),
            keys: Keys::new(&name),
            name: name.into(),
            ttl: DEFAULT_TTL,
            limits: HoldLimits::new(),
            stated: Settings::default(),
            stored: Arc::default(),
            idle_leases: Arc::default(),
            pace: watch::Sender::default(),
            running: RunOptions::default(),
        }
    }
}

impl Queue {
    /// A priority queue: lower numbers come first.
    pub fn priority(self) -> Self {
        self.stating(|settings| settings.set(KIND, PRIORITY))
    }

    /// How long a claim outlives a consumer that vanishes. Default: 10 s; rounded up to whole seconds.
    /// Claims are renewed in the background, so this does not limit the time for an item.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self.idle_leases = Arc::default();
        self
    }

    /// A health check and a maximum hold time, which end a claim if the program hangs. Default: none.
    pub fn limits(mut self, limits: HoldLimits) -> Self {
        self.limits = limits;
        self
    }

    /// Sets an item aside when this many deliveries have ended without an acknowledgement. Default: 10.
    pub fn max_deliveries(self, deliveries: u32) -> Self {
        self.stating(|settings| settings.set(MAX_DELIVERIES, deliveries))
    }

    /// Delivers nothing until the queue has this many items, at most 100,000.
    /// Any one of a queue's conditions opens it, and it then stays open.
    pub fn opens_at_size(self, size: u64) -> Self {
        self.stating(|settings| settings.add_condition(AT_SIZE, size))
    }

    /// Delivers nothing until an item of this [name](ItemOptions::name) is in the queue.
    pub fn opens_on_item(self, name: impl Into<String>) -> Self {
        self.stating(|settings| settings.add_condition(ON_ITEM, name.into()))
    }

    /// Delivers nothing until [`Queue::release`] is called.
    pub fn opens_on_release(self) -> Self {
        self.stating(|settings| settings.add_condition(ON_RELEASE, true))
    }

    /// The queue's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    fn stating(mut self, change: impl FnOnce(&mut Settings)) -> Self {
        change(&mut self.stated);
        self.stored = Arc::default();
        self
    }

    fn check(&self) -> Result<(), Error> {
        check_name("queue", &self.name)?;
        check_label("item name", self.stated.opening_item())?;
        if self.ttl.is_zero() {
            return Err(self.error(ErrorCode::InvalidArgument, "the TTL must not be zero"));
        }
        self.stated.check()
    }

    fn error(&self, code: ErrorCode, cause: impl fmt::Display) -> Error {
        Error::new(code, format!("queue \"{}\": {cause}", self.name))
    }

    /// Runs a transaction that may be repeated; with `retry`, through any outage.
    async fn send(&self, txn: Txn, retry: bool) -> Result<TxnResult, Error> {
        patient_txn(&self.client.inner, &txn.into_wire()?, retry).await
    }

    /// Reads the stored settings. Returns them, and their union with `stated`.
    async fn read_settings(&self, stated: &Settings) -> Result<(Settings, Settings), Error> {
        self.check()?;
        let kv = self.client.get(self.keys.state(SETTINGS)).await?;
        let both = Settings::stored(kv.as_ref()).and_then(|stored| {
            let merged = stored.merged(stated)?;
            Ok((stored, merged))
        });
        both.map_err(|conflict| {
            let advice = "use the stored settings, or allow new ones with 'quorate queue reset'";
            self.error(ErrorCode::Conflict, format_args!("{conflict}; {advice}"))
        })
    }

    /// Adds `stated` to the stored settings, and returns those.
    async fn store_settings(&self, stated: &Settings) -> Result<Settings, Error> {
        loop {
            let (stored, merged) = self.read_settings(stated).await?;
            if stored == merged {
                *self.stored.lock() = Some(stored.clone());
                return Ok(stored);
            }
            self.send(merged.store(&self.keys), false).await?;
        }
    }

    /// The stored settings as last seen. Transactions that rely on them compare their revision.
    async fn cached_settings(&self) -> Result<Settings, Error> {
        self.check()?;
        let cached = self.stored.lock().clone();
        match cached {
            Some(settings) => Ok(settings),
            None => self.store_settings(&self.stated).await,
        }
    }
}

/// Checks an item's name or an idempotency key.
fn check_label(what: &str, label: Option<&str>) -> Result<(), Error> {
    match label.map(str::len) {
        None | Some(1..=MAX_LABEL_BYTES) => Ok(()),
        Some(bytes) => Err(Error::new(
            ErrorCode::InvalidArgument,
            format!("the {what} has {bytes} bytes; it must have 1 to {MAX_LABEL_BYTES}"),
        )),
    }
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queue")
            .field("name", &self.name)
            .field("ttl", &self.ttl)
            .field("settings", &self.stated)
            .finish_non_exhaustive()
    }
}
