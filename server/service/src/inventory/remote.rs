//! Finds the calls of a call graph that went to other regions.

use futures::{StreamExt, stream};
use quorate_registry::Registry;
use quorate_traffic::RemoteCalls;
use quorate_traffic::view::Row;

use super::{TRAFFIC_QUERIES_IN_FLIGHT, TRAFFIC_TIMEOUT};
use crate::{Caller, RegistryService};

impl RegistryService {
    /// For the services that `edges` call, which the caller must be allowed to discover.
    /// If some are missing, the reason is added to `partial`.
    pub async fn remote_calls(
        &self,
        caller: &Caller,
        edges: &[Row],
        window_ms: u64,
        partial: &mut Vec<String>,
    ) -> Vec<RemoteCalls> {
        let queries = RemoteCalls::queries(edges, window_ms);
        let is_alone = |(registry, _): (&Registry, _)| registry.links_report().is_none();
        if queries.is_empty() || self.admit_user(caller).is_ok_and(is_alone) {
            return Vec::new();
        }
        let (count, mut reads) = (queries.len(), Vec::new());
        if let Ok((traffic, _)) = self.admit_traffic(caller) {
            for query in queries {
                reads.push(async move {
                    let response = Box::pin(traffic.query(query)).await;
                    response.map(|response| RemoteCalls::of(&response))
                });
            }
        }
        let results = stream::iter(reads)
            .buffered(TRAFFIC_QUERIES_IN_FLIGHT)
            .take_until(tokio::time::sleep(TRAFFIC_TIMEOUT));
        let results: Vec<_> = results.collect().await;
        if results.iter().flatten().count() < count {
            let why = "the calls to other regions are unknown for some services; retry, or choose one service";
            partial.push(why.to_owned());
        }
        results.into_iter().flatten().flatten().collect()
    }
}
