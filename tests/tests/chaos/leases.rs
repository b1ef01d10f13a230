//! A client that renews its lease late, and holds the members to the time they have given it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest};
use quorate_tests::credentials::Authorized;

use crate::clients::Shared;

/// Shorter than some faults.
const TTL: Duration = Duration::from_secs(2);
const PATIENT_FOR: Duration = Duration::from_millis(500);

/// Keeps one lease after the other; an error if one is gone before its time.
pub(crate) async fn work(shared: Arc<Shared>, mut random: fastrand::Rng) -> Result<()> {
    // The lease, and when the last request was sent that was answered with its whole time.
    let mut held: Option<(i64, Instant)> = None;
    while shared.goes_on() {
        let sent = Instant::now();
        let asked = renew_or_grant(shared.member(random.usize(..)), held.map(|(id, _)| id));
        let mut pause = Duration::from_millis(30);
        match tokio::time::timeout(PATIENT_FOR, asked).await {
            Ok(Ok((id, 0))) => {
                let lived = held.take().context("a lease without any time")?.1.elapsed();
                ensure!(
                    lived >= TTL,
                    "lease {id:x} is gone {lived:?} after it was given {TTL:?}"
                );
            }
            Ok(Ok((id, _))) => {
                held = Some((id, sent));
                pause = TTL.mul_f64(random.f64());
            }
            Ok(Err(_)) | Err(_) => {}
        }
        tokio::time::sleep(pause).await;
    }
    Ok(())
}

/// The lease, and its seconds.
async fn renew_or_grant(member: Authorized, lease: Option<i64>) -> Result<(i64, i64)> {
    let mut client = LeaseClient::new(member);
    let Some(id) = lease else {
        let request = LeaseGrantRequest {
            id: 0,
            ttl: TTL.as_secs() as i64,
        };
        let granted = client.lease_grant(request).await?.into_inner();
        return Ok((granted.id, granted.ttl));
    };
    let renewal = tokio_stream::once(LeaseKeepAliveRequest { id });
    let mut answers = client.lease_keep_alive(renewal).await?.into_inner();
    Ok((id, answers.message().await?.context("no answer")?.ttl))
}
