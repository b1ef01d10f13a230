//! The fields of a policy that a kind of client cannot obey, for the census.

use quorate_policy::Policy;

/// Lists the fields that one kind of client ignores or only approximates.
#[derive(Debug)]
pub struct PolicyGaps {
    /// Lists the unsupported fields for a client that calls the service.
    pub caller: fn(&Policy) -> Vec<String>,
    /// Lists the unsupported fields for a client that provides the service.
    pub provider: fn(&Policy) -> Vec<String>,
}
