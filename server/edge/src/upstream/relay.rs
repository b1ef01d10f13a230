//! Carries the registry's requests between edge nodes and data nodes. Each passes through the edge node's upstream, which
//! screens it.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_proto::v1::{
    EdgeList, RegistryAnswer, RegistryDetour, RegistryEdgeUsers, RegistryRequest,
};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_registry::{screen, screen_for_edge};
use quorate_server_node::edge::EdgeRelay;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::Upstream;
use super::shares::{Credential, Held, Pool};
use super::stream::Connection;

/// The edge nodes that one data node serves.
const MAX_EDGES: usize = 20_000;
/// A data node forgets an edge node that has sent no request for so long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout of a request that is relayed to another member. It is below the edge node's own timeout.
const PEER_TIMEOUT: Duration = Duration::from_secs(4);

/// This data node's replicator toward each edge node that has sent it a request lately.
pub(super) struct Replicators {
    by_edge: Mutex<HashMap<u64, Replicating>>,
    slots: Pool,
    /// The last one that has got no slot since the last warning.
    rejected: Mutex<Option<Credential>>,
}

impl Default for Replicators {
    fn default() -> Self {
        Self {
            by_edge: Mutex::default(),
            slots: Pool::new(MAX_EDGES),
            rejected: Mutex::default(),
        }
    }
}

struct Replicating {
    /// The member through which the last request came.
    upstream: Arc<AtomicU64>,
    heard: Instant,
    task: AbortOnDropHandle<()>,
    _slot: Held,
}

impl Upstream {
    /// Handles a request of a connected edge node.
    pub(super) async fn relay_from(
        &self,
        edge: &Connection,
        to: u64,
        mut request: RegistryRequest,
    ) -> Option<RegistryAnswer> {
        // A data node keeps state for each epoch, and an edge node has one.
        if *edge.epoch.get_or_init(|| request.epoch) != request.epoch {
            return None;
        }
        let screening = screen(edge.node.id, &mut request, &edge.users)?;
        let detour = RegistryDetour {
            from: edge.node.id,
            to,
            request: Some(request),
            is_from_edge: true,
            is_to_edge: false,
            edge_credential: edge.credential.to_string(),
        };
        let sending = self
            .0
            .queues
            .run(&edge.credential, to, Box::pin(self.send(to, detour)));
        let mut answer = timeout(PEER_TIMEOUT, sending).await.ok()??;
        screening.apply(&mut answer, &edge.users);
        Some(answer)
    }

    /// Sends an edge node's proven users to every member, since it may avoid the replicas that have its instances.
    pub(super) fn announce_users(&self, edge: &Connection, users: &RegistryEdgeUsers) {
        for to in self.0.member.node().status().members {
            let detour = RegistryDetour {
                from: edge.node.id,
                to: to.id,
                request: Some(RegistryRequest {
                    edge_users: Some(users.clone()),
                    ..RegistryRequest::default()
                }),
                is_from_edge: true,
                ..RegistryDetour::default()
            };
            // Detached, so that ending the stream does not cancel it.
            let (this, credential) = (self.clone(), edge.credential.clone());
            self.0.background.spawn(async move {
                let sending = Box::pin(this.send(to.id, detour));
                timeout(PEER_TIMEOUT, this.0.queues.run(&credential, to.id, sending)).await
            });
        }
    }

    /// Has a member relay a request; it may be this one.
    async fn send(&self, member: u64, detour: RegistryDetour) -> Option<RegistryAnswer> {
        let own = self.0.member.options().member_id;
        if member == own {
            return self.relay(own, detour).await;
        }
        let call = self
            .0
            .member
            .peers()
            .call(member, PeerRequest::Detour(detour));
        match timeout(PEER_TIMEOUT, call).await {
            Ok(Ok(PeerAnswer::Registry(answer))) if answer.body.is_some() => Some(answer),
            _ => None,
        }
    }

    /// Responds as a data node.
    fn answer(&self, upstream: u64, detour: RegistryDetour) -> Option<RegistryAnswer> {
        let (edge, replicators) = (detour.from, &self.0.replicators);
        if let Some(RegistryRequest {
            body: None,
            edge_users: Some(users),
            ..
        }) = &detour.request
        {
            self.0.registry.set_edge_users(edge, users);
            return None;
        }
        let mut all = replicators.by_edge.lock();
        if all.get(&edge).is_none_or(|known| known.task.is_finished()) {
            all.remove(&edge);
            let credential = Credential::from(detour.edge_credential);
            let Some(slot) = replicators.slots.take(&credential, 1) else {
                *replicators.rejected.lock() = Some(credential);
                return None;
            };
            all.insert(edge, self.start_replicator(edge, slot));
        }
        let known = all.get_mut(&edge)?;
        known.upstream.store(upstream, Ordering::Relaxed);
        known.heard = Instant::now();
        drop(all);
        Some(
            self.0
                .registry
                .answer(edge, detour.request.unwrap_or_default()),
        )
    }

    fn start_replicator(&self, edge: u64, slot: Held) -> Replicating {
        let upstream = Arc::new(AtomicU64::new(0));
        let (this, via) = (self.clone(), Arc::clone(&upstream));
        let replicator = self.0.registry.edge_replicator(edge);
        let replicating = async move {
            let send = |request| {
                let detour = RegistryDetour {
                    from: this.0.member.options().member_id,
                    to: edge,
                    request: Some(request),
                    is_to_edge: true,
                    ..RegistryDetour::default()
                };
                this.send(via.load(Ordering::Relaxed), detour)
            };
            crate::replicate(replicator, send).await;
        };
        Replicating {
            upstream,
            heard: Instant::now(),
            task: AbortOnDropHandle::new(self.0.background.spawn(replicating)),
            _slot: slot,
        }
    }

    pub(super) async fn expire_replicators(&self) {
        loop {
            sleep(IDLE_TIMEOUT / 6).await;
            if let Some(credential) = self.0.replicators.rejected.lock().take() {
                tracing::warn!(
                    ?credential,
                    "a data node serves at most {MAX_EDGES} edge nodes; rejected more with this credential"
                );
            }
            let mut all = self.0.replicators.by_edge.lock();
            // An entry stays until its replicator is dropped, which would otherwise close its successor's queue.
            all.retain(|_, one| !one.task.is_finished());
            let idle = all
                .values()
                .filter(|one| one.heard.elapsed() >= IDLE_TIMEOUT);
            idle.for_each(|one| one.task.abort());
        }
    }
}

impl EdgeRelay for Upstream {
    fn relay(
        &self,
        via: u64,
        mut detour: RegistryDetour,
    ) -> BoxFuture<'static, Option<RegistryAnswer>> {
        if detour.is_from_edge {
            let answer = self.answer(via, detour);
            return Box::pin(std::future::ready(answer));
        }
        let edge = self.0.connections.lock().get(&detour.to).cloned();
        Box::pin(async move {
            let edge = edge?;
            screen_for_edge(detour.request.as_mut()?, &edge.users);
            edge.outbox.call_registry(detour).await
        })
    }

    fn list(&self) -> EdgeList {
        let name = &self.0.member.options().name;
        let all = self.connections();
        EdgeList {
            agents: all
                .iter()
                .filter_map(|one| Some((one.node.id, one.agent.clone()?)))
                .collect(),
            edges: all.iter().map(|one| one.describe(name)).collect(),
            unreachable: Vec::new(),
        }
    }
}
