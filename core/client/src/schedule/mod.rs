//! Scheduled jobs: each time of a cron expression or a period runs on one of all replicas.
//!
//! ```no_run
//! # async fn example(client: quorate::Client) -> Result<(), quorate::Error> {
//! let report = client.schedule("reports/daily", "30 2 * * *").zone("Europe/London");
//! report.run(async |run| run.put("reports/latest", "...").await.map(drop)).await?;
//! # Ok(())
//! # }
//! ```
//!
//! If the replica at work dies, another one takes over. A job can therefore start more than once for the same time, but
//! only one run is ever recorded, and none starts after that.

mod replica;
mod status;

use std::fmt::{self, Display};
use std::ops::Deref;
use std::time::{Duration, SystemTime};

use quorate_timetable::Timetable;
use quorate_types::Error;
use tokio_util::sync::CancellationToken;

#[doc(hidden)]
pub use self::status::JobStatus;
use crate::Client;
use crate::engine::once::Occurrence;
pub use crate::engine::schedule::MAX_ATTEMPTS;
use crate::lock::{HoldLimits, LockGuard};
use crate::runner::{Guard, Runner};
#[doc(hidden)]
pub use quorate_timetable::records::Run as JobRun;

/// How late a missed time still runs, in a schedule that states no grace period.
pub const DEFAULT_GRACE: Duration = Duration::from_secs(300);
/// The TTL of a run, in a schedule that states none. It is renewed after a third, so a run outlasts an outage of 30 s.
pub const DEFAULT_TTL: Duration = Duration::from_secs(60);
/// The most runs that overlap in one call of [`Schedule::run`].
pub const MAX_OVERLAP: usize = 8;
const MAX_GRACE: Duration = Duration::from_secs(3660 * 86_400);

/// A job and its times; see [`Client::schedule`].
#[derive(Clone)]
#[must_use = "nothing happens until run()"]
pub struct Schedule {
    client: Client,
    name: String,
    when: String,
    zone: String,
    grace: Duration,
    overlaps: bool,
    ttl: Duration,
    limits: HoldLimits,
    stop: CancellationToken,
}

impl Client {
    /// The job `name`. `when` is a cron expression of five fields, or of six with seconds first; or a period such as
    /// `15m`, which counts from 1970 on the zone's clock.
    ///
    /// While replicas with another `when` or zone run the job, this one logs a warning and stands by.
    pub fn schedule(&self, name: impl Into<String>, when: impl Into<String>) -> Schedule {
        Schedule {
            client: self.clone(),
            name: name.into(),
            when: when.into(),
            zone: String::new(),
            grace: DEFAULT_GRACE,
            overlaps: false,
            ttl: DEFAULT_TTL,
            limits: HoldLimits::new(),
            stop: CancellationToken::new(),
        }
    }
}

impl Schedule {
    /// The IANA name of the time zone, such as `Europe/London`. Default: UTC.
    ///
    /// A fixed time of day that summer time skips runs right after the gap, and one that it repeats runs once. An
    /// expression with `*` or `/` in its time of day, and a period of up to an hour, follow the real time.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.zone = zone.into();
        self
    }

    /// The grace period: the latest of the missed times still runs if it is no older than this. Default:
    /// [`DEFAULT_GRACE`]. Zero skips them all.
    pub fn grace(mut self, grace: Duration) -> Self {
        self.grace = grace.min(MAX_GRACE);
        self
    }

    /// Lets a run start while earlier ones go on. By default, a time that comes during a run counts as missed.
    pub fn overlap(mut self) -> Self {
        self.overlaps = true;
        self
    }

    /// How long after this program's death another replica takes over. Default: [`DEFAULT_TTL`]; rounded up to whole seconds.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// A health check and a maximum hold time, which end a run if the program hangs. Default: none.
    pub fn limits(mut self, limits: HoldLimits) -> Self {
        self.limits = limits;
        self
    }

    /// Calls `job` for each time that falls to this replica, through any outage, until [`Schedule::stop`].
    ///
    /// An error, a panic or too long a hold is logged and recorded, and the time is not repeated. A run that is lost, or fails in an outage, starts
    /// again, up to [`MAX_ATTEMPTS`] times in all. `job` is not cancelled at a loss: it can await `run.lost()`.
    /// It is dropped if it outlasts a [limit](Self::limits) by a TTL.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](crate::ErrorCode) for an invalid name, schedule or zone;
    /// `Closed` once the client is closed;
    /// `Unauthenticated`, `PermissionDenied`.
    pub async fn run<E: Display>(
        &self,
        job: impl AsyncFn(&ScheduledRun) -> Result<(), E>,
    ) -> Result<(), Error> {
        self.runner()?.run(|run| run, |_| None, job).await
    }

    /// Makes every [`Schedule::run`] of this handle and its clones return, also a later one. It finishes its runs first.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// For the bindings: fails as [`Schedule::run`] would for its arguments.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](crate::ErrorCode).
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), Error> {
        self.parse().map(drop)
    }

    fn parse(&self) -> Result<(Occurrence, Timetable), Error> {
        let job = Occurrence::new(&self.name, SystemTime::UNIX_EPOCH)?;
        let invalid = |cause| Error::invalid(format!("job {:?}: {cause}", self.name));
        if self.ttl.is_zero() {
            return Err(invalid("the TTL must not be zero".to_owned()));
        }
        Ok((
            job,
            Timetable::parse(&self.when, &self.zone).map_err(invalid)?,
        ))
    }

    /// For the bindings: the loop of [`Schedule::run`].
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](crate::ErrorCode).
    #[doc(hidden)]
    pub fn runner<G: Guard + From<ScheduledRun>>(&self) -> Result<Runner<G>, Error> {
        let (job, timetable) = self.parse()?;
        Ok(replica::runner(self, job, timetable))
    }
}

impl fmt::Debug for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Schedule")
            .field("name", &self.name)
            .field("when", &self.when)
            .field("zone", &self.zone)
            .finish_non_exhaustive()
    }
}

/// The run of one scheduled time. As a [`LockGuard`], it has a fencing token, reports its loss and offers fenced writes.
#[derive(Debug)]
pub struct ScheduledRun {
    guard: LockGuard,
    scheduled: SystemTime,
}

impl ScheduledRun {
    /// The time that this run is for, which is the same on every replica.
    #[must_use]
    pub fn scheduled(&self) -> SystemTime {
        self.scheduled
    }
}

impl Deref for ScheduledRun {
    type Target = LockGuard;

    fn deref(&self) -> &LockGuard {
        &self.guard
    }
}

#[doc(hidden)]
impl From<ScheduledRun> for LockGuard {
    fn from(run: ScheduledRun) -> Self {
        run.guard
    }
}

#[doc(hidden)]
impl AsRef<LockGuard> for ScheduledRun {
    fn as_ref(&self) -> &LockGuard {
        &self.guard
    }
}
