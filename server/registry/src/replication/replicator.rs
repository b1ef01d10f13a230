//! What one other node is told, and asked.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::v1;
use quorate_proto::v1::registry_answer::Body as Answer;
use quorate_proto::v1::registry_request::Body;
use quorate_types::{SLOTS, ServiceKey};
use tokio::sync::Notify;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::answer::Part;
use super::cadence::QUICK_PULSE;
use super::merging::slot_number;
use super::receipt::Receipt;
use super::relay::Asker;
use super::wire::Parcel;
use crate::fact::Fact;
use crate::listing::{DEFAULT_PAGE, limit};
use crate::plane::Plane;

/// The wait of a replicator toward an edge that has nothing to send.
const IDLE: Duration = Duration::from_secs(3_600);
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
    /// Requests that failed in a row.
    failures: u32,
    /// Of its last response.
    epoch: u64,
    /// Whether it may have instances of this node's, so that empty digests matter too.
    expects_digests: bool,
    /// Whether an edge compares its mirrors after the next pulse.
    follows_again: bool,
    /// The listing in flight, and what its filtered pages had so far.
    listing: Option<(v1::ListServicesRequest, Vec<v1::ServiceSummary>)>,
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
    refused: BTreeSet<Arc<ServiceKey>>,
    /// Which kind of work had the last turn.
    turn: usize,
}

/// What the answer to the question under way is needed for.
#[derive(Default)]
struct Asked {
    receipts: Vec<Arc<Receipt>>,
    mirrors: Vec<Arc<ServiceKey>>,
    /// The digests said that this node has no instances there.
    has_nothing: bool,
}

impl Replicator {
    pub(crate) fn open(plane: Arc<Plane>, member: u64, is_toward_edge: bool) -> Self {
        let news = plane.relay.open(member, is_toward_edge);
        Self {
            plane,
            member,
            is_toward_edge,
            news,
            answers: false,
            failures: 0,
            epoch: 0,
            expects_digests: false,
            follows_again: false,
            listing: None,
            asked: Asked::default(),
            next_pulse: 0,
            next_round: 0,
            table_epoch: 0,
            differing: VecDeque::new(),
            fetching: v1::RegistryFetch::default(),
            refused: BTreeSet::new(),
            turn: 0,
        }
    }

    /// What to say to the other node now; its answer is for [`answered`](Self::answered).
    ///
    /// # Errors
    /// Nothing: how long to wait at most before asking again, unless there is [`news`](Self::news).
    pub fn next_request(&mut self) -> Result<v1::RegistryRequest, Duration> {
        let now = self.plane.lease.elapsed();
        let body = if self.is_toward_edge {
            self.next_for_edge(now)?
        } else {
            self.next_for_member(now)?
        };
        let is_edge = self.plane.options.is_edge;
        let has_updates = matches!(body, Body::Changes(_) | Body::Part(_) | Body::Digests(_));
        Ok(v1::RegistryRequest {
            unreachable: if is_edge && has_updates {
                self.plane.nodes.unreachable()
            } else {
                Vec::new()
            },
            epoch: self.plane.runs.me.epoch,
            clock: self.plane.revisions.last(),
            body: Some(body),
            from_edge: false,
            edge_users: None,
            table_epoch: if is_edge {
                self.plane.nodes.routes().table.epoch
            } else {
                0
            },
        })
    }

    fn next_for_member(&mut self, now: u64) -> Result<Body, Duration> {
        let line = self.plane.relay.line(self.member);
        if line.is_some_and(|mut line| std::mem::take(&mut line.wants_pulse)) {
            (self.next_pulse, self.failures, self.follows_again) = (0, 0, true);
        }
        let body = if now >= self.next_pulse {
            Body::Pulse(v1::RegistryPulse {
                table_epoch: self.plane.nodes.routes().table.epoch,
            })
        } else {
            self.work().ok_or_else(|| {
                let round = if self.answers && self.expects_digests {
                    self.next_round
                } else {
                    u64::MAX
                };
                Duration::from_millis(self.next_pulse.min(round).saturating_sub(now).max(1))
            })?
        };
        self.plane.asks(self.member);
        Ok(body)
    }

    /// `next_pulse` is the end of the pause after a failure.
    fn next_for_edge(&mut self, now: u64) -> Result<Body, Duration> {
        if now < self.next_pulse {
            return Err(Duration::from_millis(self.next_pulse - now));
        }
        self.in_turn(&[Self::changes, Self::follow, Self::question])
            .ok_or(IDLE)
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
            return self.answered_by_edge(answer);
        }
        let answer = answer.unwrap_or_default();
        let (epoch, table_epoch) = (answer.epoch, answer.table_epoch);
        let Some(body) = answer.body else {
            return self.lost();
        };
        (self.answers, self.failures) = (true, 0);
        plane.hear(member, epoch, answer.clock);
        let has_restarted = std::mem::replace(&mut self.epoch, epoch) != epoch;
        if has_restarted && !plane.cadence().is_dense() {
            (self.next_pulse, self.next_round) = (0, 0);
        }
        if !matches!(body, Answer::State(_)) {
            plane.reached(member, None);
            if table_epoch > self.table_epoch {
                self.next_pulse = 0;
            }
        }
        match body {
            Answer::State(state) => self.felt(state),
            Answer::Objections(objections) => plane.heed(member, objections, &asked.receipts),
            Answer::Differing(differing) => {
                self.expects_digests &= !(asked.has_nothing && differing.slots.is_empty());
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
                        Some(_) => drop(self.refused.insert(key)),
                        None => drop(plane.ask_source(&key)),
                    }
                }
                plane.learnt.notify_waiters();
            }
            Answer::List(mut page) => {
                if let Some((request, mut found)) = self.listing.take() {
                    found.append(&mut page.services);
                    if page.filtered && page.more && found.len() < limit(&request) {
                        self.listing = Some((request, found));
                        return;
                    }
                    page.services = found;
                }
                self.reply(Answer::List(page));
            }
            Answer::Explain(_) | Answer::Inspected(_) | Answer::Previewed(_) => self.reply(body),
        }
    }

    /// Nobody has screened an edge's response, so its clock and its objections are ignored.
    fn answered_by_edge(&mut self, answer: Option<v1::RegistryAnswer>) {
        match answer.and_then(|answer| answer.body) {
            Some(body @ Answer::Inspected(_)) => self.reply(body),
            Some(_) => drop(self.take_asker()),
            None => {
                self.plane.relay.give_up_questions(self.member);
                self.next_pulse = self.plane.lease.elapsed() + QUICK_PULSE;
            }
        }
    }

    fn take_asker(&self) -> Option<Asker> {
        self.plane.relay.line(self.member)?.asker.take()
    }

    fn reply(&self, body: Answer) {
        if let Some(asker) = self.take_asker() {
            // It may have gone.
            drop(asker.send(body));
        }
    }

    fn felt(&mut self, state: v1::RegistryState) {
        let (plane, node) = (&self.plane, state.node.unwrap_or_default());
        if std::mem::replace(&mut self.table_epoch, node.table_epoch) != node.table_epoch {
            self.next_round = 0;
        }
        self.expects_digests |= state.expects_digests;
        plane.reached(self.member, Some(node));
        if let Some(table) = state.table {
            plane.adopt(table);
        }
        plane.skip_warm_up_if_all_are_new();
        for key in std::mem::take(&mut self.refused) {
            plane.ask_source(&key);
        }
        let routes = plane.nodes.routes();
        if self.fetching.slots.is_empty() && plane.nodes.all_know(routes.table.epoch) {
            let filling = plane.slots.filling().into_iter();
            let from_it = filling.filter(|slot| routes.of(*slot).source == Some(self.member));
            self.fetching.slots = from_it.map(Into::into).collect();
        }
        if std::mem::take(&mut self.follows_again) {
            for slot in (0..SLOTS).filter(|slot| routes.of(*slot).source == Some(self.member)) {
                plane.follow_again(slot, false);
            }
        }
        let now = plane.lease.elapsed();
        let random = xxh3_64_with_seed(
            &(self.member ^ now << 20).to_le_bytes(),
            plane.options.member_id,
        );
        self.next_pulse = now + plane.cadence().pulse(routes.table.unsettled > 0, random);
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
        let wait = self
            .plane
            .cadence()
            .retry(self.failures, self.expects_digests);
        self.failures = self.failures.saturating_add(1);
        self.next_pulse = self.plane.lease.elapsed() + wait;
    }

    fn work(&mut self) -> Option<Body> {
        if !self.answers {
            return None;
        }
        self.in_turn(&[
            Self::digests,
            Self::changes,
            Self::follow,
            Self::question,
            Self::part,
            Self::fetch,
        ])
    }

    /// Each kind in its turn, so that none starves another.
    fn in_turn(&mut self, kinds: &[fn(&mut Self) -> Option<Body>]) -> Option<Body> {
        (0..kinds.len()).find_map(|_| {
            let kind = kinds[self.turn];
            self.turn = (self.turn + 1) % kinds.len();
            kind(self)
        })
    }

    fn digests(&mut self) -> Option<Body> {
        let plane = &self.plane;
        let (cadence, elapsed) = (plane.cadence(), plane.lease.elapsed());
        let mut line = plane.relay.line(self.member)?;
        if line.in_step
            && !line.wants_comparing
            && line.mentions.is_empty()
            && elapsed < self.next_round
        {
            return None;
        }
        self.next_round = elapsed + cadence.round();
        // Queued updates explain a mismatch, unless the other node has missed updates or awaits the slot's repair.
        // A repair that has begun continues anyway; requesting it again could repeat it for ever.
        let queued = line.facts.iter().filter(|_| line.in_step);
        let mut in_flux = BTreeSet::from_iter(queued.map(|told| told.key.slot().number()));
        for part in self.differing.iter().filter(|part| part.part == 0) {
            in_flux.remove(&part.slot);
        }
        // What changes from here on is told.
        (line.in_step, line.wants_comparing) = (true, false);
        line.facts.shrink_to(FACTS_AT_A_TIME);
        let mut mentions = std::mem::take(&mut line.mentions);
        drop(line);
        let (own, routes) = (plane.runs.me.digests(), plane.nodes.routes());
        let mut digests = v1::RegistryDigests {
            in_flux: in_flux.into_iter().map(Into::into).collect(),
            ..Default::default()
        };
        if cadence.is_dense() {
            digests.slots = vec![0; SLOTS.into()];
            for (slot, digest) in own {
                digests.slots[usize::from(slot)] = digest;
            }
        } else {
            let there = own
                .into_iter()
                .filter(|(slot, _)| routes.of(*slot).replicas.contains(&self.member));
            digests
                .sparse
                .extend(there.map(|(slot, digest)| (u32::from(slot), digest)));
            self.expects_digests |= !digests.sparse.is_empty();
            if !self.expects_digests && mentions.is_empty() {
                return None;
            }
            self.asked.has_nothing = digests.sparse.is_empty() && digests.in_flux.is_empty();
        }
        if cadence.is_dense() {
            mentions.extend(&routes.others);
        }
        mentions.remove(&self.member);
        let (heard, now) = (plane.runs.of_nodes(mentions.into_iter()), plane.lease.now());
        digests.heard = heard.iter().map(|run| run.to_wire(now)).collect();
        Some(Body::Digests(digests))
    }

    fn changes(&mut self) -> Option<Body> {
        let mut parcel = Parcel::new(self.plane.lease.now());
        while !parcel.is_full() {
            let mut line = self.plane.relay.line(self.member)?;
            let count = line.facts.len().min(FACTS_AT_A_TIME);
            let some: Vec<_> = line.facts.drain(..count).collect();
            drop(line);
            for told in some {
                self.expects_digests |= told.fact.keeper() == Some(self.plane.options.member_id);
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
        let doubts = std::mem::take(&mut line.doubts);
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
        (!services.is_empty() || !doubts.is_empty())
            .then_some(Body::Follow(v1::RegistryFollow { services, doubts }))
    }

    fn question(&mut self) -> Option<Body> {
        let mut line = self.plane.relay.line(self.member)?;
        if let Some((request, _)) = self.listing.as_ref().filter(|_| line.asker.is_some()) {
            return Some(Body::ListMore(v1::ListServicesRequest {
                limit: request.limit.max(DEFAULT_PAGE),
                ..request.clone()
            }));
        }
        if self.plane.options.is_edge {
            // The upstream would reject any other, which counts as a broken link.
            line.questions
                .retain(|(question, _)| matches!(question, Body::List(_)));
        }
        let (question, asker) = line.questions.pop_front()?;
        self.listing = match &question {
            Body::List(request) => Some((request.clone(), Vec::new())),
            _ => None,
        };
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

impl Drop for Replicator {
    fn drop(&mut self) {
        self.plane.relay.close(self.member);
        if !self.is_toward_edge {
            self.plane.part(self.member);
        }
    }
}
