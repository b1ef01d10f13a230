//! What operators do to the registry, by the command line, and what consumers see of it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{FutureExt, StreamExt};
use quorate::InstanceStatus::{Down, Up};
use quorate::{Client, Instance, Registration, RemovalReason, ServiceEvent};
use quorate_tests::cluster::{Cluster, PATIENCE};
use quorate_tests::server::Server;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

fn client(member: &Server) -> Result<Client> {
    Ok(Client::builder()
        .endpoints([member.address()])
        .request_timeout(PATIENCE)
        .build()?)
}

/// Waits until something of each instance of a service is as wanted.
async fn until<T: PartialEq>(
    client: &Client,
    service: &str,
    of: fn(&Instance) -> T,
    wanted: &[T],
) -> Result<()> {
    let mut changes = client.watch_service(service)?;
    loop {
        let view = client.discover(service).await?;
        if view.instances.iter().map(|one| of(one)).collect::<Vec<_>>() == wanted {
            return Ok(());
        }
        timeout(PATIENCE, changes.next())
            .await
            .with_context(|| format!("{view:?}"))?;
    }
}

fn column(rows: &Value, name: &str) -> Vec<u64> {
    rows.as_array()
        .into_iter()
        .flatten()
        .filter_map(|row| row[name].as_u64())
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_nodes_come_and_go_and_no_consumer_notices() -> Result<()> {
    let mut cluster = Cluster::start_with(1, &["--zone", "a", "--slot-moves", "512"])?;
    let program = client(&cluster.members()[0])?;
    let (mut kept, mut watches) = (Vec::new(), Vec::new());
    for service in (0..30).map(|number| format!("s{number}")) {
        kept.push(program.register(Registration::new(&service, "h:1")).await?);
        let mut watch = program.watch_service(&service)?;
        watch.next().await;
        watches.push(watch);
    }
    cluster.members()[0].command("slots replicas 2").await?;
    for zone in ["a", "b"] {
        cluster.join(&["--roles", "data", "--zone", zone])?;
    }
    let first = &cluster.members()[0];
    let mut holds = column(&first.command("slots --wait").await?, "holds");
    holds.sort_unstable();
    ensure!(
        holds[0] > 400 && holds[0] + holds[1] == 1024 && holds[2] == 1024,
        "{holds:?}"
    );
    for change in ["slots drain m0 --wait", "slots drain m2 --wait"] {
        first.command(change).await?;
    }
    ensure!(
        first.command("slots drain m1").await.is_err(),
        "the last one is drained"
    );
    first.command("member remove m2").await?;
    ensure!(column(&first.command("services").await?, "instances") == [1; 30]);
    for mut watch in watches {
        while let Some(Some(event)) = watch.next().now_or_never() {
            ensure!(matches!(event, ServiceEvent::State { .. }), "{event:?}");
        }
    }
    // A data node sends clients on.
    let lost = client(&cluster.members()[1])?;
    until(&lost, "s0", |one| one.weight, &[100]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_spread_to_a_session_node_that_they_were_not_told_of() -> Result<()> {
    let mut cluster = Cluster::start(1)?;
    let mut programs = Vec::new();
    for port in 1..=60 {
        let program = client(&cluster.members()[0])?;
        programs.push(
            program
                .register(Registration::new("web", format!("h:{port}")))
                .await?,
        );
    }
    cluster.join(&["--roles", "session"])?;
    let first = &cluster.members()[0];
    timeout(PATIENCE, async {
        while !matches!(
            column(&first.command("slots").await?, "sessions")[..],
            [11..50, 11..50]
        ) {
            sleep(Duration::from_millis(200)).await;
        }
        anyhow::Ok(())
    })
    .await??;
    ensure!(column(&first.command("services").await?, "instances") == [60]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overrides_outlast_the_server_and_leave_a_record() -> Result<()> {
    let mut server = Server::start()?;
    let program = client(&server)?;
    let mut kept = Vec::new();
    for (address, zone) in [("a:1", "x"), ("b:1", "y")] {
        kept.push(
            program
                .register(Registration::new("web", address).zone(zone))
                .await?,
        );
    }
    let mut changes = program.watch_service("web")?;
    changes.next().await;
    server
        .command("override out --host a --by ann --why disk")
        .await?;
    let told = timeout(PATIENCE, changes.next()).await?;
    ensure!(
        matches!(&told, Some(ServiceEvent::Changed { removed, .. }) if removed[0].reason == Some(RemovalReason::Operator)),
        "{told:?}"
    );
    ensure!(
        server
            .command("why a:1")
            .await?
            .to_string()
            .contains("out of service")
    );
    server
        .command("override weight 7 --zone y --service web")
        .await?;
    for wrong in [
        "override out",
        "override out --zone x --host=",
        "override out --host a:1",
        "override budget 101",
        "override clear --host b",
    ] {
        ensure!(server.command(wrong).await.is_err(), "{wrong}");
    }
    server.restart()?;
    until(&client(&server)?, "web", |one| one.weight, &[7]).await?;
    server.command("override clear --host a").await?;
    until(&program, "web", |one| one.weight, &[100, 7]).await?;
    let audit = server.command("audit").await?;
    ensure!(
        column(&audit, "at_ms").len() == 3 && audit[0]["by"] == "ann" && audit[0]["why"] == "disk",
        "{audit}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn persistent_instances_are_probed_by_one_member_and_without_a_quorum() -> Result<()> {
    let mut cluster = Cluster::start(3)?;
    let mut database = Server::start()?;
    let web = TcpListener::bind("127.0.0.1:0").await?;
    let (address, code) = (web.local_addr()?.to_string(), Arc::new(AtomicU16::new(200)));
    let answer = code.clone();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = web.accept().await {
            drop(socket.read(&mut [0; 1024]).await);
            drop(
                socket
                    .write_all(format!("HTTP/1.1 {answer:?} So\r\n\r\n").as_bytes())
                    .await,
            );
        }
    });
    let first = &cluster.members()[cluster.leader().await?];
    first.command("slots --wait").await?;
    let other = database.address();
    for (id, address, probe) in [
        (1, &*address, "http:/"),
        (2, other, "tcp"),
        (3, other, "grpc"),
        (4, other, "grpc:unknown"),
    ] {
        first
            .command(&format!(
                "persistent add db {address} --id {id} --probe {probe} --interval 0.1 --timeout 30"
            ))
            .await?;
    }
    let status = |one: &Instance| one.status;
    until(&client(first)?, "db", status, &[Up, Up, Up, Down]).await?;
    first.command("persistent remove db 4").await?;
    until(&client(first)?, "db", status, &[Up, Up, Up]).await?;

    let idle = cluster
        .members()
        .iter()
        .position(|member| !member.log().contains("persistent instance is"));
    let idle = idle.context("all have probed")?;
    let consumer = client(&cluster.members()[idle])?;
    // What it has not heard of by now, it never will.
    super::get(&cluster.members()[idle], "any").await?;
    until(&consumer, "db", status, &[Up, Up, Up]).await?;
    (0..3)
        .filter(|number| *number != idle)
        .for_each(|number| cluster.member(number).kill());
    code.store(503, Ordering::Relaxed);
    until(&consumer, "db", status, &[Down, Up, Up]).await?;
    code.store(204, Ordering::Relaxed);
    database.kill();
    until(&consumer, "db", status, &[Up, Down, Down]).await
}
