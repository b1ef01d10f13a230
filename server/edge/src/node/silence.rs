//! Finds another upstream when this one has gone silent, by the rules of [`probe`].

use std::time::Duration;

use quorate_proto::probe::{self, Description, Found, MIN_INTERVAL, MIN_TIMEOUT, ResponseTimes};
use quorate_proto::v1::UpstreamStatus;
use quorate_server_base::dial::dial_with;
use quorate_server_base::peer_client::CONNECT_WITHIN;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::connection::{Connection, Opened};
use super::dialer::{Dialer, Known};

/// The longest interval between probes, and the slowest response that is measured. An edge node probes for all its clients,
/// so it waits less than a crowded member advises.
const MAX_INTERVAL: Duration = Duration::from_secs(1);

/// Opens a stream to another member once the upstream is silent.
pub(super) async fn replace(
    dialer: &Dialer,
    upstream: &Connection,
    status: watch::Receiver<UpstreamStatus>,
    catalog_version: u64,
) -> Opened {
    let (mut server, mut times) = (Description::default(), ResponseTimes::default());
    loop {
        let (sent, limit) = (Instant::now(), times.timeout(MIN_TIMEOUT));
        let replaced = async {
            sleep(limit).await;
            let status = status.borrow().clone();
            let url = search(dialer, &upstream.url, server, &status).await?;
            let known = Known {
                status,
                catalog_version,
            };
            dialer.first_of(vec![url], &known, |_| true).await.ok()
        };
        tokio::select! {
            biased;
            response = probe::send(upstream.channel.clone()) => if let Ok(response) = response {
                server = response;
                if sent.elapsed() < MAX_INTERVAL {
                    times.record(sent.elapsed());
                }
            },
            Some(opened) = Box::pin(replaced) => return opened,
        }
        let interval = server.advice.map_or(MIN_INTERVAL, |advice| advice.interval);
        sleep(interval.min(MAX_INTERVAL)).await;
    }
}

/// The URL of another member that responds, unless the upstream at `via` does too.
async fn search(
    dialer: &Dialer,
    via: &str,
    upstream: Description,
    status: &UpstreamStatus,
) -> Option<String> {
    let connect = |url: String| async move {
        let tls = dialer.link.tls.borrow().clone();
        let probing = async {
            let channel = dial_with(&url, Some(&tls), |endpoint| {
                endpoint.connect_timeout(CONNECT_WITHIN)
            });
            probe::send(channel.await?).await
        };
        match probing.await {
            Ok(other) if upstream.is_same_server(&other, url == via) => Found::Suspect,
            Ok(Description {
                cluster: Some(cluster),
                ..
            }) if cluster.cluster_id == status.cluster_id => Found::Other(url),
            _ => Found::Nothing,
        }
    };
    let others = dialer
        .alternatives(status, via)
        .into_iter()
        .filter(|url| url != via);
    probe::search(via.to_owned(), others, Duration::ZERO, connect).await
}
