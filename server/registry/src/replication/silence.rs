//! What becomes of the instances of a node that is not heard any more.
//!
//! It takes nothing with it at once: its clients are on their way to other nodes, and register the
//! same there, which nobody notices. What nobody comes back for goes at its TTL, on every node
//! alike. The TTL begins when the node was last known to live; on top of it clients have time to
//! notice that it does not.

use std::sync::Arc;

use quorate_types::ServiceKey;

use super::{ROUND, Run, Telling};
use crate::fact::Fact;
use crate::lease_clock::WAY_BACK;
use crate::owner::Owner;
use crate::placement::Routes;
use crate::plane::{Plane, publish};
use crate::preservation::AGAIN;
use crate::record::Record;
use crate::sweep::Due;

/// The shortest TTL there is, in milliseconds: nothing goes earlier.
const SHORTEST_TTL: u64 = 1_000;
/// Nothing that a node keeps goes earlier after its last sign of life, in milliseconds.
const PATIENCE: u64 = SHORTEST_TTL + WAY_BACK;
/// Slots looked through per call.
const SLOTS_PER_CALL: usize = 16;
/// After this silence other replicas are asked whether they hear the node, in milliseconds.
const OVERDUE: u64 = 2 * ROUND;
/// The most that are asked.
const WITNESSES: usize = 4;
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
        let silence = run.silence(now).max(run.users.longest_unproven(now));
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
        let routes = self.nodes.routes();
        // Members of a small cluster report to each other all that they hear.
        let needs_witnesses = !(self.cadence().is_dense() && self.hears(&routes, run.member));
        let first_look = if needs_witnesses { OVERDUE } else { PATIENCE };
        if silence < first_look {
            *search = Search::default();
            again(first_look - silence);
            return 1;
        }
        let slots = run.digests().into_iter().map(|(slot, _)| slot);
        let slots: Vec<u16> = slots
            .filter(|slot| self.judges(&routes, *slot, run.member))
            .collect();
        if slots.is_empty() {
            *search = Search::default();
            again(first_look);
            return 1;
        }
        if needs_witnesses && search.next_slot == 0 {
            let replicas = slots.iter().flat_map(|slot| &routes.of(*slot).replicas);
            let others =
                replicas.filter(|node| ![self.options.member_id, run.member].contains(node));
            others
                .take(WITNESSES)
                .for_each(|node| self.relay.mention(*node, run.member));
        }
        if silence < PATIENCE {
            *search = Search::default();
            again((PATIENCE - silence).min(ROUND));
            return 1;
        }
        let heard_at = now.saturating_sub(silence);
        if (self.keeps_unheard_since(now)).is_some_and(|since| heard_at <= since) {
            *search = Search::default();
            again(ROUND);
            return 1;
        }
        if !search.is_told && run.silence(now) >= PATIENCE {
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
        let first = slots.partition_point(|slot| *slot < search.next_slot);
        for (count, slot) in slots[first..].iter().enumerate() {
            if count == SLOTS_PER_CALL || done >= limit {
                again(0);
                return done;
            }
            done += self.expire_in_slot(&run, *slot, now, silence, &mut search);
            search.next_slot = slot + 1;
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

    /// Whether this node acts on a node's missed heartbeats in a slot. That is for the replicas, unless all are gone
    /// that knew.
    fn judges(&self, routes: &Routes, slot: u16, node: u64) -> bool {
        let route = routes.of(slot);
        route.is_kept || (route.has_stand_in && self.hears(routes, node))
    }

    /// Whether an instance has outlived its TTL, as far as this node can tell.
    pub(crate) fn is_silent(&self, key: &ServiceKey, record: &Record, owner: &Owner) -> bool {
        owner.is_silent(self.lease.now(), record.ttl_ms())
            && owner.other_node().is_none_or(|node| {
                let routes = self.nodes.routes();
                routes.of(key.slot().number()).is_kept || self.hears(&routes, node)
            })
    }

    /// Returns how many went, and notes what is left to do. `silence` is the longest of any instance of the run.
    fn expire_in_slot(
        &self,
        run: &Arc<Run>,
        slot: u16,
        now: u64,
        silence: u64,
        search: &mut Search,
    ) -> usize {
        let context = self.context(self.lease.moment());
        let mut slot = self.slots.lock_number(slot);
        let overrides = slot.overrides.clone();
        let mut removed = Vec::new();
        let mut subscribers = Vec::new();
        for service in slot.services_mut() {
            let mut due = Vec::new();
            for (record, keeper, _) in service.kept_by(run) {
                let ttl = record.ttl_ms();
                if keeper.has_outlived(now, ttl) {
                    due.push(record.clone());
                } else {
                    let ttl = ttl + silence.saturating_sub(keeper.silence(now));
                    let shortest = search.shortest_left.map_or(ttl, |left| left.min(ttl));
                    search.shortest_left = Some(shortest);
                }
            }
            // Where not all may go, the same go on every node.
            due.sort_unstable_by(|a, b| a.id().cmp(b.id()));
            let before = removed.len();
            for record in due {
                if self.may_evict(service, &record, &overrides, now) {
                    let gone = service.expire(record.id(), context);
                    removed.extend(gone.map(|gone| (service.key().clone(), gone)));
                } else {
                    search.has_suspects = true;
                }
            }
            if removed.len() == before {
                continue;
            }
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
