//! Members whose data went backwards, or that have another history than the rest: they are stopped, and no other is.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use quorate_tests::accidents::{DirectoryCopy, wipe};
use quorate_tests::cluster::{Cluster, eventually};
use quorate_tests::server::Server;
use rustix::process::Signal;

use super::recovery::{rejection, restore, save};
use super::{get, kv, put};

/// Writes a key, through an election if need be.
async fn write(member: &Server, key: &str, value: &str) -> Result<()> {
    eventually(async || Ok(kv(member).await?.put(put(key, value)).await.map(drop)?)).await
}

async fn assert_holds(member: &Server, key: &str, value: &str) -> Result<()> {
    let found = eventually(async || get(member, key).await).await?;
    ensure!(found.as_deref() == Some(value), "{key} is {found:?}");
    Ok(())
}

/// A cluster in which member 2 is down, and members 0 and 1 have committed a write since this copy of member 1.
async fn cluster_and_old_copy() -> Result<(Cluster, DirectoryCopy)> {
    let mut cluster = Cluster::start(3)?;
    write(&cluster.members()[1], "k", "old").await?;
    let copy = DirectoryCopy::take(cluster.member(1))?;
    cluster.member(2).kill();
    cluster.member(1).restart()?;
    write(&cluster.members()[1], "k", "new").await?;
    // If member 1 leads, its next request reports that write as durable.
    write(&cluster.members()[1], "next", "v").await?;
    Ok((cluster, copy))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_copy_is_rejected_for_good_and_can_be_replaced() -> Result<()> {
    let (mut cluster, copy) = cluster_and_old_copy().await?;
    copy.put_back(cluster.member(1))?;
    // However slow the machine is, it waits for member 0's response.
    cluster.member(1).set_flags(&["--election-timeout", "50s"]);
    cluster.member(1).clear_log()?;
    let log = rejection(cluster.member(1))?;
    for part in ["older copy", "quorate member remove", "--join"] {
        ensure!(log.contains(part), "{log}");
    }
    ensure!(!log.contains("ready to serve"), "{log}");

    // Nobody who knows is running now. With member 2, it would be a majority that lacks the write.
    cluster.member(0).kill();
    cluster.member(2).restart()?;
    cluster.member(1).clear_log()?;
    ensure!(rejection(cluster.member(1))?.contains("older copy"));

    cluster.member(0).restart()?;
    cluster.replace(1).await?;
    assert_holds(&cluster.members()[1], "k", "new").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_member_still_knows_and_the_copy_can_begin_a_new_cluster() -> Result<()> {
    let (mut cluster, copy) = cluster_and_old_copy().await?;
    cluster.member(0).terminate()?;
    copy.put_back(cluster.member(1))?;
    cluster.member(1).restart()?;
    cluster.member(0).restart()?;
    let ended = cluster.member(1).until_ended()?;
    let log = cluster.members()[1].log();
    ensure!(
        ended.code() == Some(4) && log.contains("older copy"),
        "{log}"
    );

    cluster.member(0).kill();
    for flags in [&["--force-new-cluster"][..], &[]] {
        cluster.member(1).set_flags(flags);
        cluster.member(1).restart()?;
        assert_holds(&cluster.members()[1], "k", "old").await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn current_copies_and_silent_peers_do_not_stop_a_restart() -> Result<()> {
    let mut cluster = Cluster::start_with(3, &[])?;
    write(&cluster.members()[0], "k", "v").await?;
    let copy = DirectoryCopy::take(cluster.member(0))?;
    write(&cluster.members()[1], "k", "later").await?;
    copy.put_back(cluster.member(0))?;
    cluster.member(0).restart()?;
    assert_holds(&cluster.members()[0], "k", "later").await?;

    cluster.member(1).kill();
    cluster.member(2).signal(Signal::STOP)?;
    cluster.member(0).restart()?;
    cluster.member(2).signal(Signal::CONT)?;
    assert_holds(&cluster.members()[0], "k", "later").await
}

/// With these flags, every restore gives the same cluster ID.
fn restore_flags<'a>(name: &'a str, initial: &'a str) -> [&'a str; 6] {
    [
        "--name",
        name,
        "--initial-cluster",
        initial,
        "--initial-cluster-token",
        "restored",
    ]
}

/// Restores these members from a snapshot, and starts them.
fn restore_members(cluster: &mut Cluster, file: &Path, members: &[usize]) -> Result<()> {
    let initial = cluster.initial();
    for &number in members {
        let name = format!("m{number}");
        restore(
            cluster.member(number),
            file,
            &restore_flags(&name, &initial),
        )?;
    }
    members
        .iter()
        .try_for_each(|&number| cluster.member(number).restart())
}

/// An unstarted cluster, and a snapshot for each of these values of the key `k`.
async fn snapshots(values: &[&str]) -> Result<(Cluster, Vec<tempfile::NamedTempFile>)> {
    let source = Server::start()?;
    let mut files = Vec::new();
    for value in values {
        write(&source, "k", value).await?;
        let file = tempfile::NamedTempFile::new()?;
        save(&source, file.path())?;
        files.push(file);
    }
    Ok((Cluster::prepare_stopped(3, &[])?, files))
}

async fn left_from_the_first_restore(remembers_peers: bool) -> Result<()> {
    let (mut cluster, files) = snapshots(&["saved"]).await?;
    restore_members(&mut cluster, files[0].path(), &[0, 1, 2])?;
    // It is further ahead than the second cluster, so it would win an election.
    for _ in 0..20 {
        write(&cluster.members()[2], "k", "first").await?;
    }
    cluster.member(2).terminate()?;
    if !remembers_peers {
        // As if an older release had run there.
        fs::remove_file(cluster.members()[2].data_directory().join("PEERS"))?;
    }
    (0..2).try_for_each(|number| wipe(cluster.member(number)))?;
    restore_members(&mut cluster, files[0].path(), &[0, 1])?;
    write(&cluster.members()[0], "k", "second").await?;
    assert_holds(&cluster.members()[1], "k", "second").await?;

    let log = rejection(cluster.member(2))?;
    ensure!(log.contains("history differs"), "{log}");
    for number in 0..2 {
        assert_holds(&cluster.members()[number], "k", "second").await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_left_from_an_earlier_restore_is_rejected() -> Result<()> {
    left_from_the_first_restore(true).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_is_rejected_by_its_log_alone_if_it_remembers_no_peer() -> Result<()> {
    left_from_the_first_restore(false).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_restored_from_another_snapshot_waits_for_a_majority_and_loses() -> Result<()> {
    let (mut cluster, files) = snapshots(&["one", "other"]).await?;
    let initial = cluster.initial();
    for (number, file) in [0, 0, 1].into_iter().enumerate() {
        let name = format!("m{number}");
        let flags = restore_flags(&name, &initial);
        restore(cluster.member(number), files[file].path(), &flags)?;
    }
    cluster.member(0).restart()?;
    cluster.member(2).add_flags(&["--election-timeout", "50s"]);
    cluster.member(2).spawn()?;
    let odd = &cluster.members()[2];
    eventually(async || {
        ensure!(odd.log().contains("neither side"), "{}", odd.log());
        Ok(())
    })
    .await?;
    cluster.member(1).restart()?;
    ensure!(cluster.member(2).until_ended()?.code() == Some(4));
    let log = cluster.members()[2].log();
    ensure!(
        log.contains("different snapshots") && !log.contains("ready to serve"),
        "{log}"
    );
    assert_holds(&cluster.members()[0], "k", "one").await
}
