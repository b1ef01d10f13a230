//! Members that come, go, and are restarted one after the other, while clients write.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate::Client;
use quorate_tests::cluster::{Cluster, PATIENCE, eventually};
use quorate_tests::server::{Server, binary};
use tokio::task::JoinHandle;

use super::{get, kv, point, put};

/// Writes through the client library, without a pause. Each failure ends a writer.
struct Load {
    stop: Arc<AtomicBool>,
    written: Arc<AtomicU64>,
    writers: Vec<JoinHandle<Result<()>>>,
}

impl Load {
    fn start(cluster: &Cluster) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let written = Arc::new(AtomicU64::new(0));
        let endpoints: Vec<String> = cluster.addresses().split(',').map(str::to_owned).collect();
        let writers = (0..4).map(|writer| {
            let (stop, written) = (Arc::clone(&stop), Arc::clone(&written));
            let client = Client::builder().endpoints(endpoints.clone());
            tokio::spawn(async move {
                let client = client.request_timeout(PATIENCE).build()?;
                while !stop.load(Ordering::Relaxed) {
                    client.put(format!("load/{writer}"), "v").await?;
                    written.fetch_add(1, Ordering::Relaxed);
                }
                client.close().await;
                Ok(())
            })
        });
        let writers = writers.collect();
        Self {
            stop,
            written,
            writers,
        }
    }

    /// Waits until more is written, which shows that it goes on.
    async fn goes_on(&self) -> Result<()> {
        let before = self.written.load(Ordering::Relaxed);
        let more = async {
            while self.written.load(Ordering::Relaxed) < before + 20 {
                ensure!(
                    self.writers.iter().all(|writer| !writer.is_finished()),
                    "a writer failed"
                );
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            Ok(())
        };
        tokio::time::timeout(PATIENCE, more).await?
    }

    async fn stop(self) -> Result<()> {
        self.stop.store(true, Ordering::Relaxed);
        for writer in self.writers {
            tokio::time::timeout(PATIENCE, writer).await???;
        }
        Ok(())
    }
}

/// Runs `quorate member …` against a member; what it printed.
fn member(at: &Server, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new(binary()?);
    command.arg("member").args(arguments);
    let output = command.args(["--endpoints", at.address()]).output()?;
    let told = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success(), "member {arguments:?}: {told}");
    Ok(String::from_utf8(output.stdout)? + &told)
}

/// Waits until so many members vote.
async fn until_voters(at: &Server, expected: usize) -> Result<()> {
    let voting = eventually(async || {
        let listed = member(at, &["list"])?;
        let voters = listed.lines().filter(|line| {
            let mut words = line.split_whitespace();
            words.any(|word| word == "voter" || word == "leader")
        });
        ensure!(voters.count() == expected, "{listed}");
        Ok(())
    });
    voting.await.with_context(|| at.log())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_grows_to_three_and_all_are_restarted_without_a_failed_write() -> Result<()> {
    let mut cluster = Cluster::start(1)?;
    let first = Load::start(&cluster);
    for voters in 2..=3 {
        cluster.join(&[])?;
        until_voters(&cluster.members()[0], voters).await?;
        first.goes_on().await?;
    }
    first.stop().await?;
    let load = Load::start(&cluster);
    for number in 0..3 {
        load.goes_on().await?;
        let ended = cluster.member(number).terminate()?;
        ensure!(
            ended.success(),
            "{ended}: {}",
            cluster.members()[number].log()
        );
        load.goes_on().await?;
        cluster.member(number).restart()?;
        // The next one may only go when this one can take its place.
        get(&cluster.members()[number], "load/0").await?;
    }
    load.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_member_is_replaced_and_a_removed_one_stops_for_good() -> Result<()> {
    let mut cluster = Cluster::start(3)?;
    let leader = cluster.leader().await?;
    let lost = (leader + 1) % 3;
    let mut client = kv(&cluster.members()[leader]).await?;
    client.put(put("k", "v")).await?;
    cluster.member(lost).kill();
    // As with etcd: first it is added, then it is started.
    let new = cluster.prepare_existing()?;
    let address = cluster.members()[new].peer_address().to_owned();
    let name = format!("m{lost}");
    let told = member(&cluster.members()[leader], &["replace", &name, &address])?;
    ensure!(told.contains("quorate serve --join"), "{told}");
    cluster.member(new).restart()?;
    until_voters(&cluster.members()[leader], 3).await?;
    ensure!(get(&cluster.members()[new], "k").await?.as_deref() == Some("v"));

    // The leader itself: another leads, and it ends by itself.
    let leader = cluster.leader().await?;
    let name = format!("m{leader}");
    member(&cluster.members()[leader], &["remove", &name])?;
    let ended = cluster.member(leader).until_ended()?;
    let log = cluster.members()[leader].log();
    ensure!(
        ended.success() && log.contains("removed from the cluster"),
        "{ended}: {log}"
    );
    let refused = cluster.member(leader).restart().unwrap_err().to_string();
    ensure!(refused.contains("was removed from cluster"), "{refused}");

    // The one that was lost was away when it was removed.
    cluster.member(lost).spawn()?;
    let ended = cluster.member(lost).until_ended()?;
    let log = cluster.members()[lost].log();
    ensure!(
        ended.success() && log.contains("removed from the cluster"),
        "{ended}: {log}"
    );
    let left = cluster.leader().await?;
    kv(&cluster.members()[left])
        .await?
        .put(put("k", "after"))
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_serves_clients_and_never_votes() -> Result<()> {
    let mut cluster = Cluster::start(1)?;
    let proxy = cluster.join(&["--role", "proxy"])?;
    let reader = cluster.join(&["--role", "read-only-proxy"])?;
    let members = cluster.members();
    kv(&members[proxy]).await?.put(put("k", "v")).await?;
    ensure!(get(&members[reader], "k").await?.as_deref() == Some("v"));
    let refused = kv(&members[reader]).await?.put(put("k", "w")).await;
    let refused = refused.err().context("it wrote")?;
    ensure!(refused.message().contains("read-only"), "{refused}");
    // Its own state is as good as any.
    let mut stale = point("k");
    stale.serializable = true;
    ensure!(
        kv(&members[reader])
            .await?
            .range(stale)
            .await?
            .into_inner()
            .count
            == 1
    );
    until_voters(&members[0], 1).await?;
    let promoted = member(&members[0], &["promote", "m1"])
        .unwrap_err()
        .to_string();
    ensure!(promoted.contains("proxy"), "{promoted}");
    Ok(())
}
