//! Partitions: work that is divided among the live workers, each part with one owner.
//!
//! ```no_run
//! # async fn example(client: quorate::Client) -> Result<(), quorate::Error> {
//! let collectors = client.partitions("collectors").count(256);
//! collectors.run(async |partition| {
//!     println!("{} resumes at {:?}", partition.name(), partition.checkpoint());
//!     partition.stopping().await;
//!     partition.save("1024").await
//! }).await?;
//! # Ok(())
//! # }
//! ```
//!
//! A handover is a request: the old owner can still write, and the next one starts when its function has returned.

mod checkpoint;
mod coordinator;
mod maintenance;
mod registration;
mod session;
mod set;
mod tenure;
mod worker;

use std::fmt::{self, Display};
use std::time::Duration;

use quorate_partition::routing;
pub use quorate_partition::{MAX_COUNT, MAX_NAME_BYTES, MAX_NAMES};
#[doc(hidden)]
pub use quorate_partition::{PartitionState, PartitionStatus, Status, WorkerState, WorkerStatus};
use quorate_types::instance::DEFAULT_WEIGHT;
use quorate_types::{Error, ErrorCode};
use tokio_util::sync::CancellationToken;

pub use self::checkpoint::MAX_CHECKPOINT_BYTES;
pub use self::tenure::Partition;
#[doc(hidden)]
pub use self::tenure::Tenure;
use crate::kv::{KeyValue, OpResult, prefix_end};
use crate::lock::{DEFAULT_TTL, HoldLimits};
use crate::runner::{Guard, Runner};
use crate::{Client, Registration};
use quorate_types::recipe::{check_name, state_prefix};

/// How long the partitions of a worker with a stable name wait for its return, unless it states a grace period.
pub const DEFAULT_GRACE: Duration = Duration::from_secs(30);
/// How long work may take to end after it was asked to, unless its worker states a timeout.
pub const DEFAULT_HANDOVER_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_GRACE: Duration = Duration::from_secs(86_400);
const KIND: &str = "partition group";

/// A group of partitions, and the options of one of its workers; see [`Client::partitions`].
#[derive(Clone)]
#[must_use = "nothing happens until run()"]
pub struct Partitions {
    client: Client,
    name: String,
    count: Option<u32>,
    ttl: Duration,
    weight: u16,
    worker: Option<String>,
    grace: Option<Duration>,
    handover_timeout: Duration,
    limits: HoldLimits,
    registration: Option<Registration>,
    stop: CancellationToken,
}

impl Client {
    /// The group `name`. Its partitions are a [count](Partitions::count), or else the names that were
    /// [added](Partitions::add).
    pub fn partitions(&self, name: impl Into<String>) -> Partitions {
        Partitions {
            client: self.clone(),
            name: name.into(),
            count: None,
            ttl: DEFAULT_TTL,
            weight: DEFAULT_WEIGHT,
            worker: None,
            grace: None,
            handover_timeout: DEFAULT_HANDOVER_TIMEOUT,
            limits: HoldLimits::new(),
            registration: None,
            stop: CancellationToken::new(),
        }
    }
}

impl Partitions {
    /// The partitions are `0` to `count - 1`, with a count from 1 to [`MAX_COUNT`]. All workers must state the same.
    pub fn count(mut self, count: u32) -> Self {
        self.count = Some(count);
        self
    }

    /// How long after this program's death others take over. Default: 10 s; rounded up to whole seconds.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// This worker's share, relative to the others; at least 1. Default: 100.
    pub fn weight(mut self, weight: u16) -> Self {
        self.weight = weight;
        self
    }

    /// A stable name, under which a restarted worker gets its partitions back. While another process has the name, this
    /// one stands by.
    pub fn worker(mut self, name: impl Into<String>) -> Self {
        self.worker = Some(name.into());
        self
    }

    /// How long the partitions of a worker with a stable name stay unowned after it has gone; at most a day. Default:
    /// [`DEFAULT_GRACE`]; rounded up to whole seconds. With zero, they move at once.
    pub fn grace(mut self, grace: Duration) -> Self {
        self.grace = Some(grace);
        self
    }

    /// How long work may go on after it was asked to stop. Its guard is then lost, and the next owner starts at the
    /// latest a TTL later. Default: [`DEFAULT_HANDOVER_TIMEOUT`].
    pub fn handover_timeout(mut self, timeout: Duration) -> Self {
        self.handover_timeout = timeout;
        self
    }

    /// A health check, and a maximum time for each call of the function. While the check fails, the worker is not in
    /// the group. Default: none.
    pub fn limits(mut self, limits: HoldLimits) -> Self {
        self.limits = limits;
        self
    }

    /// Registers this instance for the time of [`Partitions::run`], together with its partitions. A pick
    /// [with a key](crate::PickOptions::sticky) then returns the owner of [that key's partition](Self::partition_of).
    pub fn register(mut self, registration: Registration) -> Self {
        self.registration = Some(registration);
        self
    }

    /// Joins the group as one worker, and calls `work` for each partition that it owns, all at the same time. It goes on
    /// through any outage, until [`Partitions::stop`].
    ///
    /// `work` should return soon after [`Partition::stopping`]; it is dropped a TTL after the handover timeout. If it fails, panics or
    /// returns unasked, only its partition starts again, after a pause.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`]; `Conflict` if the group has another count; `Closed` once the client is closed;
    /// `Unauthenticated`, `PermissionDenied`.
    pub async fn run<E: Display>(
        &self,
        work: impl AsyncFn(&Partition) -> Result<(), E>,
    ) -> Result<(), Error> {
        let runner = self.runner()?;
        runner.run(|partition| partition, |_| None, work).await
    }

    /// Makes every [`Partitions::run`] of this handle and its clones hand its partitions over and return, also a later one.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// The name of a key's partition: the key's XXH3 hash of 64 bits modulo the count. Without a count, the key itself.
    #[must_use]
    pub fn partition_of(&self, key: impl AsRef<[u8]>) -> String {
        match self.index_of_hash(routing::hash(key.as_ref())) {
            Some(index) => index.to_string(),
            None => String::from_utf8_lossy(key.as_ref()).into_owned(),
        }
    }

    /// For the bindings: the partition of a pick's hash; `None` without a count.
    #[doc(hidden)]
    #[must_use]
    pub fn index_of_hash(&self, hash: u64) -> Option<u32> {
        self.count.map(|count| routing::index(hash, count))
    }

    /// For the bindings: fails as [`Partitions::run`] would for its arguments.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`].
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), Error> {
        check_name(KIND, &self.name)?;
        if let Some(worker) = &self.worker {
            self.check_part("worker", worker)?;
        }
        let grace = self.grace.unwrap_or_default();
        let problem = if self.count.is_some_and(|n| !(1..=MAX_COUNT).contains(&n)) {
            format!("the count must be from 1 to {MAX_COUNT}")
        } else if self.ttl.is_zero() || self.handover_timeout.is_zero() {
            "the TTL and the handover timeout must not be zero".to_owned()
        } else if self.weight == 0 {
            "the weight must be at least 1".to_owned()
        } else if grace > MAX_GRACE {
            "the grace period must not exceed a day".to_owned()
        } else if self.worker.is_none() && !grace.is_zero() {
            "a grace period needs a stable worker name; give one, such as the host's".to_owned()
        } else {
            return registration::check(self);
        };
        Err(self.error(ErrorCode::InvalidArgument, problem))
    }

    /// For the bindings: the loop of [`Partitions::run`]. The worker joins at once.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`].
    #[doc(hidden)]
    pub fn runner<G: Guard + From<Partition>>(&self) -> Result<Runner<G>, Error> {
        self.check()?;
        Ok(worker::runner(self))
    }

    /// Checks the name of a partition or a worker.
    fn check_part(&self, what: &str, name: &str) -> Result<(), Error> {
        if (1..=MAX_NAME_BYTES).contains(&name.len()) && !name.contains(char::is_control) {
            return Ok(());
        }
        let problem = format!(
            "invalid {what} name {name:.200?}: use 1 to {MAX_NAME_BYTES} bytes without control characters"
        );
        Err(self.error(ErrorCode::InvalidArgument, problem))
    }

    fn error(&self, code: ErrorCode, problem: impl Display) -> Error {
        Error::new(code, format!("{self}: {problem}"))
    }

    /// A key of the group: a constant of [`quorate_partition::keys`], and what follows it.
    fn key(&self, directory: &str, name: &str) -> String {
        state_prefix("partitions", &self.name) + directory + name
    }

    /// The end of the group's keys.
    fn end(&self) -> Vec<u8> {
        prefix_end(self.key("", "").as_bytes())
    }
}

/// The first key of a read in a transaction.
fn found(response: OpResult) -> Option<KeyValue> {
    match response {
        OpResult::Range(range) => range.kvs.into_iter().next(),
        _ => None,
    }
}

impl Display for Partitions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{KIND} {:?}", self.name)
    }
}

impl fmt::Debug for Partitions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Partitions")
            .field("name", &self.name)
            .field("count", &self.count)
            .field("worker", &self.worker)
            .finish_non_exhaustive()
    }
}
