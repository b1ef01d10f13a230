//! A member's part in the governance of its edge nodes' clients. It treats their reports as those of its own clients, with
//! the rights of the users that each edge node has proven.

use std::collections::{HashMap, HashSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use prost::Message as _;
use quorate_auth::ServiceRight;
use quorate_proto::v1::edge_message::Body;
use quorate_proto::v1::{
    EdgeClientReport, EdgeShares, FleetEjections, FleetQuotas, QuotaUse, TrafficSubscribers,
    edge_request, edge_response,
};
use quorate_registry::EdgeRights as _;
use quorate_server_base::quota_terms::{Resource, Subject};
use quorate_server_node::edge::{ConnectedEdges, EdgeReply};
use quorate_server_node::member::traffic::{Client, Traffic};
use quorate_traffic::{service_key, traffic_name};
use quorate_types::ServiceKey;
use tokio::sync::Notify;

use super::Inner;
use super::shares::{Held, Pool};
use super::stream::Connection;
use crate::MAX_SUBSCRIBERS;

/// For one edge node: the shares that wait to be sent, and the ended sessions that wait for their next shares.
const MAX_SESSIONS: usize = 100_000;
/// Maximum size of an edge node's census. It lists 200 clients at most.
const MAX_CENSUS_BYTES: usize = 1 << 20;

/// The state of one connection.
#[derive(Default)]
pub(super) struct Governed {
    unsent: Mutex<Decisions>,
    has_unsent: Notify,
    ended_sessions: Mutex<HashSet<u64>>,
    subscribers: Mutex<Option<(Vec<TrafficSubscribers>, Held)>>,
}

/// The decisions that wait to be sent. A newer one replaces an unsent one, so a slow edge node delays nobody.
#[derive(Default)]
struct Decisions {
    ejections: HashMap<ServiceKey, FleetEjections>,
    shares: HashMap<(u64, ServiceKey), FleetQuotas>,
}

impl Connection {
    pub(super) fn take_report(&self, traffic: &Traffic, report: EdgeClientReport) {
        let Some(body) = report.body else {
            let mut ended = self.governed.ended_sessions.lock();
            if ended.len() >= MAX_SESSIONS {
                // Their demands expire instead.
                ended.clear();
            }
            ended.insert(report.session);
            return;
        };
        let user = if self.users.is_enforced() {
            &*report.user
        } else {
            ""
        };
        if !self.users.holds(Some(user), |_| true) {
            return;
        }
        let has = |service: &ServiceKey, right| {
            self.users.holds(Some(user), |rights| {
                rights.allows(service.namespace(), service.name(), right)
            })
        };
        let caller = report
            .caller
            .and_then(|key| ServiceKey::new(&key.namespace, &key.name).ok());
        // Only the edge node knows what the session subscribes to. The user could subscribe to all that it may discover.
        let client = Client {
            user,
            is_root: self.users.holds(Some(user), |rights| rights.is_root()),
            id: &report.client_id,
            session: report.session,
            edge: Some(self.node.id),
            caller: caller.as_ref(),
            calls: &|service| has(service, ServiceRight::Discover),
            enforces: &|_| true,
            may_register: &|service| has(service, ServiceRight::Register),
        };
        traffic.take(&client, body);
    }

    pub(super) fn take_subscribers(&self, pool: &Pool, all: Vec<TrafficSubscribers>) {
        let checked = all.into_iter().take(MAX_SUBSCRIBERS).filter_map(|one| {
            let service =
                service_key(one.service.as_ref()).filter(|key| self.users.may_discover(key))?;
            Some(TrafficSubscribers {
                service: Some(traffic_name(&service)),
                caller: service_key(one.caller.as_ref()).as_ref().map(traffic_name),
                sessions: one.sessions,
            })
        });
        let mut checked: Vec<_> = checked.collect();
        // It may have kept the allocation of the whole message.
        checked.shrink_to_fit();
        let bytes = checked
            .iter()
            .map(|one| size_of_val(one) + one.encoded_len())
            .sum();
        let mut kept = self.governed.subscribers.lock();
        *kept = None;
        *kept = pool
            .take(&self.credential, bytes)
            .map(|held| (checked, held));
    }

    /// Sends ejections and shares until the future is dropped.
    pub(super) async fn send_decisions(self: &Arc<Self>, traffic: &Traffic) -> Infallible {
        // With the empty lists: an ejection may have ended while the edge node had no upstream.
        let edge = Arc::clone(self);
        let listing = traffic.blocking(move |traffic| {
            traffic.with_replica(|replica| {
                for (key, _) in replica.ejected() {
                    let (service, instances) = (Some(traffic_name(&key)), replica.ejections(&key));
                    edge.queue_ejections(&key, &FleetEjections { service, instances });
                }
            });
        });
        listing.await;
        loop {
            self.governed.has_unsent.notified().await;
            let Decisions { ejections, shares } = std::mem::take(&mut *self.governed.unsent.lock());
            for (service, list) in ejections {
                if self.users.may_discover(&service) {
                    self.outbox.send_when_idle(Body::Ejections(list)).await;
                }
            }
            for ((session, service), quotas) in shares {
                let shares = EdgeShares {
                    session,
                    service: Some((&service).into()),
                    quotas: Some(quotas),
                };
                self.outbox.send_when_idle(Body::Shares(shares)).await;
            }
        }
    }

    fn queue_ejections(&self, service: &ServiceKey, list: &FleetEjections) {
        self.governed
            .unsent
            .lock()
            .ejections
            .insert(service.clone(), list.clone());
        self.governed.has_unsent.notify_one();
    }

    /// Keeps the parts of a response that the edge node can know.
    fn screen(&self, response: edge_response::Body) -> Option<edge_response::Body> {
        match response {
            edge_response::Body::Census(mut census) if census.encoded_len() <= MAX_CENSUS_BYTES => {
                census.unreachable.clear();
                let partial = census
                    .partial
                    .iter_mut()
                    .filter_map(|one| one.client.as_mut());
                partial
                    .chain(&mut census.laggards)
                    .for_each(|client| client.member.clear());
                Some(edge_response::Body::Census(census))
            }
            edge_response::Body::Quotas(mut report) => {
                let mut seen = HashSet::new();
                report.entries.retain_mut(|entry| {
                    let subject = Subject::of(entry.subject.as_ref());
                    subject.is_ok_and(|subject| {
                        self.screen_use(&subject, entry);
                        seen.insert(subject)
                    })
                });
                Some(edge_response::Body::Quotas(report))
            }
            _ => None,
        }
    }

    /// An edge node must not use up a quota that none of its users could use up.
    fn screen_use(&self, subject: &Subject, entry: &mut QuotaUse) {
        let may_have_instances = || match subject {
            Subject::User(name) => self.users.holds(Some(name.as_str()), |_| true),
            Subject::Namespace(name) => self.users.holds(None, |rights| {
                rights.allows_some(name, ServiceRight::Register)
            }),
        };
        entry.used = Some(Resource::amounts(|resource| {
            let amount = resource.of(entry.used)?.min(u32::MAX.into());
            match resource {
                Resource::Instances => may_have_instances().then_some(amount),
                Resource::Requests => Some(amount),
                Resource::StoredBytes | Resource::Leases | Resource::Watches => None,
            }
        }));
    }
}

impl ConnectedEdges for Inner {
    fn count(&self) -> usize {
        self.connections.lock().len()
    }

    fn subscribers(&self) -> Vec<TrafficSubscribers> {
        let edges = Vec::from_iter(self.connections.lock().values().cloned());
        edges
            .iter()
            .filter_map(|edge| Some(edge.governed.subscribers.lock().as_ref()?.0.clone()))
            .flatten()
            .collect()
    }

    fn send_ejections(&self, service: &ServiceKey, list: &FleetEjections) {
        for edge in self.connections.lock().values() {
            edge.queue_ejections(service, list);
        }
    }

    fn send_shares(
        &self,
        edge: u64,
        session: u64,
        service: &ServiceKey,
        shares: FleetQuotas,
    ) -> bool {
        let Some(edge) = self.connections.lock().get(&edge).cloned() else {
            return true;
        };
        if edge.governed.ended_sessions.lock().remove(&session) {
            return false;
        }
        let mut unsent = edge.governed.unsent.lock();
        if unsent.shares.len() < MAX_SESSIONS {
            unsent.shares.insert((session, service.clone()), shares);
        }
        edge.governed.has_unsent.notify_one();
        true
    }

    fn call_all(
        &self,
        request: &dyn Fn(u64) -> edge_request::Body,
        timeout: Duration,
    ) -> BoxFuture<'static, Vec<EdgeReply>> {
        let edges = Vec::from_iter(self.connections.lock().values().cloned());
        let calls = edges.into_iter().map(|edge| {
            let request = request(edge.node.id);
            async move {
                let response = edge.outbox.call(request, timeout).await;
                EdgeReply {
                    id: edge.node.id,
                    name: edge.node.name.clone(),
                    response: response.and_then(|response| edge.screen(response)),
                }
            }
        });
        Box::pin(join_all(calls.collect::<Vec<_>>()))
    }
}
