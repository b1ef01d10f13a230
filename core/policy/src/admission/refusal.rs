//! Refused calls: the error for the caller, and bounded counts for traffic reports.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_types::{Error, ErrorCode};

/// Callers counted by name between two reports.
const MAX_CALLERS: usize = 256;
/// Stands for the callers beyond that.
const OTHER_CALLERS: &str = "*";

/// The reason why a call is not admitted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The caller lists deny it.
    #[error(
        "the service's policy does not allow calls from {}",
        .caller.as_deref().unwrap_or("an unnamed caller")
    )]
    Denied {
        /// `None` if it is unnamed.
        caller: Option<String>,
    },
    /// The policy admits only callers that a certificate names.
    #[error("the service's policy requires a verified client certificate that names the caller")]
    Unverified,
    /// A limit is reached.
    #[error(
        "limit {limit} of the service's policy is reached; retry after {} ms",
        .retry_after.as_nanos().div_ceil(1_000_000)
    )]
    Limited {
        /// The limit's name.
        limit: Arc<str>,
        /// The earliest time at which a retry is likely to be admitted.
        retry_after: Duration,
        /// Whether the limit concerns one caller or key; see [`Limit::is_per_caller`](crate::Limit::is_per_caller).
        is_per_caller: bool,
    },
}

impl Refusal {
    /// `permission_denied` or `resource_exhausted`.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Denied { .. } | Self::Unverified => ErrorCode::PermissionDenied,
            Self::Limited { .. } => ErrorCode::ResourceExhausted,
        }
    }

    /// The value of [`REFUSED_HEADER`](crate::REFUSED_HEADER); `None` if the instance is overloaded.
    #[must_use]
    pub fn refused(&self) -> Option<&'static str> {
        match self {
            Self::Denied { .. } | Self::Unverified => Some("denied"),
            Self::Limited { is_per_caller, .. } => is_per_caller.then_some("limited"),
        }
    }

    /// The time to wait after a refusal by a limit.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Denied { .. } | Self::Unverified => None,
            Self::Limited { retry_after, .. } => Some(*retry_after),
        }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::new(refusal.code(), refusal.to_string())
    }
}

/// The rule that a [`RefusalCount`] is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RefusalReason {
    /// The caller lists denied the calls.
    Denied,
    /// The caller lists would have denied the calls, but are in audit mode.
    Audited,
    /// The limit with this name refused the calls.
    Limited(Arc<str>),
}

/// The number of one caller's calls that one rule refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusalCount {
    /// Empty for unnamed callers, and `*` for all beyond the first 256.
    pub caller: String,
    /// The rule.
    pub reason: RefusalReason,
    /// At least 1.
    pub count: u64,
}

#[derive(Debug, Default)]
pub(super) struct Tally(BTreeMap<String, BTreeMap<RefusalReason, u64>>);

impl Tally {
    pub(super) fn count(&mut self, caller: Option<&str>, reason: RefusalReason) {
        let mut caller = caller.unwrap_or_default();
        if self.0.len() >= MAX_CALLERS && !self.0.contains_key(caller) {
            caller = OTHER_CALLERS;
        }
        let reasons = match self.0.get_mut(caller) {
            Some(reasons) => reasons,
            None => self.0.entry(caller.to_owned()).or_default(),
        };
        *reasons.entry(reason).or_default() += 1;
    }

    pub(super) fn into_counts(self) -> Vec<RefusalCount> {
        let counts = self.0.into_iter().flat_map(|(caller, reasons)| {
            reasons
                .into_iter()
                .map(move |(reason, count)| RefusalCount {
                    caller: caller.clone(),
                    reason,
                    count,
                })
        });
        counts.collect()
    }
}
