//! The functions that front ends add to a member, which otherwise knows none of their protocols.

use quorate_policy::Policy;
use quorate_proto::v1;
use quorate_types::{Instance, ServiceKey};

/// Returns the steps that end the explanation of a service's policy.
pub type Explain = fn(&ServiceKey, &Policy, &[Instance]) -> Vec<v1::PolicyStep>;

/// The functions of all front ends. They apply on every member, even where a front end has no port.
#[derive(Clone, Debug, Default)]
pub struct Extensions {
    /// Each returns `None` for a persistent instance that its front end has not defined.
    pub upkeep: Vec<fn(&v1::Instance) -> Option<Upkeep>>,
    pub explain: Vec<Explain>,
}

/// How the leader of its slot treats a persistent instance. The default is for one that an operator has defined.
#[derive(Debug, Default)]
pub struct Upkeep {
    /// Heartbeats keep the instance alive, so the leader does nothing.
    pub has_heartbeats: bool,
    /// The `host:port` to probe in place of the instance's address.
    pub probe_target: Option<String>,
    pub is_probe_paused: bool,
    /// A metadata key. While the live instance has the definition's revision under it, the leader does not register it.
    pub replaced_key: Option<&'static str>,
}
