//! The routing result of a pick: its route, subset, lane, call rules and fallback.

use std::fmt;
use std::sync::Arc;

use super::CallRules;

/// The route, subset and lane of a pick, and the policy's rules for the call. Shared by all picks that go the same way.
#[derive(Debug, PartialEq)]
pub struct RouteFacts {
    pub(super) route: Option<Arc<str>>,
    pub(super) subset: Option<Arc<str>>,
    pub(super) lane: Option<Arc<str>>,
    pub(super) rules: CallRules,
}

impl RouteFacts {
    /// The route that matched; `None` if none did.
    #[must_use]
    pub fn route(&self) -> Option<&str> {
        self.route.as_deref()
    }

    /// The subset that got the call; `None` for a lane, and for a route without targets.
    #[must_use]
    pub fn subset(&self) -> Option<&str> {
        self.subset.as_deref()
    }

    /// The lane that got the call; `None` if it went to instances outside all lanes.
    #[must_use]
    pub fn lane(&self) -> Option<&str> {
        self.lane.as_deref()
    }

    /// The timeouts and retries of the call.
    #[must_use]
    pub fn rules(&self) -> CallRules {
        self.rules
    }
}

/// Why a call left its target. If several apply, the one named last below.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Fallback {
    /// The preferred zone has too few available instances.
    Zone = 1,
    /// The call's lane has no available instance, so it went to instances outside all lanes.
    EmptyLane,
    /// The subset that the split chose has no available instance, so it went to another target.
    EmptySubset,
    /// No target has an available instance, so it went to the route's `else`.
    Else,
}

impl Fallback {
    /// A stable name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Zone => "zone",
            Self::EmptyLane => "empty_lane",
            Self::EmptySubset => "empty_subset",
            Self::Else => "else",
        }
    }

    /// A stable number, from 1.
    #[must_use]
    pub const fn number(self) -> u8 {
        self as u8
    }
}

impl fmt::Display for Fallback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
