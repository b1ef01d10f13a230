//! The age of each rollout's step, as one member measures it.
//!
//! The stored times are from the wall clock of whichever member made the change, so no verdict may depend on them. Every
//! member instead notes, on a clock that never steps, when it first saw a step. One that saw it late waits longer.

use std::collections::HashMap;

use quorate_proto::v1::{Rollout, RolloutEvent};
use quorate_types::ServiceKey;

use crate::steps::is_active;

/// The times of a step, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Elapsed {
    /// Until slow start ends. The others are 0 until then.
    pub slow_start_left: u64,
    /// Since the step began. The calls of this time are its evidence.
    pub judged: u64,
    /// The same, or since it was resumed.
    pub held: u64,
}

/// A stopwatch for each active rollout.
#[derive(Debug, Default)]
pub struct Stopwatches(HashMap<ServiceKey, Stopwatch>);

#[derive(Debug)]
struct Stopwatch {
    number: u64,
    step: u32,
    event: Option<RolloutEvent>,
    judged_from: u64,
    held_from: u64,
}

impl Stopwatches {
    /// Notes the steps of all rollouts, and forgets the rollouts that have ended.
    pub fn update(&mut self, all: &HashMap<ServiceKey, Rollout>, now: u64) {
        self.0
            .retain(|service, _| all.get(service).is_some_and(is_active));
        for (service, rollout) in all.iter().filter(|(_, rollout)| is_active(rollout)) {
            self.read(service, rollout, now);
        }
    }

    /// The times of an active rollout's step, which begins now if it is new.
    pub fn read(&mut self, service: &ServiceKey, rollout: &Rollout, now: u64) -> Elapsed {
        let (number, step, event) = (rollout.number, rollout.step, rollout.events.last());
        let started = || {
            let slow_start = rollout.plan.as_ref().filter(|_| step == 0);
            let from = now.saturating_add(slow_start.map_or(0, |plan| plan.slow_start_ms));
            Stopwatch {
                number,
                step,
                event: event.cloned(),
                judged_from: from,
                held_from: from,
            }
        };
        let watch = self.0.entry(service.clone()).or_insert_with(started);
        if number != watch.number {
            *watch = started();
        }
        // A reader with an older copy of the rollout must not restart the current step.
        if step < watch.step {
            return Elapsed::default();
        }
        if step > watch.step {
            // A promotion does not cut slow start short.
            (watch.step, watch.judged_from) = (step, watch.judged_from.max(now));
        }
        if event != watch.event.as_ref() {
            (watch.event, watch.held_from) = (event.cloned(), watch.judged_from.max(now));
        }
        Elapsed {
            slow_start_left: watch.judged_from.saturating_sub(now),
            judged: now.saturating_sub(watch.judged_from),
            held: now.saturating_sub(watch.held_from),
        }
    }
}
