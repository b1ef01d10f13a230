//! The states of a hold: a lock, permit, leadership, claim, run or participation. This is the rule in every language.
//!
//! A guard is *scoped* if the SDK sees its work end, as with a block or the function of a `run`. Any other is *bare*.
//!
//! | State | `Lost` | `Closed` | `Stopped` | `Abandoned` | `WorkEnded` |
//! |---|---|---|---|---|---|
//! | `Held`, scoped | `Draining` | `Draining` | `Draining` | `Expiring` | `Ended` |
//! | `Held`, bare | `Expiring` | `Expiring` | `Draining` | `Expiring` | `Ended` |
//! | `Draining`, scoped | | | | `Expiring` | `Ended` |
//! | `Draining`, bare | | `Expiring` | | `Expiring` | `Ended` |
//! | `Expiring` | | | | | `Ended` |
//!
//! Every event but `WorkEnded` signals the loss. The first cause stays, also in `Ended`.

/// The reason for a loss, as its error states it.
pub(crate) type Cause = &'static str;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Held,
    /// The work may still run, so the lease is renewed whenever a server has it.
    Draining(Cause),
    /// The work may still run, but the lease is left to expire.
    Expiring(Cause),
    /// The lease may be revoked, or serve another claim.
    Ended(Option<Cause>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// The lease was not renewed in time, or a server no longer has it or the key.
    Lost,
    /// The client was closed, while the work may go on.
    Closed,
    /// The work is asked to stop.
    Stopped(Cause),
    /// The work has exceeded a limit, or nothing will report its end.
    Abandoned(Cause),
    /// The program releases or completes the guard, or can run no more of the work.
    WorkEnded,
}

pub(crate) const LOST: Cause = "its lease ended, its key was deleted or its permission was revoked";
pub(crate) const CLOSED: Cause = "its client was closed";
pub(crate) const OVERDUE: Cause = "its longest hold has passed";
/// Only work that has outlived its block or job sees this loss.
pub(crate) const BLOCK_ENDED: Cause = "its block has ended";

impl State {
    /// `None` unless a loss was signalled.
    pub(crate) fn loss(self) -> Option<Cause> {
        match self {
            Self::Held => None,
            Self::Draining(cause) | Self::Expiring(cause) => Some(cause),
            Self::Ended(cause) => cause,
        }
    }

    pub(crate) fn has_ended(self) -> bool {
        matches!(self, Self::Ended(_))
    }

    pub(crate) fn after(self, event: Event, is_scoped: bool) -> Self {
        let (cause, drains) = match (self, event) {
            (_, Event::WorkEnded) => return Self::Ended(self.loss()),
            (Self::Ended(_) | Self::Expiring(_), _) | (Self::Draining(_), Event::Lost) => {
                return self;
            }
            (_, Event::Lost) => (LOST, is_scoped),
            (_, Event::Closed) => (CLOSED, is_scoped),
            (_, Event::Stopped(cause)) => (cause, true),
            (_, Event::Abandoned(cause)) => (cause, false),
        };
        let state = if drains {
            Self::Draining
        } else {
            Self::Expiring
        };
        state(self.loss().unwrap_or(cause))
    }
}

#[cfg(test)]
#[path = "hold_tests.rs"]
mod tests;
