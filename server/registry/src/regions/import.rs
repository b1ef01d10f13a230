//! One member's side of a link: it imports the slots that it leads, each from one member of the home cluster.
//!
//! The server opens a stream to every such *source*, passes in what arrives, and sends the requests that
//! [`Import::tick`] returns.
//!
//! The importer prefers a source that reaches most of the slot's replicas, since an isolated one loses live
//! instances. Among equals it keeps the present one, or chooses by rendezvous hashing.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::v1::export_update::Body;
use quorate_proto::{convert, v1};
use quorate_types::{RemovalReason, SLOTS, ServiceKey};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::copies::Marks;
use crate::Registry;
use crate::plane::Plane;

/// In milliseconds, as all times here. They are on the lease clock, so a stall of this server breaks no link.
const PING_INTERVAL: u64 = 1_000;
/// A source that has sent nothing for this long is not used.
const SOURCE_TIMEOUT: u64 = 4_000;
/// Copies become stale after their slot has had no source for this long.
const STALE_AFTER: u64 = 3_000;
/// How often the copies are counted, and slots with rejected instances are read again.
const COUNT_INTERVAL: u64 = 2_000;
const RETRY_INTERVAL: u64 = 60_000;
/// A tick rewrites the copies of no further slot after so many.
const MAX_REWRITES: usize = 50_000;

/// Names one stream. The server never uses a number twice.
pub type SourceId = u64;

#[derive(Default)]
struct Source {
    heartbeat: v1::ExportHeartbeat,
    heard_at: u64,
    /// The time of the last ping, and of the oldest one that has had no heartbeat.
    pinged_at: Option<u64>,
    pending_ping: Option<u64>,
    round_trip: u64,
}

impl Source {
    /// See `ExportHeartbeat.slots`.
    fn level(&self, slot: u16, now: u64) -> u8 {
        let level = self.heartbeat.slots.get(usize::from(slot));
        *level
            .filter(|_| now < self.heard_at + SOURCE_TIMEOUT)
            .unwrap_or(&0)
    }
}

enum Progress {
    /// The slot is requested. Until the source starts it, any updates belong to an earlier request.
    Requested,
    /// With the services that have come so far.
    Reading(HashSet<ServiceKey>),
    Current,
}

/// The last action applied to all copies of a slot.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Treatment {
    Marked(Marks),
    /// Without a source, and not stale yet.
    TakenOver,
    Stale,
    Removed,
}

/// A slot that this node leads.
struct Slot {
    source: Option<(SourceId, Progress)>,
    /// When it was last current, or came to this node.
    current_at: u64,
    treatment: Option<Treatment>,
    /// See `Slot::drifts`.
    drifts: u32,
    /// How many instances were not copied, and why the last one was not.
    rejected: (u64, String),
    requested_at: u64,
}

/// The import of one region at one member. Its copies outlast it.
pub struct Import {
    plane: Arc<Plane>,
    region: String,
    keep: u64,
    sources: BTreeMap<SourceId, Source>,
    slots: BTreeMap<u16, Slot>,
    /// Why the last stream has failed.
    error: String,
    state: v1::ImportState,
    /// When the copies were last counted.
    counted_at: u64,
}

impl Registry {
    /// Starts to import a region. Copies stay for `keep` after the link has broken.
    #[must_use]
    pub fn import(&self, region: &str, keep: Duration) -> Import {
        Import {
            plane: Arc::clone(&self.plane),
            region: region.to_owned(),
            keep: keep.as_millis() as u64,
            sources: BTreeMap::new(),
            slots: BTreeMap::new(),
            error: String::new(),
            state: v1::ImportState::default(),
            counted_at: 0,
        }
    }
}

impl Import {
    /// The import's state at the last tick. A member that leads no slot needs no stream.
    #[must_use]
    pub fn state(&self) -> &v1::ImportState {
        &self.state
    }

    /// A stream is open.
    pub fn connected(&mut self, id: SourceId) {
        self.sources.insert(id, Source::default());
    }

    /// A stream has ended, or could not be opened.
    pub fn failed(&mut self, id: SourceId, error: String) {
        self.sources.remove(&id);
        self.error = error;
    }

    /// Applies a response.
    pub fn take(&mut self, id: SourceId, response: v1::ExportResponse) {
        let now = self.plane.lease.now();
        for body in response.updates.into_iter().filter_map(|it| it.body) {
            let Some(source) = self.sources.get_mut(&id) else {
                return;
            };
            source.heard_at = now;
            let marks = Marks {
                is_stale: false,
                is_drained: source.heartbeat.is_drained,
            };
            match body {
                Body::Heartbeat(heartbeat) => {
                    source.round_trip = now.saturating_sub(heartbeat.ping);
                    source.pending_ping = source.pinged_at.filter(|at| *at > heartbeat.ping);
                    source.heartbeat = heartbeat;
                }
                Body::Ended(number) => {
                    if let Some(level) = source.heartbeat.slots.get_mut(number as usize) {
                        *level = 0;
                    }
                    if let Some(slot) = from_source(&mut self.slots, number, id) {
                        slot.source = None;
                    }
                }
                Body::Begun(number) => {
                    if let Some(slot) = from_source(&mut self.slots, number, id) {
                        slot.source = Some((id, Progress::Reading(HashSet::new())));
                        slot.treatment = Some(Treatment::Marked(marks));
                        slot.rejected = Default::default();
                    }
                }
                Body::Service(update) => self.take_service(id, update),
                Body::Synced(number) => self.finish(id, number),
            }
        }
    }

    fn take_service(&mut self, id: SourceId, update: v1::ExportedService) {
        let Ok(key) = convert::service_key(update.service.as_ref()) else {
            return;
        };
        let Some(slot) = from_source(&mut self.slots, key.slot().number().into(), id) else {
            return;
        };
        let (Some((_, progress)), Some(Treatment::Marked(marks))) =
            (&mut slot.source, slot.treatment)
        else {
            return;
        };
        match progress {
            Progress::Requested => return,
            Progress::Reading(seen) => drop(seen.insert(key.clone())),
            Progress::Current => {}
        }
        let errors = self.plane.import(&self.region, &key, update, marks);
        if let Some(error) = errors.last() {
            let count = slot.rejected.0 + errors.len() as u64;
            slot.rejected = (count, format!("service {key}: {}", error.message()));
        }
    }

    /// Removes the copies of the services that a slot's snapshots have not named.
    fn finish(&mut self, id: SourceId, number: u32) {
        let Some(slot) = from_source(&mut self.slots, number, id) else {
            return;
        };
        let Some((_, Progress::Reading(seen))) = &slot.source else {
            return;
        };
        for (key, _) in self.plane.copied_services(number as u16, &self.region) {
            if !seen.contains(&key) {
                (self.plane).remove_copies(&key, &self.region, RemovalReason::Deregistered);
            }
        }
        slot.source = Some((id, Progress::Current));
        slot.current_at = self.plane.lease.now();
    }

    /// Follows the changes of leaders and sources. Call it several times a second.
    /// Returns the requests to send.
    pub fn tick(&mut self) -> BTreeMap<SourceId, v1::ExportRequest> {
        let now = self.plane.lease.now();
        let mut requests = BTreeMap::<SourceId, v1::ExportRequest>::new();
        let (routes, mut rewrites) = (self.plane.nodes.routes(), 0);
        for number in 0..SLOTS {
            if routes.of(number).leader == Some(self.plane.options.member_id) {
                self.choose_source(number, now, &mut requests);
                if rewrites < MAX_REWRITES {
                    rewrites += self.treat(number, now);
                }
            } else if let Some((id, _)) = self.slots.remove(&number).and_then(|it| it.source) {
                requests
                    .entry(id)
                    .or_default()
                    .unsubscribe
                    .push(number.into());
            }
        }
        for (id, source) in &mut self.sources {
            if source.pinged_at.is_none_or(|at| at + PING_INTERVAL <= now) {
                source.pinged_at = Some(now);
                source.pending_ping.get_or_insert(now);
                requests.entry(*id).or_default().ping = Some(now);
            }
        }
        requests.retain(|id, _| self.sources.contains_key(id));
        self.report(now);
        requests
    }

    fn choose_source(
        &mut self,
        number: u16,
        now: u64,
        requests: &mut BTreeMap<SourceId, v1::ExportRequest>,
    ) {
        if !self.slots.contains_key(&number) {
            // What the former leader has written is no reason to read the slot twice.
            self.plane.audit_slot(number);
        }
        let drifts = self.plane.slots.lock_number(number).drifts;
        let slot = self.slots.entry(number).or_insert_with(|| Slot {
            source: None,
            current_at: now,
            treatment: None,
            drifts,
            rejected: Default::default(),
            requested_at: now,
        });
        let before = slot.source.as_ref().map(|(id, _)| *id);
        let usable = self
            .sources
            .iter()
            .map(|(id, source)| (*id, source.level(number, now)));
        // A slot stays with its source, because a move sends all of it again.
        let best = usable
            .filter(|(_, level)| *level > 0)
            .max_by_key(|(id, level)| {
                let draw = xxh3_64_with_seed(&number.to_le_bytes(), *id);
                (*level, Some(*id) == before, draw)
            });
        let best = best.map(|(id, _)| id);
        let has_drifted = std::mem::replace(&mut slot.drifts, drifts) != drifts;
        let may_have_room = slot.rejected.0 > 0 && slot.requested_at + RETRY_INTERVAL <= now;
        if has_drifted {
            slot.treatment = None;
        }
        if best != before || has_drifted || may_have_room {
            if let Some(id) = before.filter(|_| best != before) {
                requests
                    .entry(id)
                    .or_default()
                    .unsubscribe
                    .push(number.into());
            }
            if let Some(id) = best {
                requests
                    .entry(id)
                    .or_default()
                    .subscribe
                    .push(number.into());
            }
            slot.source = best.map(|id| (id, Progress::Requested));
            slot.requested_at = now;
        }
    }

    /// Marks or removes a slot's copies, as its state requires. Returns how many it has looked at.
    fn treat(&mut self, number: u16, now: u64) -> usize {
        let (plane, region) = (&self.plane, &*self.region);
        let Some(slot) = self.slots.get_mut(&number) else {
            return 0;
        };
        let age = now.saturating_sub(slot.current_at);
        let due = match &slot.source {
            Some((id, Progress::Current)) => {
                slot.current_at = now;
                Treatment::Marked(Marks {
                    is_stale: false,
                    is_drained: self.sources[id].heartbeat.is_drained,
                })
            }
            Some((_, Progress::Reading(_))) => return 0,
            // Copies that wait for their turn in a large transfer are not stale, but must not expire with a former owner.
            Some((_, Progress::Requested)) if slot.treatment.is_some() => return 0,
            Some((_, Progress::Requested)) => Treatment::TakenOver,
            None if age >= self.keep.max(STALE_AFTER) => Treatment::Removed,
            None if age >= STALE_AFTER => Treatment::Stale,
            None => slot.treatment.unwrap_or(Treatment::TakenOver),
        };
        if slot.treatment.replace(due) == Some(due) {
            return 0;
        }
        let services = plane.copied_services(number, region);
        match due {
            Treatment::Marked(marks) => plane.mark_copies(number, region, |_| marks),
            Treatment::TakenOver => plane.mark_copies(number, region, |marks| marks),
            Treatment::Stale => plane.mark_copies(number, region, |marks| Marks {
                is_stale: true,
                ..marks
            }),
            Treatment::Removed => {
                for (key, _) in &services {
                    plane.remove_copies(key, region, RemovalReason::LeaseExpired);
                }
            }
        }
        services.iter().map(|(_, count)| count).sum()
    }

    fn report(&mut self, now: u64) {
        let mut state = v1::ImportState {
            region: self.region.clone(),
            slots: self.slots.len() as u32,
            ..Default::default()
        };
        let (mut lacks_source, mut rejection) = (false, "");
        for slot in self.slots.values() {
            let lag = match &slot.source {
                Some((id, Progress::Current)) => {
                    let source = &self.sources[id];
                    state.current_slots += 1;
                    state.is_drained |= source.heartbeat.is_drained;
                    let waited = source.pending_ping.map_or(0, |at| now.saturating_sub(at));
                    source.round_trip.max(waited)
                }
                _ => now.saturating_sub(slot.current_at),
            };
            state.lag_ms = state.lag_ms.max(lag);
            let is_stale = matches!(slot.treatment, Some(Treatment::Stale | Treatment::Removed));
            state.stale_slots += u32::from(is_stale);
            state.rejected += slot.rejected.0;
            lacks_source |= slot.source.is_none();
            rejection = rejection.max(&*slot.rejected.1);
        }
        let responds = |source: &Source| {
            now < source.heard_at + SOURCE_TIMEOUT && !source.heartbeat.slots.is_empty()
        };
        state.error = match lacks_source {
            true if self.sources.values().any(responds) => {
                "no member that responds has all of its registry: the cluster is warming up, or some members are unreachable"
            }
            true if self.error.is_empty() => "no member has responded yet",
            true => &self.error,
            false => rejection,
        }
        .to_owned();
        state.copies = self.state.copies;
        state.is_drained |= state.current_slots == 0 && self.state.is_drained;
        if state.current_slots != self.state.current_slots
            || self.counted_at + COUNT_INTERVAL <= now
        {
            let services = self
                .slots
                .keys()
                .flat_map(|it| self.plane.copied_services(*it, &self.region));
            (state.copies, self.counted_at) = (services.map(|(_, count)| count as u64).sum(), now);
        }
        self.state = state.clone();
        let mut imports = self.plane.regions.imports.lock();
        imports.insert(self.region.clone(), state);
    }
}

fn from_source(slots: &mut BTreeMap<u16, Slot>, number: u32, id: SourceId) -> Option<&mut Slot> {
    let slot = slots.get_mut(&number.try_into().ok()?)?;
    matches!(slot.source, Some((source, _)) if source == id).then_some(slot)
}

impl Drop for Import {
    fn drop(&mut self) {
        self.plane.regions.imports.lock().remove(&self.region);
    }
}
