//! The copy of a late request: whether it may have one, and when.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_balance::CallKind;
use quorate_policy::{Labels, READ_METHODS};

use super::{OwnedCall, json_rpc};
use crate::discovery::{Entrant, Pick, ServiceHandle};

/// With the value `true`, this label marks a call whose result is the same if it runs twice, even after later calls.
pub const SAFE_TO_RACE_LABEL: &str = "quorate.safe_to_race";

/// An adapter's offer to hedge a request; see [`Attempts::offer_hedge`](super::Attempts::offer_hedge).
#[derive(Clone, Copy, Debug)]
pub struct HedgeOffer {
    /// Whether the request may run twice.
    pub is_idempotent: bool,
    /// The adapter's own setting, which applies unless the policy sets `hedge`.
    pub by_default: bool,
}

/// Idempotence is not enough: the loser of a PUT can undo the next PUT, and the copy of a DELETE gets 404.
fn is_safe_to_race(call: &OwnedCall, offer: HedgeOffer) -> bool {
    let mark = call.labels.label(SAFE_TO_RACE_LABEL);
    mark.is_some_and(|mark| mark.eq_ignore_ascii_case("true"))
        || offer.is_idempotent && READ_METHODS.contains(&call.method.as_str())
}

/// The state of a request that may be hedged.
pub(super) struct Race {
    kind: CallKind,
    /// `None` while too few like calls are known.
    pub(super) delay: Option<Duration>,
    pub(super) has_copy: bool,
    /// The picks with their instances. One that has been reported or dropped no longer has an entrant.
    picks: Vec<(String, Weak<Entrant>)>,
}

impl Race {
    /// Begins at a request's first pick, if both the rules and the adapter allow a copy.
    pub(super) fn begin(
        service: &ServiceHandle,
        call: &OwnedCall,
        first: &Pick,
        offer: Option<HedgeOffer>,
    ) -> Option<Self> {
        let rules = first.rules();
        let Some(offer) = offer else {
            if rules.hedge() == Some(true) {
                service.warn_of_no_hedging();
            }
            return None;
        };
        if !rules.hedge().unwrap_or(offer.by_default) || !is_safe_to_race(call, offer) {
            return None;
        }
        let names = [
            first.route().unwrap_or_default(),
            &call.method,
            call.labels.label(json_rpc::LABEL).unwrap_or_default(),
        ];
        let kind = CallKind::new(&names, call.call().get_path().unwrap_or_default());
        Some(Self {
            kind,
            delay: service.hedges().begin(kind),
            has_copy: false,
            picks: Vec::new(),
        })
    }

    /// Adds the pick of an attempt that starts `elapsed` after the request.
    pub(super) fn enter(&mut self, pick: &mut Pick, elapsed: Duration) {
        let entrant = Arc::new(Entrant {
            kind: self.kind,
            handicap: self.has_copy.then_some(elapsed),
        });
        self.picks.retain(|(_, other)| other.strong_count() > 0);
        (self.picks).push((pick.id().to_owned(), Arc::downgrade(&entrant)));
        pick.entrant = Some(entrant);
    }

    /// The instances that are working on the request.
    pub(super) fn running(&self) -> impl Iterator<Item = &String> {
        let running = (self.picks.iter()).filter(|(_, entrant)| entrant.strong_count() > 0);
        running.map(|(id, _)| id)
    }
}
