//! What becomes of the instances of a node that is not heard any more.
//!
//! It takes nothing with it at once: its clients are on their way to other nodes, and register the
//! same there, which nobody notices. What nobody comes back for goes at its TTL, on every node
//! alike. The TTL begins when the node was last known to live; on top of it clients have time to
//! notice that it does not.

use std::sync::Arc;

use quorate_types::SLOTS;

use super::{Run, Telling};
use crate::fact::Fact;
use crate::lease_clock::WAY_BACK;
use crate::plane::{Plane, publish};
use crate::preservation::AGAIN;
use crate::sweep::Due;

/// The shortest TTL there is, in milliseconds: nothing goes earlier.
const SHORTEST_TTL: u64 = 1_000;
/// Nothing that a node keeps goes earlier after its last sign of life, in milliseconds.
const PATIENCE: u64 = SHORTEST_TTL + WAY_BACK;
/// Slots looked through per call.
const SLOTS_PER_CALL: u16 = 16;
/// How long a run is remembered that keeps nothing, in milliseconds.
const REMEMBERED: u64 = 60_000;

/// How far a search for instances to remove has come.
#[derive(Debug, Default)]
pub(super) struct Search {
    next_slot: u16,
    /// The shortest TTL of those that stay, in milliseconds.
    shortest_left: Option<u64>,
    /// Whether some stay that were silent for long enough.
    has_suspects: bool,
    /// Whether it was said that the node is silent.
    is_told: bool,
}

impl Plane {
    /// Removes what the silence of a node has outlived, a bounded part of it; returns how much was
    /// done.
    pub(crate) fn expire_run(&self, run: Arc<Run>, now: u64, limit: usize) -> usize {
        let again = |wait: u64| {
            self.deadlines
                .add(now + wait, Due::Run(Arc::downgrade(&run)))
        };
        let silence = run.silence(now);
        let mut search = run.search.lock();
        if run.instances() == 0 {
            *search = Search::default();
            drop(search);
            if silence < REMEMBERED || !self.runs.forget(&run) {
                // It may keep something in a moment, and be silent from then on.
                again(PATIENCE);
            }
            return 1;
        }
        if silence < PATIENCE {
            *search = Search::default();
            again(PATIENCE - silence);
            return 1;
        }
        if !search.is_told {
            search.is_told = true;
            tracing::warn!(
                member = format_args!("{:x}", run.member),
                silent_ms = silence,
                instances = run.instances(),
                "a node is missing heartbeats; its clients' instances expire at their TTL unless \
                 the clients reconnect to another node"
            );
        }
        let mut done = 1;
        let end = SLOTS.min(search.next_slot + SLOTS_PER_CALL);
        while search.next_slot < end && done < limit {
            let slot = search.next_slot;
            done += self.expire_in_slot(&run, slot, now, &mut search);
            search.next_slot += 1;
        }
        if search.next_slot < SLOTS {
            again(0);
            return done;
        }
        search.next_slot = 0;
        let wait = search
            .shortest_left
            .take()
            // It was found some calls ago, and may be due by now.
            .map(|ttl| (ttl + WAY_BACK).saturating_sub(silence));
        let longest = if std::mem::take(&mut search.has_suspects) {
            AGAIN
        } else {
            u64::MAX
        };
        again(wait.unwrap_or(PATIENCE).clamp(1, longest));
        done
    }

    /// Returns how many went, and notes what is left to do.
    fn expire_in_slot(&self, run: &Arc<Run>, slot: u16, now: u64, search: &mut Search) -> usize {
        let routes = self.nodes.routes();
        // That is for the replicas, unless all are gone that knew.
        if self.options.is_edge || (!routes.of(slot).is_kept && !routes.of(slot).has_stand_in) {
            return 0;
        }
        let context = self.context(self.lease.moment());
        let mut slot = self.slots.lock_number(slot);
        let overrides = slot.overrides.clone();
        let mut removed = Vec::new();
        let mut subscribers = Vec::new();
        for service in slot.services_mut() {
            let mut due = Vec::new();
            for (record, _) in service.kept_by(run) {
                let ttl = u64::from(record.ttl().as_millis());
                if run.has_outlived(now, ttl) {
                    due.push(record.clone());
                } else {
                    let shortest = search.shortest_left.map_or(ttl, |left| left.min(ttl));
                    search.shortest_left = Some(shortest);
                }
            }
            // Where not all may go, the same go on every node.
            due.sort_unstable_by(|a, b| a.id().cmp(b.id()));
            let may_go = due.iter();
            let may_go = may_go
                .take_while(|_| self.may_evict(service, &overrides, now))
                .count();
            search.has_suspects |= may_go < due.len();
            due.truncate(may_go);
            if due.is_empty() {
                continue;
            }
            let key = service.key().clone();
            let expired = due.iter();
            let expired = expired.filter_map(|record| service.expire(record.id(), context));
            removed.extend(expired.map(|gone| (key.clone(), gone)));
            subscribers.extend(self.changed(service));
            self.schedule_trim(service, context.moment);
        }
        drop(slot);
        publish(subscribers);
        let count = removed.len();
        for (key, (tombstone, owner)) in removed {
            self.counters.removed(tombstone.reason);
            // To followers only: the other replicas judge by themselves.
            let telling = Telling {
                from: Some(self.options.member_id),
                ..Telling::default()
            };
            self.tell(&key, &Fact::Removal(tombstone.clone()), telling);
            self.bereave(&key, tombstone, &owner);
        }
        count
    }
}
