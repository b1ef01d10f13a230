//! What one other node is told, and asked.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::v1;
use quorate_proto::v1::registry_answer::Body as Answer;
use quorate_proto::v1::registry_request::Body;
use quorate_types::{SLOTS, ServiceKey};
use tokio::sync::Notify;

use super::ROUND;
use super::answer::Part;
use super::merging::slot_number;
use super::receipt::Receipt;
use super::wire::Parcel;
use crate::fact::Fact;
use crate::plane::Plane;

/// How often a node is asked how it is, in milliseconds.
const PULSE: u64 = 500;
/// The same while it does not answer, or slots move.
const QUICK_PULSE: u64 = 250;
/// Facts taken from the relay at a time: they are encoded without its lock.
const FACTS_AT_A_TIME: usize = 128;
/// Most services followed by one message.
pub(super) const SERVICES_AT_A_TIME: usize = 512;

/// Tells one other node what it has to know, and asks it what this one has to.
///
/// One question at a time: everything that happens meanwhile becomes the next message, so batches
/// grow with the load, and a node that is slow is not pressed.
pub struct Replicator {
    plane: Arc<Plane>,
    member: u64,
    /// Whether the other node is an edge.
    is_toward_edge: bool,
    news: Arc<Notify>,
    /// Whether it answered the last question.
    answers: bool,
    asked: Asked,
    /// When to ask how it is, and when to compare, in milliseconds of this process.
    next_pulse: u64,
    next_round: u64,
    /// Of the table it goes by.
    table_epoch: u64,
    /// What is to be told again as a whole.
    differing: VecDeque<Part>,
    /// What is left to fetch of the slots that this node has taken.
    fetching: v1::RegistryFetch,
    /// Services that it did not keep when asked: one of the two has an old table.
    refused: Vec<Arc<ServiceKey>>,
    /// Which kind of work had the last turn.
    turn: usize,
}

/// What the answer to the question under way is needed for.
#[derive(Default)]
struct Asked {
    receipts: Vec<Arc<Receipt>>,
    mirrors: Vec<Arc<ServiceKey>>,
}

impl Replicator {
    pub(crate) fn new(plane: Arc<Plane>, member: u64) -> Self {
        let replicator = Self::open(plane, member, false);
        replicator.plane.meet(member);
        replicator
    }

    pub(crate) fn toward_edge(plane: Arc<Plane>, edge: u64) -> Self {
        let replicator = Self::open(plane, edge, true);
        if let Some(mut line) = replicator.plane.relay.line(edge) {
            line.in_step = true;
        }
        replicator
    }

    fn open(plane: Arc<Plane>, member: u64, is_toward_edge: bool) -> Self {
        let news = plane.relay.open(member);
        Self {
            plane,
            member,
            is_toward_edge,
            news,
            answers: false,
            asked: Asked::default(),
            next_pulse: 0,
            next_round: 0,
            table_epoch: 0,
            differing: VecDeque::new(),
            fetching: v1::RegistryFetch::default(),
            refused: Vec::new(),
            turn: 0,
        }
    }

    /// What to say to the other node now; its answer is for [`answered`](Self::answered).
    ///
    /// # Errors
    /// Nothing: how long to wait at most before asking again, unless there is [`news`](Self::news).
    pub fn next_request(&mut self) -> Result<v1::RegistryRequest, Duration> {
        let now = self.plane.lease.elapsed();
        if self
            .plane
            .relay
            .line(self.member)
            .is_some_and(|mut line| std::mem::take(&mut line.wants_pulse))
        {
            self.next_pulse = 0;
        }
        let body = if self.is_toward_edge {
            self.question()
                .or_else(|| self.changes())
                .ok_or(Duration::from_secs(3_600))?
        } else if now >= self.next_pulse {
            Body::Pulse(v1::RegistryPulse {
                table_epoch: self.plane.nodes.routes().table.epoch,
            })
        } else {
            self.work()
                .ok_or(Duration::from_millis(self.next_pulse - now))?
        };
        if !self.is_toward_edge {
            self.plane.asks(self.member);
        }
        Ok(v1::RegistryRequest {
            epoch: self.plane.runs.me.epoch,
            clock: self.plane.revisions.last(),
            body: Some(body),
            ..Default::default()
        })
    }

    /// Resolves when there may be something to say.
    pub async fn news(&mut self) {
        self.news.notified().await;
    }

    /// What the other node answered; `None` if it did not.
    pub fn answered(&mut self, answer: Option<v1::RegistryAnswer>) {
        let (plane, member) = (self.plane.clone(), self.member);
        let asked = std::mem::take(&mut self.asked);
        if self.is_toward_edge {
            // Nobody has screened this response.
            let asker = plane
                .relay
                .line(member)
                .and_then(|mut line| line.asker.take());
            if let (Some(asker), Some(body @ Answer::Inspected(_))) =
                (asker, answer.and_then(|answer| answer.body))
            {
                drop(asker.send(body));
            }
            return;
        }
        let Some(v1::RegistryAnswer {
            epoch,
            clock,
            body: Some(body),
            ..
        }) = answer
        else {
            return self.lost();
        };
        self.answers = true;
        plane.hear(member, epoch, clock);
        if !matches!(body, Answer::State(_)) {
            plane.reached(member, None);
        }
        match body {
            Answer::State(state) => self.felt(state),
            Answer::Objections(objections) => plane.heed(member, objections, &asked.receipts),
            Answer::Differing(differing) => {
                // A slot that is told in parts goes on where it is.
                self.differing.retain(|part| part.part > 0);
                let slots = differing.slots.into_iter().filter_map(slot_number);
                self.differing.extend(slots.map(|slot| Part {
                    slot,
                    part: 0,
                    parts: 0,
                }));
            }
            Answer::Fetched(fetched) => {
                plane.take_in(member, fetched.facts.unwrap_or_default());
                for slot in fetched.whole.into_iter().filter_map(slot_number) {
                    plane.make_whole(slot, true);
                }
                self.fetching = fetched.rest.unwrap_or_default();
            }
            Answer::Followed(followed) => {
                let mut answers = followed.services.into_iter();
                for key in asked.mirrors {
                    match answers.next() {
                        Some(answer) if answer.is_kept => plane.followed(member, &key, answer),
                        Some(_) => self.refused.push(key),
                        None => drop(plane.ask_source(&key)),
                    }
                }
                plane.learnt.notify_waiters();
            }
            Answer::List(_) | Answer::Explain(_) | Answer::Inspected(_) | Answer::Previewed(_) => {
                if let Some(asker) = plane
                    .relay
                    .line(member)
                    .and_then(|mut line| line.asker.take())
                {
                    // It may have gone.
                    drop(asker.send(body));
                }
            }
        }
    }

    fn felt(&mut self, state: v1::RegistryState) {
        let (plane, node) = (&self.plane, state.node.unwrap_or_default());
        if std::mem::replace(&mut self.table_epoch, node.table_epoch) != node.table_epoch {
            self.next_round = 0;
        }
        plane.reached(self.member, Some(node));
        if let Some(table) = state.table {
            plane.adopt(table);
        }
        plane.skip_warm_up_if_all_are_new();
        for key in self.refused.drain(..) {
            plane.ask_source(&key);
        }
        let routes = plane.nodes.routes();
        if self.fetching.slots.is_empty() && plane.nodes.all_know(routes.table.epoch) {
            let filling = plane.slots.filling().into_iter();
            let from_it = filling.filter(|slot| routes.of(*slot).source == Some(self.member));
            self.fetching.slots = from_it.map(Into::into).collect();
        }
        let wait = if routes.table.unsettled > 0 {
            QUICK_PULSE
        } else {
            PULSE
        };
        self.next_pulse = plane.lease.elapsed() + wait;
    }

    /// Whatever was under way may have arrived, or not: comparing will tell.
    fn lost(&mut self) {
        self.answers = false;
        self.differing.clear();
        self.refused.clear();
        self.fetching = v1::RegistryFetch::default();
        self.plane.missed(self.member);
        self.plane.relay.give_up_questions(self.member);
        if let Some(mut line) = self.plane.relay.line(self.member) {
            line.fall_behind();
            line.mirrors.clear();
        }
        self.next_pulse = self.plane.lease.elapsed() + QUICK_PULSE;
    }

    /// Each kind in its turn, so that none starves another.
    fn work(&mut self) -> Option<Body> {
        if !self.answers {
            return None;
        }
        let kinds = [
            Self::digests,
            Self::changes,
            Self::follow,
            Self::question,
            Self::part,
            Self::fetch,
        ];
        (0..kinds.len()).find_map(|_| {
            let kind = kinds[self.turn];
            self.turn = (self.turn + 1) % kinds.len();
            kind(self)
        })
    }

    fn digests(&mut self) -> Option<Body> {
        let plane = &self.plane;
        let (now, elapsed) = (plane.lease.now(), plane.lease.elapsed());
        let mut line = plane.relay.line(self.member)?;
        if line.in_step && !line.wants_comparing && elapsed < self.next_round {
            return None;
        }
        self.next_round = elapsed + ROUND;
        // What changes from here on is told.
        (line.in_step, line.wants_comparing) = (true, false);
        line.follows.retain(|_, until| *until > now);
        line.facts.shrink_to(FACTS_AT_A_TIME);
        let slots = (0..SLOTS).map(|slot| plane.runs.me.digest(slot)).collect();
        let in_flux: BTreeSet<_> = line
            .facts
            .iter()
            .map(|told| told.key.slot().number())
            .collect();
        drop(line);
        let heard = plane.runs.others().into_iter();
        let heard = heard.filter(|run| run.member != self.member);
        Some(Body::Digests(v1::RegistryDigests {
            slots,
            in_flux: in_flux.into_iter().map(Into::into).collect(),
            heard: heard.map(|run| run.to_wire(now)).collect(),
            ..Default::default()
        }))
    }

    fn changes(&mut self) -> Option<Body> {
        let mut parcel = Parcel::new(self.plane.lease.now());
        while !parcel.is_full() {
            let mut line = self.plane.relay.line(self.member)?;
            let count = line.facts.len().min(FACTS_AT_A_TIME);
            let some: Vec<_> = line.facts.drain(..count).collect();
            drop(line);
            for told in some {
                parcel.add(&told.key, &told.fact);
                self.asked.receipts.extend(told.receipt);
            }
            if count < FACTS_AT_A_TIME {
                break;
            }
        }
        let facts = parcel.into_facts();
        (!facts.services.is_empty()).then_some(Body::Changes(facts))
    }

    fn follow(&mut self) -> Option<Body> {
        let mut line = self.plane.relay.line(self.member)?;
        let keys = std::iter::from_fn(|| line.mirrors.pop_first());
        self.asked.mirrors = keys.take(SERVICES_AT_A_TIME).collect();
        drop(line);
        let digest = |key: &Arc<ServiceKey>| v1::RegistryServiceDigest {
            service: Some((&**key).into()),
            digest: self
                .plane
                .slots
                .lock(key)
                .get(key)
                .map_or(0, |service| service.digest()),
        };
        let services: Vec<_> = self.asked.mirrors.iter().map(digest).collect();
        (!services.is_empty()).then_some(Body::Follow(v1::RegistryFollow { services }))
    }

    fn question(&mut self) -> Option<Body> {
        let mut line = self.plane.relay.line(self.member)?;
        let (question, asker) = line.questions.pop_front()?;
        line.asker = Some(asker);
        Some(question)
    }

    /// All that this node's clients have registered of a part of a slot, and the removals that it is sure of.
    fn part(&mut self) -> Option<Body> {
        let (part, plane) = (self.differing.pop_front()?, &self.plane);
        // Before it is read: what is registered from here on is newer.
        let as_of = plane.revisions.next(0, plane.lease.moment().unix);
        let wanted = |fact: &Fact| match fact {
            Fact::Instance { keeper, .. } => Arc::ptr_eq(&keeper.run, &plane.runs.me),
            Fact::Removal(tombstone) => !tombstone.presumed,
        };
        let mut parcel = Parcel::new(plane.lease.now());
        let next = plane.pack(part, wanted, &mut parcel);
        if let Some(next) = next {
            self.differing.push_front(next);
        }
        plane.counters.repairs.add(1);
        Some(Body::Part(v1::RegistryPart {
            slot: part.slot.into(),
            part: part.part,
            parts: next.map_or(part.parts.max(1), |next| next.parts),
            as_of,
            facts: Some(parcel.into_facts()),
        }))
    }

    fn fetch(&mut self) -> Option<Body> {
        (!self.fetching.slots.is_empty()).then(|| Body::Fetch(self.fetching.clone()))
    }
}

impl fmt::Debug for Replicator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replicator")
            .field("member", &self.member)
            .field("answers", &self.answers)
            .finish_non_exhaustive()
    }
}

impl Drop for Replicator {
    fn drop(&mut self) {
        self.plane.relay.close(self.member);
        if !self.is_toward_edge {
            self.plane.part(self.member);
        }
    }
}
