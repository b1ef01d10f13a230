//! Alerts, without I/O or clocks.
//!
//! - `rules`: the conditions; `tracker`: when a condition makes an alert fire or resolve;
//! - `delivery`: which receiver is owed which alert; `payload`: the JSON of webhooks, Alertmanager and the HTTP API.

mod delivery;
mod payload;
mod rules;
#[cfg(test)]
mod tests;
mod tracker;

pub use self::delivery::{is_due, is_settled, mark_delivered};
pub use self::payload::{AlertDocument, Source, test_alert, to_json};
pub use self::rules::{Condition, Finding, eviction_budget, failed_rollout, instances, traffic};
pub use self::tracker::{MAX_ALERTS, Tracker};
