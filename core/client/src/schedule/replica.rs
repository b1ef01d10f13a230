//! Carries out the steps of a schedule's [`Planner`].

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quorate_timetable::{Timetable, from_millis, millis};
use quorate_types::{Error, ErrorCode};
use tokio::sync::Mutex;

use super::{MAX_OVERLAP, Schedule, ScheduledRun};
use crate::engine::once::Occurrence;
use crate::engine::protocol::Wake;
use crate::engine::schedule::{Planner, Step};
use crate::error::Operation;
use crate::holding::{Grant, Holding, Supervision};
use crate::kv::{Txn, TxnResult, prefix_end};
use crate::lease::{Lease, grant};
use crate::lock::{self, LockGuard};
use crate::notice::notice;
use crate::once::{Begun, KEPT_RUNS, KIND, complete};
use crate::runner::{Guard, Plan, Recipe, Runner};
use crate::waiting::{event, patient_txn};

/// A wait reads the wall clock this often, because that can step, and goes on while the machine is suspended.
const CLOCK_CHECK: Duration = Duration::from_secs(1);

/// The state of one `run`. One lane at a time looks for the next time.
struct Replica {
    schedule: Schedule,
    job: Occurrence,
    planner: Planner,
    /// The lease of its key among the replicas.
    presence: Option<Lease>,
    /// The lease of the next run. It outlasts a failed request, which may have claimed a run with it.
    spare: Option<Grant>,
    /// The id of the other schedule that it has warned of.
    rival: Option<String>,
    /// Whether it has warned that the recorded runs lie in its future.
    was_behind: bool,
}

pub(super) fn runner<G: Guard + From<ScheduledRun>>(
    schedule: &Schedule,
    job: Occurrence,
    timetable: Timetable,
) -> Runner<G> {
    let grace = schedule.grace.as_millis() as i64;
    let replica = Arc::new(Mutex::new(Replica {
        schedule: schedule.clone(),
        planner: Planner::new(job.clone(), timetable, grace, schedule.overlaps, KEPT_RUNS),
        job,
        presence: None,
        spare: None,
        rival: None,
        was_behind: false,
    }));
    let leaving = replica.clone();
    let (inner, stopped) = (&schedule.client.inner, schedule.stop.child_token());
    let plan = Plan {
        client: &schedule.client,
        recipe: Recipe::Schedule,
        name: &schedule.name,
        lanes: if schedule.overlaps {
            MAX_OVERLAP as u32
        } else {
            1
        },
        limits: &schedule.limits,
        stopped: stopped.clone(),
    };
    let runner = Runner::new(plan, move || {
        let replica = replica.clone();
        async move { Box::pin(replica.lock().await.next()).await.map(G::from) }
    });
    // A garbage collector may keep the loop long after its stop, and a new schedule waits for this replica.
    let leave = async move {
        stopped.cancelled().await;
        let mut replica = leaving.lock().await;
        (replica.presence, replica.spare) = (None, None);
    };
    let leave = inner.closing.clone().run_until_cancelled_owned(leave);
    inner.tasks.spawn_on(leave, &inner.runtime);
    runner
}

fn now() -> i64 {
    millis(SystemTime::now())
}

impl Replica {
    /// An outage fails this, so that no decision is older than a request's timeout.
    async fn send(&self, txn: Txn) -> Result<Option<TxnResult>, Error> {
        match patient_txn(&self.schedule.client.inner, &txn.into_wire()?, false).await {
            // The lease has ended before a key could be attached to it.
            Err(error) if error.code() == ErrorCode::NotFound => Ok(None),
            result => result.map(Some),
        }
    }

    async fn next(&mut self) -> Result<ScheduledRun, Error> {
        let inner = self.schedule.client.inner.clone();
        // A new schedule waits this long for a replica that has died, and no run depends on it.
        let ttl = self.schedule.ttl.min(lock::DEFAULT_TTL);
        loop {
            if self.presence.as_ref().is_none_or(Lease::is_lost) {
                let lease = grant(&inner, ttl).await?;
                self.presence = self
                    .send(self.planner.join(lease.id()))
                    .await?
                    .map(|_| lease);
                continue;
            }
            let read = self.planner.read(now());
            let Some(result) = self.send(read).await? else {
                continue;
            };
            self.spare.take_if(|spare| spare.lease.is_lost());
            let lease = self.spare.as_ref().map(|spare| spare.lease.id());
            let begun = Begun::now();
            let (time, token) = match self.planner.decide(&result, now(), lease, &begun.record) {
                Step::Claimed(time, token) => (time, token),
                Step::Claim(time, txn) => match self.send(txn).await? {
                    Some(result) if result.succeeded => (time, result.revision),
                    Some(_) => continue,
                    None => {
                        self.spare = None;
                        continue;
                    }
                },
                step => {
                    self.prepare(step, result.revision).await?;
                    continue;
                }
            };
            if let Some(grant) = self.spare.take() {
                self.planner.claimed(time);
                return self.begin(grant, self.job.at(time), token, begun);
            }
        }
    }

    /// Carries out a step that gives no run.
    async fn prepare(&mut self, step: Step, read_at: i64) -> Result<(), Error> {
        let Schedule { client, name, .. } = &self.schedule;
        match step {
            Step::Send(txn) => drop(self.send(txn).await?),
            Step::Join => self.presence = None,
            Step::Lease => {
                let supervision: Supervision = self.schedule.limits.start()?;
                let operation = Operation::on(KIND, name.as_bytes());
                supervision.healthy(&client.inner, operation, true).await?;
                let lease = grant(&client.inner, self.schedule.ttl).await?;
                self.spare = Some(Grant { lease, supervision });
            }
            Step::Wait(next) => {
                self.rival = None;
                let is_behind = self.planner.is_behind;
                if !std::mem::replace(&mut self.was_behind, is_behind) && is_behind {
                    notice!(
                        "job {name:?}: its last {KEPT_RUNS} runs lie in this host's future, so this replica runs nothing; correct the hosts' clocks, and if one was ahead, run 'quorate del --prefix {}'",
                        self.job.key("")
                    );
                }
                self.wait(read_at, next).await?;
            }
            Step::StandBy(other) => {
                if self.rival.replace(other.id.clone()) != Some(other.id) {
                    notice!(
                        "job {name:?}: other replicas follow the schedule {:?} in {}; this one has {}, and runs nothing until they have all stopped",
                        other.when,
                        other.zone,
                        self.planner.timetable
                    );
                }
                self.wait(read_at, None).await?;
            }
            Step::Read | Step::Claim(..) | Step::Claimed(..) => {}
        }
        Ok(())
    }

    /// Waits for a change of the job's keys, or until `next` is no longer the next scheduled time.
    async fn wait(&mut self, read_at: i64, next: Option<i64>) -> Result<(), Error> {
        self.spare = None;
        let (directory, timetable) = (self.job.key("").into_bytes(), &self.planner.timetable);
        let wake = Wake::after(&*directory, read_at).up_to(prefix_end(&directory));
        let clock = async {
            let next = next?;
            while timetable.next_after(now()) == Some(next) {
                let left = from_millis(next).duration_since(SystemTime::now());
                tokio::time::sleep(left.unwrap_or_default().min(CLOCK_CHECK)).await;
            }
            Some(())
        };
        let lost = futures::future::join_all(self.presence.iter().map(Lease::lost));
        tokio::select! {
            changed = event(&self.schedule.client.inner, wake) => changed,
            Some(()) = clock => Ok(()),
            _ = lost => Ok(()),
        }
    }

    fn begin(
        &self,
        grant: Grant,
        occurrence: Occurrence,
        token: i64,
        begun: Begun,
    ) -> Result<ScheduledRun, Error> {
        let Schedule { client, name, .. } = &self.schedule;
        let (key, scheduled) = (occurrence.running().into(), from_millis(occurrence.time));
        let failed = (occurrence.clone(), begun.clone());
        let guard = LockGuard::new(Holding::new(&client.inner, KIND, name, grant, key, token)?)
            .on_finish(move |holding, timeout| complete(holding, occurrence, begun, timeout))
            .on_unlock(move |holding| async move {
                match holding.verdict().error {
                    Some(_) => complete(holding, failed.0, failed.1, None).await,
                    None => holding.release().await,
                }
            });
        Ok(ScheduledRun { guard, scheduled })
    }
}
