//! The available plane's engine: one session with a server, the registrations and the services
//! that go over it, and their life across broken streams.
//!
//! ```text
//!   callers ──► register, follow, … ─┐                   ┌─► outputs: answers, changed views,
//!                                    ▼                   │            connect, disconnect
//!   driver ──► dialled, received, ► Session ─────────────┤
//!              ended, timer          │  connection       └─► next_message: what to say now,
//!                                    │  registrations            everything queued in one message
//!                                    │  subscriptions ─► views
//!                                    │  governance
//! ```
//!
//! Messages are pulled, not pushed: the driver asks for the next one when the stream has room.
//! What is queued is therefore never a list of calls but the difference between what is wanted and
//! what the server acknowledged, and bounded by it.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_proto::v1;
use quorate_types::{Backoff, Error, ErrorCode, Selector, ServiceKey};

use self::connection::{Phase, Verdict};
use self::deadlines::Deadlines;
use self::governance::Governance;
use self::registrations::{Name, Notice, Registrations};
use self::subscriptions::Subscriptions;

mod calls;
mod connection;
pub(crate) mod deadlines;
mod events;
pub(crate) mod governance;
mod outgoing;
pub(crate) mod pair;
pub(crate) mod registrations;
mod subscriptions;
#[cfg(test)]
mod tests;

/// Names a caller that waits for an answer.
pub(crate) type Ticket = u64;

/// What the engine is told once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    /// Random, and the same for the life of the process.
    pub(crate) client_id: String,
    /// For people.
    pub(crate) client_name: String,
    /// How long callers wait, and how long an answer may take.
    pub(crate) request_timeout: Duration,
    /// Mean age at which a session moves to another server; `None` with a single one.
    pub(crate) rotate_after: Option<Duration>,
    /// Whether registrations count when most replicas have them.
    pub(crate) majority: bool,
    /// By the service's name; all are valid.
    pub(crate) selectors: HashMap<String, String>,
    pub(crate) obeys_policies: bool,
    pub(crate) is_for_sidecar: bool,
}

impl Settings {
    /// A service's selector, read, and as servers are told it.
    fn selector(&self, service: &ServiceKey) -> (Selector, String) {
        let mut text = self
            .selectors
            .get(service.name())
            .cloned()
            .unwrap_or_default();
        let selector: Selector = text.parse().unwrap_or_default();
        if selector.subset.is_some() && selector.consumer.is_none() {
            text = format!("{text},consumer={}", self.client_id);
        }
        (selector, text)
    }
}

/// Why a stream is left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Parting {
    /// It broke, or is as good as broken.
    Failed,
    /// The server is about to stop, and wants to be left alone for this long.
    Drained(Duration),
    /// To spread the load.
    Rotated,
    /// The client closes.
    Closed,
}

/// What a rejection of the client ends; each includes those before it. The rest waits, as in an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ends {
    Calls,
    Subscriptions,
    Registrations,
}

/// What the driver must do.
#[derive(Debug, PartialEq)]
pub(crate) enum Output {
    /// Find a server, then call [`Session::dialled`].
    Connect,
    /// A caller waits: end the search's pause.
    Hurry,
    /// Drop the stream, or the search for one.
    Disconnect(Parting),
    /// Something for callers or handles.
    Notice(Notice),
    /// A service's view or standing changed.
    Changed(ServiceKey),
    /// The server has answered: it works.
    Opened,
    /// The server says which others there are.
    Nodes(v1::SessionNodes),
    /// It advises to go to another: call [`Session::rotate`] in its turn, if that can be reached.
    Move(v1::SessionMove),
    /// Nothing more will come.
    Closed,
}

/// What a request was about, to make sense of its answer.
#[derive(Clone, Debug)]
enum Request {
    Registration(Name, u64),
    Subscription(ServiceKey),
    PolicyWatch(ServiceKey),
    Close,
}

/// Counts of a session's life.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SessionCounts {
    /// Streams on which a server answered.
    pub(crate) opened: u64,
    /// Of these, those that found everything as it was.
    pub(crate) resumed: u64,
    /// Streams that broke or fell silent.
    pub(crate) broken: u64,
    /// Heartbeats sent.
    pub(crate) heartbeats: u64,
}

#[derive(Clone, Copy, Debug)]
struct Closing {
    deadline: Instant,
    said: bool,
}

/// The engine: see the module.
#[derive(Debug, Default)]
pub(crate) struct Session {
    settings: Settings,
    random: fastrand::Rng,
    phase: Phase,
    /// Whether `Open` is still to be pulled on the present stream.
    open_unsent: bool,
    resume_token: Bytes,
    pub(crate) cluster: Option<u64>,
    /// The member that last opened a session.
    pub(crate) member_id: u64,
    /// Against sessions that open and break at once; connecting has a backoff of its own.
    flapping: Backoff,
    last_request: u64,
    requests: BTreeMap<u64, Request>,
    answers_due: Deadlines<u64>,
    callers_due: Deadlines<Ticket>,
    pub(crate) registrations: Registrations,
    pub(crate) subscriptions: Subscriptions,
    governance: Governance,
    closing: Option<Closing>,
    last_failure: Option<String>,
    /// Whether the last stream was rejected, and no caller has come since.
    is_rejected: bool,
    outputs: Vec<Output>,
    pub(crate) counts: SessionCounts,
}

impl Session {
    pub(crate) fn new(settings: Settings, random: fastrand::Rng) -> Self {
        Self {
            settings,
            random,
            ..Self::default()
        }
    }

    // === What the driver tells ===

    /// A server was found; its stream takes messages now.
    pub(crate) fn dialled(&mut self, now: Instant) {
        if matches!(self.phase, Phase::Connecting) {
            self.open_unsent = true;
            self.phase = Phase::Opening {
                deadline: now + self.settings.request_timeout,
            };
        }
    }

    /// Leaves a server that works for another.
    pub(crate) fn rotate(&mut self, now: Instant) {
        if matches!(self.phase, Phase::Live(_)) && self.closing.is_none() {
            tracing::debug!("moving the session to another server");
            self.part(now, Parting::Rotated, "moved to another server");
            self.settle();
        }
    }

    /// The stream ended, or never began.
    pub(crate) fn ended(&mut self, now: Instant, why: &str) {
        if matches!(self.phase, Phase::Live(_) | Phase::Opening { .. }) {
            if self.closing.is_some_and(|closing| closing.said) {
                self.finish();
            } else {
                self.part(now, Parting::Failed, why);
            }
        }
        self.settle();
    }

    /// The stream ended for the client's credentials or rights. If it had been open, the next one shows what is still
    /// allowed. Otherwise callers get the error at once.
    pub(crate) fn rejected(&mut self, now: Instant, error: &Error, ends: Ends) {
        if matches!(self.phase, Phase::Opening { .. }) {
            self.is_rejected = true;
            for ticket in self.registrations.tickets() {
                self.fail(ticket, error.clone());
            }
            self.subscriptions.rejected(error, ends != Ends::Calls);
            self.governance.rejected(error);
            if ends == Ends::Registrations {
                self.registrations.revoke_all(error);
            }
            if self.closing.is_some() {
                self.finish();
            }
        }
        self.ended(now, error.message());
    }

    /// The server said something.
    pub(crate) fn received(&mut self, now: Instant, response: v1::SessionResponse) {
        match &mut self.phase {
            Phase::Live(live) => {
                live.observe(now);
                live.received();
            }
            Phase::Opening { .. } => {}
            _ => return,
        }
        for event in response.events {
            if let Some(body) = event.body {
                self.event(now, body);
            }
        }
        self.settle();
    }

    /// To be called when [`next_timer`](Self::next_timer) has come.
    pub(crate) fn timer(&mut self, now: Instant) {
        match &mut self.phase {
            Phase::Opening { deadline } if *deadline <= now => {
                self.part(now, Parting::Failed, "the server did not respond");
            }
            Phase::Live(live) => {
                live.observe(now);
                match live.check(now) {
                    Verdict::Fine => {}
                    Verdict::Silent => self.part(
                        now,
                        Parting::Failed,
                        "the server stopped responding to heartbeats",
                    ),
                    Verdict::Rotate => {
                        tracing::debug!("moving the session to another server");
                        self.part(now, Parting::Rotated, "moved to another server");
                    }
                }
            }
            Phase::Broken { until } if *until <= now => self.connect(),
            _ => {}
        }
        while let Some(id) = self.answers_due.pop_due(now) {
            match self.requests.remove(&id) {
                Some(Request::Registration(name, version)) => {
                    self.registrations.unanswered(&name, version);
                }
                Some(Request::Subscription(service)) => self.subscriptions.send_again(&service),
                Some(Request::PolicyWatch(service)) => self.governance.watch(&service),
                Some(Request::Close) | None => {}
            }
        }
        while let Some(ticket) = self.callers_due.pop_due(now) {
            self.fail(ticket, self.timed_out());
        }
        self.registrations.retry_due(now);
        self.subscriptions.fetch_due(now);
        self.subscriptions.use_due_reserves(now, self.cluster);
        self.governance.retry_due(now);
        if self.closing.is_some_and(|closing| closing.deadline <= now) {
            self.finish();
        }
        self.settle();
    }

    /// When [`timer`](Self::timer) must be called next.
    pub(crate) fn next_timer(&self) -> Option<Instant> {
        let phase = match &self.phase {
            Phase::Opening { deadline } => Some(*deadline),
            Phase::Live(live) => Some(live.next_check()),
            Phase::Broken { until } => Some(*until),
            Phase::Idle | Phase::Connecting | Phase::Closed => None,
        };
        // Retries and fetches can only be sent on a live stream.
        let live = matches!(self.phase, Phase::Live(_));
        [
            phase,
            self.answers_due.next(),
            self.callers_due.next(),
            self.registrations.next_retry().filter(|_| live),
            self.subscriptions.next_fetch().filter(|_| live),
            self.subscriptions.next_reserve(),
            self.governance.next_retry().filter(|_| live),
            self.closing.map(|closing| closing.deadline),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Takes out what the driver must do.
    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    // === What can be looked at ===

    /// Why there is no server, if there is none and one was tried.
    pub(crate) fn last_failure(&self) -> Option<&str> {
        match self.phase {
            Phase::Live(_) => None,
            _ => self.last_failure.as_deref(),
        }
    }

    // === Inside ===

    fn await_answer(&mut self, now: Instant, ticket: Ticket) {
        self.callers_due
            .set(ticket, now + self.settings.request_timeout);
        self.retry_rejected();
    }

    fn fail(&mut self, ticket: Ticket, error: Error) {
        self.callers_due.clear(&ticket);
        self.registrations.abandon(ticket);
        self.outputs
            .push(Output::Notice(Notice::Answer(ticket, Err(error))));
    }

    /// Lets a new caller find out at once whether the client is still rejected.
    fn retry_rejected(&mut self) {
        if std::mem::take(&mut self.is_rejected) && matches!(self.phase, Phase::Connecting) {
            self.outputs.push(Output::Hurry);
        }
    }

    fn need_server(&mut self) {
        self.retry_rejected();
        if matches!(self.phase, Phase::Idle) && self.closing.is_none() {
            self.connect();
        }
    }

    fn connect(&mut self) {
        self.phase = Phase::Connecting;
        self.outputs.push(Output::Connect);
    }

    /// Forgets the sessions that broke soon after they opened.
    pub(crate) fn reset_backoff(&mut self) {
        self.flapping.reset();
    }

    /// Leaves the stream and decides when to come back.
    fn part(&mut self, now: Instant, parting: Parting, why: &str) {
        let lasted = matches!(&self.phase, Phase::Live(live) if live.lasted(now));
        if lasted {
            self.flapping.reset();
        }
        let was_live = matches!(self.phase, Phase::Live(_));
        let wait = match parting {
            Parting::Failed if was_live && !lasted => self.flapping.jittered(self.random.f64()),
            _ => Duration::ZERO,
        };
        if parting == Parting::Failed && was_live {
            self.counts.broken += 1;
            tracing::info!(why, "session disconnected; reconnecting");
        }
        self.last_failure = Some(why.to_owned());
        self.open_unsent = false;
        self.requests.clear();
        self.answers_due.clear_all();
        self.registrations.session_broken();
        self.subscriptions.session_broken();
        self.governance.session_broken();
        self.outputs.push(Output::Disconnect(parting));
        self.phase = Phase::Broken { until: now + wait };
        if wait.is_zero() {
            self.connect();
        }
    }

    fn finish(&mut self) {
        let error = Error::new(ErrorCode::Closed, "the client was closed");
        self.registrations.close(&error);
        self.subscriptions.session_broken();
        self.phase = Phase::Closed;
        self.closing = None;
        self.requests.clear();
        self.answers_due.clear_all();
        self.outputs.push(Output::Disconnect(Parting::Closed));
        self.settle();
        self.outputs.push(Output::Closed);
    }

    /// Turns what the parts have to say into outputs.
    fn settle(&mut self) {
        for notice in self.registrations.take_notices() {
            if let Notice::Answer(ticket, answer) = &notice {
                self.callers_due.clear(ticket);
                // A stream that serves callers is not flapping, however soon a proxy's body limit ends it.
                if answer.is_ok() && matches!(self.phase, Phase::Live(_)) {
                    self.flapping.reset();
                }
            }
            self.outputs.push(Output::Notice(notice));
        }
        for service in self.subscriptions.take_changed() {
            self.outputs.push(Output::Changed(service));
        }
    }
}
