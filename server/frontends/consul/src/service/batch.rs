//! Group commit. A change of the catalog is a compare-and-swap on its one version, so the changes that arrive during one
//! commit share the next.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_server_base::turns::Turns;
use quorate_types::{Error, ErrorCode};
use tokio::sync::{mpsc, oneshot};

use super::ConsulService;
use super::commit::{Change, Plan, no_quorum};

/// The changes in one commit. A holder has as many in the queue, so it delays another by one commit.
const MAX_BATCH: usize = 32;

pub(super) struct Job {
    change: Arc<Change>,
    may_skip: bool,
    reply: oneshot::Sender<Result<Plan, Error>>,
}

pub(super) struct Queue {
    jobs: mpsc::UnboundedSender<Job>,
    /// [`MAX_BATCH`] for each holder.
    places: Turns,
    next_place: AtomicUsize,
}

impl Queue {
    pub(super) fn new() -> (Self, mpsc::UnboundedReceiver<Job>) {
        let (jobs, receiver) = mpsc::unbounded_channel();
        let queue = Self {
            jobs,
            places: Turns::default(),
            next_place: AtomicUsize::new(0),
        };
        (queue, receiver)
    }

    pub(super) async fn commit(&self, change: Arc<Change>, may_skip: bool) -> Result<Plan, Error> {
        let place = self.next_place.fetch_add(1, Ordering::Relaxed) % MAX_BATCH;
        let _place = self.places.first((change.holder(), place)).await;
        let (reply, result) = oneshot::channel();
        drop(self.jobs.send(Job {
            change,
            may_skip,
            reply,
        }));
        result.await.unwrap_or_else(|_| Err(no_quorum()))
    }
}

pub(super) async fn run(consul: &ConsulService, mut queue: mpsc::UnboundedReceiver<Job>) {
    let mut jobs = Vec::new();
    while queue.recv_many(&mut jobs, MAX_BATCH).await > 0 {
        jobs.retain(|job| !job.reply.is_closed());
        let results = if consul.server.has_leader() {
            commit(consul, &jobs).await
        } else {
            Err(no_quorum())
        };
        let results =
            results.unwrap_or_else(|error| Vec::from_iter(jobs.iter().map(|_| Err(error.clone()))));
        for (job, result) in jobs.drain(..).zip(results) {
            drop(job.reply.send(result));
        }
    }
}

async fn commit(consul: &ConsulService, jobs: &[Job]) -> Result<Vec<Result<Plan, Error>>, Error> {
    let plan = || {
        let directory = consul.directory();
        // All are planned against the same directory, so no two may concern the same instance, or one host's ID.
        let mut claimed = HashSet::new();
        let planned = jobs.iter().map(|job| {
            let change = &job.change;
            let plan = change.plan(&directory)?;
            let mut claims = vec![("instance", change.name.clone(), None)];
            if let Some(new) = &plan.new {
                let host = new.record.host.as_ref().map(|_| new.host().to_owned());
                claims.push(("service", new.client_name(), host.clone()));
                claims.extend(new.check_names().map(|name| ("check", name, host.clone())));
            }
            if claims.iter().any(|claim| claimed.contains(claim)) {
                return Err(outdated());
            }
            claimed.extend(claims);
            Ok((change.replacement(&directory, &plan, job.may_skip), plan))
        });
        (directory.catalog.clone(), planned.collect())
    };
    consul.server.replace_persistent(plan).await
}

/// Makes the request choose its registration again.
pub(super) fn outdated() -> Error {
    let why = "other requests keep changing this ID; try again";
    Error::new(ErrorCode::Conflict, why)
}
