//! What is left when a member's data is damaged, or the others are lost: told, and made good by hand.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::etcdserverpb::{
    AlarmRequest, AlarmType, HashKvRequest, LeaseGrantRequest, LeaseTimeToLiveRequest, PutRequest,
};
use quorate_tests::cluster::{Cluster, connect, status};
use quorate_tests::server::{Server, binary};
use redb::{Database, ReadableTable, TableDefinition};

use super::{get, kv, put};

/// Changes the last byte of the newest row, as a bad disk might, but with a right checksum.
fn falsify(store: &Path) -> Result<()> {
    let table = TableDefinition::<&[u8; 16], &[u8]>::new;
    let db = Database::open(store)?;
    let txn = db.begin_write()?;
    {
        let mut rows = txn.open_table(table("rev_block"))?;
        let (key, mut row) = {
            let (key, row) = rows.last()?.context("no rows")?;
            (*key.value(), row.value().to_vec())
        };
        *row.last_mut().context("an empty row")? ^= 1;
        rows.insert(&key, &row[..])?;
    }
    txn.commit()?;
    Ok(())
}

async fn hash(member: &Server) -> Result<u32> {
    let mut maintenance = MaintenanceClient::new(connect(member).await?);
    let answer = maintenance.hash_kv(HashKvRequest { revision: 0 }).await?;
    Ok(answer.into_inner().hash)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_holds_something_else_than_the_majority_serves_no_one() -> Result<()> {
    let mut cluster = Cluster::start(3)?;
    let leader = cluster.leader().await?;
    kv(&cluster.members()[leader])
        .await?
        .put(put("k", "right"))
        .await?;
    let odd = (leader + 1) % 3;
    ensure!(get(&cluster.members()[odd], "k").await?.as_deref() == Some("right"));
    let id = status(&cluster.members()[odd]).await?;
    let id = id.header.context("no header")?.member_id;
    // In order, so that the row is on the disk.
    cluster.member(odd).terminate()?;
    falsify(
        &cluster.members()[odd]
            .data_directory()
            .join("store/store.redb"),
    )?;
    // The leader compares when the member reconnects, long before the periodic check.
    cluster.member(odd).spawn()?;
    let ended = cluster.member(odd).until_ended()?;
    let log = cluster.members()[odd].log();
    ensure!(ended.code() == Some(5), "{ended}: {log}");
    ensure!(log.contains("differs from the majority's"), "{log}");
    // The others go on, and tell of it.
    let leader = cluster.leader().await?;
    let mut maintenance = MaintenanceClient::new(connect(&cluster.members()[leader]).await?);
    let alarms = maintenance
        .alarm(AlarmRequest::default())
        .await?
        .into_inner();
    let alarms: Vec<_> = alarms
        .alarms
        .iter()
        .map(|a| (a.member_id, a.alarm()))
        .collect();
    ensure!(alarms == [(id, AlarmType::Corrupt)], "{alarms:?}");
    kv(&cluster.members()[leader])
        .await?
        .put(put("k", "on"))
        .await?;
    // Neither does it serve when it is started again.
    cluster.member(odd).spawn()?;
    ensure!(cluster.member(odd).until_ended()?.code() == Some(5));
    Ok(())
}

pub(super) fn quorate(arguments: &[&str]) -> Result<()> {
    let output = Command::new(binary()?).args(arguments).output()?;
    let why = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{arguments:?}: {why}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_comes_back_in_three_new_members() -> Result<()> {
    let mut cluster = Cluster::start(3)?;
    cluster.leader().await?;
    let first = &cluster.members()[0];
    let lease = LeaseGrantRequest { id: 7, ttl: 1000 };
    LeaseClient::new(connect(first).await?)
        .lease_grant(lease)
        .await?;
    for number in 0..50 {
        let put = PutRequest {
            lease: if number == 3 { 7 } else { 0 },
            ..put(&format!("k{number}"), "v")
        };
        kv(first).await?.put(put).await?;
    }
    let before = hash(first).await?;
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("saved");
    let file = file.to_str().context("a name")?;
    quorate(&["snapshot", "save", file, "--endpoints", first.address()])?;
    let initial = cluster.initial();
    // A member that is left would know that the others were there before.
    for number in 0..3 {
        cluster.member(number).kill();
    }
    for number in 0..3 {
        let data = cluster.members()[number].data_directory();
        std::fs::remove_dir_all(&data)?;
        let data = data.to_str().context("a name")?;
        let name = format!("m{number}");
        quorate(&[
            "snapshot",
            "restore",
            file,
            "--data-dir",
            data,
            "--name",
            &name,
            "--initial-cluster",
            &initial,
            "--bump-revision",
            "0",
        ])?;
    }
    for number in 0..3 {
        cluster.member(number).spawn()?;
    }
    for number in 0..3 {
        cluster.member(number).until_serving()?;
    }
    cluster.leader().await?;
    for member in cluster.members() {
        ensure!(get(member, "k49").await?.as_deref() == Some("v"));
        ensure!(hash(member).await? == before);
        let left = LeaseTimeToLiveRequest { id: 7, keys: true };
        let mut leases = LeaseClient::new(connect(member).await?);
        let left = leases.lease_time_to_live(left).await?.into_inner();
        ensure!(left.keys == [b"k3"] && left.ttl > 900, "{left:?}");
    }
    let written = kv(&cluster.members()[1])
        .await?
        .put(put("next", "v"))
        .await?;
    let revision = written.into_inner().header.context("no header")?.revision;
    ensure!(revision == 52, "{revision}");
    for member in cluster.members() {
        ensure!(get(member, "next").await?.as_deref() == Some("v"));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_one_member_has_becomes_a_cluster_of_its_own_when_the_others_are_lost() -> Result<()> {
    let mut cluster = Cluster::start(3)?;
    cluster.leader().await?;
    for number in 0..20 {
        let member = &cluster.members()[number % 3];
        kv(member)
            .await?
            .put(put(&format!("k{number}"), "v"))
            .await?;
    }
    ensure!(get(&cluster.members()[0], "k19").await?.is_some());
    let before = hash(&cluster.members()[0]).await?;
    let old = status(&cluster.members()[0])
        .await?
        .header
        .context("no header")?;
    // While another one runs, it may be part of a majority.
    cluster.member(0).kill();
    cluster.member(0).set_flags(&["--force-new-cluster"]);
    let refused = cluster.member(0).restart().unwrap_err().to_string();
    ensure!(refused.contains("is still running"), "{refused}");
    for number in 1..3 {
        cluster.member(number).kill();
    }
    cluster.member(0).restart()?;
    let alone = &cluster.members()[0];
    ensure!(hash(alone).await? == before);
    let new = status(alone).await?.header.context("no header")?;
    ensure!(new.cluster_id != old.cluster_id && new.member_id != old.member_id);
    kv(alone).await?.put(put("next", "v")).await?;
    // Said again, it changes nothing; nor is it needed any more.
    for flags in [&["--force-new-cluster"][..], &[]] {
        cluster.member(0).set_flags(flags);
        cluster.member(0).restart()?;
        let again = &cluster.members()[0];
        ensure!(get(again, "next").await?.as_deref() == Some("v"));
        let header = status(again).await?.header.context("no header")?;
        ensure!((header.cluster_id, header.member_id) == (new.cluster_id, new.member_id));
    }
    Ok(())
}
