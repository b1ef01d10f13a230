//! A service's side of hedged requests: its latencies and credit, and what the end of an attempt adds to them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use antidote::{Mutex, MutexGuard};
use quorate_balance::{CallKind, Hedges, Outcome};

use super::ServiceHandle;
use crate::notice::notice;

#[derive(Default)]
pub(crate) struct Hedging {
    hedges: Mutex<Hedges>,
    has_warned: AtomicBool,
}

/// An attempt of a request that may be hedged.
pub(crate) struct Entrant {
    pub(crate) kind: CallKind,
    /// From the copy on: how long after the request the attempt began.
    pub(crate) handicap: Option<Duration>,
}

impl Hedging {
    /// Notes the end of an attempt. Returns its latency for the balancer, which is 0 for a copy that lost.
    #[cold]
    pub(super) fn end(&self, entrant: &Entrant, outcome: Outcome, latency: Duration) -> Duration {
        if outcome == Outcome::Ok {
            let handicap = entrant.handicap.unwrap_or_default();
            self.hedges.lock().record(entrant.kind, latency, handicap);
        }
        let has_lost = outcome == Outcome::Cancelled && entrant.handicap.is_some();
        if has_lost { Duration::ZERO } else { latency }
    }
}

impl ServiceHandle {
    pub(crate) fn hedges(&self) -> MutexGuard<'_, Hedges> {
        self.service.hedging.hedges.lock()
    }

    /// Warns once for each service.
    pub(crate) fn warn_of_no_hedging(&self) {
        if !(self.service.hedging.has_warned).swap(true, Ordering::Relaxed) {
            notice!(
                "the policy of service {} sets call.hedge, but this adapter cannot hedge; \
                 set call.try_timeout to retry its late calls",
                self.key()
            );
        }
    }
}
