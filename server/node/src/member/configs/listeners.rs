//! The listeners that are connected to this member, by the document that they read.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use prost::Message as _;
use quorate_documents::selection::Target;
use quorate_documents::{Profiles, usage};
use quorate_proto::v1::{self, ConfigCensus, ConfigListener, ConfigListenerState};
use quorate_rollout::releases::Record;
use quorate_server_base::clock::steady_ms;
use quorate_server_catalog::configs::{self, Choice, Lineage, bucket};
use quorate_share::{Holder, Tally};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::sync::watch;

use super::View;
use crate::member::Member;

/// Maximum total size of all listeners of a member. Each counts with its description, and a fixed size for its state.
const MAX_BYTES: usize = 256 << 20;
const STATE_BYTES: usize = 2 << 10;
/// Maximum number of ended listeners per document that are kept as evidence while the member has room to spare.
const MAX_DEPARTURES: usize = 1_000;

/// The identity and address of a client that reads a document.
pub struct Reader {
    pub holder: Holder,
    /// Empty while authentication is off.
    pub user: String,
    pub source: Option<IpAddr>,
}

#[derive(Default)]
pub(super) struct Listeners {
    audiences: HashMap<ServiceKey, Audience>,
    bytes: Tally<Holder>,
}

struct Audience {
    view: watch::Sender<Arc<View>>,
    /// The listeners by holder and id, so that no user can replace another's.
    entries: HashMap<(Holder, String), (Arc<Entry>, usize)>,
}

struct Entry {
    reader: Reader,
    state: Mutex<State>,
}

#[derive(Clone)]
struct State {
    record: Record,
    sent: Option<Choice>,
    /// The versions that the listener was sent before `sent`, if it rejected them.
    rejected: Option<Choice>,
}

/// A reader's subscription, until it is dropped.
pub struct Listening {
    member: Member,
    key: ServiceKey,
    reader: Option<Reader>,
    entry: Option<Arc<Entry>>,
    pub view: watch::Receiver<Arc<View>>,
}

impl Audience {
    /// Reads the document again, and wakes the listeners if that matters to any.
    fn refresh(&self, catalog: &Catalog, key: &ServiceKey) {
        self.view.send_if_modified(|view| {
            let newer =
                (catalog.version() > view.catalog_version).then(|| Lineage::of(catalog, key));
            let changed = newer.filter(|lineage| *lineage != view.lineage);
            changed
                .map(|lineage| *view = View::new(lineage, catalog.version()))
                .is_some()
        });
    }
}

impl Member {
    /// The subscription is not counted until it is [described](Listening::describe).
    pub fn listen_to_config(&self, key: ServiceKey, reader: Reader) -> Listening {
        let mut all = self.configs().listeners.lock();
        // Under the lock, so that the background task cannot pass a change in between.
        let catalog = self.catalog();
        let audience = all
            .audiences
            .entry(key.clone())
            .or_insert_with(|| Audience {
                view: watch::Sender::new(View::new(Lineage::of(&catalog, &key), catalog.version())),
                entries: HashMap::new(),
            });
        audience.refresh(&catalog, &key);
        Listening {
            member: self.clone(),
            view: audience.view.subscribe(),
            key,
            reader: Some(reader),
            entry: None,
        }
    }

    /// Passes changes of these documents on to their listeners, and to those of their heirs.
    pub(crate) fn refresh_configs(&self, catalog: &Catalog, changed: &[ServiceKey]) {
        for (key, audience) in &self.configs().listeners.lock().audiences {
            let is_concerned = changed
                .iter()
                .any(|one| audience.view.borrow().lineage.has(one));
            if is_concerned {
                audience.refresh(catalog, key);
            }
        }
    }

    /// Warns of this member's listeners of the changed documents that were deleted. Nacos's responses cannot name them,
    /// and no request waits for the deletions at the end of a release.
    pub(crate) fn log_deletions_in_use(
        &self,
        before: &Catalog,
        now: &Catalog,
        changed: &[ServiceKey],
    ) {
        for key in changed {
            let live =
                |catalog| configs::document(catalog, key).filter(|own| own.current.is_some());
            let Some(document) = live(before).filter(|_| live(now).is_none()) else {
                continue;
            };
            let mut census = self.config_listeners(key, (&Target::default(), false), false);
            census.listeners.retain(|listener| !listener.is_gone);
            let status = v1::ConfigStatusResponse {
                document: Some(document),
                total: census.listeners.len() as u32,
                listeners: census.listeners,
                ..Default::default()
            };
            if status.total > 0 {
                let (listeners, programs) = (status.total, usage::programs(&status));
                tracing::warn!(document = %key, listeners, ?programs, "a deleted document still has listeners on this member; if that is a mistake, run 'quorate config revert' or publish it again");
            }
        }
    }

    /// Forgets the listeners that have left, and the content that was kept for the others.
    pub(crate) fn sweep_config_listeners(&self) {
        let Listeners { audiences, bytes } = &mut *self.configs().listeners.lock();
        let now = steady_ms();
        let has_room = bytes.iter().map(|(_, size)| size).sum::<usize>() < MAX_BYTES / 4;
        audiences.retain(|_, audience| {
            audience.view.borrow().forget();
            let entries = audience.entries.values();
            let mut absences = Vec::from_iter(
                entries.filter_map(|(entry, _)| entry.state.lock().record.absence(now)),
            );
            absences.sort_unstable();
            let longest = absences.get(MAX_DEPARTURES).copied().unwrap_or(u64::MAX);
            audience.entries.retain(|(holder, _), (entry, size)| {
                let record = &entry.state.lock().record;
                let is_kept = record.is_listed(now)
                    || (has_room && record.is_evidence(now) && record.absence(now) < Some(longest));
                bytes.remove(holder, if is_kept { 0 } else { *size });
                is_kept
            });
            audience.view.receiver_count() + audience.entries.len() > 0
        });
    }

    /// The documents for which this member has the record of a listener with an instance of the service.
    pub(super) fn own_documents_read_by(&self, service: &v1::ServiceKey) -> Vec<ServiceKey> {
        let mut audiences = Vec::new();
        for (document, audience) in &self.configs().listeners.lock().audiences {
            let entries = audience.entries.values();
            let entries = Vec::from_iter(entries.map(|(entry, _)| Arc::clone(entry)));
            audiences.push((document.clone(), entries));
        }
        let is_of_service = |entry: &Arc<Entry>| {
            let state = entry.state.lock();
            let mut instances = state.record.listener().instances.iter();
            instances.any(|instance| instance.service.as_ref() == Some(service))
        };
        audiences.retain(|(_, entries)| entries.iter().any(is_of_service));
        Vec::from_iter(audiences.into_iter().map(|(document, _)| document))
    }

    /// This member's listeners of a document and of its heirs.
    pub(super) fn config_listeners(
        &self,
        key: &ServiceKey,
        (target, is_grouped): (&Target, bool),
        with_history: bool,
    ) -> ConfigCensus {
        let mut entries = Vec::new();
        for (document, audience) in &self.configs().listeners.lock().audiences {
            if audience.view.borrow().lineage.has(key) {
                entries.extend(
                    audience
                        .entries
                        .values()
                        .map(|(entry, _)| (document.clone(), Arc::clone(entry))),
                );
            }
        }
        let number = |choice: &Option<Choice>| {
            let mut versions = choice.iter().flat_map(|choice| &choice.versions);
            versions
                .find(|(one, _)| one == key)
                .map(|(_, number)| *number)
        };
        let (mut census, now) = (ConfigCensus::default(), steady_ms());
        for (document, entry) in entries {
            let known = entry.state.lock();
            let (reader, record, sent) = (&entry.reader, &known.record, &known.sent);
            // An heir may inherit the document in only one of its versions.
            if (number(sent).is_none() && document != *key)
                || !(with_history || record.is_listed(now))
            {
                continue;
            }
            let mut state = ConfigListenerState {
                source: reader
                    .source
                    .map(|source| source.to_canonical().to_string())
                    .unwrap_or_default(),
                user: reader.user.clone(),
                member: self.options().name.clone(),
                document: Some((&document).into()),
                version: number(sent).unwrap_or(0),
                bucket: bucket(key, record.listener(), is_grouped),
                is_targeted: target.includes(record.listener(), reader.source),
                ..record.state(with_history, now)
            };
            state.history.get_or_insert_default().rejected_version =
                number(&known.rejected).unwrap_or(0);
            census
                .departures
                .extend((with_history && state.is_gone).then(|| state.clone()));
            census
                .listeners
                .extend(record.is_listed(now).then_some(state));
        }
        census
    }
}

impl Listening {
    /// Counts the reader as this listener, in place of an earlier one with its id. A later description keeps the id, and
    /// `is_earlier` if the listener wrote it before it got what it was sent last.
    ///
    /// # Errors
    /// `ResourceExhausted`.
    pub fn describe(
        &mut self,
        mut listener: ConfigListener,
        is_earlier: bool,
    ) -> Result<(), Error> {
        let Listeners { audiences, bytes } = &mut *self.member.configs().listeners.lock();
        let reader = self
            .reader
            .as_ref()
            .or(self.entry.as_ref().map(|entry| &entry.reader));
        let Some((holder, audience)) = reader
            .map(|reader| reader.holder)
            .zip(audiences.get_mut(&self.key))
        else {
            return Ok(());
        };
        if let Some(entry) = &self.entry {
            entry.state.lock().record.carry_over(&mut listener);
        }
        let name = (holder, listener.id.clone());
        let size = listener.encoded_len() + STATE_BYTES;
        let earlier = audience.entries.remove(&name).map(|(old, size)| {
            bytes.remove(&holder, size);
            old
        });
        if !bytes.usage(&holder, holder.is_root).admits(size, MAX_BYTES) {
            let why = "this member has too many listeners of configuration documents; spread them over more members";
            return Err(Error::new(ErrorCode::ResourceExhausted, why));
        }
        match self.reader.take() {
            Some(reader) => {
                let earlier = earlier.map(|old| old.state.lock().clone());
                let (sent, rejected) = earlier
                    .as_ref()
                    .map(|old| (old.sent.clone(), old.rejected.clone()))
                    .unwrap_or_default();
                let record = Record::new(listener, earlier.map(|old| old.record), steady_ms());
                let state = Mutex::new(State {
                    record,
                    sent,
                    rejected,
                });
                self.entry = Some(Arc::new(Entry { reader, state }));
            }
            None => self.note(|record, now| record.describe(listener, is_earlier, now)),
        }
        bytes.add(holder, size);
        audience
            .entries
            .extend(self.entry.clone().map(|entry| (name, (entry, size))));
        Ok(())
    }

    /// The newest view, and the versions in it that this reader gets.
    pub fn choose(&mut self, profiles: &Profiles) -> (Arc<View>, Result<Choice, Error>) {
        let view = Arc::clone(&self.view.borrow_and_update());
        let listener = self
            .entry
            .as_ref()
            .map(|entry| Arc::clone(entry.state.lock().record.listener()));
        let source = self.entry.as_ref().and_then(|entry| entry.reader.source);
        let choice = view.lineage.choose(listener.as_deref(), source);
        (view, choice.map(|choice| choice.with(profiles)))
    }

    /// Notes the versions that the listener was sent, if there are any.
    pub fn set_sent(&self, choice: Option<Choice>) {
        if let Some(entry) = &self.entry {
            let mut state = entry.state.lock();
            let has_rejected = state
                .record
                .set_sent(choice.as_ref().map(|one| one.index), steady_ms());
            if state.sent != choice {
                state.rejected =
                    std::mem::replace(&mut state.sent, choice).filter(|_| has_rejected);
            }
        }
    }

    /// Changes the listener's record, which gets the time.
    pub fn note(&self, change: impl FnOnce(&mut Record, u64)) {
        if let Some(entry) = &self.entry {
            change(&mut entry.state.lock().record, steady_ms());
        }
    }

    /// Notes that it has what it was sent in force, or why not.
    pub fn set_verdict(&self, verdict: Result<(), String>) {
        self.note(|record, now| record.set_verdict(verdict, 0, now));
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.note(Record::end);
    }
}
