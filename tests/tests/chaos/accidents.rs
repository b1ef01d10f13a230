//! Operators' accidents while the clients work: the member is rejected, and replaced as its message advises. Also the
//! steps of a rolling upgrade.

use std::fs;

use anyhow::{Context, Result, ensure};
use quorate_proto::etcdserverpb::MoveLeaderRequest;
use quorate_proto::etcdserverpb::PutRequest;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_tests::accidents::{DirectoryCopy, flip_bit, wipe};
use quorate_tests::cluster::{Cluster, authorized, eventually, status};
use quorate_tests::server::binary;

use crate::plan::Accident;

/// Injects the accident into one member, once the cluster is healthy.
pub(crate) async fn suffer(cluster: &mut Cluster, accident: Accident, number: usize) -> Result<()> {
    until_well(cluster).await?;
    let (code, cause) = match accident {
        Accident::Wipe { keeps_identity } => {
            let member = cluster.member(number);
            if keeps_identity {
                member.kill();
                for part in ["wal", "store"] {
                    fs::remove_dir_all(member.data_directory().join(part))?;
                }
            } else {
                wipe(member)?;
            }
            (4, "--join")
        }
        Accident::RollBack => {
            let copy = DirectoryCopy::take(cluster.member(number))?;
            cluster.member(number).restart()?;
            // A majority then knows that it has saved a vote, and none of them is the leader when it returns.
            make_leader(cluster, number).await?;
            copy.put_back(cluster.member(number))?;
            (4, "older copy")
        }
        Accident::FlipBit => {
            let value = format!("to be flipped {}", fastrand::u64(..));
            let put = PutRequest {
                key: "flipped".into(),
                value: value.clone().into(),
                ..PutRequest::default()
            };
            let member = &cluster.members()[number];
            eventually(async || Ok(KvClient::new(authorized(member)?).put(put.clone()).await?))
                .await?;
            flip_bit(cluster.member(number), value.as_bytes())?;
            (5, "--join")
        }
    };
    let member = cluster.member(number);
    member.clear_log()?;
    member.spawn()?;
    let ended = member.until_ended()?;
    ensure!(
        ended.code() == Some(code) && member.log().contains(cause),
        "member {number} ended with {ended} after {accident:?}"
    );
    cluster.replace(number).await
}

/// Stops a member as an operator would, and starts it with the binary under test.
pub(crate) async fn upgrade(cluster: &mut Cluster, number: usize) -> Result<()> {
    until_well(cluster).await?;
    let member = cluster.member(number);
    member.terminate()?;
    member.set_binary(&binary()?);
    member.restart()
}

async fn until_well(cluster: &mut Cluster) -> Result<()> {
    for number in 0..cluster.members().len() {
        cluster.member(number).until_serving()?;
    }
    cluster.until_all_vote().await
}

async fn make_leader(cluster: &Cluster, number: usize) -> Result<()> {
    eventually(async || {
        let leader = cluster.leader().await?;
        if leader != number {
            let header = status(&cluster.members()[number]).await?.header;
            let target_id = header.context("no header")?.member_id;
            let mut maintenance = MaintenanceClient::new(authorized(&cluster.members()[leader])?);
            maintenance
                .move_leader(MoveLeaderRequest { target_id })
                .await?;
        }
        Ok(())
    })
    .await
}
