//! The session's stream to one cluster: opens it, moves it between servers, and reports its events to the engine.

use std::time::Duration;

use quorate_types::{Error, ErrorCode};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::Shared;
use super::link::{Link, LinkEvent};
use crate::driver::login::FILE_GRACE;
use crate::driver::now;
use crate::driver::servers::Servers;
use crate::engine::promotion::Site;
use crate::engine::session::pair::Sessions;
use crate::engine::session::{Ends, Output, Parting};
use crate::error::Rejection;

pub(super) struct SiteStream {
    site: Site,
    servers: Servers,
    random: fastrand::Rng,
    link: Link,
    /// Whether the engine may have more to send than the stream can take.
    awaits_room: bool,
    /// Waits for its turn to move, and for another server to answer.
    moving: JoinSet<Option<usize>>,
    /// Since when sessions are rejected for the client's certificate.
    certificate_rejected_at: Option<Instant>,
}

impl SiteStream {
    pub(super) fn new(site: Site, servers: Servers, random: fastrand::Rng) -> Self {
        Self {
            site,
            servers,
            random,
            link: Link::None,
            awaits_room: false,
            moving: JoinSet::new(),
            certificate_rejected_at: None,
        }
    }

    pub(super) fn have_all_failed(&self) -> bool {
        self.servers.have_all_failed()
    }

    /// Sends what the engine has, as far as there is room.
    pub(super) fn send(&mut self, engine: &mut Sessions, now: std::time::Instant) {
        while self.link.has_room()
            && let Some(message) = engine.session(self.site).next_message(now)
        {
            self.link.send(message);
        }
        self.awaits_room = matches!(self.link, Link::Open { .. }) && !self.link.has_room();
    }

    /// Waits for the next event, and passes it to the engine. Safe to drop.
    pub(super) async fn advance(&mut self, shared: &Shared) {
        tokio::select! {
            biased;
            event = self.link.event(self.awaits_room) => self.heard(event, shared),
            Some(reached) = self.moving.join_next() => {
                if let Ok(Some(other)) = reached {
                    self.servers.prefer(other);
                    shared.core.lock().engine.session(self.site).rotate(now());
                }
            }
        }
    }

    pub(super) fn carry_out(&mut self, output: Output, shared: &Shared) {
        match output {
            Output::Connect => self.link = Link::search(self.servers.clone(), &mut self.random),
            Output::Hurry => {
                if matches!(self.link, Link::Searching(_)) {
                    self.link = Link::search_within(self.servers.clone(), Duration::ZERO);
                }
            }
            Output::Opened => {
                self.certificate_rejected_at = None;
                shared.request_demand();
                if let Some(server) = self.link.server() {
                    self.servers.succeeded(server);
                }
            }
            Output::Disconnect(parting) => {
                if let Some(server) = self.link.server() {
                    match parting {
                        Parting::Failed => self.servers.failed(server, None),
                        Parting::Drained(after) => self.servers.failed(server, Some(after)),
                        Parting::Rotated => self.servers.leave(server),
                        Parting::Closed => {}
                    }
                }
                self.link = Link::None;
                self.moving = JoinSet::new();
            }
            Output::Nodes(nodes) => {
                if let Some(server) = self.link.server() {
                    self.servers.learn(server, &nodes);
                }
            }
            Output::Move(advice) => {
                if let Some(server) = self.link.server().filter(|_| self.moving.is_empty()) {
                    let wait = u64::from(advice.after_ms)
                        + u64::from(self.random.u32(..=advice.within_ms));
                    let servers = self.servers.clone();
                    let member_id = shared.core.lock().engine.session(self.site).member_id;
                    self.moving.spawn(async move {
                        sleep(Duration::from_millis(wait)).await;
                        servers.reach_other(server, member_id, &advice.to).await
                    });
                }
            }
            // The task's.
            Output::Closed | Output::Changed(_) | Output::Notice(_) => {}
        }
    }

    fn heard(&mut self, event: LinkEvent, shared: &Shared) {
        let mut core = shared.core.lock();
        match event {
            LinkEvent::Found => core.engine.session(self.site).dialled(now()),
            LinkEvent::Message(message) => {
                shared.clock.hear();
                core.engine.session(self.site).received(now(), message);
            }
            LinkEvent::Ended(status) => self.ended(status, &mut core.engine),
            LinkEvent::Room => {}
        }
        core.settle();
    }

    fn ended(&mut self, status: Option<Status>, engine: &mut Sessions) {
        let address = self
            .link
            .server()
            .map(|server| self.servers.address(server));
        let address = address.as_deref().unwrap_or("the server");
        let failure = match (&self.link, status) {
            (Link::Open { server, login, .. }, Some(status)) => {
                Some(self.servers.stream_failure(*server, login, &status))
            }
            _ => None,
        };
        let why = failure
            .as_ref()
            .map_or("the server ended the session", |failure| &failure.cause);
        let why = format!("{address}: {why}");
        match failure.map(|failure| (failure.code, failure.rejection)) {
            Some((
                code @ (ErrorCode::Unauthenticated | ErrorCode::PermissionDenied),
                rejection,
            )) => {
                let by_certificate =
                    matches!(&self.link, Link::Open { login, .. } if login.is_by_certificate());
                let ends = match rejection {
                    Some(Rejection::Final) if by_certificate => {
                        // A revoked certificate's file may be replaced a moment later.
                        let since = self
                            .certificate_rejected_at
                            .get_or_insert_with(Instant::now);
                        if since.elapsed() < FILE_GRACE {
                            Ends::Subscriptions
                        } else {
                            Ends::Registrations
                        }
                    }
                    Some(Rejection::Final) | None => Ends::Registrations,
                    Some(_) => Ends::Calls,
                };
                engine.rejected(self.site, now(), &Error::new(code, why), ends);
            }
            _ => engine.ended(self.site, now(), &why),
        }
    }
}
