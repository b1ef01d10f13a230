//! An edge node's main loop: reads its upstream's stream, and moves to another member when that is needed or better.

use std::convert::Infallible;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_http::Backoff;
use quorate_proto::v1::edge_message::Body;
use quorate_proto::v1::{
    EdgeLoad, EdgeMessage, EdgeOutlook, UpstreamStatus, edge_request, edge_response,
};
use quorate_registry::Registry;
use quorate_server_base::dial::readable;
use quorate_server_base::failure::{Exit, Failure};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status, Streaming};

use super::connection::{Connection, Opened};
use super::dialer::{Dialer, Known};
use super::directory::Directory;
use super::governance::Governance;
use super::replica::Replica;
use super::silence;

const MIN_RETRY: Duration = Duration::from_millis(100);
const MAX_RETRY: Duration = Duration::from_secs(2);
/// Interval between two warnings that no member is reached.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);
/// A member that is cut off has taken three election timeouts to notice, so leases have little time left.
const LEADERLESS_TIMEOUT: Duration = Duration::from_millis(250);
/// Minimum interval between two searches for a member with a leader.
const MIN_SEARCH_INTERVAL: Duration = Duration::from_millis(500);
const MAX_SEARCH_INTERVAL: Duration = Duration::from_secs(4);
/// Average interval between attempts to return to the preferred member.
const REBALANCE_INTERVAL: Duration = Duration::from_secs(300);
/// The upstream's requests about governance that are handled at a time. Further ones fail.
const MAX_IN_FLIGHT: usize = 256;
const LOAD_INTERVAL: Duration = Duration::from_secs(1);
/// An unchanged load is sent this often, as a heartbeat.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

/// Tries until a member accepts the edge node. `via` is the URL of the last upstream. `rejected` is called when a member
/// rejects its credentials.
///
/// # Errors
/// At the first connection, every address rejects it for good. Later, only another cluster responds.
pub(super) async fn connect(
    dialer: &Dialer,
    known: &Known,
    via: &str,
    rejected: impl Fn(&Status),
) -> Result<Opened, Failure> {
    let (mut backoff, mut warn_at) = (Backoff::new(MIN_RETRY, MAX_RETRY), Instant::now());
    loop {
        let errors = match dialer
            .first_of(dialer.urls(&known.status, via), known, |_| true)
            .await
        {
            Ok(opened) => return Ok(opened),
            Err(errors) => errors,
        };
        let reasons = errors
            .iter()
            .map(|(url, status)| format!("{url}: {}", status.message()));
        let reasons = reasons.collect::<Vec<_>>().join("; ");
        let is_final = |(url, status): &(String, Status)| match status.code() {
            Code::Aborted => !dialer.directory.is_bound(),
            Code::Unauthenticated | Code::FailedPrecondition => known.status.cluster_id == 0,
            _ => !dialer.directory.seed_urls().contains(url),
        };
        if errors.iter().all(is_final) && !dialer.directory.is_patient() {
            return Err(Failure::new(
                Exit::Failed,
                format!("cannot join: {reasons}"),
            ));
        }
        if let Some((_, status)) = errors
            .iter()
            .find(|(_, status)| status.code() == Code::Unauthenticated)
        {
            rejected(status);
        }
        if Instant::now() >= warn_at {
            tracing::warn!("cannot connect to any member; still trying: {reasons}");
            warn_at = Instant::now() + WARNING_INTERVAL;
        }
        sleep(backoff.pause()).await;
    }
}

/// Runs until it is dropped, or cannot go on.
pub(super) async fn follow(
    dialer: Dialer,
    mut replica: Replica,
    governance: Governance,
    outlook: watch::Receiver<EdgeOutlook>,
    mut opened: Opened,
) -> Result<Infallible, Failure> {
    let mut abandoned = None;
    loop {
        let (connection, messages) = opened;
        tracing::info!(url = connection.url, "connected to a member");
        replica.link.current.send_replace(Some(connection.clone()));
        // Only now, so that whatever was forwarded there finds the next member.
        abandoned.take().inspect(CancellationToken::cancel);
        dialer.directory.learn(&connection.status, &connection.url);
        replica.connected(connection.status.clone());
        let (registry, status) = (replica.registry.clone(), replica.status.subscribe());
        let catalog_version = replica.catalog_version;
        let end = tokio::select! {
            end = receive(&connection, messages, &mut replica, &governance, &dialer.directory) => Err(end),
            never = governance.report(&connection) => match never {},
            never = report_load(&connection, &registry) => match never {},
            never = report_outlook(&connection, outlook.clone()) => match never {},
            other = silence::replace(&dialer, &connection, status.clone(), catalog_version) => {
                tracing::warn!(url = connection.url, "the member has gone silent");
                abandoned = replica.link.silent.lock().remove(&connection.url);
                Ok(other)
            }
            better = find_better(&dialer, &connection.url, status, catalog_version) => Ok(better),
        };
        connection.outbox.close();
        opened = match end {
            Ok(better) => better,
            Err(end) => {
                tracing::warn!(
                    url = connection.url,
                    "lost the connection to a member: {}",
                    end.message()
                );
                *replica.link.lost_at.lock() = Instant::now();
                replica.link.current.send_replace(None);
                replica
                    .status
                    .send_modify(|status| status.has_leader = false);
                // It would not learn of any further change of rights.
                let distrust = |why: &Status| replica.auth.distrust_copy(why.message());
                if matches!(end.code(), Code::Unauthenticated | Code::DataLoss) {
                    distrust(&end);
                }
                // The member's other edge nodes move too, and a stream may fail again at once.
                sleep(MIN_RETRY.mul_f64(fastrand::f64())).await;
                connect(&dialer, &replica.known(), &connection.url, distrust).await?
            }
        };
    }
}

/// Returns the error that has ended the stream.
async fn receive(
    connection: &Connection,
    mut messages: Streaming<EdgeMessage>,
    replica: &mut Replica,
    governance: &Governance,
    directory: &Directory,
) -> Status {
    let mut in_flight = FuturesUnordered::new();
    loop {
        let message = tokio::select! {
            Some(()) = in_flight.next() => continue,
            message = messages.message() => message,
        };
        let body = match message {
            Ok(Some(message)) => message.body,
            Ok(None) => return Status::unavailable("the member has closed the stream"),
            Err(status) => return readable(status),
        };
        match body {
            Some(Body::Request(request)) => match request.body {
                Some(edge_request::Body::Registry(detour)) => {
                    let answer = replica
                        .registry
                        .answer(detour.from, detour.request.unwrap_or_default());
                    let response = Some(edge_response::Body::Registry(answer));
                    connection.outbox.respond(request.number, response).await;
                }
                body if in_flight.len() < MAX_IN_FLIGHT => {
                    in_flight.push(governance.respond(connection, request.number, body))
                }
                // The upstream's call times out.
                _ => {}
            },
            Some(Body::Ejections(list)) => governance.eject(list),
            Some(Body::Shares(shares)) => governance.share(shares),
            Some(Body::Response(response)) => connection.outbox.complete(*response),
            Some(Body::Status(status)) => {
                directory.learn(&status, &connection.url);
                replica.update(status);
            }
            Some(Body::Catalog(page)) => {
                if let Err(name) = replica.add_page(page) {
                    return Status::data_loss(format!(
                        "cannot read the document {name:?}; upgrade this edge node"
                    ));
                }
            }
            _ => {}
        }
    }
}

async fn report_load(connection: &Connection, registry: &Registry) -> Infallible {
    let (mut sent, mut sent_at) = (EdgeLoad::default(), Instant::now());
    loop {
        let metrics = registry.metrics();
        let load = EdgeLoad {
            sessions: metrics.sessions_connected as u32,
            instances: metrics.instances,
        };
        if load != sent || sent_at.elapsed() >= HEARTBEAT_INTERVAL {
            connection.outbox.send(Body::Load(load)).await;
            (sent, sent_at) = (load, Instant::now());
        }
        sleep(LOAD_INTERVAL).await;
    }
}

async fn report_outlook(
    connection: &Connection,
    mut changes: watch::Receiver<EdgeOutlook>,
) -> Infallible {
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        let outlook = changes.borrow_and_update().clone();
        connection.outbox.send(Body::Outlook(outlook)).await;
    }
    std::future::pending().await
}

/// Opens a stream to another member with a leader if the upstream at `via` has none or renews no leases, and now and then
/// to the preferred member.
async fn find_better(
    dialer: &Dialer,
    via: &str,
    mut changes: watch::Receiver<UpstreamStatus>,
    catalog_version: u64,
) -> Opened {
    let mut backoff = Backoff::new(MIN_SEARCH_INTERVAL, MAX_SEARCH_INTERVAL);
    loop {
        let is_failing = tokio::select! {
            () = until_leaderless(&mut changes) => true,
            () = dialer.link.stalled.notified() => true,
            () = sleep(REBALANCE_INTERVAL.mul_f64(0.5 + fastrand::f64())) => false,
        };
        let status = changes.borrow().clone();
        let urls = match is_failing {
            true => dialer.alternatives(&status, via),
            false => dialer.preferred(&status, via),
        };
        let known = Known {
            status,
            catalog_version,
        };
        let is_better =
            |other: &UpstreamStatus| other.has_leader && other.member_id != known.status.member_id;
        if let Ok(opened) = dialer.first_of(urls, &known, is_better).await {
            return opened;
        }
        backoff.wait().await;
    }
}

async fn until_leaderless(changes: &mut watch::Receiver<UpstreamStatus>) {
    loop {
        drop(changes.wait_for(|status| !status.has_leader).await);
        if timeout(
            LEADERLESS_TIMEOUT,
            changes.wait_for(|status| status.has_leader),
        )
        .await
        .is_err()
        {
            return;
        }
    }
}
