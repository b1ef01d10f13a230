//! Sends a query to the replicas of the slots that it concerns.

use quorate_server_base::clock::now_ms;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate_proto::v1::{ServiceStatistics, TrafficQuery, TrafficResponse, TrafficSlotQuery};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_traffic::{Gather, Period, Query, service_key, success, traffic_name};
use quorate_types::{Error, ServiceKey};

use super::Traffic;

/// How long a replica may take before the next one is queried.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(2);

impl Traffic {
    /// One page of a query.
    pub async fn query(&self, query: TrafficQuery) -> Result<TrafficResponse, Error> {
        self.query_where(query, |_| true).await
    }

    /// One page of the services that are visible. It is empty only at the end, and its `next` names no hidden service.
    pub async fn query_where(
        &self,
        mut query: TrafficQuery,
        is_visible: impl Fn(&ServiceKey) -> bool,
    ) -> Result<TrafficResponse, Error> {
        let limit = Query::new(query.clone())?.limit();
        loop {
            let mut page = Box::pin(self.page(Query::new(query.clone())?, now_ms())).await?;
            page.services.retain(|one| {
                service_key(one.service.as_ref()).is_some_and(|key| is_visible(&key))
            });
            let is_cut = page.services.len() > limit;
            page.services.truncate(limit);
            match (page.services.last(), page.next.take()) {
                // Hidden services are skipped in the largest pages, however small the requested one is.
                (None, Some(next)) => (query.after, query.limit) = (Some(next), u32::MAX),
                (last, next) => {
                    let last = last.filter(|_| is_cut || next.is_some());
                    page.next = last.and_then(|last| last.service.clone());
                    page.interval_ms = self.interval().as_millis() as u32;
                    return Ok(page);
                }
            }
        }
    }

    /// One service's trusted reports by caller, route and subset, and whether calls of that period may be missing.
    pub(crate) async fn recent(
        &self,
        service: &ServiceKey,
        period: Period,
    ) -> Result<(ServiceStatistics, bool), Error> {
        self.evidence(service, period, std::convert::identity).await
    }

    /// The same by instance.
    pub(crate) async fn recent_by_instance(
        &self,
        service: &ServiceKey,
        period: Period,
    ) -> Result<ServiceStatistics, Error> {
        Ok(self.evidence(service, period, Query::by_instance).await?.0)
    }

    /// Whether far fewer of one service's calls succeed than before the period.
    pub(crate) async fn has_dropped(
        &self,
        service: &ServiceKey,
        period: Period,
    ) -> Result<bool, Error> {
        let (statistics, _) = self.evidence(service, period, Query::total).await?;
        Ok(statistics
            .rows
            .first()
            .and_then(success::dropped_from)
            .is_some())
    }

    async fn evidence(
        &self,
        service: &ServiceKey,
        period: Period,
        group: fn(Query) -> Query,
    ) -> Result<(ServiceStatistics, bool), Error> {
        let clock_ms = now_ms();
        let query = group(Query::of_evidence(service, period, clock_ms));
        let mut page = Box::pin(self.page(query, clock_ms)).await?;
        let statistics = match page.services.pop() {
            Some(statistics) => statistics,
            None => ServiceStatistics {
                service: Some(traffic_name(service)),
                ejections: self.ejections(service.clone()).await,
                ..ServiceStatistics::default()
            },
        };
        Ok((statistics, !page.partial.is_empty()))
    }

    /// Some slots by the node that is their replica of a rank. The primary has rank 0.
    pub(crate) fn by_replica(
        &self,
        slots: impl Iterator<Item = u32>,
        rank: usize,
    ) -> BTreeMap<u64, Vec<u32>> {
        let mut nodes: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
        for slot in slots {
            if let Some(node) = self.0.registry.replicas(slot as u16).get(rank) {
                nodes.entry(*node).or_default().push(slot);
            }
        }
        nodes
    }

    /// The times of the query and of its result are on the clock that now shows `clock_ms`.
    async fn page(&self, query: Query, clock_ms: u64) -> Result<TrafficResponse, Error> {
        let began = Instant::now();
        let (mut gather, mut silent) = (Gather::new(&query), Vec::new());
        for rank in 0.. {
            let mut nodes = self.by_replica(gather.incomplete(), rank);
            if nodes.is_empty() {
                break;
            }
            // A node is a replica of some rank for many slots, and must cost only one timeout.
            nodes.retain(|node, _| !silent.contains(node));
            let calls = nodes.iter().map(|(node, slots)| {
                let request = PeerRequest::TrafficQuery(Box::new(TrafficSlotQuery {
                    query: Some(query.wire().clone()),
                    slots: slots.clone(),
                    clock_ms: clock_ms + began.elapsed().as_millis() as u64,
                }));
                self.call(*node, request, REPLICA_TIMEOUT)
            });
            let answers = join_all(calls.collect::<Vec<_>>()).await;
            for ((node, slots), answer) in nodes.iter().zip(answers) {
                match answer {
                    Some(PeerAnswer::TrafficAnswer(answer)) => gather.add(slots, answer),
                    _ => silent.push(*node),
                }
            }
        }
        let mut page = gather.finish()?;
        if self.is_cut_off() {
            let why = "this server reaches fewer than half of the members, so the calls of their clients are missing";
            page.partial.push(why.to_owned());
        }
        Ok(page)
    }
}
