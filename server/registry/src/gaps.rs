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

static LEVEL_0: PolicyGaps = PolicyGaps {
    caller: |policy| policy.ignored_by_caller(0),
    provider: |policy| policy.ignored_by_provider(0),
};

static LEVEL_1: PolicyGaps = PolicyGaps {
    caller: |policy| policy.ignored_by_caller(1),
    provider: |policy| policy.ignored_by_provider(1),
};

impl PolicyGaps {
    /// The gaps of an SDK with this `policy_level`; `None` if it supports every field.
    pub(crate) fn of_sdk(level: u32) -> Option<&'static Self> {
        let older: [_; quorate_policy::LEVEL as usize] = [&LEVEL_0, &LEVEL_1];
        older.get(level as usize).copied()
    }
}
