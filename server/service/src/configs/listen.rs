//! Delivers a configuration document to programs, on a stream or by long polls. Both are served from this member's own
//! state.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use prost::Message as _;
use quorate_auth::ServiceRight::{ReadConfig, Register, Secrets};
use quorate_documents::Profiles;
use quorate_documents::secrets::is_quoted;
use quorate_proto::{convert, v1};
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::{
    ServiceError, denied, from_code, from_error, server_stopped,
};
use quorate_server_catalog::configs::{Choice, Resolved};
use quorate_server_node::member::Member;
use quorate_server_node::member::configs::{Listening, Reader};
use quorate_share::Holder;
use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::{require, review};
use crate::site::Site;
use crate::{Caller, Requests, Responses, Service, User};

pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// A listener responds to each heartbeat. After so many without a request, it is gone.
const MAX_MISSED_HEARTBEATS: u32 = 4;
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_WAIT: Duration = Duration::from_secs(600);
const MAX_LISTENER_BYTES: usize = 32 << 10;
const MAX_INSTANCES: usize = 8;
const MAX_CHANGES_BACK: u32 = 20;
/// Maximum lengths in characters: of an id, a host or a zone, and of a rejection's message.
const MAX_NAME: usize = 128;
const MAX_REJECTION: usize = 400;

/// One reader of one document.
pub(super) struct Subscription {
    pub(super) member: Member,
    pub(super) user: User,
    form: v1::ConfigForm,
    profiles: Profiles,
    pub(super) listening: Listening,
    /// The index that the reader has, or why it has none.
    sent: Option<Result<u64, Error>>,
    /// The content with the index in `sent`, if it has secrets.
    with_secrets: Option<Arc<Resolved>>,
    /// The warning of the latest update, which counts as the reader's rejection.
    warning: Option<String>,
    /// The index of the reader's values, which may be from another member; 0 if it has none.
    held_index: u64,
    /// Whether the member has confirmed its state with a leader since the reader came.
    has_caught_up: bool,
}

impl Service {
    pub async fn read_config(
        &self,
        caller: &Caller,
        mut request: v1::ReadConfigRequest,
    ) -> Result<v1::ConfigEvent, ServiceError> {
        let wait = Duration::from_millis(request.wait_ms.into());
        if wait > MAX_WAIT {
            return Err(ServiceError::invalid_argument(
                "the wait is longer than 10m; poll again instead",
            ));
        }
        if let Site::Edge(edge, _) = self.site() {
            return Box::pin(self.read_copy(edge, caller, request)).await;
        }
        let (key, mut subscription) = Box::pin(self.subscribe(caller, &mut request)).await?;
        if request.changes_back > 0 {
            return Box::pin(subscription.earlier(key, request.changes_back)).await;
        }
        let (mut event, mut rights) =
            (subscription.open(request.report).await, self.auth_changes());
        let (deadline, stopping) = (Instant::now() + wait, subscription.member.stopping());
        while event.update.is_none() && event.refusal.is_none() {
            tokio::select! {
                _ = subscription.listening.view.changed() => {}
                _ = rights.changed() => {}
                () = tokio::time::sleep_until(deadline) => {
                    event = subscription.event();
                    break;
                }
                () = stopping.cancelled() => return Err(server_stopped()),
            }
            subscription.user.require_on_document(&key, ReadConfig)?;
            event = subscription.next_event().await;
        }
        // A reader that breaks off its poll does not get here, and has left.
        subscription
            .listening
            .note(|record, _| record.expect_return());
        match subscription.sent.take() {
            Some(Err(error)) => Err(error.into()),
            _ => Ok(event),
        }
    }

    pub async fn listen_config(
        &self,
        caller: &Caller,
        requests: impl Requests<v1::ReadConfigRequest>,
    ) -> Result<Responses<v1::ConfigEvent>, ServiceError> {
        let (service, caller) = (self.clone(), self.registry().pin(caller.clone())?);
        // The stream exists before the first request: some clients wait for the response headers before they send.
        let opening = async move { Box::pin(service.converse(&caller, requests)).await };
        Ok(stream::once(opening).try_flatten().boxed())
    }

    async fn converse(
        &self,
        caller: &Caller,
        mut requests: impl Requests<v1::ReadConfigRequest>,
    ) -> Result<Responses<v1::ConfigEvent>, ServiceError> {
        let late = |_| from_code(ErrorCode::Timeout, "no request has named a document");
        let Some(mut first) = timeout(OPEN_TIMEOUT, requests.try_next())
            .await
            .map_err(late)??
        else {
            return Ok(stream::empty().boxed());
        };
        if let Site::Edge(edge, _) = self.site() {
            return self.listen_to_copy(edge, caller, &first, requests);
        }
        let (key, mut subscription) = self.subscribe(caller, &mut first).await?;
        let opened = subscription.open(first.report).await;
        let member = subscription.member.clone();
        let identity = subscription.user.identity().clone();
        let lost = self.auth().lost(identity, move |rights| {
            rights.allows(key.namespace(), key.name(), ReadConfig)
        });
        // Spread, so that listeners that have connected together do not stay together.
        let heartbeat = Box::pin(sleep(HEARTBEAT_INTERVAL.mul_f64(fastrand::f64())));
        let conversation = Box::new(Conversation {
            subscription,
            requests,
            heartbeat,
            missed: 0,
        });
        let later = stream::try_unfold(conversation, |mut conversation| async {
            Ok(conversation
                .next()
                .await?
                .map(|event| (event, conversation)))
        });
        let events = stream::iter([Ok(opened)]).chain(later).boxed();
        Ok(caller.while_served(&member, lost, events).boxed())
    }

    async fn subscribe(
        &self,
        caller: &Caller,
        request: &mut v1::ReadConfigRequest,
    ) -> Result<(ServiceKey, Subscription), ServiceError> {
        let member = self.admit_anyone(caller)?;
        self.admit_operator(caller)?;
        self.subscribe_as_is(caller, request, member.catch_up().await)
    }

    pub(super) fn subscribe_as_is(
        &self,
        caller: &Caller,
        request: &mut v1::ReadConfigRequest,
        has_caught_up: bool,
    ) -> Result<(ServiceKey, Subscription), ServiceError> {
        let member = self.admit_anyone(caller)?.clone();
        let (_, user) = self.admit_operator(caller)?;
        self.auth()
            .recheck(user.identity(), |_| true)
            .map_err(denied)?;
        let key = require(&user, request.document.as_ref(), ReadConfig)?;
        let reader = Reader {
            holder: Holder::of(&user, key.namespace()),
            user: user.identity().name().unwrap_or_default().to_owned(),
            source: caller.source,
        };
        let listening = member.listen_to_config(key.clone(), reader);
        let mut subscription = Subscription {
            member,
            user,
            form: request.form(),
            profiles: Profiles::new(&request.profiles).map_err(ServiceError::invalid_argument)?,
            listening,
            sent: None,
            with_secrets: None,
            warning: None,
            held_index: request.report.as_ref().map_or(0, |report| report.index),
            has_caught_up,
        };
        subscription.note(request)?;
        Ok((key, subscription))
    }
}

impl Subscription {
    /// Takes what a request says of the listener, other than its report.
    fn note(&mut self, request: &mut v1::ReadConfigRequest) -> Result<(), Error> {
        if let Some(listener) = request.listener.take() {
            let sent = self.sent.as_ref().and_then(|sent| sent.as_ref().ok());
            let is_earlier = request
                .report
                .as_ref()
                .zip(sent)
                .is_some_and(|(report, sent)| report.index != *sent);
            self.describe(listener, is_earlier)?;
        }
        self.listening.note(|record, now| {
            request
                .calls
                .iter()
                .for_each(|totals| record.count_calls(totals, now));
            if request.is_leaving {
                record.expect_end();
            }
            if request.was_signalled {
                record.note_signal();
            }
            if request.has_failed {
                record.expect_crash();
            }
        });
        Ok(())
    }

    fn describe(
        &mut self,
        mut listener: v1::ConfigListener,
        is_earlier: bool,
    ) -> Result<(), Error> {
        if listener.id.is_empty() || listener.encoded_len() > MAX_LISTENER_BYTES {
            let why = format!(
                "a listener needs an id, and has at most {} KiB of labels and instances",
                MAX_LISTENER_BYTES >> 10
            );
            return Err(Error::new(ErrorCode::InvalidArgument, why));
        }
        for text in [
            &mut listener.id,
            &mut listener.host,
            &mut listener.zone,
            &mut listener.process,
        ] {
            *text = printable(text, MAX_NAME);
        }
        listener.instances.truncate(MAX_INSTANCES);
        // A reader must not be able to pin another program's failures on a version.
        listener.instances.retain(|one| {
            convert::service_key(one.service.as_ref())
                .is_ok_and(|service| self.user.require(&service, Register).is_ok())
        });
        self.listening.describe(listener, is_earlier)
    }

    /// The versions from so many changes ago, for a program that rejects the current ones at its start.
    async fn earlier(
        &self,
        key: ServiceKey,
        changes: u32,
    ) -> Result<v1::ConfigEvent, ServiceError> {
        if changes > MAX_CHANGES_BACK {
            let why = format!("a reader can go back at most {MAX_CHANGES_BACK} changes");
            return Err(ServiceError::invalid_argument(why));
        }
        let (catalog, view) = (self.member.catalog(), self.listening.view.borrow().clone());
        let find = move || Choice::earlier(&catalog, &key, changes).map_err(from_error);
        let choice = review(find).await?.with(&self.profiles);
        // Only the present parents are open to the document's readers.
        for (layer, _) in choice
            .versions
            .iter()
            .filter(|own| !view.lineage.has(&own.0))
        {
            self.user.require_on_document(layer, ReadConfig)?;
        }
        for layer in &choice.with_secrets {
            self.user.require_on_document(layer, Secrets)?;
        }
        let resolved = view.resolve(&self.member, &choice, (self.form, &self.profiles));
        Ok(v1::ConfigEvent {
            update: Some(resolved.await?.update.clone()),
            ..self.event()
        })
    }

    /// The first event. It has no update if the reader's report is about the versions that it should have.
    async fn open(&mut self, report: Option<v1::ConfigReport>) -> v1::ConfigEvent {
        let mut event = self.next_event().await;
        if report.is_some_and(|report| self.take(report)) {
            event.update = None;
        }
        event
    }

    /// Returns whether the report is about what the reader was sent last.
    fn take(&self, report: v1::ConfigReport) -> bool {
        if self.sent != Some(Ok(report.index)) {
            return false;
        }
        let rejection = self.warning.clone().or(report.rejection);
        let verdict = rejection.map_or(Ok(()), |why| {
            let why = printable(&why, MAX_REJECTION);
            let secrets = self
                .with_secrets
                .iter()
                .flat_map(|resolved| &resolved.secrets);
            Err(match is_quoted(&why, secrets.map(String::as_str)) {
                true => "withheld, because it quotes a secret".to_owned(),
                false => why,
            })
        });
        self.listening
            .note(|record, now| record.set_verdict(verdict, report.age_ms, now));
        true
    }

    fn event(&self) -> v1::ConfigEvent {
        v1::ConfigEvent {
            header: Some(self.member.header()),
            is_stale: !self.has_caught_up || !self.member.has_leader(),
            catalog_version: self.listening.view.borrow().catalog_version,
            ..v1::ConfigEvent::default()
        }
    }

    /// An event with whatever has changed for this reader.
    async fn next_event(&mut self) -> v1::ConfigEvent {
        let mut event = self.event();
        let (view, choice) = self.listening.choose(&self.profiles);
        event.catalog_version = view.catalog_version;
        let resolved = async {
            let choice = choice.as_ref().map_err(Error::clone)?;
            choice
                .with_secrets
                .iter()
                .try_for_each(|key| self.user.require_on_document(key, Secrets))?;
            if self.sent == Some(Ok(choice.index)) {
                return Ok(None);
            }
            let resolved = view
                .resolve(&self.member, choice, (self.form, &self.profiles))
                .await?;
            // The reader may have the values of an earlier gray version, which is not stored any more.
            if let Some(warning) = &resolved.update.warning
                && choice.is_gray
                && ![0, choice.index].contains(&self.held_index)
            {
                return Err(Error::new(ErrorCode::InvalidArgument, warning.clone()));
            }
            Ok(Some(resolved))
        };
        match resolved.await {
            Ok(None) => {}
            Ok(Some(resolved)) => {
                self.listening.set_sent(choice.ok());
                self.sent = Some(Ok(resolved.update.index));
                self.held_index = resolved.update.index;
                self.warning.clone_from(&resolved.update.warning);
                event.update = Some(resolved.update.clone());
                self.with_secrets = resolved.update.has_secrets.then_some(resolved);
            }
            Err(error) => {
                // Clients take a missing document for deleted.
                let error = match error.code() {
                    ErrorCode::NotFound if event.is_stale => Error::new(
                        ErrorCode::Unavailable,
                        format!(
                            "this member has no leader, so it may lack changes: {}",
                            error.message()
                        ),
                    ),
                    _ => error,
                };
                if self
                    .sent
                    .as_ref()
                    .is_none_or(|sent| sent.as_ref().err() != Some(&error))
                {
                    // That this member lacks a key is no fault of the version, so a release only waits.
                    let lacks_key = choice.is_ok() && error.code() == ErrorCode::FailedPrecondition;
                    self.listening.set_sent(choice.ok());
                    if !lacks_key {
                        self.listening.set_verdict(Err(error.message().to_owned()));
                    }
                    event.refusal = Some(v1::ConfigRefusal {
                        code: error.code().number().into(),
                        message: error.message().to_owned(),
                    });
                    self.sent = Some(Err(error));
                }
            }
        }
        event
    }
}

/// An open stream.
struct Conversation<R> {
    subscription: Subscription,
    requests: R,
    heartbeat: Pin<Box<Sleep>>,
    missed: u32,
}

impl<R: Requests<v1::ReadConfigRequest>> Conversation<R> {
    /// `None` when the listener has left.
    async fn next(&mut self) -> Result<Option<v1::ConfigEvent>, ServiceError> {
        let subscription = &mut self.subscription;
        loop {
            tokio::select! {
                biased;
                request = self.requests.try_next() => {
                    let Some(mut request) = request? else {
                        return Ok(None);
                    };
                    self.missed = 0;
                    let is_described = request.listener.is_some();
                    subscription.note(&mut request)?;
                    if let Some(report) = request.report {
                        subscription.take(report);
                    }
                    if !is_described {
                        continue;
                    }
                }
                _ = subscription.listening.view.changed() => {}
                () = &mut self.heartbeat => {
                    self.heartbeat.as_mut().reset(Instant::now() + HEARTBEAT_INTERVAL);
                    self.missed += 1;
                    if self.missed > MAX_MISSED_HEARTBEATS {
                        return Err(ServiceError::unavailable("the listener has missed its heartbeats"));
                    }
                    if !subscription.has_caught_up {
                        subscription.has_caught_up = Box::pin(subscription.member.catch_up()).await;
                    }
                    return Ok(Some(subscription.next_event().await));
                }
            }
            let event = subscription.next_event().await;
            if event.update.is_some() || event.refusal.is_some() {
                return Ok(Some(event));
            }
        }
    }
}
