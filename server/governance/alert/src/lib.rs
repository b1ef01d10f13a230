//! Alerts, without I/O or clocks.
//!
//! - `rules`: the conditions; `problems`: why a service cannot take calls; `tracker`: when an alert fires or resolves;
//! - `servers`: the conditions on the servers' own resources; `backups`: those on scheduled backups;
//! - `outlook`: those on credentials that expire, and on restarts;
//! - `silence`: which alerts a silence covers, and when it ends; `stopwatch`: durations on a monotonic clock;
//! - `delivery`: which receiver is owed which alert; `payload`: the JSON of webhooks, Alertmanager and the HTTP API.

mod backups;
mod delivery;
pub mod outlook;
mod payload;
mod problems;
mod rules;
mod servers;
pub mod silence;
mod stopwatch;
#[cfg(test)]
mod tests;
mod tracker;

pub use self::backups::Backups;
pub use self::delivery::{Notification, Outbox, Retention, mark_delivered};
pub use self::payload::{AlertDocument, SilenceDocument, Source, test_alert, to_json};
pub use self::problems::{Problem, problems};
pub use self::rules::{
    Condition, Finding, eviction_budget, instances, is_of_document, release, rollout, traffic,
};
pub use self::servers::{Servers, disk_problem};
pub use self::stopwatch::Now;
pub use self::tracker::{MAX_ALERTS, Tracker};
