//! Picks as numbers, for hosts in which an object per pick would cost more than the pick itself.
//!
//! The host gets a ticket to report with, and the number of a choice, under which it caches its own
//! description of the instance and the routing. Neither type locks; the binding does if it must.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate::{Instance, Pick, RouteFacts};
use rustc_hash::FxHashMap;

/// With more open tickets than this, the value of the oldest is dropped.
pub const MAX_TICKETS: usize = 1 << 16;
/// With more choices than this, all are forgotten and get new numbers.
pub const MAX_CHOICES: usize = 1 << 14;

/// Most tickets are closed before this many more are issued, and so never enter the tree.
const RECENT: u64 = 64;

/// Values that the host refers to by number. A number is above 0 and is never reused.
#[derive(Debug)]
pub struct Tickets<T> {
    /// A ring with the values of the latest tickets.
    recent: [Option<T>; RECENT as usize],
    older: BTreeMap<u64, T>,
    open: usize,
    latest: u64,
}

impl<T> Default for Tickets<T> {
    fn default() -> Self {
        Self {
            recent: [const { None }; RECENT as usize],
            older: BTreeMap::new(),
            open: 0,
            latest: 0,
        }
    }
}

impl<T> Tickets<T> {
    /// Stores a value, and returns its ticket.
    #[inline]
    pub fn insert(&mut self, value: T) -> u64 {
        self.latest += 1;
        if let Some(displaced) = self.recent[(self.latest % RECENT) as usize].replace(value) {
            self.older.insert(self.latest - RECENT, displaced);
        }
        if self.open == MAX_TICKETS {
            self.older.pop_first();
        } else {
            self.open += 1;
        }
        self.latest
    }

    /// The value of an open ticket.
    #[must_use]
    pub fn get(&self, ticket: u64) -> Option<&T> {
        match self.slot(ticket) {
            Some(slot) => self.recent[slot].as_ref(),
            None => self.older.get(&ticket),
        }
    }

    /// The value of an open ticket, to be changed.
    pub fn get_mut(&mut self, ticket: u64) -> Option<&mut T> {
        match self.slot(ticket) {
            Some(slot) => self.recent[slot].as_mut(),
            None => self.older.get_mut(&ticket),
        }
    }

    /// Closes a ticket, and returns its value if it was open.
    #[inline]
    pub fn remove(&mut self, ticket: u64) -> Option<T> {
        let value = match self.slot(ticket) {
            Some(slot) => self.recent[slot].take(),
            None => self.older.remove(&ticket),
        };
        self.open -= usize::from(value.is_some());
        value
    }

    fn slot(&self, ticket: u64) -> Option<usize> {
        (self.latest.checked_sub(ticket)? < RECENT).then_some((ticket % RECENT) as usize)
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
    known: FxHashMap<Key, Known>,
    latest: u64,
}

/// The addresses of the instance and the routing, then fallback, state and reason.
type Key = (usize, usize, u8, u8, u8);

#[derive(Debug)]
struct Known {
    number: u64,
    /// Keeps the addresses in the key from being reused.
    _referents: (Arc<Instance>, Option<Arc<RouteFacts>>),
}

#[inline]
fn key(pick: &Pick) -> Key {
    let fallback = pick.fallback().map_or(0, |fallback| fallback.number());
    (
        Arc::as_ptr(pick.instance()).addr(),
        pick.facts().map_or(0, |facts| Arc::as_ptr(facts).addr()),
        fallback,
        pick.state() as u8,
        pick.why() as u8,
    )
}

impl Choices {
    /// The number of this pick's choice, if it has one yet. Threads can share this call.
    #[inline]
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
    fn a_ticket_has_its_own_value_at_every_age() {
        let mut tickets = Tickets::default();
        let issued = 1..=3 * RECENT;
        for value in issued.clone() {
            assert_eq!(tickets.insert(value), value);
        }
        for ticket in 0..=5 * RECENT {
            let expected = issued.contains(&ticket).then_some(ticket);
            assert_eq!(tickets.get(ticket).copied(), expected);
            assert_eq!(tickets.remove(ticket), expected);
            assert_eq!(tickets.remove(ticket), None);
        }
    }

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
