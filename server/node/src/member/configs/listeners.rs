//! The listeners that are connected to this member, by the document that they read.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prost::Message as _;
use quorate_documents::selection::{Target, bucket};
use quorate_proto::v1::{ConfigInstance, ConfigListener, ConfigListenerState, Instance};
use quorate_server_catalog::configs::{Choice, Lineage};
use quorate_share::{Holder, Tally};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::sync::watch;

use super::View;
use crate::member::Member;

/// Of all listeners of a member. Each counts with its description, and a fixed size for its state.
const MAX_BYTES: usize = 256 << 20;
const STATE_BYTES: usize = 2 << 10;
/// How long a listener counts between two long polls.
const POLL_GAP: Duration = Duration::from_secs(15);
/// A program may exit when it rejects a version. Its rejection stays for so long.
const REJECTION_RETENTION: Duration = Duration::from_secs(60);

/// Who reads a document.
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
    /// By holder and id, so that no user can replace another's.
    entries: HashMap<(Holder, String), (Arc<Entry>, usize)>,
}

struct Entry {
    reader: Reader,
    state: Mutex<State>,
}

struct State {
    listener: Arc<ConfigListener>,
    opened: Instant,
    ended: Option<Instant>,
    /// Whether it has the response to a long poll, and so comes back with another.
    will_return: bool,
    sent: Option<Choice>,
    /// On what it was sent: `None` until it reports.
    verdict: Option<Result<(), String>>,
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

impl State {
    /// Whether it is listed, and whether it is gone all the same.
    fn presence(&self) -> (bool, bool) {
        let Some(absence) = self.ended.map(|ended| ended.elapsed()) else {
            return (true, false);
        };
        let is_gone = !self.will_return || absence >= POLL_GAP;
        (
            !is_gone || (matches!(self.verdict, Some(Err(_))) && absence < REJECTION_RETENTION),
            is_gone,
        )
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

    /// Forgets the listeners that have left, and the content that was kept for the others.
    pub(crate) fn sweep_config_listeners(&self) {
        let Listeners { audiences, bytes } = &mut *self.configs().listeners.lock();
        audiences.retain(|_, audience| {
            audience.view.borrow().forget();
            audience.entries.retain(|(holder, _), (entry, size)| {
                let (is_listed, _) = entry.state.lock().presence();
                bytes.remove(holder, if is_listed { 0 } else { *size });
                is_listed
            });
            audience.view.receiver_count() + audience.entries.len() > 0
        });
    }

    /// This member's listeners of a document and of its heirs.
    pub(super) fn config_listeners(
        &self,
        key: &ServiceKey,
        target: &Target,
    ) -> Vec<ConfigListenerState> {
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
        let states = entries.into_iter().filter_map(|(document, entry)| {
            let (reader, state) = (&entry.reader, entry.state.lock());
            let (is_listed, is_gone) = state.presence();
            let mut versions = state.sent.iter().flat_map(|choice| &choice.versions);
            let version = versions
                .find(|(one, _)| one == key)
                .map(|(_, number)| *number);
            let listener = &state.listener;
            let id_of = |one: &ConfigInstance| ConfigInstance {
                service: one.service.clone(),
                instance: one.instance.as_ref().map(|whole| Instance {
                    id: whole.id.clone(),
                    ..Default::default()
                }),
            };
            // An heir may inherit the document in only one of its versions.
            (is_listed && (version.is_some() || document == *key)).then(|| ConfigListenerState {
                id: listener.id.clone(),
                host: listener.host.clone(),
                source: reader
                    .source
                    .map(|source| source.to_canonical().to_string())
                    .unwrap_or_default(),
                zone: listener.zone.clone(),
                user: reader.user.clone(),
                member: self.options().name.clone(),
                document: Some((&document).into()),
                version: version.unwrap_or(0),
                is_in_force: state.verdict == Some(Ok(())),
                rejection: state.verdict.clone().and_then(Result::err),
                is_gone,
                age_ms: listener
                    .age_ms
                    .saturating_add(state.opened.elapsed().as_millis() as u64),
                instances: listener.instances.iter().map(id_of).collect(),
                bucket: bucket(key, listener),
                is_targeted: target.includes(listener, reader.source),
            })
        });
        states.collect()
    }
}

impl Listening {
    /// Counts the reader as this listener, in place of an earlier one with its id. A later description keeps the id.
    ///
    /// # Errors
    /// `ResourceExhausted`.
    pub fn describe(&mut self, mut listener: ConfigListener) -> Result<(), Error> {
        if let Some(reader) = self.reader.take() {
            let state = State {
                listener: Arc::new(listener.clone()),
                opened: Instant::now(),
                ended: None,
                will_return: false,
                sent: None,
                verdict: None,
            };
            self.entry = Some(Arc::new(Entry {
                reader,
                state: Mutex::new(state),
            }));
        }
        let Listeners { audiences, bytes } = &mut *self.member.configs().listeners.lock();
        let Some((entry, audience)) = self.entry.as_ref().zip(audiences.get_mut(&self.key)) else {
            return Ok(());
        };
        let (holder, size) = (entry.reader.holder, listener.encoded_len() + STATE_BYTES);
        listener.id.clone_from(&entry.state.lock().listener.id);
        if let Some((old, size)) = audience.entries.remove(&(holder, listener.id.clone())) {
            bytes.remove(&holder, size);
            let old = old.state.lock();
            listener.age_ms = old
                .listener
                .age_ms
                .saturating_add(old.opened.elapsed().as_millis() as u64);
        }
        if !bytes.usage(&holder, holder.is_root).admits(size, MAX_BYTES) {
            let why = "this member has too many listeners of configuration documents; spread them over more members";
            return Err(Error::new(ErrorCode::ResourceExhausted, why));
        }
        bytes.add(holder, size);
        audience
            .entries
            .insert((holder, listener.id.clone()), (Arc::clone(entry), size));
        let mut state = entry.state.lock();
        (state.listener, state.opened) = (Arc::new(listener), Instant::now());
        Ok(())
    }

    /// The newest view, and the versions in it that this reader gets.
    pub fn choose(&mut self) -> (Arc<View>, Result<Choice, Error>) {
        let view = Arc::clone(&self.view.borrow_and_update());
        let listener = self
            .entry
            .as_ref()
            .map(|entry| Arc::clone(&entry.state.lock().listener));
        let source = self.entry.as_ref().and_then(|entry| entry.reader.source);
        let choice = view.lineage.choose(listener.as_deref(), source);
        (view, choice)
    }

    /// Notes the versions that the listener was sent, if there are any.
    pub fn set_sent(&self, choice: Option<Choice>) {
        if let Some(entry) = &self.entry {
            let mut state = entry.state.lock();
            (state.sent, state.verdict) = (choice, None);
        }
    }

    /// Keeps the listener counted until its next long poll is due.
    pub fn expect_return(&self) {
        if let Some(entry) = &self.entry {
            entry.state.lock().will_return = true;
        }
    }

    /// Notes that it has them in force, or why not.
    pub fn set_verdict(&self, verdict: Result<(), String>) {
        if let Some(entry) = &self.entry {
            entry.state.lock().verdict = Some(verdict);
        }
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        if let Some(entry) = &self.entry {
            entry.state.lock().ended = Some(Instant::now());
        }
    }
}
