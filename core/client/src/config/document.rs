//! Listens to a configuration document. The server chooses its version, and is sent the validator's verdict on each.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use prost::Message as _;
use quorate_policy::{parse_service, qualified_name};
use quorate_proto::v1::configs_client::ConfigsClient;
use quorate_proto::v1::{
    ConfigCalls, ConfigEvent, ConfigForm, ConfigInstance, ConfigListener, ConfigReport,
    ConfigUpdate, ConfigValues, ReadConfigRequest,
};
use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::time::{sleep_until, timeout};

use super::earlier::Earlier;
use super::subscriber::{MAX_PAUSE, Subscriber};
use crate::driver::call::MAX_ANSWER;
use crate::driver::channel::Channel;
use crate::driver::duplex::{Duplex, Event, Inbound, Outbound, inbound};
use crate::driver::now;
use crate::engine::config::{ConfigState, ConfigValue};
use crate::error::{NO_QUORUM, Reach};
use crate::identity::host_name;

/// A server sends an event at least every 5 s.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(12);
/// How long closing waits until a server has a rejection, or knows whether the stop is an orderly one.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
const LEAVE_TIMEOUT: Duration = Duration::from_millis(250);
/// How often a listener looks whether its program's instances or calls have changed.
const DESCRIBE_INTERVAL: Duration = Duration::from_millis(500);
const PROFILES: &str = "profiles=";
/// The servers' limits, less room for the other fields.
const MAX_INSTANCES: usize = 8;
const MAX_INSTANCE_BYTES: usize = 30 << 10;
const MAX_REJECTION_CHARS: usize = 400;

/// `NAME` or `NAMESPACE/NAME`, optionally followed by `?profiles=prod,eu`.
pub(super) struct Document {
    pub(super) key: ServiceKey,
    /// The active profiles, sorted.
    pub(super) profiles: Vec<String>,
}

impl Document {
    pub(super) fn parse(text: &str, namespace: &str) -> Result<Self, Error> {
        let (name, option) = text.split_once('?').unwrap_or((text, PROFILES));
        let key = parse_service(name, namespace).map_err(|error| {
            Error::new(
                error.code(),
                error.message().replacen("service", "document", 1),
            )
        })?;
        let list = option
            .trim_start()
            .strip_prefix(PROFILES)
            .or(option.strip_prefix("profile="));
        let list = list.ok_or_else(|| {
            let why = format!(
                "after a document's name, '?' names its profiles, as in {key}?profiles=prod,eu"
            );
            Error::invalid(why)
        })?;
        let names = list
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        let mut profiles = Vec::from_iter(names.map(str::to_owned));
        profiles.sort_unstable();
        profiles.dedup();
        Ok(Self { key, profiles })
    }

    /// The document's canonical name, with its namespace and profiles.
    pub(super) fn name(&self) -> String {
        match self.profiles.join(",") {
            list if list.is_empty() => qualified_name(&self.key),
            list => format!("{}?{PROFILES}{list}", qualified_name(&self.key)),
        }
    }
}

pub(super) struct Listener<'a> {
    subscriber: &'a Subscriber,
    document: Document,
    stream: Duplex<ReadConfigRequest, ConfigEvent>,
    id: String,
    opened: Instant,
    /// The listener's description as last sent on this stream, without the age.
    described: ConfigListener,
    calls: Option<ConfigCalls>,
    /// The latest update.
    known: Option<Known>,
    is_reported: bool,
    earlier: Earlier,
    /// Why the stream's server sends no update.
    refusal: Option<Error>,
    /// The latest failure to reach a server while the configuration opens.
    outage: Option<Error>,
}

#[derive(Clone, Copy)]
struct Known {
    index: u64,
    since: Instant,
    cluster: u64,
    catalog_version: u64,
}

impl<'a> Listener<'a> {
    pub(super) fn new(subscriber: &'a Subscriber, document: Document) -> Self {
        let inner = &subscriber.client.inner;
        Self {
            stream: Duplex::new(&inner.calls, MAX_PAUSE, open),
            id: format!("{:032x}", inner.fork_rng().u128(..)),
            opened: now(),
            described: ConfigListener::default(),
            calls: None,
            known: None,
            is_reported: false,
            earlier: Earlier::default(),
            refusal: None,
            outage: None,
            subscriber,
            document,
        }
    }

    /// Never returns.
    pub(super) async fn listen(&mut self) {
        let (shared, mut deadline) = (&self.subscriber.shared, None);
        // Opening must not take longer because the stream waits for a server.
        let mut opening = Some(self.opened + shared.request_timeout);
        let mut next_look = now();
        loop {
            self.stream.open();
            let awaits_verdict = self.known.is_some() && !self.is_reported;
            let verdict = shared.wait(|| shared.state.lock().verdict().map(drop));
            let lack = shared.wait(|| shared.state.lock().needs_earlier().then_some(()));
            let until = |at: Option<Instant>| sleep_until(at.unwrap_or_else(now).into());
            tokio::select! {
                biased;
                () = verdict, if awaits_verdict => self.send(None),
                () = lack => Box::pin(self.go_back()).await,
                event = self.stream.next() => deadline = self.handle(event),
                () = until(deadline), if deadline.is_some() => {
                    deadline = None;
                    self.stream.give_up();
                    self.fail(ErrorCode::Unavailable, "the server does not respond");
                }
                () = until(Some(next_look)), if self.stream.login().is_some() => {
                    next_look = now() + DESCRIBE_INTERVAL;
                    self.send_news();
                }
                () = until(opening), if opening.is_some() => {
                    opening = None;
                    if self.known.is_none() && self.refusal.is_none() {
                        let timeout = || Error::new(ErrorCode::Timeout, "no server has responded in time");
                        self.subscriber.interrupted(self.outage.take().unwrap_or_else(timeout));
                    }
                }
            }
        }
    }

    /// Offers the validator the next earlier version, or notes that there is none.
    async fn go_back(&mut self) {
        let rejected = self.known.map(|known| known.index);
        let earlier = (self.earlier).next(self.subscriber, &self.document, rejected);
        let earlier = earlier.await;
        self.subscriber.shared.update(|state| match earlier {
            Some(update) => state.read_earlier(update.version.cast_signed(), values_of(&update)),
            None => state.may_have_earlier = false,
        });
    }

    /// Sends the last verdict and whether the program has failed. A release must tell an orderly stop from a crash. A
    /// program may also exit because it rejects a version.
    pub(super) async fn leave(mut self) {
        if self.stream.login().is_none() {
            return;
        }
        let is_rejected = matches!(self.subscriber.shared.state.lock().verdict(), Some(Err(_)));
        let client = &self.subscriber.client.inner;
        let has_failed = client.has_failed.load(Ordering::Relaxed)
            || self.subscriber.shared.has_failed.load(Ordering::Relaxed);
        let request = ReadConfigRequest {
            is_leaving: !has_failed,
            has_failed,
            was_signalled: client.was_signalled.load(Ordering::Relaxed),
            ..self.request(None)
        };
        self.stream.send(request);
        self.stream.finish();
        let end = async { while let Event::Message(_) = self.stream.next().await {} };
        let patience = match is_rejected {
            true => REPORT_TIMEOUT,
            false => LEAVE_TIMEOUT,
        };
        let _ = timeout(patience, end).await;
    }

    /// Returns when the next event is due.
    fn handle(&mut self, event: Event<ConfigEvent>) -> Option<Instant> {
        match event {
            Event::Opened => {
                (self.described, self.calls, self.refusal) = (self.description(), None, None);
                let age_ms = now().saturating_duration_since(self.opened).as_millis() as u64;
                self.send(Some(ConfigListener {
                    age_ms,
                    ..self.described.clone()
                }));
                // The server may first wait a second for its leader.
                Some(now() + self.subscriber.shared.request_timeout.max(MAX_PAUSE))
            }
            Event::Message(event) => self.take(event).then(|| now() + SILENCE_TIMEOUT),
            Event::Broken(failure) => {
                let is_outage = failure.reach != Reach::Answered && failure.rejection.is_none();
                let cause = match failure.code {
                    ErrorCode::Unimplemented => {
                        "the server has no configuration documents; connect to a Quorate server"
                    }
                    _ => &failure.cause,
                };
                let shared = &self.subscriber.shared;
                if is_outage && self.known.is_none() && now() < self.opened + shared.request_timeout
                {
                    // Another server may respond.
                    self.outage = Some(Error::new(failure.code, cause));
                } else {
                    self.fail(failure.code, cause);
                }
                None
            }
        }
    }

    /// Returns whether the stream stays open.
    fn take(&mut self, event: ConfigEvent) -> bool {
        let shared = &self.subscriber.shared;
        let cluster = event.header.map_or(0, |header| header.cluster_id);
        let is_heartbeat = event.update.is_none() && event.refusal.is_none();
        let is_behind = |known: Known| {
            event.is_stale
                && known.cluster == cluster
                && event.catalog_version < known.catalog_version
        };
        let is_behind = self.known.is_some_and(is_behind);
        if let Some(refusal) = event.refusal {
            let code = u16::try_from(refusal.code)
                .ok()
                .and_then(ErrorCode::from_number);
            let code = code.unwrap_or(ErrorCode::Unavailable);
            self.refusal = Some(Error::new(code, refusal.message));
        }
        if let Some(update) = event.update.filter(|_| !is_behind) {
            // What has changed until now is not this version's doing.
            self.send_news();
            let version = update.version.cast_signed();
            let values = values_of(&update);
            let read = |state: &mut ConfigState| {
                state.read_document(cluster, version, values, SystemTime::now());
            };
            if event.is_stale {
                let error = Error::new(ErrorCode::Unavailable, NO_QUORUM);
                self.subscriber.interrupted_after(read, error);
            } else {
                shared.update(read);
            }
            let same = self.known.filter(|old| old.index == update.index);
            self.known = Some(Known {
                index: update.index,
                since: same.map_or_else(now, |old| old.since),
                cluster,
                catalog_version: event.catalog_version,
            });
            (self.is_reported, self.refusal) = (false, None);
        }
        match self.refusal.clone() {
            Some(refusal) => self.fail(refusal.code(), refusal.message()),
            None if event.is_stale => self.fail(ErrorCode::Unavailable, NO_QUORUM),
            None if is_heartbeat => shared.update(|state| state.resume(SystemTime::now())),
            None => {}
        }
        // A server that has sent an older version believes that the client has it.
        let has_others = self.subscriber.client.inner.calls.servers().len() > 1;
        if is_behind || (event.is_stale && is_heartbeat && has_others) {
            self.stream.give_up();
            return false;
        }
        if is_heartbeat {
            self.send(None);
        }
        true
    }

    fn fail(&self, code: ErrorCode, cause: &str) {
        self.subscriber.interrupted(Error::new(code, cause));
    }

    /// Sends the description and the calls, if they have changed.
    fn send_news(&mut self) {
        let description = Some(self.description()).filter(|new| *new != self.described);
        if description.is_some() || self.calls != Some(self.made_calls()) {
            if let Some(new) = &description {
                self.described.clone_from(new);
            }
            self.send(description);
        }
    }

    fn made_calls(&self) -> ConfigCalls {
        let shared = &self.subscriber.client.inner.session.shared;
        let mut made = shared.made_calls.lock().clone();
        // The server takes the first totals as its base, also if they are zero.
        made.counts.get_or_insert_default();
        made
    }

    fn send(&mut self, listener: Option<ConfigListener>) {
        let request = self.request(listener);
        self.stream.send(request);
    }

    /// With the verdict on the latest update, if there is one.
    fn request(&mut self, listener: Option<ConfigListener>) -> ReadConfigRequest {
        let state = self.subscriber.shared.state.lock();
        let report = self
            .known
            .zip(state.verdict())
            .map(|(known, verdict)| ConfigReport {
                index: known.index,
                age_ms: now().saturating_duration_since(known.since).as_millis() as u64,
                rejection: verdict
                    .err()
                    .map(|why| why.message.chars().take(MAX_REJECTION_CHARS).collect()),
            });
        let form = form_of(&state);
        drop(state);
        self.is_reported = report.is_some();
        let (calls, named) = (self.made_calls(), listener.as_ref().map(|_| &self.document));
        ReadConfigRequest {
            document: named.map(|document| (&document.key).into()),
            profiles: named
                .map(|document| document.profiles.clone())
                .unwrap_or_default(),
            calls: (self.calls.replace(calls.clone()).as_ref() != Some(&calls)).then_some(calls),
            form: form.into(),
            listener,
            report,
            ..ReadConfigRequest::default()
        }
    }

    fn description(&self) -> ConfigListener {
        let client = &self.subscriber.client;
        let (core, mut bytes) = (client.inner.session.shared.core.lock(), 0);
        let wanted = core.engine.primary.registrations.wanted_instances();
        let registered = wanted.take(MAX_INSTANCES);
        let instances = registered.map(|(service, instance)| ConfigInstance {
            service: Some(service.into()),
            instance: Some(instance.into()),
        });
        let fits = |one: &ConfigInstance| {
            bytes += one.encoded_len();
            bytes <= MAX_INSTANCE_BYTES
        };
        ConfigListener {
            id: self.id.clone(),
            host: host_name(),
            process: process_id(),
            zone: client.zone().as_deref().unwrap_or_default().to_owned(),
            instances: instances.take_while(fits).collect(),
            ..ConfigListener::default()
        }
    }
}

pub(super) fn form_of(state: &ConfigState) -> ConfigForm {
    match state.is_json() {
        true => ConfigForm::JsonValues,
        false => ConfigForm::Values,
    }
}

fn values_of(update: &ConfigUpdate) -> Vec<ConfigValue> {
    let values = ConfigValues::decode(&*update.data);
    let version = update.version.cast_signed();
    Vec::from_iter(values.unwrap_or_default().entries.iter().map(|entry| {
        ConfigValue::of_document(&entry.key, entry.value.as_bytes(), version, entry.is_secret)
    }))
}

/// The process id alone repeats in containers, and the random part alone in a forked child.
fn process_id() -> String {
    static RANDOM: AtomicU64 = AtomicU64::new(0);
    let new = RandomState::new().hash_one(SystemTime::now()) | 1;
    let known = RANDOM.compare_exchange(0, new, Ordering::Relaxed, Ordering::Relaxed);
    format!("{:016x}-{}", known.err().unwrap_or(new), std::process::id())
}

fn open(channel: Channel, outbound: Outbound<ReadConfigRequest>) -> Inbound<ConfigEvent> {
    inbound(async move {
        let mut client = ConfigsClient::new(channel).max_decoding_message_size(MAX_ANSWER);
        client.listen_config(outbound).await
    })
}
