//! How far the destination is behind the source, as a line of progress and as metrics.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use quorate_proto::v1::MirrorReport;
use quorate_server_base::failure::Failure;
use quorate_server_base::readable::duration;
use tokio::time::Instant;

use crate::metrics_server;

/// Maximum number of samples. Beyond it, the lag of a destination that is far behind is overestimated until it has
/// caught up.
const MAX_SAMPLES: usize = 4096;

pub(super) struct Lag {
    started: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    source_revision: i64,
    /// The source's revision that the destination has completely.
    position: Option<i64>,
    /// The source's revisions that the destination lacks, each with a time at which the source had no newer one.
    samples: VecDeque<(Instant, i64)>,
    /// The destination has everything that the source had then.
    synced: Option<Instant>,
    /// The mirror's current activity, unless it is following the source.
    activity: Option<String>,
    writes: u64,
}

impl State {
    fn settle(&mut self) {
        while let Some(&(at, revision)) = self.samples.front()
            && Some(revision) <= self.position
        {
            self.synced = Some(at);
            self.samples.pop_front();
        }
    }

    fn revisions(&self) -> i64 {
        (self.source_revision - self.position.unwrap_or(0)).max(0)
    }
}

impl Default for Lag {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            state: Mutex::default(),
        }
    }
}

impl Lag {
    /// Records the result of a linearizable read of the source that began at `asked`.
    pub(super) fn observe(&self, asked: Instant, revision: i64) {
        let mut state = self.state.lock();
        state.source_revision = state.source_revision.max(revision);
        state.samples.truncate(MAX_SAMPLES - 1);
        state.samples.push_back((asked, revision));
        state.settle();
    }

    /// The destination equals the source at this revision.
    pub(super) fn reach(&self, position: i64) {
        let mut state = self.state.lock();
        state.source_revision = state.source_revision.max(position);
        (state.position, state.activity) = (Some(position), None);
        state.settle();
    }

    pub(super) fn set_activity(&self, activity: Option<String>) {
        self.state.lock().activity = activity;
    }

    pub(super) fn count_write(&self) {
        self.state.lock().writes += 1;
    }

    /// How often this process has written keys.
    pub(super) fn writes(&self) -> u64 {
        self.state.lock().writes
    }

    pub(super) fn position(&self) -> Option<i64> {
        self.state.lock().position
    }

    pub(super) fn source_revision(&self) -> i64 {
        self.state.lock().source_revision
    }

    pub(super) fn report(&self) -> MirrorReport {
        let state = self.state.lock();
        MirrorReport {
            source_revision: state.source_revision,
            lag_ms: state.synced.map(|at| at.elapsed().as_millis() as u64),
        }
    }

    fn time(&self, state: &State) -> Duration {
        state.synced.unwrap_or(self.started).elapsed()
    }

    pub(super) fn describe(&self) -> String {
        let state = self.state.lock();
        match (&state.activity, state.position, state.revisions()) {
            (Some(activity), ..) => activity.clone(),
            (None, None, _) => "connecting".to_owned(),
            (None, Some(position), 0) => format!("following at revision {position}, caught up"),
            (None, Some(position), behind) => format!(
                "following at revision {position}, {behind} revisions and {} behind",
                duration(self.time(&state))
            ),
        }
    }

    /// Serves `/metrics` for as long as the process runs.
    pub(super) async fn serve(self: &Arc<Self>, address: &str) -> Result<(), Failure> {
        let lag = Arc::clone(self);
        metrics_server::serve(address, axum::Router::new(), move || lag.metrics()).await
    }

    fn metrics(&self) -> Registry {
        let state = self.state.lock();
        let mut registry = Registry::with_prefix("quorate_mirror");
        for (name, help, value) in [
            (
                "lag_seconds",
                "Age of the newest state of the source that the destination has completely",
                self.time(&state).as_secs_f64(),
            ),
            (
                "lag_revisions",
                "Revisions by which the source is ahead",
                state.revisions() as f64,
            ),
            (
                "revision",
                "The source's revision that the destination has completely",
                state.position.unwrap_or(0) as f64,
            ),
        ] {
            registry.register(name, help, ConstGauge::new(value));
        }
        registry
    }
}
