//! Servers that a supervisor starts with one list: `--join-or-bootstrap`, `quorate resize` and `quorate wait`.

use anyhow::{Result, ensure};
use quorate_proto::etcdserverpb::MemberRemoveRequest;
use quorate_proto::etcdserverpb::cluster_client::ClusterClient;
use quorate_tests::accidents::wipe;
use quorate_tests::cluster::{Cluster, connect, eventually, status};
use quorate_tests::server::{Server, binary};

use super::{get, kv, put};

/// Three stopped servers, `node-0` to `node-2`.
fn group() -> Result<Cluster> {
    let mut cluster = Cluster::prepare_stopped(3, &[])?;
    let list: Vec<&str> = cluster.members().iter().map(Server::peer_address).collect();
    let list = list.join(",");
    for number in 0..3 {
        let name = format!("node-{number}");
        let member = cluster.member(number);
        member.set_flags(&["--name", &name, "--join-or-bootstrap", &list]);
        member.add_flags(&["--slot-moves", "1024", "--election-timeout", "500ms"]);
    }
    Ok(cluster)
}

/// Runs a command against a server, checks its exit code, and returns its stderr.
async fn run(at: &Server, line: &str, code: i32) -> Result<String> {
    let mut command = tokio::process::Command::new(binary()?);
    command.args(line.split(' '));
    let output = command.args(["--endpoints", at.address()]).output().await?;
    let stderr = String::from_utf8(output.stderr)?;
    ensure!(
        output.status.code() == Some(code),
        "{line}: {}: {stderr}\n{}",
        output.status,
        at.log()
    );
    Ok(stderr)
}

/// Starts a server, and waits for this text in its log.
async fn start_until(server: &mut Server, text: &str) -> Result<()> {
    server.clear_log()?;
    server.spawn()?;
    until_logged(server, text).await
}

async fn until_logged(server: &Server, text: &str) -> Result<()> {
    eventually(async || {
        ensure!(
            server.log().contains(text),
            "no '{text}' in {}",
            server.log()
        );
        Ok(())
    })
    .await
}

async fn until_all_vote(cluster: &Cluster) -> Result<()> {
    for member in cluster.members() {
        run(member, "wait --voter", 0).await?;
    }
    Ok(())
}

/// Retries, because a busy machine can cause an election.
async fn write(server: &Server, key: &str) -> Result<()> {
    eventually(async || {
        kv(server).await?.put(put(key, "1")).await?;
        Ok(())
    })
    .await
}

async fn member_id(server: &Server) -> Result<u64> {
    let header = eventually(async || status(server).await).await?.header;
    Ok(header.unwrap_or_default().member_id)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_shrinks_and_grows_again_on_its_old_directories() -> Result<()> {
    let mut cluster = group()?;
    cluster.start_all()?;
    until_all_vote(&cluster).await?;
    write(&cluster.members()[2], "a").await?;
    let old_id = member_id(&cluster.members()[1]).await?;
    for (line, error) in [
        ("resize node=0", "every voter"),
        ("resize node=1 node=3", "given twice"),
        ("resize node", "GROUP=COUNT"),
    ] {
        ensure!(run(&cluster.members()[0], line, 2).await?.contains(error));
    }

    let mistyped = run(&cluster.members()[0], "resize nod=1", 6).await?;
    ensure!(mistyped.contains("nod-NUMBER"), "{mistyped}");

    // The last member is down, so it learns of its removal only at its next start.
    cluster.member(2).terminate()?;
    let progress = run(
        &cluster.members()[0],
        "resize node=1 other=0 --timeout 60",
        0,
    )
    .await?;
    ensure!(progress.contains("removing node-1"), "{progress}");
    let progress = run(&cluster.members()[0], "resize node=1", 0).await?;
    ensure!(progress.lines().count() == 1, "{progress}");
    cluster.member(2).spawn()?;
    for number in [1, 2] {
        ensure!(cluster.member(number).until_ended()?.success());
        start_until(cluster.member(number), "'node' was resized to 1").await?;
    }
    write(&cluster.members()[0], "b").await?;

    run(&cluster.members()[0], "resize node=3", 0).await?;
    until_all_vote(&cluster).await?;
    ensure!(member_id(&cluster.members()[1]).await? != old_id);
    for member in cluster.members() {
        ensure!(get(member, "a").await?.is_some() && get(member, "b").await?.is_some());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_has_just_stopped_does_not_count_for_a_removal() -> Result<()> {
    let mut cluster = Cluster::start(3)?;
    let leader = cluster.leader().await?;
    let id = member_id(&cluster.members()[(leader + 1) % 3]).await?;
    write(&cluster.members()[leader], "a").await?;
    let mut client = ClusterClient::new(connect(&cluster.members()[leader]).await?);

    cluster.member((leader + 2) % 3).kill();
    let removed = client.member_remove(MemberRemoveRequest { id }).await;
    ensure!(removed.is_err(), "{removed:?}");
    write(&cluster.members()[leader], "b").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_first_server_that_lost_its_data_bootstraps_no_second_cluster() -> Result<()> {
    let mut cluster = group()?;
    cluster.start_all()?;
    until_all_vote(&cluster).await?;
    write(&cluster.members()[0], "a").await?;
    let directory = tempfile::tempdir()?;
    let once = format!("wait --once {}", directory.path().join("passed").display());
    run(&cluster.members()[1], &once, 0).await?;
    for number in 0..3 {
        cluster.member(number).kill();
    }
    let line = "resize node=3 --request-timeout 0.1 --timeout";
    run(
        &cluster.members()[0],
        &format!("{line} 60 --from node=3"),
        0,
    )
    .await?;
    run(
        &cluster.members()[0],
        &format!("{line} 0.5 --from node=5"),
        8,
    )
    .await?;

    wipe(cluster.member(0))?;
    start_until(cluster.member(0), "no member responds").await?;
    ensure!(cluster.member(0).terminate()?.success());
    cluster.member(0).spawn()?;
    cluster.member(1).restart()?;
    until_logged(&cluster.members()[0], "quorate member remove").await?;

    // There is no quorum.
    let survivor = &cluster.members()[1];
    eventually(async || {
        let error = run(survivor, "wait --timeout 0.2", 8).await?;
        ensure!(error.contains("no quorum"), "{error}");
        Ok(())
    })
    .await?;
    run(survivor, &once, 0).await?;
    run(survivor, "resize node=3 --request-timeout 0.5", 0).await?;
    run(
        survivor,
        "resize node=1 --request-timeout 0.2 --timeout 1",
        8,
    )
    .await?;

    cluster.member(2).restart()?;
    eventually(async || run(&cluster.members()[1], "member remove node-0", 0).await).await?;
    until_all_vote(&cluster).await?;
    ensure!(get(&cluster.members()[0], "a").await?.is_some());
    Ok(())
}
