//! Collects a document's listeners from all members. Nothing of it is replicated.

use std::time::Duration;

use futures::future::join_all;
use prost::Message as _;
use quorate_documents::selection::Target;
use quorate_proto::convert;
use quorate_proto::v1::{ConfigCensus, ConfigCensusRequest, ConfigTarget};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_server_base::blocking::away;
use quorate_types::ServiceKey;

use crate::member::Member;

const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// Of one member's part.
const MAX_BYTES: usize = 16 << 20;

impl Member {
    pub(crate) async fn own_config_census(&self, request: ConfigCensusRequest) -> ConfigCensus {
        let member = self.clone();
        let counted = away(move || {
            let key = convert::service_key(request.document.as_ref())?;
            let mut listeners =
                member.config_listeners(&key, &Target::new(request.target.as_ref())?);
            // What is left out is the same each time, and is no rejection.
            listeners.sort_unstable_by_key(|one| (one.rejection.is_none(), one.bucket));
            let (all, mut bytes) = (listeners.len(), 0);
            listeners.retain(|one| {
                bytes += one.encoded_len();
                bytes <= MAX_BYTES
            });
            Ok((listeners.len() == all, listeners))
        });
        let (is_complete, listeners) = counted.await.unwrap_or_default();
        ConfigCensus {
            listeners,
            unreachable: Vec::from_iter((!is_complete).then(|| self.options().name.clone())),
        }
    }

    /// With those of the documents that inherit it. `target` decides their `is_targeted`.
    pub async fn config_census(
        &self,
        key: &ServiceKey,
        target: Option<&ConfigTarget>,
    ) -> ConfigCensus {
        let request = &ConfigCensusRequest {
            document: Some(key.into()),
            target: target.cloned(),
        };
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
                        listeners: Vec::new(),
                        unreachable: vec![known.member.name],
                    },
                }
            });
        let mut all = ConfigCensus::default();
        for part in join_all(parts).await {
            all.listeners.extend(part.listeners);
            all.unreachable.extend(part.unreachable);
        }
        // A listener that has moved counts where it has the newest version.
        all.listeners.sort_unstable_by(|a, b| {
            let rank = |one: &quorate_proto::v1::ConfigListenerState| {
                (
                    one.is_gone,
                    std::cmp::Reverse(one.version),
                    !one.is_in_force,
                )
            };
            (&a.id, &a.user, rank(a)).cmp(&(&b.id, &b.user, rank(b)))
        });
        all.listeners
            .dedup_by(|a, b| (&a.id, &a.user, &a.document) == (&b.id, &b.user, &b.document));
        all
    }
}
