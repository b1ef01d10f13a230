//! An edge node's part in governance: it sends its clients' reports to the upstream, and gives them the decisions.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message as _;
use quorate_proto::v1::edge_message::Body;
use quorate_proto::v1::session_event::Body as Event;
use quorate_proto::v1::{
    EdgeClientReport, EdgeShares, EdgeSubscribers, FleetEjections, edge_request, edge_response,
};
use quorate_registry::Registry;
use quorate_server_node::agent::Agent;
use quorate_server_node::member::policy_census;
use quorate_server_node::quotas::{self, Quotas};
use quorate_server_node::tasks::traffic::subscribers;
use quorate_share::Tally;
use quorate_traffic::service_key;
use quorate_types::ServiceKey;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::connection::Connection;
use crate::MAX_SUBSCRIBERS;

/// Maximum total size of the reports that wait for the upstream, shared among all users.
const MAX_QUEUED_BYTES: usize = 16 << 20;
/// A larger report is dropped: the upstream would end the stream.
const MAX_REPORT_BYTES: usize = 4 << 20;
/// An older report is dropped: it would count as the present.
const MAX_AGE: Duration = Duration::from_secs(5);

/// The reports that wait for the upstream. They outlast a change of upstream.
#[derive(Default)]
pub(super) struct Reports {
    queue: Mutex<Queue>,
    added: Notify,
}

#[derive(Default)]
struct Queue {
    /// The queued reports, each with its arrival time and size.
    reports: VecDeque<(Instant, usize, EdgeClientReport)>,
    /// The size of the queued reports, by user.
    bytes: Tally<String>,
}

impl Queue {
    fn pop(&mut self) -> Option<EdgeClientReport> {
        let (_, size, report) = self.reports.pop_front()?;
        self.bytes.remove(&report.user, size);
        Some(report)
    }

    fn expire(&mut self) {
        while self
            .reports
            .front()
            .is_some_and(|(at, ..)| at.elapsed() > MAX_AGE)
        {
            self.pop();
        }
    }
}

impl Reports {
    /// Drops the report if there is no room.
    pub(super) fn push(&self, report: EdgeClientReport) {
        let size = size_of::<EdgeClientReport>() + report.encoded_len();
        let mut queue = self.queue.lock();
        queue.expire();
        if size <= MAX_REPORT_BYTES
            && queue
                .bytes
                .usage(&report.user, false)
                .admits(size, MAX_QUEUED_BYTES)
        {
            queue.bytes.add(report.user.clone(), size);
            queue.reports.push_back((Instant::now(), size, report));
            self.added.notify_one();
        }
    }

    fn pop(&self) -> Option<EdgeClientReport> {
        let mut queue = self.queue.lock();
        queue.expire();
        queue.pop()
    }
}

pub(super) struct Governance {
    pub(super) agent: Arc<Agent>,
    pub(super) registry: Registry,
    pub(super) quotas: Quotas,
    pub(super) reports: Arc<Reports>,
}

impl Governance {
    /// Sends what the upstream needs to know of the clients, until the future is dropped.
    pub(super) async fn report(&self, connection: &Connection) -> Infallible {
        tokio::select! {
            never = self.send_reports(connection) => never,
            never = self.send_subscribers(connection) => never,
        }
    }

    async fn send_reports(&self, connection: &Connection) -> Infallible {
        loop {
            match self.reports.pop() {
                Some(report) => connection.outbox.send_when_idle(Body::Report(report)).await,
                None => self.reports.added.notified().await,
            }
        }
    }

    async fn send_subscribers(&self, connection: &Connection) -> Infallible {
        let interval = Duration::from_millis(connection.status.traffic_interval_ms.max(1).into());
        let mut had_any = false;
        loop {
            let registry = self.registry.clone();
            let listing = tokio::task::spawn_blocking(move || subscribers(&registry));
            let mut subscribers = listing.await.unwrap_or_default();
            subscribers.truncate(MAX_SUBSCRIBERS);
            if std::mem::replace(&mut had_any, !subscribers.is_empty()) || had_any {
                let body = Body::Subscribers(EdgeSubscribers { subscribers });
                connection.outbox.send_when_idle(body).await;
            }
            sleep(interval).await;
        }
    }

    /// The upstream repeats the list every interval, for new subscribers.
    pub(super) fn eject(&self, list: FleetEjections) {
        if let Some(service) = service_key(list.service.as_ref()) {
            self.registry
                .send_ejections(&service, Event::Ejections(list));
        }
    }

    pub(super) fn share(&self, shares: EdgeShares) {
        let EdgeShares {
            session,
            service,
            quotas,
        } = shares;
        let Some(service) = service.and_then(|key| ServiceKey::new(&key.namespace, &key.name).ok())
        else {
            return;
        };
        if !self
            .registry
            .send_quota(&service, session, Event::Quotas(quotas.unwrap_or_default()))
        {
            // Without a body, it says that the session has ended, so the others get its share.
            self.reports.push(EdgeClientReport {
                session,
                ..EdgeClientReport::default()
            });
        }
    }

    /// Responds to a census or to a request for the use of quotas.
    pub(super) async fn respond(
        &self,
        connection: &Connection,
        number: u64,
        request: Option<edge_request::Body>,
    ) {
        let registry = self.registry.clone();
        let response = match request {
            Some(edge_request::Body::Probe(probe)) => {
                Some(edge_response::Body::Probe(self.agent.run(&probe).await))
            }
            Some(edge_request::Body::Census(request)) => {
                let counted = policy_census::count(registry, request).await;
                counted.ok().map(edge_response::Body::Census)
            }
            Some(edge_request::Body::Quotas(request)) => {
                let report = quotas::edges::answer(self.quotas.clone(), registry, request);
                Some(edge_response::Body::Quotas(report.await))
            }
            _ => None,
        };
        connection.outbox.respond(number, response).await;
    }
}
