//! The result of an attempt, and whether it counts against the instance or is a rejection of this caller.

use quorate_balance::Outcome;

/// The value of [`REFUSED_HEADER`](crate::REFUSED_HEADER) for this HTTP status or gRPC code; `None` unless it is that
/// of a rejection.
///
/// A middleware adds it to a handler's response that has none, if a call in the request's context ended in a refusal.
/// Otherwise a handler that passes the status on would look overloaded.
#[must_use]
pub fn refusal_mark(status: u16) -> Option<&'static str> {
    match status {
        403 | 7 => Some("denied"),
        429 | 8 => Some("limited"),
        _ => None,
    }
}

/// How an attempt ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// From [`Outcome::of_http`] or [`Outcome::of_grpc`], or the reason why there was no response.
    pub outcome: Outcome,
    /// The response's HTTP status or gRPC code.
    pub status: Option<u16>,
    /// Whether the response has the header or trailer [`REFUSED_HEADER`](crate::REFUSED_HEADER).
    pub is_marked: bool,
}

impl Verdict {
    /// A refusal that the program has recognized itself.
    pub const REFUSED: Self = Self {
        outcome: Outcome::Cancelled,
        status: None,
        is_marked: true,
    };

    /// Whether the provider rejected this caller or key, which says nothing about the instance. The mark counts only
    /// with the status of a rejection, so that a proxy which copies it onto its own failure does not hide that.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        self.is_marked
            && self
                .status
                .is_none_or(|status| refusal_mark(status).is_some())
    }

    /// Whether this response ends a hedged request while its other attempt is running.
    #[must_use]
    pub fn is_good(&self) -> bool {
        self.outcome == Outcome::Ok && !self.is_marked
    }

    pub(super) fn is_http_response(&self) -> bool {
        self.status.is_some_and(|status| status >= 100)
    }
}

impl From<Outcome> for Verdict {
    fn from(outcome: Outcome) -> Self {
        Self {
            outcome,
            status: None,
            is_marked: false,
        }
    }
}
