//! Canary rollouts, without I/O or clocks.
//!
//! - `judge`: the sequential test that compares a canary with the other targets of its route;
//! - `steps`: what the server does with a rollout after each look at its traffic; `actions`: what operators do;
//! - `split`: the weights that a rollout lays over a policy; `json`: a rollout for HTTP and the command line.

mod actions;
mod json;
mod judge;
mod split;
mod steps;
#[cfg(test)]
mod tests;

pub use self::actions::{act, start};
pub use self::json::{RolloutDocument, state_name, to_json};
pub use self::judge::{CallerCalls, ROLLBACK_SCORE};
pub use self::split::{overlay, split_of};
pub use self::steps::{Canary, Observation, Outcome, is_active, look, release};
