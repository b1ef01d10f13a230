//! Who else is there, whether they answer, and which slots this node keeps therefore.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use quorate_proto::v1;
use quorate_types::{SLOTS, ServiceKey};

use super::{Cadence, ROUND};
use crate::owner::Owner;
use crate::placement::{Reach, Routes, Vantage, provisional};
use crate::plane::Plane;
use crate::record::Record;
use crate::slots::Holding;

/// A node that leaves a question unanswered for so long is done without, in milliseconds.
const DOWN_AFTER: u64 = 1_000;
/// An edge takes itself for cut off when so many members stop responding, and none responds in between. It checks most
/// members too rarely to wait for all.
const CUT_OFF_AFTER: usize = 3;
/// A member that gets responses but no requests for so many milliseconds cannot be called. Some member's pulse is due at
/// least twice a second.
const UNCALLED_AFTER: u64 = 5_000;
/// The most members that an edge reports as unreachable.
pub(super) const MAX_UNREACHABLE: usize = 16;

pub(crate) struct Nodes {
    /// Locked before any slot, and for as long as slots change hands.
    known: Mutex<Known>,
    routes: RwLock<Arc<Routes>>,
    /// On the lease clock.
    blind_until: AtomicU64,
    /// When any member last responded, on the lease clock.
    last_response: AtomicU64,
    /// When the first response arrived after the last request of a member, on the lease clock; `u64::MAX` before that.
    uncalled_since: AtomicU64,
}

#[derive(Default)]
struct Known {
    is_edge: bool,
    /// The newest that was agreed on.
    table: Option<Arc<v1::SlotTable>>,
    others: BTreeMap<u64, Reach>,
    /// When the first question left that a node has not answered, on the lease clock.
    unanswered: BTreeMap<u64, u64>,
    /// The members that have stopped responding since the last response of any.
    lost_in_a_row: usize,
    /// On the lease clock.
    cut_off_since: Option<u64>,
}

/// What has changed of the known nodes.
enum Change {
    Table,
    Member(u64),
}

impl Nodes {
    pub(crate) fn new(me: u64, is_edge: bool) -> Self {
        let known = Known {
            is_edge,
            ..Known::default()
        };
        Self {
            routes: RwLock::new(known.routes(me)),
            known: Mutex::new(known),
            blind_until: AtomicU64::new(0),
            last_response: AtomicU64::new(0),
            uncalled_since: AtomicU64::new(u64::MAX),
        }
    }

    pub(crate) fn routes(&self) -> Arc<Routes> {
        self.routes.read().clone()
    }

    /// Whether this node would not have heard if a silent client of its own had gone to another.
    pub(crate) fn is_blind(&self, now: u64) -> bool {
        now < self.blind_until.load(Ordering::Relaxed)
    }

    /// Notes a request of another member.
    pub(super) fn note_request(&self) {
        self.uncalled_since.store(u64::MAX, Ordering::Relaxed);
    }

    /// Whether the other members respond, but cannot call this one. Their changes and heartbeats then do not arrive.
    pub(crate) fn is_uncalled(&self) -> bool {
        let since = self.uncalled_since.load(Ordering::Relaxed);
        self.last_response
            .load(Ordering::Relaxed)
            .saturating_sub(since)
            >= UNCALLED_AFTER
    }

    /// Whether all that answer go by this table or a newer one, and so tell its replicas.
    pub(super) fn all_know(&self, epoch: u64) -> bool {
        let known = self.known.lock();
        let answering = known.others.values().filter(|other| other.answers());
        answering
            .filter_map(|other| other.said.as_ref())
            .all(|said| said.table_epoch >= epoch)
    }

    pub(crate) fn others(&self) -> BTreeMap<u64, Reach> {
        self.known.lock().others.clone()
    }

    /// Of the data nodes that have not been replaced, how many are up, and which are down.
    pub(crate) fn data_nodes(&self, me: u64) -> (usize, Vec<u64>) {
        let (routes, known) = (self.routes(), self.known.lock());
        let (mut up, mut down) = (0, Vec::new());
        for node in routes.table.nodes.iter().filter(|node| !node.away) {
            match known.others.get(&node.id) {
                Some(other) if other.is_down => down.push(node.id),
                other => up += usize::from(other.is_some() || node.id == me),
            }
        }
        (up, down)
    }

    pub(super) fn unreachable(&self) -> Vec<u64> {
        let known = self.known.lock();
        let fails = |member: &u64| {
            known
                .others
                .get(member)
                .is_some_and(|other| !other.answers())
        };
        let failing = known.unanswered.keys().copied().filter(fails);
        failing.take(MAX_UNREACHABLE).collect()
    }

    /// For how many milliseconds this node has reached no data node.
    pub(crate) fn cut_off_for(&self, now: u64) -> Option<u64> {
        Some(now.saturating_sub(self.known.lock().cut_off_since?))
    }

    /// The edges that responding members have reported since a time on the lease clock; some of them, if they are many.
    pub(crate) fn reported_edges(&self, since: u64, members: usize) -> Vec<v1::SessionNode> {
        let known = self.known.lock();
        let others = known
            .others
            .values()
            .filter(|other| other.answers() && other.said_at >= since);
        let reports = others.filter_map(|other| Some(&other.said.as_ref()?.edges));
        let reports = fastrand::choose_multiple(reports.filter(|edges| !edges.is_empty()), members);
        reports.into_iter().flatten().cloned().collect()
    }
}

impl Known {
    fn routes(&self, me: u64) -> Arc<Routes> {
        let members = self
            .others
            .keys()
            .copied()
            .chain((!self.is_edge).then_some(me));
        let all = || Arc::new(provisional(members));
        let table = self.table.clone().unwrap_or_else(all);
        Arc::new(Routes::new(table, self.vantage(me)))
    }

    fn vantage(&self, me: u64) -> Vantage<'_> {
        Vantage {
            me,
            is_edge: self.is_edge,
            others: &self.others,
        }
    }
}

impl Plane {
    pub(crate) fn cadence(&self) -> Cadence {
        Cadence {
            is_edge: self.options.is_edge,
            others: self.nodes.routes().others.len() as u64,
        }
    }

    /// Whether another member has responded to this node's last request.
    pub(crate) fn responds(&self, member: u64) -> bool {
        self.nodes
            .known
            .lock()
            .others
            .get(&member)
            .is_some_and(Reach::answers)
    }

    /// Whether this node hears a node all the time, and not only as a replica of its instances.
    pub(super) fn hears(&self, routes: &Routes, node: u64) -> bool {
        !self.options.is_edge && routes.is_other_member(node)
    }

    /// Whether an edge cannot tell yet if a silent client has gone to another node: it has had no response since the
    /// client's heartbeat was overdue, and so may be cut off without knowing. It then checks.
    pub(crate) fn may_have_missed_move(
        &self,
        key: &ServiceKey,
        record: &Record,
        owner: &Owner,
    ) -> bool {
        let last_response = self.nodes.last_response.load(Ordering::Relaxed);
        if !self.options.is_edge || owner.is_silent(last_response, record.ttl_ms() / 2) {
            return false;
        }
        if let Some(source) = self.nodes.routes().of(key.slot().number()).source {
            self.relay.recheck(source);
        }
        true
    }

    /// Goes by a table from now on, unless a newer one is known.
    pub(crate) fn adopt(&self, table: v1::SlotTable) {
        self.reroute_if(Change::Table, |known| {
            let epoch = known.table.as_ref().map_or(0, |table| table.epoch);
            let counts = table.epoch > epoch && table.slots.len() == usize::from(SLOTS);
            if counts {
                known.table = Some(Arc::new(table));
            }
            counts
        });
    }

    pub(crate) fn meet(&self, member: u64) {
        self.reroute_if(Change::Member(member), |known| {
            known.others.insert(member, Reach::default()).is_none()
        });
    }

    pub(super) fn part(&self, member: u64) {
        self.reroute_if(Change::Member(member), |known| {
            known.unanswered.remove(&member);
            known.others.remove(&member).is_some()
        });
    }

    pub(super) fn asks(&self, member: u64) {
        let now = self.lease.now();
        self.nodes
            .known
            .lock()
            .unanswered
            .entry(member)
            .or_insert(now);
    }

    /// A node has answered, perhaps with how it is.
    pub(super) fn reached(&self, member: u64, said: Option<v1::RegistryNode>) {
        self.reroute_if(Change::Member(member), |known| {
            known.unanswered.remove(&member);
            known.lost_in_a_row = 0;
            self.nodes
                .last_response
                .store(self.lease.now(), Ordering::Relaxed);
            if !known.is_edge {
                self.nodes
                    .uncalled_since
                    .fetch_min(self.lease.now(), Ordering::Relaxed);
            }
            let other = known.others.entry(member).or_default();
            let mut is_news =
                std::mem::take(&mut other.has_failed) | std::mem::take(&mut other.is_down);
            if let Some(said) = said {
                is_news |= other
                    .said
                    .as_ref()
                    .is_none_or(|before| before.whole != said.whole);
                (other.said, other.said_at) = (Some(said), self.lease.now());
            }
            is_news
        });
    }

    pub(super) fn missed(&self, member: u64) {
        self.reroute_if(Change::Member(member), |known| {
            let other = known.others.entry(member).or_default();
            known.lost_in_a_row += usize::from(other.answers());
            !std::mem::replace(&mut other.has_failed, true)
        });
    }

    /// Does without those that have not answered in time.
    pub(crate) fn sweep_nodes(&self, now: u64) {
        let is_late = |since: &u64| since + DOWN_AFTER <= now;
        let late: Vec<u64> = {
            let known = self.nodes.known.lock();
            let late = known.unanswered.iter().filter(|(_, since)| is_late(since));
            late.map(|(member, _)| *member).collect()
        };
        for member in late {
            self.reroute_if(Change::Member(member), |known| {
                let is_late = known.unanswered.get(&member).is_some_and(is_late);
                let Some(other) = known.others.get_mut(&member).filter(|_| is_late) else {
                    return false;
                };
                self.relay.give_up_questions(member);
                known.lost_in_a_row += usize::from(other.answers());
                !std::mem::replace(&mut other.is_down, true)
            });
        }
        let mut known = self.nodes.known.lock();
        if !known.is_edge && !known.others.values().any(Reach::answers) {
            // Members that are down are not expected to call.
            self.nodes.note_request();
        }
        if self.nodes.routes().is_cut_off()
            || (known.is_edge && known.lost_in_a_row >= CUT_OFF_AFTER)
        {
            self.nodes.blind_until.store(now + ROUND, Ordering::Relaxed);
            known.cut_off_since.get_or_insert(now);
        } else {
            known.cut_off_since = None;
        }
    }

    /// What this node says of itself.
    pub(crate) fn state(&self) -> v1::RegistryNode {
        // Not between a table and what it does to the slots.
        let _settled = self.nodes.known.lock();
        let (options, routes) = (&self.options.node, self.nodes.routes());
        v1::RegistryNode {
            zone: options.zone.clone(),
            capacity: options.capacity,
            session_addresses: options.session_addresses().to_vec(),
            sessions: self.counters.sessions_connected.get() as u32,
            instances: self.counters.instances.get(),
            table_epoch: routes.table.epoch,
            whole: self.slots.whole(),
            is_new: self.warm_up.is_new(),
            is_refilling: self.is_refilling(),
            is_cut_off: routes.is_cut_off() || self.nodes.is_uncalled(),
            suspects: self.counters.suspects.get(),
            reads_sparse_digests: true,
            edges: self.spread.sample_of_edges(),
        }
    }

    /// All members as this one sees them, by id.
    pub(crate) fn sightings(&self) -> Vec<v1::NodeSighting> {
        let sighting = |id, node, down_ms| v1::NodeSighting {
            id,
            name: String::new(),
            node,
            down_ms,
        };
        let mut all = vec![sighting(self.options.member_id, Some(self.state()), 0)];
        let (known, now) = (self.nodes.known.lock(), self.lease.now());
        for (id, other) in &known.others {
            let since = known
                .unanswered
                .get(id)
                .filter(|_| other.is_down || other.has_failed);
            let down_ms = since.map_or(0, |since| now.saturating_sub(*since).max(1));
            all.push(sighting(*id, other.said.clone(), down_ms));
        }
        all.sort_by_key(|member| member.id);
        all
    }

    /// Changes what is known; and if that says it matters, takes slots, lets go of others, and has mirrors fed by who can.
    fn reroute_if(&self, subject: Change, change: impl FnOnce(&mut Known) -> bool) {
        let mut known = self.nodes.known.lock();
        if !change(&mut known) {
            return;
        }
        let me = self.options.member_id;
        let routes = match subject {
            Change::Member(member) if known.table.is_some() => Arc::new(
                self.nodes
                    .routes()
                    .after_change_of(member, known.vantage(me)),
            ),
            _ => known.routes(me),
        };
        let before = std::mem::replace(&mut *self.nodes.routes.write(), routes.clone());
        for number in 0..SLOTS {
            let (route, was) = (routes.of(number), before.of(number));
            if route.is_kept != was.is_kept {
                self.change_hands(number, route.is_kept);
            } else if route.is_joined && !was.is_joined {
                // It has missed the table in which it lost the slot, and what happened since.
                self.change_hands(number, false);
                self.change_hands(number, true);
            }
            if (route.source, route.is_whole_elsewhere) != (was.source, was.is_whole_elsewhere) {
                self.follow_again(number, route.source != was.source);
            }
        }
        if !routes.tell_the_same(&before) {
            self.relay.compare_all();
        }
    }

    fn change_hands(&self, number: u16, is_kept: bool) {
        let mut slot = self.slots.lock_number(number);
        if is_kept {
            let since = self.lease.now();
            self.slots.hold(&mut slot, Holding::Filling { since });
            // Edges had no reason to send this node heartbeats for what it has only mirrored.
            let routes = self.nodes.routes();
            let keepers = slot
                .services()
                .flat_map(|service| service.entries())
                .filter_map(|(_, owner)| owner.elsewhere());
            for keeper in keepers.filter(|keeper| !self.hears(&routes, keeper.run.member)) {
                keeper.run.hear(since as i64);
            }
            return self.counters.slots_taken.add(1);
        }
        let was_whole = slot.is_whole();
        self.slots.hold(&mut slot, Holding::Foreign);
        let keys: Vec<_> = slot
            .services()
            .map(|service| service.key().clone())
            .collect();
        for key in keys {
            self.let_go(&mut slot, &key, was_whole);
        }
        self.counters.slots_left.add(1);
    }
}
