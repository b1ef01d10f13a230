//! Demotes a former primary that can reach its promoted standby.
//!
//! Every member asks the announced standbys once before it serves clients, and the leader keeps asking.

use std::time::Duration;

use futures::future::join_all;
use quorate_proto::succession::Relation;
use quorate_server_base::cluster_identity;
use quorate_server_base::dial::Outgoing;
use quorate_server_catalog::installation;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::member::Member;

const INTERVAL: Duration = Duration::from_secs(1);
/// Allows for two TLS handshakes between continents. A silent standby delays a member's start by this much.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Cancels `has_asked` after the first round. Runs until this future is dropped.
pub async fn watch(member: Member, has_asked: CancellationToken) {
    loop {
        if !has_asked.is_cancelled() || member.node().is_leader() {
            ask_standbys(&member).await;
            has_asked.cancel();
        }
        if let Err(error) = Box::pin(member.demote_if_replaced()).await {
            tracing::debug!(%error, "cannot demote this cluster yet; will retry");
        }
        sleep(INTERVAL).await;
    }
}

async fn ask_standbys(member: &Member) {
    let catalog = member.catalog();
    let own = installation::identity(&catalog, member.options().cluster_id);
    if own.epoch == 0 {
        return;
    }
    let tls = &Outgoing {
        connector: member.options().tls.to_standbys.clone(),
        ..Outgoing::default()
    };
    let standbys = installation::standbys(&catalog);
    let addresses = standbys
        .iter()
        .flat_map(|standby| standby.addresses.iter().map(move |url| (standby, url)));
    let queries = addresses.map(|(standby, url)| async move {
        let pin = Some(&standby.ca_pin[..]).filter(|pin| !pin.is_empty());
        if let Ok(Some(other)) = timeout(TIMEOUT, Box::pin(cluster_identity::query(url, tls, pin))).await
            && other.cluster_id == standby.cluster_id
            && Relation::of(own, other) == Relation::Successor
        {
            tracing::warn!(url, "this cluster's standby was promoted; demoting this cluster, which then rejects writes");
            member.set_replaced(own.epoch);
        }
    });
    join_all(Vec::from_iter(queries)).await;
}
