//! One registry on all members: registered at any, found at every one, whoever is killed.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use quorate::{Client, Registration, ServiceEvent};
use quorate_proto::v1;
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_tests::cluster::{Cluster, PATIENCE, connect, eventually};
use quorate_tests::server::Server;
use tokio::time::{sleep, timeout};

const PROGRAMS: usize = 6;

/// A client that knows all members, and uses one of them.
async fn client(cluster: &Cluster) -> Result<Client> {
    let addresses = cluster.members().iter().map(Server::address);
    let client = Client::builder().endpoints(addresses).build()?;
    client.connected().await?;
    Ok(client)
}

/// What a member knows of a service by itself.
async fn seen(member: &Server, service: &str) -> Result<v1::ServiceSnapshot> {
    let request = v1::DiscoverRequest {
        service: Some(v1::ServiceKey {
            name: service.into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut client = RegistryClient::new(connect(member).await?);
    let answer = client.discover(request).await?.into_inner();
    answer.snapshot.context("no snapshot")
}

/// Waits until a member knows exactly these instances, and that there are no others.
async fn until_seen(member: &Server, service: &str, ids: &BTreeSet<String>) -> Result<()> {
    let waiting = eventually(async || {
        let snapshot = seen(member, service).await?;
        let found: BTreeSet<_> = snapshot.instances.iter().map(|i| i.id.clone()).collect();
        ensure!(found == *ids, "it knows {found:?}, not {ids:?}");
        ensure!(snapshot.complete && snapshot.source() == v1::ViewSource::Replica);
        Ok(())
    });
    waiting.await.with_context(|| member.log())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn registered_at_any_found_at_every_one_whoever_is_killed() -> Result<()> {
    let mut cluster = Cluster::start(3)?;
    let mut programs = Vec::new();
    let mut ids = BTreeSet::new();
    for port in 1..=PROGRAMS {
        let program = client(&cluster).await?;
        let registration = Registration::new("web", format!("127.0.0.1:{port}"));
        ids.insert(format!("127.0.0.1:{port}"));
        let registered = program.register(registration).await?;
        programs.push((program, registered));
    }
    for member in cluster.members() {
        until_seen(member, "web", &ids).await?;
    }
    let consumer = client(&cluster).await?;
    let mut watch = consumer.watch_service("web")?;
    let missed = tokio::spawn(async move {
        while let Some(event) = watch.next().await {
            if let ServiceEvent::Changed { removed, .. } = event {
                ensure!(removed.is_empty(), "{removed:?} seemed to be gone");
            }
        }
        Ok(())
    });

    for number in 0..3 {
        cluster.member(number).kill();
        // Whoever was there goes elsewhere, and nobody notices.
        for other in (0..3).filter(|other| *other != number) {
            until_seen(&cluster.members()[other], "web", &ids).await?;
        }
        cluster.member(number).restart()?;
        until_seen(&cluster.members()[number], "web", &ids).await?;
    }

    // Without a majority, too.
    cluster.member(0).kill();
    cluster.member(1).kill();
    let late = client(&cluster).await?;
    let registration = Registration::new("web", "127.0.0.1:99");
    let _late_registered = timeout(PATIENCE, late.register(registration)).await??;
    ids.insert("127.0.0.1:99".to_owned());
    until_seen(&cluster.members()[2], "web", &ids).await?;
    let found = timeout(PATIENCE, async {
        while consumer.discover("web").await?.instances.len() < ids.len() {
            sleep(Duration::from_millis(20)).await;
        }
        anyhow::Ok(())
    });
    found.await??;
    cluster.member(0).restart()?;
    cluster.member(1).restart()?;
    for member in cluster.members() {
        until_seen(member, "web", &ids).await?;
    }

    consumer.close().await;
    timeout(PATIENCE, missed).await??
}
