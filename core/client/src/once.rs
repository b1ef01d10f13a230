//! Run once: of all replicas that fire for the same scheduled time, one runs the job.
//!
//! ```no_run
//! # async fn example(client: quorate::Client, midnight: std::time::SystemTime) -> Result<(), quorate::Error> {
//! if let Some(run) = client.once("reports/daily", midnight).acquire().await? {
//!     run.put("reports/latest", "...").await?;
//!     run.done().await?;
//! }
//! # Ok(())
//! # }
//! ```
//!
//! The other replicas wait, and one of them takes over if the run ends without being done. A job can therefore start
//! more than once for the same time, but only one run is ever recorded as done, and none starts after that.

use std::fmt;
use std::ops::Deref;
use std::time::{Duration, Instant, SystemTime};

use quorate_timetable::millis;
use quorate_timetable::records::{Outcome, RunRecord};
use quorate_types::{Error, ErrorCode};

use crate::Client;
use crate::driver::now;
use crate::driver::protocol::{self, Mode};
use crate::engine::once::{Acquisition, Occurrence, directory, is_completed};
use crate::holding::{HoldLimits, Holding};
use crate::identity::host_name;
use crate::lock::LockGuard;
use crate::waiting::{Wait, patient_txn, within};

/// How many of a job's latest completed times are remembered.
pub const KEPT_RUNS: u32 = 1000;

pub(crate) const KIND: &str = "job";
const BUSY: &str = "the run was neither acquired nor completed by another replica";

/// One scheduled time of a job; see [`Client::once`].
#[derive(Clone)]
#[must_use = "nothing happens until acquire() or run()"]
pub struct Once {
    client: Client,
    wait: Wait,
    scheduled: SystemTime,
}

impl Client {
    /// The run of the job `name` for a scheduled time. All replicas must pass the same time, to the millisecond. It
    /// only identifies the run, and is not compared with any clock.
    pub fn once(&self, name: impl Into<String>, scheduled: SystemTime) -> Once {
        Once {
            client: self.clone(),
            wait: Wait::new(KIND, name.into()),
            scheduled,
        }
    }

    /// Short for `once(name, scheduled).run(job)`.
    ///
    /// # Errors
    /// As [`Once::run`].
    pub async fn run_once<E: From<Error>>(
        &self,
        name: impl Into<String>,
        scheduled: SystemTime,
        job: impl AsyncFnOnce(&LockGuard) -> Result<(), E>,
    ) -> Result<bool, E> {
        self.once(name, scheduled).run(job).await
    }
}

impl Once {
    /// How long after this program's death another replica takes over. Default: 10 s; rounded up to whole seconds.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.wait.ttl = ttl;
        self
    }

    /// How long to wait while another replica runs the job. Default: as long as it takes. Zero tries once.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.wait.timeout = Some(timeout);
        self
    }

    /// A health check and a maximum hold time, which end the run if the program hangs. Default: none.
    pub fn limits(mut self, limits: HoldLimits) -> Self {
        self.wait.limits = limits;
        self
    }

    /// For the command line: the prefix of the job's keys.
    #[doc(hidden)]
    #[must_use]
    pub fn directory(&self) -> String {
        directory(&self.wait.name)
    }

    /// Returns the run, or `None` if this time is done. Waits while another replica has the run. Once it has reached a
    /// server, the call outlasts any outage.
    ///
    /// # Errors
    /// [`ErrorCode::Timeout`] after [`Once::timeout`]; `OutOfRange` if the time is older than the [`KEPT_RUNS`] that are
    /// remembered; `InvalidArgument` for an invalid name, or a time outside the years 1970 to 9999; `Unavailable` or
    /// `Timeout` if it reaches no server within its timeout, or without one within the request timeout.
    pub async fn acquire(&self) -> Result<Option<Run>, Error> {
        let (inner, name) = (&self.client.inner, &self.wait.name);
        let occurrence = Occurrence::new(name, self.scheduled)?;
        let mode = Mode::Continue.within(self.wait.timeout);
        let attempt = |lease| {
            let acquisition =
                Acquisition::new(occurrence.clone(), lease, KEPT_RUNS, Begun::now().record);
            async move {
                let outcome = protocol::run(inner, acquisition, mode).await?;
                let busy = || format!("{KIND} {name:?}: {BUSY}");
                let outcome = outcome.ok_or_else(|| Error::new(ErrorCode::Timeout, busy()))?;
                Ok(Some(outcome))
            }
        };
        let (grant, Some(token)) = self.wait.with_lease(inner, BUSY, attempt).await? else {
            return Ok(None);
        };
        let key = occurrence.running().into();
        let begun = Begun::now();
        let guard = LockGuard::new(Holding::new(inner, KIND, name, grant, key, token)?)
            .on_finish(move |holding, timeout| complete(holding, occurrence, begun, timeout));
        Ok(Some(Run { guard }))
    }

    /// Runs `job` unless this time is done, and returns whether it did. The job is not cancelled if the run is lost:
    /// it can await [`LockGuard::lost`]. While a server has the run's lease, no other replica starts before the job ends.
    ///
    /// # Errors
    /// The job's, after which another replica takes over; otherwise as [`Once::acquire`] and [`Run::done`].
    pub async fn run<E: From<Error>>(
        &self,
        job: impl AsyncFnOnce(&LockGuard) -> Result<(), E>,
    ) -> Result<bool, E> {
        let Some(run) = self.acquire().await? else {
            return Ok(false);
        };
        run.fence().set_scoped();
        if let Err(error) = job(&run.guard).await {
            // If this fails, the run ends with its lease. The job's error is the one to report.
            let _ = run.release().await;
            return Err(error);
        }
        run.done().await?;
        Ok(true)
    }
}

impl fmt::Debug for Once {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut tuple = f.debug_tuple("Once");
        tuple.field(&self.wait).field(&self.scheduled).finish()
    }
}

/// The right to run a job for one scheduled time. Dropping it lets another replica take over.
#[derive(Debug)]
#[must_use = "a dropped run is taken over by another replica"]
pub struct Run {
    guard: LockGuard,
}

impl Run {
    /// Records that this time is done. In an outage it retries for as long as the run's lease lasts.
    ///
    /// # Errors
    /// [`ErrorCode::LockLost`] if the run was lost before it was recorded; `Unavailable` or `Timeout` if no server
    /// responds, and it is unknown whether it was recorded.
    pub async fn done(self) -> Result<(), Error> {
        self.guard.finish(None).await
    }

    /// Ends the run without recording it, so that another replica takes over.
    ///
    /// # Errors
    /// As [`LockGuard::unlock`].
    pub async fn release(self) -> Result<(), Error> {
        self.guard.unlock().await
    }

    /// For the bindings: `finish` records the run as done.
    #[doc(hidden)]
    pub fn into_guard(self) -> LockGuard {
        self.guard
    }
}

impl Deref for Run {
    type Target = LockGuard;

    fn deref(&self) -> &LockGuard {
        &self.guard
    }
}

/// The start of a run on this host.
#[derive(Clone)]
pub(crate) struct Begun {
    pub(crate) record: RunRecord,
    at: Instant,
}

impl Begun {
    pub(crate) fn now() -> Self {
        let record = RunRecord {
            host: Some(host_name()),
            started: Some(millis(SystemTime::now())),
            ..RunRecord::default()
        };
        Self { record, at: now() }
    }

    fn end(self, error: Option<String>) -> RunRecord {
        RunRecord {
            outcome: Some(match error {
                Some(_) => Outcome::Failed,
                None => Outcome::Succeeded,
            }),
            duration_ms: now().duration_since(self.at).as_millis().try_into().ok(),
            error,
            ..self.record
        }
    }
}

/// Records a run as done: as failed, if its program has named an error.
pub(crate) async fn complete(
    holding: Holding,
    occurrence: Occurrence,
    begun: Begun,
    timeout: Option<Duration>,
) -> Result<(), Error> {
    // A job that has seen the loss may have stopped halfway, although the server still has the lease. One that has
    // named its error has ended.
    if holding.is_lost() && holding.verdict().error.is_none() {
        return holding.release().await;
    }
    let inner = holding.inner().clone();
    let token = holding.token();
    let lost = holding.lost_error();
    let record = begun.end(holding.verdict().error);
    let lease = holding.into_lease();
    let txn = occurrence.complete(token, lease.id(), record).into_wire()?;
    let retries = timeout != Some(Duration::ZERO);
    let recording = async {
        tokio::select! {
            biased;
            () = lease.lost() => {}
            result = patient_txn(&inner, &txn, retries) => return result,
        }
        // The server decides: the lease may still exist there, or an earlier attempt may have been applied.
        patient_txn(&inner, &txn, false).await
    };
    let failure = "the completion of the run was not confirmed";
    let result = within(&inner, timeout, failure, Box::pin(recording)).await?;
    is_completed(&result, token).then_some(()).ok_or(lost)
}
