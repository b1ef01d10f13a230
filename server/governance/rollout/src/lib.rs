//! Canary rollouts, without I/O or clocks.
//!
//! - `evidence`, `outages`: the calls that count; `judge`: the sequential test that compares a canary with the
//!   other targets of its route;
//! - `incidents`: the test for crashes and failed health checks; `instances`: those of a rollout;
//! - `verdict`: what may be concluded; `checks`: by each kind of evidence; `targets`: each side's instances; `stopwatch`: the times of a step;
//! - `steps`: the decision after each evaluation of a rollout's traffic; `actions`: operator actions;
//! - `releases`: the same judge and steps for a version of a configuration document;
//! - `split`: the weights that a rollout lays over a policy; `json`: a rollout for HTTP and the command line.

mod actions;
mod checks;
mod evidence;
mod incidents;
mod instances;
mod json;
mod judge;
mod outages;
mod rejections;
pub mod releases;
mod split;
mod steps;
mod stopwatch;
mod targets;
#[cfg(test)]
mod tests;
mod verdict;

pub use self::actions::{act, start};
pub use self::checks::check_state_name;
pub use self::instances::{History, Sighting};
pub use self::json::{RolloutDocument, action_name, state_name, to_json};
pub use self::judge::ROLLBACK_SCORE;
pub use self::split::{overlay, split_of};
pub use self::steps::{Observation, Outcome, is_active, look, release};
pub use self::stopwatch::{Elapsed, Stopwatches};
pub use self::targets::{Side, Targets};
pub use self::verdict::{bound_name, percentage};
