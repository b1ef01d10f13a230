//! What waits to be said to each other node.
//!
//! For facts it is only a short cut: whoever falls behind is taken off, and told by digests what it missed.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use quorate_proto::v1::{self, registry_answer, registry_request};
use quorate_types::ServiceKey;
use tokio::sync::{Notify, oneshot};

use super::receipt::Receipt;
use crate::fact::Fact;
use crate::plane::Plane;

/// Most facts that wait for one node.
const MOST_FACTS: usize = 65_536;
/// Most questions of clients that do.
const MOST_QUESTIONS: usize = 256;
/// The most updates that wait for one edge. Its mirrors' next comparison replaces those that are dropped.
const MAX_EDGE_FACTS: usize = 4_096;
/// The most doubts, and the most mentions, that wait for one node. Both recur if they are dropped.
pub(super) const MAX_NOTES: usize = 512;
/// Between two searches for followers that have gone, in milliseconds.
const PRUNE_EVERY: u64 = 10_000;

#[derive(Default)]
pub(crate) struct Relay {
    /// Nothing else is locked under it.
    lines: Mutex<Lines>,
    /// When followers were last pruned, in units of [`PRUNE_EVERY`].
    pruned: AtomicU64,
    /// A node that has always been alone takes no lock.
    is_used: AtomicBool,
}

#[derive(Default)]
struct Lines {
    by_node: BTreeMap<u64, Line>,
    /// The nodes that follow each service here, by its hash, and until when on the lease clock.
    followers: HashMap<u64, BTreeMap<u64, u64>>,
}

/// What waits for one node.
#[derive(Default)]
pub(super) struct Line {
    is_edge: bool,
    /// Whether it is told of changes as they happen, or must be compared with first.
    pub(super) in_step: bool,
    /// It may keep other slots than when it was compared with last.
    pub(super) wants_comparing: bool,
    /// Its state may have changed.
    pub(super) wants_pulse: bool,
    /// Where the last page of services that an edge requested has ended.
    pub(super) listed: Option<v1::ServiceKey>,
    pub(super) facts: VecDeque<Told>,
    /// How many services it follows here.
    follows: usize,
    /// Nodes whose last heartbeat the next digests report.
    pub(super) mentions: BTreeSet<u64>,
    pub(super) doubts: Vec<v1::RegistryDoubt>,
    /// Services to follow there.
    pub(super) mirrors: BTreeSet<Arc<ServiceKey>>,
    pub(super) questions: VecDeque<(registry_request::Body, Asker)>,
    /// Whose question is under way.
    pub(super) asker: Option<Asker>,
    wake: Arc<Notify>,
}

pub(super) type Asker = oneshot::Sender<registry_answer::Body>;

/// A fact on its way.
pub(super) struct Told {
    pub(super) key: Arc<ServiceKey>,
    pub(super) fact: Fact,
    pub(super) receipt: Option<Arc<Receipt>>,
}

/// Who is told of a fact, beside those who follow its service here.
#[derive(Default)]
pub(crate) struct Telling {
    /// The node that told it, and has told the replicas. `None`: it happened here, and they are told.
    pub(crate) from: Option<u64>,
    /// The node that kept the instance until now.
    pub(crate) former_keeper: Option<u64>,

    pub(super) receipt: Option<Arc<Receipt>>,
}

impl Telling {
    /// Of something that happened here.
    pub(crate) fn after(former_keeper: Option<u64>) -> Self {
        Self {
            former_keeper,
            ..Self::default()
        }
    }
}

impl Relay {
    /// What wakes whoever speaks to a member.
    pub(super) fn open(&self, member: u64, is_edge: bool) -> Arc<Notify> {
        self.is_used.store(true, Ordering::Release);
        let mut lines = self.lines.lock();
        let line = lines.by_node.entry(member).or_default();
        (line.is_edge, line.in_step) = (is_edge, is_edge);
        line.wake.clone()
    }

    /// What it followed expires by itself.
    pub(super) fn close(&self, member: u64) {
        self.lines.lock().by_node.remove(&member);
    }

    pub(super) fn line(&self, member: u64) -> Option<MappedMutexGuard<'_, Line>> {
        MutexGuard::try_map(self.lines.lock(), |lines| lines.by_node.get_mut(&member)).ok()
    }

    pub(crate) fn is_edge(&self, node: u64) -> bool {
        self.line(node).is_some_and(|line| line.is_edge)
    }

    pub(super) fn compare_all(&self) {
        for line in self
            .lines
            .lock()
            .by_node
            .values_mut()
            .filter(|line| !line.is_edge)
        {
            line.wants_comparing = true;
            line.wake.notify_one();
        }
    }

    /// Has a node told of a service's changes until a time. `None` if it is unknown, or an edge at the limit.
    pub(super) fn add_follower(
        &self,
        node: u64,
        key: &ServiceKey,
        until: u64,
        limit: usize,
    ) -> Option<()> {
        let Lines { by_node, followers } = &mut *self.lines.lock();
        let (line, hash) = (by_node.get_mut(&node)?, key.stable_hash());
        if !followers
            .get(&hash)
            .is_some_and(|nodes| nodes.contains_key(&node))
        {
            if line.is_edge && line.follows >= limit {
                return None;
            }
            line.follows += 1;
        }
        followers.entry(hash).or_default().insert(node, until);
        Some(())
    }

    /// Forgets the followers that have not asked again.
    pub(crate) fn sweep(&self, now: u64) {
        if self.pruned.swap(now / PRUNE_EVERY, Ordering::Relaxed) == now / PRUNE_EVERY {
            return;
        }
        let Lines { by_node, followers } = &mut *self.lines.lock();
        followers.retain(|_, nodes| {
            nodes.retain(|node, until| {
                if *until <= now
                    && let Some(line) = by_node.get_mut(node)
                {
                    line.follows = line.follows.saturating_sub(1);
                }
                *until > now
            });
            !nodes.is_empty()
        });
    }

    /// Reports to a member, with digests, when another node was last heard.
    pub(super) fn mention(&self, member: u64, node: u64) {
        if let Some(mut line) = self
            .line(member)
            .filter(|line| line.mentions.len() < MAX_NOTES)
        {
            line.mentions.insert(node);
            line.wake.notify_one();
        }
    }

    /// Asks a node to have a record renewed by its owner.
    pub(super) fn doubt(&self, node: u64, doubt: v1::RegistryDoubt) {
        if let Some(mut line) = self.line(node).filter(|line| line.doubts.len() < MAX_NOTES)
            && !line.doubts.contains(&doubt)
        {
            line.doubts.push(doubt);
            line.wake.notify_one();
        }
    }

    pub(crate) fn recheck(&self, member: u64) {
        if let Some(mut line) = self.line(member) {
            line.wants_pulse = true;
            line.wake.notify_one();
        }
    }

    pub(super) fn follow(&self, member: u64, key: &Arc<ServiceKey>) {
        if let Some(mut line) = self.line(member) {
            line.mirrors.insert(key.clone());
            line.wake.notify_one();
        }
    }

    /// Tells one node only, also if it is yet to be compared with: that would not bring this to light.
    pub(super) fn tell(&self, member: u64, key: &Arc<ServiceKey>, fact: Fact) {
        if let Some(mut line) = self.line(member).filter(|line| !line.is_full()) {
            line.facts.push_back(Told {
                key: key.clone(),
                fact,
                receipt: None,
            });
            line.wake.notify_one();
        }
    }

    /// Asks on a client's behalf. The sender is dropped if there will be no answer.
    pub(crate) fn ask(
        &self,
        member: u64,
        question: registry_request::Body,
    ) -> oneshot::Receiver<registry_answer::Body> {
        let (asker, answer) = oneshot::channel();
        if let Some(mut line) = self
            .line(member)
            .filter(|line| line.questions.len() < MOST_QUESTIONS)
        {
            line.questions.push_back((question, asker));
            line.wake.notify_one();
        }
        answer
    }

    pub(super) fn give_up_questions(&self, member: u64) {
        if let Some(mut line) = self.line(member) {
            line.questions.clear();
            line.asker = None;
        }
    }
}

impl Line {
    fn is_full(&self) -> bool {
        self.facts.len()
            >= if self.is_edge {
                MAX_EDGE_FACTS
            } else {
                MOST_FACTS
            }
    }

    fn push(&mut self, told: Told) {
        if self.is_full() {
            self.fall_behind();
        }
        if self.in_step {
            if self.facts.is_empty() {
                self.wake.notify_one();
            }
            self.facts.push_back(told);
        }
    }

    pub(super) fn fall_behind(&mut self) {
        // An edge starts comparisons itself.
        self.in_step = self.is_edge;
        self.facts = VecDeque::new();
        self.wake.notify_one();
    }
}

impl Plane {
    /// Tells the nodes that have to know.
    pub(crate) fn tell(&self, key: &Arc<ServiceKey>, fact: &Fact, telling: Telling) {
        if !self.relay.is_used.load(Ordering::Acquire) {
            return;
        }
        let (routes, hash) = (self.nodes.routes(), key.stable_hash());
        let replicas = &routes.of(key.slot().number()).replicas;
        let Lines { by_node, followers } = &mut *self.relay.lines.lock();
        let followers = followers.get(&hash);
        let follows = |node: &u64| followers.is_some_and(|nodes| nodes.contains_key(node));

        let concerned = replicas.iter().copied().filter(|_| telling.from.is_none());
        let concerned = concerned.chain(
            telling
                .former_keeper
                .filter(|node| !replicas.contains(node)),
        );
        let nodes = concerned
            .filter(|node| !follows(node))
            .chain(followers.into_iter().flat_map(BTreeMap::keys).copied());
        for node in nodes.filter(|node| telling.from != Some(*node)) {
            if let Some(line) = by_node.get_mut(&node) {
                line.push(Told {
                    key: key.clone(),
                    fact: fact.clone(),
                    receipt: telling.receipt.clone().filter(|_| replicas.contains(&node)),
                });
            }
        }
    }
}
