//! The sync's current problems and counts, as log lines, probes and metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::routing::get;
use http::StatusCode;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use quorate_server_base::failure::{Failure, warn};
use tokio::time::Instant;

use crate::metrics_server;

#[derive(Default)]
pub(super) struct Health {
    pub(super) changes: Counter,
    pub(super) rejections: Counter,
    pub(super) lists: Counter,
    errors: Counter,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_leader: bool,
    /// The number of instances when the leader last had nothing left to write.
    instances: Option<usize>,
    /// The instances that this leader has removed.
    removed: usize,
    /// The start time and the last error of each failing subject.
    problems: BTreeMap<String, (Instant, String)>,
}

impl Health {
    pub(super) fn begin_term(&self) {
        self.state.lock().is_leader = true;
    }

    pub(super) fn end_term(&self) {
        *self.state.lock() = State::default();
    }

    /// Records that the leader has written everything.
    pub(super) fn caught_up(&self, instances: usize) {
        let mut state = self.state.lock();
        if state.instances.replace(instances).is_none() {
            let removed = state.removed;
            warn(format_args!(
                "caught up; registered instances: {instances}, removed: {removed}"
            ));
        }
    }

    pub(super) fn count_removal(&self) {
        self.state.lock().removed += 1;
    }

    /// Records an error, and logs it unless it repeats. Returns for how long the subject has been failing.
    pub(super) fn fail(&self, subject: &str, why: String) -> Duration {
        self.errors.inc();
        let mut state = self.state.lock();
        let problem = state.problems.entry(subject.to_owned());
        let (since, last) = problem.or_insert_with(|| (Instant::now(), String::new()));
        if *last != why {
            warn(format_args!("{subject}: {why}; retrying"));
            *last = why;
        }
        since.elapsed()
    }

    pub(super) fn recover(&self, subject: &str) {
        if self.state.lock().problems.remove(subject).is_some() {
            warn(format_args!("{subject}: recovered"));
        }
    }

    pub(super) async fn serve(self: &Arc<Self>, address: &str) -> Result<(), Failure> {
        let (probed, scraped) = (Arc::clone(self), Arc::clone(self));
        let readiness = move || async move {
            match probed.state.lock().unready() {
                Some(why) => (StatusCode::SERVICE_UNAVAILABLE, why),
                None => (StatusCode::OK, "ok\n".to_owned()),
            }
        };
        let routes = axum::Router::new()
            .route("/livez", get(async || "ok\n"))
            .route("/readyz", get(readiness));
        metrics_server::serve(address, routes, move || scraped.metrics()).await
    }

    fn metrics(&self) -> Registry {
        let state = self.state.lock();
        let is_synced = state.is_leader && state.unready().is_none();
        let mut registry = Registry::with_prefix("quorate_sync");
        for (name, help, value) in [
            ("leader", "Whether this copy leads", state.is_leader.into()),
            (
                "synced",
                "Whether this copy leads, has caught up, and reaches both sides",
                is_synced.into(),
            ),
            (
                "instances",
                "Registered instances when this leader last had nothing left to write",
                state.instances.unwrap_or(0) as i64,
            ),
        ] {
            registry.register(name, help, ConstGauge::<i64>::new(value));
        }
        for (name, help, counter) in [
            (
                "changes",
                "Instances added, updated or removed",
                &self.changes,
            ),
            (
                "rejected_changes",
                "Changes that the servers rejected",
                &self.rejections,
            ),
            ("lists", "Whole lists read from Kubernetes", &self.lists),
            ("errors", "Failed requests that were retried", &self.errors),
        ] {
            registry.register(name, help, counter.clone());
        }
        registry
    }
}

impl State {
    /// The endpoint has no authentication, so it names only the subjects. The log has their errors.
    fn unready(&self) -> Option<String> {
        let failing = self.problems.keys().map(|one| format!("failing: {one}\n"));
        let is_behind = self.is_leader && self.instances.is_none();
        let behind = is_behind.then(|| "catching up\n".to_owned());
        failing.chain(behind).reduce(|all, line| all + &line)
    }
}
