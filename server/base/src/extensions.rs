//! The functions that front ends add to a member, which otherwise knows none of their protocols.

use std::time::{Duration, Instant};

use quorate_policy::Policy;
use quorate_proto::v1;
use quorate_types::{Instance, ServiceKey};

/// Returns the steps that end the explanation of a service's policy.
pub type Explain = fn(&ServiceKey, &Policy, &[Instance]) -> Vec<v1::PolicyStep>;

/// The functions of all front ends. They apply on every member, even where a front end has no port.
#[derive(Clone, Debug, Default)]
pub struct Extensions {
    /// Each returns `None` for a persistent instance that its front end has not defined.
    pub upkeep: Vec<fn(&v1::PersistentInstance) -> Option<Upkeep>>,
    pub explain: Vec<Explain>,
}

/// How the leader of its slot treats a persistent instance. The default is for one that an operator has defined.
#[derive(Default)]
pub struct Upkeep {
    /// Heartbeats keep the instance alive, so the leader does nothing.
    pub has_heartbeats: bool,
    /// Decides on the instance's status, in place of the definition's probe.
    pub monitor: Option<Box<dyn Monitor>>,
    /// A metadata key. While the live instance has the definition's revision under it, the leader does not register it.
    pub replaced_key: Option<&'static str>,
}

/// Derives a live instance from the results of several checks. It does no I/O.
pub trait Monitor: Send {
    /// The probes to run, each with its `host:port`.
    fn probes(&self) -> Vec<(String, v1::CheckProbe)>;

    /// The request for one of those probes, if an edge node runs it.
    fn agent_probe(&self, probe: usize) -> Option<v1::AgentProbe>;

    /// Counts a result of one of those probes. Returns whether to [`review`](Self::review) at once.
    fn record(&mut self, probe: usize, outcome: Outcome) -> bool;

    /// Returns the instance to register, if any, and the time until the next review.
    fn review(
        &mut self,
        live: Option<&v1::Instance>,
        now: Instant,
    ) -> (Option<v1::Instance>, Duration);
}

/// The result of one probe. A text is the probe's output.
pub enum Outcome {
    Passed,
    Busy(String),
    Failed(String),
}
