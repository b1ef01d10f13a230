//! The redo log: what this program wants registered, whatever happens to servers and streams.
//!
//! Each entry holds the content wanted *now*, not a list of calls: an update replaces it, a
//! deregistration makes it "gone". An entry is sent until the server of the present session has
//! acknowledged its newest version, with at most one message in flight per entry; registration is
//! idempotent, so sending it again is harmless. When a session starts afresh, everything is sent
//! again; when it is resumed, only what had not been acknowledged.
//!
//! Callers wait with a ticket for the version they asked for. A call that was refused puts the
//! entry back to what a server last accepted; a registration that nobody waits for any more
//! (refused, out of time, its future dropped) is withdrawn, so that nothing is left behind.
//!
//! An entry whose id another program has registered is *displaced*: it is not sent until that one has gone.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Instant;

use quorate_proto::v1;
use quorate_types::{
    Backoff, Error, ErrorCode, Instance, InstanceStatus, RemovalReason, ServiceKey,
};

use super::Ticket;
use super::deadlines::Deadlines;
use crate::notice::notice;

mod copying;
mod outcomes;

/// Most registrations of one client.
const MOST: usize = 100_000;

/// Who answers for a registration: a later registration of the same id takes it over, and what
/// the earlier owner then does has no effect.
pub(crate) type Owner = u64;

/// A registration's name: the service and the instance id.
pub(crate) type Name = Arc<(ServiceKey, String)>;
type Entries = BTreeMap<Name, Entry>;

/// Changes to a registration; absent fields stay as they are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InstanceUpdate {
    /// The new status.
    pub status: Option<InstanceStatus>,
    /// The new weight.
    pub weight: Option<u16>,
    /// Replaces all metadata.
    pub metadata: Option<BTreeMap<String, String>>,
}

/// Something the redo log has to say.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Notice {
    /// A caller's answer: the instance's revision.
    Answer(Ticket, Result<u64, Error>),
    /// The registration stands, with this revision.
    Standing(Owner, u64),
    /// Someone else removed it, and it will not be put back.
    Evicted(Owner, RemovalReason),
    /// Another program has registered its id.
    Displaced(Owner),
}

#[derive(Clone, Debug)]
struct InFlight {
    version: u64,
    content: Option<Arc<Instance>>,
    owner: Owner,
}

#[derive(Debug, Default)]
struct Entry {
    owner: Owner,
    /// `None`: to be deregistered.
    wanted: Option<Arc<Instance>>,
    /// Counts what was wanted.
    version: u64,
    /// The newest version the present session has acknowledged.
    acknowledged: u64,
    in_flight: Option<InFlight>,
    /// Whether any server may know of it.
    sent: bool,
    is_displaced: bool,
    /// What a server last accepted, and for whom.
    accepted: Option<(Arc<Instance>, Owner, u64)>,
    /// Who waits, and for which version.
    waiting: Vec<(u64, Ticket)>,
    /// For what was refused and nobody waits for: it is tried again, ever more slowly.
    backoff: Backoff,
}

/// Who waits for an answer.
#[derive(Debug)]
struct Caller {
    name: Name,
    owner: Owner,
    /// For a registration, not a change of one.
    registers: bool,
}

/// All registrations of a client.
#[derive(Debug, Default)]
pub(crate) struct Registrations {
    entries: Entries,
    /// Those with something to send.
    unsent: BTreeSet<Name>,
    /// Those refused, until they are tried again.
    retries: Deadlines<Name>,
    tickets: HashMap<Ticket, Caller>,
    /// Owners whose registration was confirmed to them, until they end it: others left nobody who
    /// could end it.
    confirmed: HashSet<Owner>,
    notices: Vec<Notice>,
    /// Only with a backup cluster; see [`copying`].
    journal: Option<BTreeSet<Name>>,
    is_copy: bool,
}

impl Registrations {
    /// The instances that the program wants registered, by their names.
    pub(crate) fn wanted_instances(&self) -> impl Iterator<Item = (&ServiceKey, &Instance)> {
        let entries = self.entries.iter().filter(|(_, entry)| !entry.is_displaced);
        entries.filter_map(|(name, entry)| Some((&name.0, entry.wanted.as_deref()?)))
    }

    /// The instance that `owner` wants registered under this name.
    pub(crate) fn instance(&self, name: &Name, owner: Owner) -> Option<&Instance> {
        let entry = self.entries.get(name).filter(|entry| entry.owner == owner);
        entry?.wanted.as_deref()
    }

    /// Wants `instance` registered for `owner`, in place of what is registered under its id.
    pub(crate) fn register(
        &mut self,
        service: &ServiceKey,
        instance: Instance,
        owner: Owner,
        ticket: Ticket,
    ) {
        let name = Arc::new((service.clone(), instance.id.clone()));
        if !self.entries.contains_key(&name) && self.entries.len() >= MOST {
            let error = Error::new(
                ErrorCode::ResourceExhausted,
                format!("registration limit reached ({MOST} per client)"),
            );
            self.notices.push(Notice::Answer(ticket, Err(error)));
            return;
        }
        let entry = self
            .entries
            .entry(Arc::clone(&name))
            .or_insert_with(|| Entry::new(owner));
        self.retries.clear(&name);
        if std::mem::take(&mut entry.is_displaced) {
            let notice = Notice::Evicted(entry.owner, RemovalReason::Replaced);
            self.notices.push(notice);
        }
        entry.owner = owner;
        entry.want(Some(Arc::new(instance)));
        entry.waiting.push((entry.version, ticket));
        let caller = Caller {
            name: Arc::clone(&name),
            owner,
            registers: true,
        };
        self.tickets.insert(ticket, caller);
        self.enqueue(&name);
    }

    /// Sends a displaced registration again.
    pub(crate) fn reclaim(&mut self, name: &Name, owner: Owner) {
        if let Some(entry) = owned(&mut self.entries, name, owner)
            && std::mem::take(&mut entry.is_displaced)
        {
            notice!(
                "instance {} of {} is no longer registered by another client; registering it again",
                name.1,
                name.0
            );
            entry.version += 1;
            self.enqueue(name);
        }
    }

    /// Registers `instance`, whose id may differ, in the place of what `owner` has under `former`. Returns its name.
    pub(crate) fn relocate(&mut self, former: &Name, owner: Owner, instance: Instance) -> Name {
        let name = Name::new((former.0.clone(), instance.id.clone()));
        if name != *former {
            self.deregister(former, owner, None);
            self.confirmed.insert(owner);
        }
        let entry = self.entries.entry(Arc::clone(&name));
        let entry = entry.or_insert_with(|| Entry::new(owner));
        entry.owner = owner;
        entry.want(Some(Arc::new(instance)));
        self.retries.clear(&name);
        self.enqueue(&name);
        name
    }

    /// Whether an instance of the service is registered, or the server may still think so.
    pub(crate) fn involves(&self, service: &ServiceKey) -> bool {
        let first = Name::new((service.clone(), String::new()));
        let mut entries = self.entries.range(first..);
        entries.next().is_some_and(|(name, _)| name.0 == *service)
    }

    /// Changes what `owner` registered.
    pub(crate) fn update(
        &mut self,
        name: &Name,
        owner: Owner,
        update: InstanceUpdate,
        ticket: Ticket,
    ) {
        let wanted = owned(&mut self.entries, name, owner)
            .and_then(|entry| entry.wanted.clone().map(|wanted| (entry, wanted)));
        let Some((entry, wanted)) = wanted else {
            let error = Error::new(
                ErrorCode::NotFound,
                format!(
                    "instance {} of service {} is no longer registered by this handle",
                    name.1, name.0
                ),
            );
            self.notices.push(Notice::Answer(ticket, Err(error)));
            return;
        };
        let mut instance = Instance::clone(&wanted);
        instance.status = update.status.unwrap_or(instance.status);
        instance.weight = update.weight.unwrap_or(instance.weight);
        instance.metadata = update.metadata.unwrap_or(instance.metadata);
        if entry.is_displaced {
            // It may return, and must then not be up if it is draining.
            entry.want(Some(Arc::new(instance)));
            self.notices
                .push(Notice::Answer(ticket, Err(displaced(name))));
            return;
        }
        if instance.same_content(&wanted) && entry.acknowledged == entry.version {
            let revision = entry.accepted.as_ref().map_or(0, |(_, _, r)| *r);
            self.notices.push(Notice::Answer(ticket, Ok(revision)));
            return;
        }
        self.retries.clear(name);
        entry.want(Some(Arc::new(instance)));
        entry.waiting.push((entry.version, ticket));
        self.tickets.insert(ticket, Caller::of_change(name, owner));
        self.enqueue(name);
    }

    /// Changes the status of what `owner` registered, if a check says so. Nobody waits for that.
    pub(crate) fn set_health(&mut self, name: &Name, owner: Owner, healthy: bool) {
        let entry = owned(&mut self.entries, name, owner);
        let Some((wanted, entry)) = entry.and_then(|entry| Some((entry.wanted.clone()?, entry)))
        else {
            return;
        };
        let status = match (wanted.status, healthy) {
            (InstanceStatus::Starting | InstanceStatus::Down, true) => InstanceStatus::Up,
            (InstanceStatus::Up, false) => InstanceStatus::Down,
            _ => return,
        };
        tracing::info!(service = %name.0, instance = name.1, %status, "health check changed the instance's status");
        entry.want(Some(Arc::new(Instance {
            status,
            ..Instance::clone(&wanted)
        })));
        self.enqueue(name);
    }

    /// Ends what `owner` registered; does nothing if it is another's by now.
    pub(crate) fn deregister(&mut self, name: &Name, owner: Owner, ticket: Option<Ticket>) {
        self.confirmed.remove(&owner);
        let Some(entry) = owned(&mut self.entries, name, owner) else {
            self.answer(ticket, Ok(0));
            return;
        };
        if entry.wanted.is_some() {
            self.retries.clear(name);
            entry.want(None);
        }
        if !entry.sent {
            self.remove(name, &gone(name));
            self.answer(ticket, Ok(0));
            return;
        }
        if let Some(ticket) = ticket {
            entry.waiting.push((entry.version, ticket));
            self.tickets.insert(ticket, Caller::of_change(name, owner));
        }
        self.enqueue(name);
    }

    /// A caller waits no longer. If it waited for a registration, that is withdrawn: nobody would
    /// know how to end it.
    pub(crate) fn abandon(&mut self, ticket: Ticket) {
        let Some(caller) = self.tickets.remove(&ticket) else {
            return;
        };
        let Some(entry) = self.entries.get_mut(&caller.name) else {
            return;
        };
        entry.waiting.retain(|(_, waiting)| *waiting != ticket);
        if caller.registers && entry.owner == caller.owner {
            self.withdraw(&caller.name);
        }
    }

    /// What should be said to the server next; `id` becomes its request id.
    pub(crate) fn next_to_send(
        &mut self,
        majority: bool,
    ) -> Option<(Name, u64, v1::session_command::Body)> {
        while let Some(name) = self.unsent.pop_first() {
            let Some(entry) = self.entries.get_mut(&name) else {
                continue;
            };
            if entry.in_flight.is_some()
                || entry.acknowledged == entry.version
                || entry.is_displaced
            {
                continue;
            }
            entry.sent = true;
            entry.in_flight = Some(InFlight {
                version: entry.version,
                content: entry.wanted.clone(),
                owner: entry.owner,
            });
            let service = Some(v1::ServiceKey::from(&name.0));
            let body = match &entry.wanted {
                Some(instance) => v1::session_command::Body::Register(v1::SessionRegister {
                    service,
                    instance: Some((&**instance).into()),
                    majority,
                    resumes: match &entry.accepted {
                        Some((accepted, _, revision)) if Arc::ptr_eq(accepted, instance) => {
                            *revision
                        }
                        _ => 0,
                    },
                }),
                None => v1::session_command::Body::Deregister(v1::SessionDeregister {
                    service,
                    id: name.1.clone(),
                }),
            };
            let version = entry.version;
            return Some((name, version, body));
        }
        None
    }

    /// Puts those due for another try back in line.
    pub(crate) fn retry_due(&mut self, now: Instant) {
        while let Some(name) = self.retries.pop_due(now) {
            self.unsent.insert(name);
        }
    }

    /// When the next of those is due.
    pub(crate) fn next_retry(&self) -> Option<Instant> {
        self.retries.next()
    }

    /// The callers that wait for an answer.
    pub(crate) fn tickets(&self) -> Vec<Ticket> {
        self.tickets.keys().copied().collect()
    }

    /// Takes out what there is to say.
    pub(crate) fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    /// Whether a server may hold any registration of ours.
    pub(crate) fn any_sent(&self) -> bool {
        self.entries.values().any(|entry| entry.sent)
    }

    /// How many are wanted.
    pub(crate) fn wanted(&self) -> usize {
        self.wanted_instances().count()
    }

    /// The client closes: everybody is told, nothing is left.
    pub(crate) fn close(&mut self, error: &Error) {
        let names: Vec<_> = self.entries.keys().cloned().collect();
        for name in names {
            self.remove(&name, error);
        }
    }

    fn enqueue(&mut self, name: &Name) {
        self.touch(name);
        if let Some(entry) = self.entries.get(name)
            && entry.in_flight.is_none()
            && entry.acknowledged != entry.version
            && !self.retries.contains(name)
        {
            self.unsent.insert(Arc::clone(name));
        }
    }

    fn answer(&mut self, ticket: Option<Ticket>, answer: Result<u64, Error>) {
        if let Some(ticket) = ticket {
            if let Some(caller) = self.tickets.remove(&ticket)
                && caller.registers
                && answer.is_ok()
            {
                self.confirmed.insert(caller.owner);
            }
            self.notices.push(Notice::Answer(ticket, answer));
        }
    }

    fn answer_up_to(&mut self, name: &Name, version: u64, answer: &Result<u64, Error>) {
        let Some(entry) = self.entries.get_mut(name) else {
            return;
        };
        let answered = entry
            .waiting
            .extract_if(.., |(wanted, _)| *wanted <= version);
        for (_, ticket) in Vec::from_iter(answered) {
            self.answer(Some(ticket), answer.clone());
        }
    }

    /// Forgets an entry; those still waiting get `error`.
    fn remove(&mut self, name: &Name, error: &Error) {
        self.touch(name);
        if let Some(entry) = self.entries.remove(name) {
            for (_, ticket) in entry.waiting {
                self.answer(Some(ticket), Err(error.clone()));
            }
        }
        self.unsent.remove(name);
        self.retries.clear(name);
    }
}

impl Caller {
    fn of_change(name: &Name, owner: Owner) -> Self {
        Self {
            name: Arc::clone(name),
            owner,
            registers: false,
        }
    }
}

impl Entry {
    fn new(owner: Owner) -> Self {
        Self {
            owner,
            ..Self::default()
        }
    }

    fn want(&mut self, wanted: Option<Arc<Instance>>) {
        self.wanted = wanted;
        self.version += 1;
    }
}

/// The entry of `name`, unless another handle has taken it over.
fn owned<'a>(entries: &'a mut Entries, name: &Name, owner: Owner) -> Option<&'a mut Entry> {
    entries.get_mut(name).filter(|entry| entry.owner == owner)
}

fn displaced(name: &Name) -> Error {
    let message = format!(
        "instance {} of service {} was replaced by another client, and is listed again when that one has gone",
        name.1, name.0
    );
    Error::new(ErrorCode::NotFound, message)
}

fn gone(name: &Name) -> Error {
    Error::new(
        ErrorCode::Cancelled,
        format!(
            "instance {} of service {} was deregistered while the request was pending",
            name.1, name.0
        ),
    )
}
