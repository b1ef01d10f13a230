//! What happened to a service lately, for people who ask why an instance is gone.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_proto::v1;
use quorate_types::{RemovalReason, origin};

/// Most events of one service; the oldest go first.
const MOST: usize = 32;

/// The newest events of a service.
#[derive(Default)]
pub(crate) struct Timeline {
    events: VecDeque<Event>,
}

/// Something that happened to an instance, or to all of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Event {
    /// Unix time.
    at: Duration,
    /// Empty: all.
    id: Box<str>,
    what: What,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum What {
    Registered,
    /// Another client registered the same id.
    Replaced,
    Removed(RemovalReason),
    /// Too many were silent at once: the others stay for now.
    Preserved,
    /// The warm-up is over: absence means something.
    Complete,
    /// The slot was handed over to this node.
    SlotTaken,
    /// An operator has decided something about it, or ended that.
    Overridden,
    Restored,
}

// === impl Timeline ===

impl Timeline {
    /// Notes an event; of all instances if `id` is empty.
    pub(crate) fn add(&mut self, at: Duration, id: &str, what: What) {
        if self.events.len() >= MOST {
            self.events.pop_front();
        }
        let id = id.into();
        self.events.push_back(Event { at, id, what });
    }

    pub(crate) fn all(&self) -> &VecDeque<Event> {
        &self.events
    }

    /// What is known of an instance, those events included that were common to all.
    pub(crate) fn of(&self, id: &str) -> Vec<Event> {
        let events = self.events.iter();
        let about = events.filter(|event| event.id.is_empty() || *event.id == *id);
        about.cloned().collect()
    }
}

// === impl Event ===

impl Event {
    pub(crate) fn new(at: Duration, id: &str, what: What) -> Self {
        let id = id.into();
        Self { at, id, what }
    }

    pub(crate) fn at(&self) -> Duration {
        self.at
    }

    /// Whether it was about one instance, not about all.
    pub(crate) fn is_its_own(&self) -> bool {
        !self.id.is_empty()
    }

    pub(crate) fn is_removal(&self) -> bool {
        matches!(self.what, What::Removed(_))
    }
}

impl From<&Event> for v1::InstanceEvent {
    fn from(event: &Event) -> Self {
        use v1::InstanceEventKind as Kind;
        let (kind, reason) = match event.what {
            What::Registered => (Kind::Registered, None),
            What::Replaced => (Kind::Replaced, None),
            What::Removed(reason) => (Kind::Removed, Some(reason)),
            What::Preserved => (Kind::Preserved, None),
            What::Complete => (Kind::Complete, None),
            What::SlotTaken => (Kind::SlotTaken, None),
            What::Overridden => (Kind::Overridden, None),
            What::Restored => (Kind::Restored, None),
        };
        Self {
            at_ms: event.at.as_millis() as u64,
            kind: kind.into(),
            reason: reason.map_or(0, |reason| match reason {
                RemovalReason::LeaseExpired
                    if origin::region_in_id(event.id.as_bytes()).is_some() =>
                {
                    v1::RemovalReason::LinkLost.into()
                }
                _ => v1::RemovalReason::from(reason).into(),
            }),
        }
    }
}

impl From<&Event> for v1::RegistryEvent {
    fn from(event: &Event) -> Self {
        Self {
            id: event.id.to_string(),
            event: Some(event.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_are_kept() {
        let mut timeline = Timeline::default();
        for n in 0..2 * MOST {
            let id = if n % 2 == 0 { "even" } else { "odd" };
            timeline.add(Duration::from_secs(n as u64), id, What::Registered);
        }
        let even = timeline.of("even");
        assert_eq!(even.len(), MOST / 2);
        assert_eq!(even[0].at(), Duration::from_secs(MOST as u64));
        timeline.add(Duration::from_secs(99), "", What::Complete);
        assert!(
            timeline
                .of("odd")
                .last()
                .is_some_and(|event| !event.is_its_own())
        );
    }
}
