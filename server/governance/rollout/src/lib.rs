//! Canary rollouts, without I/O or clocks.
//!
//! - `evidence`, `outages`: the calls that count; `judge`: the sequential test that compares a canary with the
//!   other targets of its route;
//! - `verdict`: what may be concluded; `targets`: each side's instances; `stopwatch`: the times of a step;
//! - `steps`: what the server does with a rollout after each look at its traffic; `actions`: what operators do;
//! - `releases`: the same judge and steps for a version of a configuration document;
//! - `split`: the weights that a rollout lays over a policy; `json`: a rollout for HTTP and the command line.

mod actions;
mod evidence;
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
pub use self::json::{RolloutDocument, action_name, state_name, to_json};
pub use self::judge::ROLLBACK_SCORE;
pub use self::split::{overlay, split_of};
pub use self::steps::{Observation, Outcome, is_active, look, release};
pub use self::stopwatch::{Elapsed, Stopwatches};
pub use self::targets::{Side, Targets};
pub use self::verdict::{bound_name, percentage};
