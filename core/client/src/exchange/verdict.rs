//! The end of an attempt, and what it is evidence of.

use quorate_balance::Outcome;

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
        self.is_marked && matches!(self.status, None | Some(7 | 8 | 403 | 429))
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
