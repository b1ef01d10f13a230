//! Collects a document's listeners from all members. Nothing of it is replicated.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use prost::Message as _;
use quorate_documents::selection::Target;
use quorate_proto::convert;
use quorate_proto::v1::{ConfigCensus, ConfigCensusRequest, ConfigListenerState, ConfigTarget};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_rollout::releases::merge_censuses;
use quorate_server_base::blocking::away;
use quorate_types::ServiceKey;

use crate::member::Member;

const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum size of the list of listeners that one member returns.
const MAX_BYTES: usize = 16 << 20;
/// The calls of so many listeners with the lowest buckets, and with the highest, stand for both sides.
const CALLS_AT_EACH_END: usize = 500;

impl Member {
    pub(crate) async fn own_config_census(&self, request: ConfigCensusRequest) -> ConfigCensus {
        let member = self.clone();
        let counted = away(move || {
            if let Some(service) = &request.read_by {
                let documents = member.own_documents_read_by(service);
                let listeners = documents.iter().map(|document| ConfigListenerState {
                    document: Some(document.into()),
                    ..ConfigListenerState::default()
                });
                let census = ConfigCensus {
                    listeners: listeners.collect(),
                    ..ConfigCensus::default()
                };
                return Ok((true, census));
            }
            let key = convert::service_key(request.document.as_ref())?;
            let target = Target::new(request.target.as_ref())?;
            let mut census =
                member.config_listeners(&key, (&target, request.is_grouped), request.with_history);
            let (listeners, departures) = (&mut census.listeners, &mut census.departures);
            // What is left out is the same each time, and is no rejection.
            listeners.sort_unstable_by_key(|one| (one.rejection.is_none(), one.bucket));
            departures
                .sort_unstable_by_key(|one| one.history.as_ref().map(|history| history.end_ago_ms));
            let all = listeners.len();
            for one in listeners
                .iter_mut()
                .take(all.saturating_sub(CALLS_AT_EACH_END))
                .skip(CALLS_AT_EACH_END)
            {
                one.history.get_or_insert_default().calls.clear();
            }
            for (part, mut room) in [(&mut *listeners, MAX_BYTES), (departures, MAX_BYTES / 16)] {
                part.retain(|one| {
                    room = room.saturating_sub(one.encoded_len());
                    room > 0
                });
            }
            Ok((listeners.len() == all, census))
        });
        let (is_complete, census) = counted.await.unwrap_or_default();
        ConfigCensus {
            unreachable: Vec::from_iter((!is_complete).then(|| self.options().name.clone())),
            ..census
        }
    }

    /// Collects the listeners of a document and of the documents that inherit it. `target` decides their `is_targeted`,
    /// and `is_grouped` their buckets.
    pub async fn config_census(
        &self,
        key: &ServiceKey,
        (target, is_grouped): (Option<&ConfigTarget>, bool),
        with_history: bool,
    ) -> ConfigCensus {
        let request = &ConfigCensusRequest {
            document: Some(key.into()),
            target: target.cloned(),
            with_history,
            is_grouped,
            read_by: None,
        };
        merge_censuses(self.censuses(request).await)
    }

    /// The documents that a service's instances listen to, or did until lately, on the members that respond.
    pub async fn documents_read_by(&self, service: &ServiceKey) -> BTreeSet<ServiceKey> {
        let request = ConfigCensusRequest {
            read_by: Some(service.into()),
            ..ConfigCensusRequest::default()
        };
        let parts = self.censuses(&request).await.into_iter();
        parts
            .flat_map(|part| part.listeners)
            .filter_map(|listener| convert::service_key(listener.document.as_ref()).ok())
            .collect()
    }

    /// Each member's part of a census.
    async fn censuses(&self, request: &ConfigCensusRequest) -> Vec<ConfigCensus> {
        let parts = self
            .node()
            .status()
            .members
            .into_iter()
            .map(|known| async move {
                if known.id == self.options().member_id {
                    return self.own_config_census(request.clone()).await;
                }
                let call = self
                    .peers()
                    .call(known.id, PeerRequest::ConfigCensus(request.clone()));
                match tokio::time::timeout(PEER_TIMEOUT, call).await {
                    Ok(Ok(PeerAnswer::ConfigCensus(part))) => part,
                    _ => ConfigCensus {
                        unreachable: vec![known.member.name],
                        ..ConfigCensus::default()
                    },
                }
            });
        join_all(parts).await
    }
}
