//! The fleet with etcd as its registry: a connection and a lease for each client, and a key for each instance.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, RequestOp, TxnRequest,
};
use tokio::time::sleep;

use crate::fleet::{CLIENTS, EACH, TTL, WINDOW, allow_connections, print_cost};
use crate::registry::address;
use crate::side::Side;

pub(crate) async fn on_one_server(binary: &Path) -> Result<()> {
    println!("\nThe same in etcd, with a lease and one transaction for each client:");
    allow_connections(CLIENTS)?;
    let mut side = Side::etcd(binary, 1, None).await?;
    let client = async |number: u64| {
        let channel = side.connect(1).await?.remove(0);
        let mut leases = LeaseClient::new(channel.clone());
        // Renewed as often as ours; longer, so that none ends while it is loaded.
        let lease = leases
            .lease_grant(LeaseGrantRequest { ttl: 120, id: 0 })
            .await?
            .get_ref()
            .id;
        let put = |one| {
            let key = format!("fleet-{number}/{}", address(number * EACH + one)).into();
            let put = PutRequest {
                key,
                value: vec![b'x'; 170],
                lease,
                ..Default::default()
            };
            RequestOp {
                request: Some(Request::RequestPut(put)),
            }
        };
        KvClient::new(channel)
            .txn(TxnRequest {
                success: (0..EACH).map(put).collect(),
                ..Default::default()
            })
            .await?;
        anyhow::Ok(tokio::spawn(async move {
            let beats = stream::repeat(LeaseKeepAliveRequest { id: lease }).then(async |beat| {
                sleep(TTL / 3).await;
                beat
            });
            if let Ok(answers) = leases.lease_keep_alive(beats).await {
                drop(
                    answers
                        .into_inner()
                        .try_all(async |answer| answer.ttl > 0)
                        .await,
                );
            }
        }))
    };
    let begin = Instant::now();
    let clients: Vec<_> = stream::iter(0..CLIENTS)
        .map(&client)
        .buffered(64)
        .try_collect()
        .await?;
    println!("  registered in {:.1?}", begin.elapsed());
    let loaded = side.cpu()?;
    sleep(WINDOW).await;
    print_cost("etcd", loaded, side.cpu()?, side.resident()?);
    ensure!(
        !clients.iter().any(|client| client.is_finished()),
        "leases were lost"
    );
    let begin = Instant::now();
    side.kill_leader()?;
    side.restart().await?;
    println!(
        "  server killed: serving from disk again after {:.1?}",
        begin.elapsed()
    );
    Ok(())
}
