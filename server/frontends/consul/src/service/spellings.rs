//! The names of other protocols' services, for a query in another letter case. The directory has those of Consul's.

use std::collections::HashMap;
use std::time::Duration;

use quorate_server_service::ALL_NAMESPACES;
use quorate_types::ServiceKey;
use tokio::time::{Instant, timeout};

use super::overview::live_services;
use super::{ConsulService, Name};

/// The index takes a listing of all services, so lookups share it for this long. There can be many edge nodes.
const MAX_AGE: Duration = Duration::from_secs(1);
const MAX_AGE_AT_EDGE: Duration = Duration::from_secs(15);
const LISTING_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Listed(tokio::sync::Mutex<Index>);

#[derive(Default)]
struct Index {
    services: HashMap<Name, Vec<ServiceKey>>,
    made: Option<Instant>,
}

impl ConsulService {
    /// While no listing is possible, the last one counts.
    pub(super) async fn listed_spellings(&self, name: &Name) -> Vec<ServiceKey> {
        let mut index = self.spellings.0.lock().await;
        let is_edge = self.server.is_edge();
        let max_age = if is_edge { MAX_AGE_AT_EDGE } else { MAX_AGE };
        if index.made.is_none_or(|made| made.elapsed() > max_age)
            && (!is_edge || self.server.has_leader())
        {
            let listing = Box::pin(live_services(&self.server, ALL_NAMESPACES));
            if let Ok(Ok(all)) = timeout(LISTING_TIMEOUT, listing).await {
                index.services.clear();
                for key in all {
                    index
                        .services
                        .entry(Name::of_service(&key))
                        .or_default()
                        .push(key);
                }
            }
            index.made = Some(Instant::now());
        }
        index.services.get(name).cloned().unwrap_or_default()
    }
}
