//! Looks for the successor of an edge node's cluster, by asking the addresses that it knows which cluster is there.

use std::convert::Infallible;
use std::time::Duration;

use futures::future::join_all;
use quorate_http::Backoff;
use quorate_proto::succession::Relation;
use quorate_proto::v1::{ClusterIdentity, UpstreamStatus};
use quorate_server_base::address;
use quorate_server_base::cluster_identity::query;
use quorate_server_base::dial::Outgoing;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::directory::{Directory, Findings, distinct};

const TIMEOUT: Duration = Duration::from_secs(3);
/// Minimum interval between rounds while the edge node has no primary with a leader.
const MIN_INTERVAL: Duration = Duration::from_millis(500);
const MAX_INTERVAL: Duration = Duration::from_secs(4);
/// Average interval between rounds while the primary has a leader. Rounds continue because the old primary may not
/// reach its promoted standby.
const QUIET_INTERVAL: Duration = Duration::from_secs(30);
/// An edge node notices a lost upstream within this time.
const CONFIRMATION: Duration = Duration::from_secs(5);
/// For how long the cluster must have been unusable before it is left: while its members respond, and for a rival.
const LEADERLESS_GRACE: Duration = Duration::from_secs(10);
const RIVAL_GRACE: Duration = Duration::from_secs(300);

struct Successor {
    cluster: ClusterIdentity,
    url: String,
    grace: Duration,
}

/// Runs until it is dropped. `upstream` is `None` before the edge node has joined.
pub async fn run(
    directory: &Directory,
    tls: &Outgoing,
    upstream: Option<watch::Receiver<UpstreamStatus>>,
) -> Infallible {
    let unjoined = watch::Sender::default();
    let mut upstream = upstream.unwrap_or_else(|| unjoined.subscribe());
    let (mut backoff, mut changes) = (
        Backoff::new(MIN_INTERVAL, MAX_INTERVAL),
        directory.changes(),
    );
    let is_settled = |status: &UpstreamStatus| status.has_leader && status.epoch != 0;
    let mut settled_at = Instant::now();
    loop {
        let (status, learned) = (
            upstream.borrow().clone(),
            changes.borrow_and_update().clone(),
        );
        if learned.cluster.installation_id != 0
            && let Some(Successor {
                cluster,
                url,
                grace,
            }) = round(directory, tls, &status).await
        {
            if !is_settled(&status) {
                if !is_settled(&upstream.borrow()) && settled_at.elapsed() >= grace {
                    directory.follow(cluster, &url);
                }
            } else if cluster.epoch > learned.rival_epoch
                && timeout(
                    CONFIRMATION,
                    upstream.wait_for(|status| !is_settled(status)),
                )
                .await
                .is_err()
            {
                directory.note_rival(cluster, &url);
            }
        }
        if is_settled(&status) {
            backoff.reset();
            tokio::select! {
                () = sleep(QUIET_INTERVAL.mul_f64(0.5 + fastrand::f64())) => {}
                _ = changes.changed() => {}
                _ = upstream.wait_for(|status| !is_settled(status)) => {}
            }
            settled_at = Instant::now();
        }
        sleep(backoff.pause()).await;
    }
}

async fn round(
    directory: &Directory,
    tls: &Outgoing,
    upstream: &UpstreamStatus,
) -> Option<Successor> {
    let (learned, seeds) = (directory.learned(), directory.seeds.lock().clone());
    let is_member = |url: &String| learned.members.iter().any(|one| address::same(one, url));
    let needs_seeds = !directory.is_stored && !seeds.urls.iter().any(is_member);
    let urls = if upstream.has_leader {
        // The whole fleet does this all the time.
        let standbys = learned.standbys.iter().filter_map(fastrand::choice);
        let seeds = seeds
            .urls
            .iter()
            .filter(|_| needs_seeds || upstream.epoch == 0);
        distinct(standbys.chain(seeds).filter(|url| !is_member(url)).cloned())
    } else {
        distinct([directory.urls(), learned.standbys.concat()].concat())
    };
    let pin = seeds.pin.as_deref();
    let queries = urls.iter().map(|url| async move {
        let cluster = timeout(TIMEOUT, Box::pin(query(url, tls, pin)))
            .await
            .ok()??;
        Some((url, cluster))
    });
    let found = Vec::from_iter(join_all(queries).await.into_iter().flatten());
    let all = |relation| {
        found
            .iter()
            .filter(move |(_, cluster)| directory.relation(*cluster) == relation)
    };
    // A single seed may have gone to another cluster long ago, and a standby with its own CA looks unrelated.
    let is_taken = |url: &&String| all(Relation::Unrelated).any(|(other, _)| other == url);
    let has_lost_seeds = seeds.urls.iter().all(|url| is_taken(&url));
    let taken = learned
        .members
        .iter()
        .find(is_taken)
        .or(seeds.urls.first().filter(|_| has_lost_seeds));
    let taken = taken.filter(|_| !upstream.has_leader && all(Relation::Same).next().is_none());
    let mut findings = directory.findings.lock();
    let gone = taken.map(|url| format!(
        "no member responds, and {url} belongs to another cluster, or to a restore of a snapshot from before cluster \
         version 6; to join it, delete any --state-file and restart this edge node with that cluster's credentials"
    ));
    if let Some(why) = gone.as_ref().filter(|_| findings.gone.is_none()) {
        tracing::error!("{why}");
    }
    *findings = Findings {
        gone: gone.or(findings.gone.take().filter(|_| !upstream.has_leader)),
        are_seeds_stale: upstream.has_leader
            && needs_seeds
            && !all(Relation::Same).any(|(url, _)| seeds.urls.contains(url)),
    };
    let (url, cluster) = all(Relation::Successor).max_by_key(|(_, cluster)| cluster.epoch)?;
    let is_demoted = (upstream.cluster_id != 0 && upstream.epoch == 0)
        || all(Relation::Same).any(|(_, own)| own.epoch == 0);
    let grace = match all(Relation::Same).next() {
        _ if is_demoted => Duration::ZERO,
        _ if cluster.epoch <= learned.rival_epoch => RIVAL_GRACE,
        Some(_) => LEADERLESS_GRACE,
        None => Duration::ZERO,
    };
    Some(Successor {
        cluster: *cluster,
        url: (*url).clone(),
        grace,
    })
}
