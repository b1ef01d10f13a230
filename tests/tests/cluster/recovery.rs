//! Operators' accidents and recoveries, with the flags that the members were first started with.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_tests::accidents::wipe;
use quorate_tests::cluster::{Cluster, PATIENCE, status};
use quorate_tests::server::Server;
use tonic::Code;

use super::disaster::quorate;
use super::{get, kv, point, put};

/// Writes a key, and returns its revision.
async fn write(server: &Server, key: &str) -> Result<i64> {
    let response = kv(server).await?.put(put(key, "v")).await?.into_inner();
    Ok(response.header.context("no header")?.revision)
}

async fn cluster_id(server: &Server) -> Result<u64> {
    Ok(status(server)
        .await?
        .header
        .context("no header")?
        .cluster_id)
}

/// Starts a server that must exit with 4, and returns the end of its log.
pub(super) fn rejection(server: &mut Server) -> Result<String> {
    server.spawn()?;
    let ended = server.until_ended()?;
    ensure!(ended.code() == Some(4), "{ended}: {}", server.log());
    Ok(server.log())
}

/// Kills a server, and leaves its directory as a freshly formatted volume is.
fn format_volume(server: &mut Server) -> Result<()> {
    wipe(server)?;
    let data = server.data_directory();
    fs::create_dir_all(data.join("lost+found"))?;
    Ok(fs::write(data.join(".keep"), "")?)
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a temporary path is UTF-8")
}

pub(super) fn save(server: &Server, file: &Path) -> Result<()> {
    quorate(&[
        "snapshot",
        "save",
        text(file),
        "--endpoints",
        server.address(),
    ])
}

pub(super) fn restore(server: &mut Server, file: &Path, flags: &[&str]) -> Result<()> {
    format_volume(server)?;
    let data = server.data_directory();
    quorate(
        &[
            &["snapshot", "restore", text(file), "--data-dir", text(&data)],
            flags,
        ]
        .concat(),
    )?;
    ensure!(data.join("lost+found").is_dir() && data.join(".keep").is_file());
    Ok(())
}

#[tokio::test]
async fn a_member_without_its_log_and_store_does_not_start() -> Result<()> {
    let mut server = Server::start()?;
    write(&server, "k").await?;
    server.kill();
    let data = server.data_directory();
    let aside = tempfile::tempdir()?;
    for part in ["wal", "store"] {
        fs::rename(data.join(part), aside.path().join(part))?;
    }
    ensure!(rejection(&mut server)?.contains("--join"));
    // Mount points without their volumes.
    for part in ["wal", "store"] {
        fs::create_dir(data.join(part))?;
    }
    rejection(&mut server)?;
    for part in ["wal", "store"] {
        fs::rename(aside.path().join(part), data.join(part))?;
    }
    server.restart()?;
    ensure!(get(&server, "k").await?.is_some());
    Ok(())
}

#[tokio::test]
async fn a_fresh_volume_is_an_empty_data_directory() -> Result<()> {
    let mut server = Server::start()?;
    format_volume(&mut server)?;
    server.restart()?;
    ensure!(write(&server, "k").await? == 2);
    Ok(())
}

#[tokio::test]
async fn join_at_another_cluster_is_an_error_unless_unreachable_or_restored() -> Result<()> {
    let (mut target, mut server) = (Server::start()?, Server::start()?);
    write(&server, "k").await?;
    let file = tempfile::NamedTempFile::new()?;
    save(&server, file.path())?;
    server.add_flags(&["--join", target.peer_address()]);
    let log = rejection(&mut server)?;
    ensure!(log.contains("--join points to cluster"), "{log}");

    target.kill();
    server.restart()?;
    ensure!(get(&server, "k").await?.is_some());

    target.restart()?;
    restore(&mut server, file.path(), &[])?;
    server.restart()?;
    ensure!(get(&server, "k").await?.is_some());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_list_that_has_grown_is_accepted_and_another_members_name_is_not() -> Result<()> {
    let mut cluster = Cluster::start(3)?;
    cluster.leader().await?;
    let before = cluster_id(&cluster.members()[0]).await?;
    let grown = format!("{},m3=127.0.0.1:1", cluster.initial());
    let member = cluster.member(0);
    member.set_flags(&["--name", "m0", "--initial-cluster", &grown]);
    member.restart()?;
    ensure!(cluster_id(member).await? == before);
    member.set_flags(&["--name", "m1", "--initial-cluster", &grown]);
    let log = rejection(member)?;
    ensure!(log.contains("belongs to member 'm0'"), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_is_forced_with_the_usual_flags_or_not_at_all() -> Result<()> {
    let mut cluster = Cluster::start(3)?;
    cluster.leader().await?;
    write(&cluster.members()[0], "k").await?;
    let initial = cluster.initial();
    for number in 0..3 {
        cluster.member(number).kill();
    }
    let member = cluster.member(0);
    let identity = member.data_directory().join("IDENTITY");
    let before = fs::read(&identity)?;
    member.set_flags(&[
        "--name",
        "m1",
        "--initial-cluster",
        &initial,
        "--force-new-cluster",
    ]);
    rejection(member)?;
    ensure!(fs::read(&identity)? == before);

    let usual = ["--name", "m0", "--initial-cluster", &initial];
    for force in [&["--force-new-cluster"][..], &[]] {
        member.set_flags(&[&usual, force].concat());
        member.restart()?;
        ensure!(get(member, "k").await?.is_some());
        write(member, "next").await?;
    }
    // With their usual flags and empty directories, the other two would be a second cluster.
    format_volume(cluster.member(1))?;
    let log = rejection(cluster.member(1))?;
    ensure!(log.contains("already runs in cluster"), "{log}");
    Ok(())
}

#[tokio::test]
async fn forcing_a_new_cluster_creates_no_directory() -> Result<()> {
    let mut server = Server::start()?;
    server.kill();
    fs::remove_dir_all(server.data_directory())?;
    server.add_flags(&["--force-new-cluster"]);
    rejection(&mut server)?;
    ensure!(!server.data_directory().exists());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_changed_peer_address_is_named_as_the_cause() -> Result<()> {
    let mut cluster = Cluster::start_with(3, &[])?;
    let follower = (cluster.leader().await? + 1) % 3;
    let member = cluster.member(follower);
    let old = member.peer_address().to_owned();
    member.change_peer_address()?;
    member.restart()?;
    let is_cause = |line: &str| line.contains(&old) && line.contains("quorate member update");
    let logged = async {
        // A log file announces no changes.
        while !member.log().lines().any(is_cause) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let logged = tokio::time::timeout(PATIENCE, logged).await;
    logged.with_context(|| member.log())
}

#[tokio::test]
async fn a_bumped_restore_continues_above_the_old_revisions() -> Result<()> {
    let mut server = Server::start()?;
    write(&server, "k").await?;
    let saved = write(&server, "k").await?;
    let file = tempfile::NamedTempFile::new()?;
    save(&server, file.path())?;
    let old = RangeRequest {
        revision: saved - 1,
        ..point("k")
    };

    restore(&mut server, file.path(), &["--bump-revision", "1000"])?;
    server.restart()?;
    ensure!(write(&server, "next").await? == saved + 1001);
    ensure!(kv(&server).await?.range(old).await?.get_ref().kvs[0].version == 1);

    restore(
        &mut server,
        file.path(),
        &["--bump-revision", "1000", "--mark-compacted"],
    )?;
    for next in [saved + 1001, saved + 1002] {
        server.restart()?;
        ensure!(write(&server, "next").await? == next);
        let mut kv = kv(&server).await?;
        let kept = kv.range(point("k")).await?.into_inner().kvs.remove(0);
        ensure!((kept.mod_revision, kept.version) == (saved, 2), "{kept:?}");
        let skipped = RangeRequest {
            revision: saved + 999,
            ..point("k")
        };
        ensure!(
            kv.range(skipped)
                .await
                .is_err_and(|status| status.code() == Code::OutOfRange)
        );
    }
    // A snapshot of a bumped store is an ordinary snapshot.
    save(&server, file.path())?;
    restore(&mut server, file.path(), &["--bump-revision", "0"])?;
    server.restart()?;
    ensure!(write(&server, "next").await? == saved + 1003);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_restored_to_different_revisions_are_not_one_cluster() -> Result<()> {
    let mut cluster = Cluster::start(3)?;
    cluster.leader().await?;
    let file = tempfile::NamedTempFile::new()?;
    save(&cluster.members()[0], file.path())?;
    let initial = cluster.initial();
    for (number, bump) in ["1000", "1000", "2000"].into_iter().enumerate() {
        let name = format!("m{number}");
        let flags = [
            "--name",
            &name,
            "--initial-cluster",
            &initial,
            "--bump-revision",
            bump,
        ];
        restore(cluster.member(number), file.path(), &flags)?;
    }
    // They never become ready together.
    for number in 0..3 {
        cluster.member(number).restart()?;
    }
    let mut ids = Vec::new();
    for member in cluster.members() {
        ids.push(cluster_id(member).await?);
    }
    ensure!(ids[0] == ids[1] && ids[1] != ids[2], "{ids:?}");
    Ok(())
}
