//! What waits to be said to each other node.
//!
//! For facts it is only a short cut: whoever falls behind is taken off, and told by digests what it missed.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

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

#[derive(Default)]
pub(crate) struct Relay {
    /// By member. Nothing else is locked under it.
    lines: Mutex<BTreeMap<u64, Line>>,
    /// A node that has always been alone takes no lock.
    is_used: AtomicBool,
}

/// What waits for one node.
#[derive(Default)]
pub(super) struct Line {
    /// Whether it is told of changes as they happen, or must be compared with first.
    pub(super) in_step: bool,
    /// It may keep other slots than when it was compared with last.
    pub(super) wants_comparing: bool,
    /// Its state may have changed.
    pub(super) wants_pulse: bool,
    /// Where the last page of services that an edge requested has ended.
    pub(super) listed: Option<v1::ServiceKey>,
    pub(super) facts: VecDeque<Told>,
    /// The services it follows here, by their hash, and until when on the lease clock.
    pub(super) follows: HashMap<u64, u64>,
    /// Services to follow there.
    pub(super) mirrors: BTreeSet<Arc<ServiceKey>>,
    pub(super) questions: VecDeque<(registry_request::Body, Asker)>,
    /// Whose question is under way.
    pub(super) asker: Option<Asker>,
    wake: Arc<Notify>,
}

type Asker = oneshot::Sender<registry_answer::Body>;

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
    pub(super) fn open(&self, member: u64) -> Arc<Notify> {
        self.is_used.store(true, Ordering::Release);
        self.lines.lock().entry(member).or_default().wake.clone()
    }

    pub(super) fn close(&self, member: u64) {
        self.lines.lock().remove(&member);
    }

    pub(super) fn line(&self, member: u64) -> Option<MappedMutexGuard<'_, Line>> {
        MutexGuard::try_map(self.lines.lock(), |lines| lines.get_mut(&member)).ok()
    }

    pub(super) fn compare_all(&self) {
        for line in self.lines.lock().values_mut() {
            line.wants_comparing = true;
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
        if let Some(mut line) = self
            .line(member)
            .filter(|line| line.facts.len() < MOST_FACTS)
        {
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
    fn push(&mut self, told: Told) {
        if self.facts.len() >= MOST_FACTS {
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
        self.in_step = false;
        self.facts = VecDeque::new();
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
        for (&member, line) in self.relay.lines.lock().iter_mut() {
            let is_replica = replicas.contains(&member);
            let is_concerned = if is_replica {
                telling.from.is_none()
            } else {
                telling.former_keeper == Some(member)
            };
            if (is_concerned || line.follows.contains_key(&hash)) && telling.from != Some(member) {
                let receipt = telling.receipt.clone().filter(|_| is_replica);
                line.push(Told {
                    key: key.clone(),
                    fact: fact.clone(),
                    receipt,
                });
            }
        }
    }
}
