//! The SDK's recipes under faults: replicas of a program that each use a queue, a semaphore, a read-write lock, run once
//! and a live configuration. Each module has a workload or a checker with the tests that make it fail.

mod completions;
mod config;
mod once;
mod permits;
mod queue;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use quorate::ErrorCode;
use quorate::kv::RangeOptions;
use quorate::queue::Queue;
use quorate_proto::mvccpb::Event;
use quorate_tests::cluster::{Cluster, PATIENCE};
use quorate_tests::credentials::Credentials;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use self::completions::Completions;
use self::permits::Kind;
use self::worker::Worker;

/// More than the semaphore's limit.
const REPLICAS: usize = 4;
/// Both are shorter than some faults, so that outcomes are unknown and holders lose their leases.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
const TTL: Duration = Duration::from_secs(2);

/// The operations that must succeed again after the faults.
const OPERATIONS: [&str; 7] = ["put", "ack", "permit", "read", "write", "run", "snapshot"];
/// No fault explains these errors, since all replicas use the same valid parameters.
const UNEXPECTED: [ErrorCode; 2] = [ErrorCode::Conflict, ErrorCode::InvalidArgument];

/// The results that the replicas got.
#[derive(Default)]
pub(crate) struct History {
    items: Completions,
    runs: Completions,
    /// Each replica's configuration snapshots, in order of arrival.
    snapshots: [Vec<config::Snapshot>; REPLICAS],
    /// The number of successes of each operation.
    successes: BTreeMap<&'static str, u64>,
    /// The latest message of each error code.
    errors: BTreeMap<&'static str, String>,
}

impl History {
    /// `events`: the store's whole history.
    pub(crate) fn check(&self, events: &[Event]) -> Result<()> {
        println!(
            "recipes: {:?}, despite {:?}",
            self.successes,
            self.errors.keys()
        );
        for code in UNEXPECTED {
            let message = self.errors.get(code.name());
            ensure!(message.is_none(), "a recipe failed with {message:?}");
        }
        self.items.check().context("queue")?;
        self.runs.check().context("run once")?;
        permits::check(events)?;
        for snapshots in &self.snapshots {
            config::check(snapshots, events)?;
        }
        Ok(())
    }
}

/// The running replicas.
pub(crate) struct Recipes {
    history: Arc<Mutex<History>>,
    stop: watch::Sender<()>,
    workers: JoinSet<()>,
    /// One for each replica, which keeps its client open until the queue is drained.
    consumers: Vec<(Worker, Queue)>,
}

impl Recipes {
    pub(crate) fn start(cluster: &Cluster, user: &Credentials, seed: u64) -> Result<Self> {
        let history = Arc::<Mutex<History>>::default();
        let stop = watch::Sender::new(());
        let (mut workers, mut consumers) = (JoinSet::new(), Vec::new());
        let mut random = fastrand::Rng::with_seed(seed);
        let mut addresses: Vec<_> = cluster
            .members()
            .iter()
            .map(|member| member.address())
            .collect();
        // The lowest bit selects lease reads.
        let has_priorities = seed & 2 != 0;
        for replica in 0..REPLICAS {
            addresses.rotate_left(1);
            let client = user.client(&addresses.join(","));
            let client = client.request_timeout(REQUEST_TIMEOUT).build()?;
            let mut worker = || Worker {
                client: client.clone(),
                random: random.fork(),
                history: Arc::clone(&history),
                stop: stop.subscribe(),
            };
            let queue = queue::handle(&client);
            workers.spawn(queue::produce(worker(), queue.clone(), has_priorities));
            workers.spawn(queue::consume(worker(), queue.clone()));
            workers.spawn(permits::hold(worker(), &[Kind::Permit]));
            workers.spawn(permits::hold(worker(), &[Kind::Read, Kind::Write]));
            workers.spawn(once::run(worker()));
            workers.spawn(config::read(worker(), replica));
            if replica == 0 {
                workers.spawn(config::write(worker()));
            }
            consumers.push((worker(), queue));
        }
        Ok(Self {
            history,
            stop,
            workers,
            consumers,
        })
    }

    /// Waits until every operation has succeeded after this call, then stops the replicas and drains the queue.
    pub(crate) async fn finish(mut self) -> Result<History> {
        let start = Instant::now();
        if let Err(error) = self.wind_down().await {
            let keys = RangeOptions::prefix("recipes/").keys_only();
            let keys = self.consumers[0].0.client.range(keys).await.map(|found| {
                let keys = found.kvs.iter().map(|kv| {
                    let key = String::from_utf8_lossy(&kv.key);
                    format!(
                        "{key} of revision {}, lease {:x}",
                        kv.mod_revision, kv.lease
                    )
                });
                keys.filter(|key| !key.contains("/markers/") && !key.contains("/done/"))
                    .collect::<Vec<_>>()
            });
            let history = self.history.lock();
            let (pending, errors) = (history.items.pending(), &history.errors);
            return Err(error.context(format!(
                "{pending} items are pending; errors: {errors:#?}; keys: {keys:#?}"
            )));
        }
        println!(
            "the recipes finished {:.1?} after the faults",
            start.elapsed()
        );
        Ok(std::mem::take(&mut *self.history.lock()))
    }

    async fn wind_down(&mut self) -> Result<()> {
        let before = self.history.lock().successes.clone();
        let stalled = || -> Vec<_> {
            let now = &self.history.lock().successes;
            let operations = OPERATIONS.into_iter();
            operations
                .filter(|operation| now.get(operation) == before.get(operation))
                .collect()
        };
        let progress = async {
            while !stalled().is_empty() {
                sleep(Duration::from_millis(20)).await;
            }
        };
        let progress = timeout(PATIENCE, progress).await;
        progress.with_context(|| format!("{:?} do not succeed after the faults", stalled()))?;
        self.stop.send_replace(());
        let stopping = std::mem::take(&mut self.workers).join_all();
        timeout(PATIENCE, stopping)
            .await
            .context("a replica does not stop")?;
        let consumers = self.consumers.iter_mut();
        let draining =
            futures::future::join_all(consumers.map(|(worker, queue)| queue::drain(worker, queue)));
        timeout(PATIENCE, draining)
            .await
            .context("the queue does not drain")?;
        Ok(())
    }
}

/// A store's history for the checkers' tests: for each revision from 1, its puts and deletions (`None`).
fn events(revisions: &[&[(&str, Option<&str>)]]) -> Vec<Event> {
    use quorate_proto::mvccpb::KeyValue;
    use quorate_proto::mvccpb::event::EventType;

    let mut events = Vec::new();
    for (mod_revision, changes) in (1..).zip(revisions) {
        events.extend(changes.iter().map(|(key, value)| Event {
            r#type: value.map_or(EventType::Delete, |_| EventType::Put).into(),
            kv: Some(KeyValue {
                key: key.to_string().into(),
                value: value.unwrap_or_default().to_owned().into(),
                mod_revision,
                ..KeyValue::default()
            }),
            prev_kv: None,
        }));
    }
    events
}

#[track_caller]
fn assert_violation(checked: Result<()>, text: &str) {
    let message = checked.expect_err(text).to_string();
    assert!(message.contains(text), "{message}");
}
