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
mod consumer;
mod maintenance;
mod put;
mod remote;
mod run;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use antidote::Mutex;
pub use quorate_proto::queue::{
    DEFAULT_MAX_DELIVERIES, MAX_CONCURRENCY, MAX_DELAY, MAX_ITEM_BYTES,
    MAX_ITEMS as MAX_DEAD_LETTERS,
};
use quorate_proto::v1::QueueSettings;
use quorate_types::recipe::check_name;
use quorate_types::{Error, ErrorCode};
use tokio::sync::watch;

pub use self::claim::{Claim, Item, ReleaseOptions, UndeliveredClaim};
use self::consumer::Consumer;
pub use self::maintenance::{ItemState, QueueStatus};
pub use self::put::ItemOptions;
pub(crate) use self::put::Senders;
use self::remote::Remote;
use self::run::RunOptions;
pub use self::run::{DEFAULT_MAX_RETRY_DELAY, DEFAULT_RETRY_DELAY};
use crate::Client;
use crate::engine::pace::Pace;
use crate::holding::{DEFAULT_TTL, HoldLimits};

/// How long a put or an acknowledgement with an unknown outcome is awaited.
const RESOLUTION_TIMEOUT: Duration = Duration::from_secs(30);

/// A work queue; see [`Client::queue`]. Clones share their idle leases, so keep one and clone it.
///
/// `max_deliveries` and the conditions are stored with the queue, and a handle that leaves one out follows the stored
/// value. One that states other conditions fails with [`ErrorCode::Conflict`], until [`Queue::reset`].
#[derive(Clone)]
#[must_use]
pub struct Queue {
    remote: Remote,
    ttl: Duration,
    limits: HoldLimits,
    /// The consumers of earlier calls of [`Queue::claim`].
    idle: Arc<Mutex<Vec<Consumer>>>,
    pace: watch::Sender<Pace>,
    running: RunOptions,
}

impl Client {
    /// The queue of this name. An invalid name or setting fails each of its calls.
    pub fn queue(&self, name: impl Into<String>) -> Queue {
        Queue {
            remote: Remote {
                client: self.clone(),
                name: name.into().into(),
                stated: QueueSettings::default(),
                has_stated: Arc::default(),
            },
            ttl: DEFAULT_TTL,
            limits: HoldLimits::new(),
            idle: Arc::default(),
            pace: watch::Sender::default(),
            running: RunOptions::default(),
        }
    }
}

impl Queue {
    /// Has no effect: every queue takes [priorities](ItemOptions::priority).
    pub fn priority(self) -> Self {
        self
    }

    /// How long a claim outlives a consumer that vanishes. Default: 10 s; rounded up to whole seconds.
    /// Claims are renewed in the background, so this does not limit the time for an item.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self.idle = Arc::default();
        self
    }

    /// A health check and a maximum hold time, which end a claim if the program hangs. Default: none.
    pub fn limits(mut self, limits: HoldLimits) -> Self {
        self.limits = limits;
        self
    }

    /// Sets an item aside when this many deliveries have ended without an acknowledgement. Default: 10.
    /// The handle's first put or claim replaces the stored value.
    pub fn max_deliveries(self, deliveries: u32) -> Self {
        self.stating(|settings| settings.max_deliveries = Some(deliveries))
    }

    /// Delivers nothing until the queue has this many items, at most 100,000.
    /// Any one of a queue's conditions opens it, and it then stays open.
    pub fn opens_at_size(self, size: u64) -> Self {
        self.stating(|settings| settings.opens_at_size = Some(size))
    }

    /// Delivers nothing until an item of this [name](ItemOptions::name) is in the queue.
    pub fn opens_on_item(self, name: impl Into<String>) -> Self {
        self.stating(|settings| settings.opens_on_item = Some(name.into()))
    }

    /// Delivers nothing until [`Queue::release`] is called.
    pub fn opens_on_release(self) -> Self {
        self.stating(|settings| settings.opens_on_release = true)
    }

    /// The queue's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.remote.name
    }

    fn stating(mut self, change: impl FnOnce(&mut QueueSettings)) -> Self {
        change(&mut self.remote.stated);
        (self.remote.has_stated, self.idle) = Default::default();
        self
    }

    fn check(&self) -> Result<(), Error> {
        check_name("queue", self.name())?;
        if self.ttl.is_zero() {
            let cause = "the TTL must not be zero";
            return Err(self.remote.error(ErrorCode::InvalidArgument, cause));
        }
        self.remote.stated.check()
    }
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queue")
            .field("name", &self.name())
            .field("ttl", &self.ttl)
            .field("settings", &self.remote.stated)
            .finish_non_exhaustive()
    }
}
