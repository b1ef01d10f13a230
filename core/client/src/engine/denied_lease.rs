//! Finds the lease whose renewal the server denies.
//!
//! A denial ends the stream that renews all leases, and does not name the lease. The leases that were awaiting a response
//! become suspects, and are renewed one at a time until each has been accepted or denied by itself.

use std::collections::{HashSet, VecDeque};

#[derive(Debug, Default)]
pub(crate) struct DenialSearch {
    suspects: HashSet<i64>,
    /// The only renewal on the stream, while there are suspects.
    in_flight: Option<i64>,
    held_back: VecDeque<i64>,
}

impl DenialSearch {
    /// Whether a renewal may be sent now. If not, [`next`](Self::next) returns it later.
    pub(crate) fn admits(&mut self, id: i64) -> bool {
        if self.suspects.is_empty() {
            return true;
        }
        self.held_back.push_back(id);
        false
    }

    /// A renewal that was held back, and may be sent now.
    pub(crate) fn next(&mut self) -> Option<i64> {
        if self.in_flight.is_some() {
            return None;
        }
        let id = self.held_back.pop_front()?;
        self.in_flight = (!self.suspects.is_empty()).then_some(id);
        Some(id)
    }

    pub(crate) fn accepted(&mut self, id: i64) {
        self.suspects.remove(&id);
        self.in_flight.take_if(|sent| *sent == id);
    }

    /// The stream ended with a denial while these leases awaited a response. Returns the denied one, once it is known.
    pub(crate) fn denied(&mut self, awaiting: impl Iterator<Item = i64>) -> Option<i64> {
        let denied = self.in_flight.take();
        match denied {
            Some(id) => drop(self.suspects.remove(&id)),
            None => self.suspects.extend(awaiting),
        }
        denied
    }

    /// There is a new stream, on which all renewals start again. `exists` tells the leases that are still held.
    pub(crate) fn connected(&mut self, exists: impl Fn(i64) -> bool) {
        self.suspects.retain(|&id| exists(id));
        self.in_flight = None;
        self.held_back.clear();
    }

    pub(crate) fn forget(&mut self, id: i64) {
        self.suspects.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_denied_lease_is_given_up() {
        let mut search = DenialSearch::default();
        assert!((1..=3).all(|id| search.admits(id)));
        assert_eq!(search.denied(1..=3), None);

        search.connected(|_| true);
        assert!((1..=3).all(|id| !search.admits(id)));
        assert_eq!((search.next(), search.next()), (Some(1), None));
        search.accepted(1);
        assert_eq!(search.next(), Some(2));
        assert_eq!(search.denied(2..=3), Some(2));

        search.connected(|id| id != 2);
        assert!(!search.admits(3));
        assert_eq!(search.next(), Some(3));
        search.accepted(3);
        assert!(search.admits(1) && search.admits(3));
    }
}
