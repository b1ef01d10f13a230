//! Picks as numbers, for hosts in which an object per pick would cost more than the pick itself.
//!
//! The host gets a ticket to report with, and the number of a choice, under which it caches its own
//! description of the instance and the routing. Neither type locks; the binding does if it must.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use quorate::{Instance, Pick, RouteFacts};

/// With more open tickets than this, the value of the oldest is dropped.
pub const MAX_TICKETS: usize = 1 << 16;
/// With more choices than this, all are forgotten and get new numbers.
pub const MAX_CHOICES: usize = 1 << 14;

/// Values that the host refers to by number. A number is above 0 and is never reused.
#[derive(Debug)]
pub struct Tickets<T> {
    open: BTreeMap<u64, T>,
    latest: u64,
}

impl<T> Default for Tickets<T> {
    fn default() -> Self {
        Self {
            open: BTreeMap::new(),
            latest: 0,
        }
    }
}

impl<T> Tickets<T> {
    /// Stores a value, and returns its ticket.
    pub fn insert(&mut self, value: T) -> u64 {
        if self.open.len() == MAX_TICKETS {
            self.open.pop_first();
        }
        self.latest += 1;
        self.open.insert(self.latest, value);
        self.latest
    }

    /// The value of an open ticket.
    #[must_use]
    pub fn get(&self, ticket: u64) -> Option<&T> {
        self.open.get(&ticket)
    }

    /// Closes a ticket, and returns its value if it was open.
    pub fn remove(&mut self, ticket: u64) -> Option<T> {
        self.open.remove(&ticket)
    }

    /// The ticket that was issued last.
    #[must_use]
    pub fn latest(&self) -> u64 {
        self.latest
    }
}

/// Numbers for what picks chose: the instance, routing, fallback, cache state and reason together.
/// A number is above 0 and never stands for anything else.
#[derive(Debug, Default)]
pub struct Choices {
    known: HashMap<Key, Known>,
    latest: u64,
}

/// The addresses of the instance and the routing, then fallback, state and reason.
type Key = (usize, usize, [u8; 3]);

#[derive(Debug)]
struct Known {
    number: u64,
    /// Keeps the addresses in the key from being reused.
    _referents: (Arc<Instance>, Option<Arc<RouteFacts>>),
}

fn key(pick: &Pick) -> Key {
    let fallback = pick.fallback().map_or(0, |fallback| fallback.number());
    (
        Arc::as_ptr(pick.instance()).addr(),
        pick.facts().map_or(0, |facts| Arc::as_ptr(facts).addr()),
        [fallback, pick.state() as u8, pick.why() as u8],
    )
}

impl Choices {
    /// The number of this pick's choice, if it has one yet. Threads can share this call.
    #[must_use]
    pub fn get(&self, pick: &Pick) -> Option<u64> {
        Some(self.known.get(&key(pick))?.number)
    }

    /// The number of this pick's choice.
    pub fn number(&mut self, pick: &Pick) -> u64 {
        if let Some(number) = self.get(pick) {
            return number;
        }
        if self.known.len() == MAX_CHOICES {
            self.known.clear();
        }
        self.latest += 1;
        let known = Known {
            number: self.latest,
            _referents: (Arc::clone(pick.instance()), pick.facts().cloned()),
        };
        self.known.insert(key(pick), known);
        self.latest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_stays_open_until_too_many_others_are() {
        let mut tickets = Tickets::default();
        let first = tickets.insert("first");
        for _ in 0..=MAX_TICKETS {
            let short = tickets.insert("short");
            assert_eq!(tickets.remove(short), Some("short"));
            assert_eq!(tickets.remove(short), None);
        }
        for _ in 1..MAX_TICKETS {
            tickets.insert("forgotten");
        }
        assert_eq!(tickets.get(first), Some(&"first"));
        let last = tickets.insert("last");
        assert_eq!(tickets.get(first), None);
        assert_eq!(tickets.get(last), Some(&"last"));
    }
}
