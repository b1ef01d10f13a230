//! Carries the registry's requests between edge nodes and data nodes. Each passes through the edge node's upstream, which
//! screens it.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_proto::v1::{EdgeList, RegistryAnswer, RegistryDetour, RegistryRequest};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_registry::{screen, screen_for_edge};
use quorate_server_node::edge::EdgeRelay;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::Upstream;
use super::stream::Connection;

/// The edge nodes that one data node serves.
const MAX_EDGES: usize = 20_000;
/// A data node forgets an edge node that has sent no request for so long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Below the edge node's own timeout.
const PEER_TIMEOUT: Duration = Duration::from_secs(4);

/// This data node's replicator toward each edge node that has sent it a request lately.
#[derive(Default)]
pub(super) struct Replicators(Mutex<HashMap<u64, Replicating>>);

struct Replicating {
    /// The member through which the last request came.
    upstream: Arc<AtomicU64>,
    heard: Instant,
    task: AbortOnDropHandle<()>,
}

impl Upstream {
    /// Handles a request of a connected edge node.
    pub(super) async fn relay_from(
        &self,
        edge: &Connection,
        to: u64,
        mut request: RegistryRequest,
    ) -> Option<RegistryAnswer> {
        let screening = screen(edge.node.id, &mut request, &edge.users)?;
        let detour = RegistryDetour {
            from: edge.node.id,
            to,
            request: Some(request),
            is_from_edge: true,
            is_to_edge: false,
        };
        let mut answer = self.send(to, detour).await?;
        screening.apply(&mut answer, &edge.users);
        Some(answer)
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
    fn answer(&self, upstream: u64, edge: u64, request: RegistryRequest) -> Option<RegistryAnswer> {
        let mut all = self.0.replicators.0.lock();
        if all.len() >= MAX_EDGES && !all.contains_key(&edge) {
            tracing::warn!("a data node serves at most {MAX_EDGES} edge nodes; rejected another");
            return None;
        }
        let known = all
            .entry(edge)
            .or_insert_with(|| self.start_replicator(edge));
        if known.task.is_finished() {
            *known = self.start_replicator(edge);
        }
        known.upstream.store(upstream, Ordering::Relaxed);
        known.heard = Instant::now();
        drop(all);
        Some(self.0.registry.answer(edge, request))
    }

    fn start_replicator(&self, edge: u64) -> Replicating {
        let upstream = Arc::new(AtomicU64::new(0));
        let (this, via) = (self.clone(), Arc::clone(&upstream));
        let replicator = self.0.registry.edge_replicator(edge);
        let replicating = async move {
            let send = |request| {
                let detour = RegistryDetour {
                    from: this.0.member.options().member_id,
                    to: edge,
                    request: Some(request),
                    is_from_edge: false,
                    is_to_edge: true,
                };
                this.send(via.load(Ordering::Relaxed), detour)
            };
            crate::replicate(replicator, send).await;
        };
        Replicating {
            upstream,
            heard: Instant::now(),
            task: AbortOnDropHandle::new(self.0.background.spawn(replicating)),
        }
    }

    pub(super) async fn expire_replicators(&self) {
        loop {
            sleep(IDLE_TIMEOUT / 6).await;
            let mut all = self.0.replicators.0.lock();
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
            let answer = self.answer(via, detour.from, detour.request.unwrap_or_default());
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
        EdgeList {
            edges: self
                .connections()
                .iter()
                .map(|one| one.describe(name))
                .collect(),
            unreachable: Vec::new(),
        }
    }
}
