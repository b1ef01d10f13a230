//! The registry with a whole fleet on it: thousands of real clients, all in this process, each with its connection.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::{join_all, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Client, Registered, Registration, ServiceEvent};
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::{ListServicesRequest, ServiceSummary};
use quorate_tests::cluster::{Cluster, connect};
use quorate_tests::server::Server;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::sync::mpsc;
use tokio::time::{sleep, sleep_until, timeout};

use crate::load::sequence;
use crate::registry::address;

/// Instances of a client, and of a service.
const EACH: u64 = 100;
/// Clients send a heartbeat after a third of it.
const TTL: Duration = Duration::from_secs(15);
/// How long a steady state is measured.
const WINDOW: Duration = Duration::from_secs(10);
const CHANGES_PER_SECOND: u64 = 2_000;
const PATIENCE: Duration = Duration::from_secs(120);
const FLAGS: &[&str] = &["--max-connections", "15000"];

/// Clients, each of which has registered instances of a service with its number.
struct Fleet(Vec<(Client, Vec<Registered>)>);

fn service(number: u64) -> String {
    format!("fleet-{number}")
}

/// About 200 bytes on the wire.
fn instance(of: u64, number: u64) -> Registration {
    Registration::new(service(of), address(number))
        .zone("eu-central-1a")
        .version("2026.12.1")
        .metadata("pod", format!("{number:>040}"))
        .metadata("image", format!("{of:>070}"))
        .ttl(TTL)
}

impl Fleet {
    async fn start(servers: &[Server], clients: u64, each: u64) -> Result<Self> {
        let mut files = getrlimit(Resource::Nofile);
        files.current = files.maximum;
        setrlimit(Resource::Nofile, files)?;
        ensure!(
            files.current.is_none_or(|most| most > clients + 500),
            "{clients} clients need more open files (ulimit -Hn)"
        );
        let start = |number| async move {
            let builder = Client::builder().endpoints(servers.iter().map(Server::address));
            let client = builder.request_timeout(PATIENCE).build()?;
            let all = (0..each).map(|one| client.register(instance(number, number * each + one)));
            let registered = try_join_all(all).await?;
            anyhow::Ok((client, registered))
        };
        Ok(Self(
            stream::iter(0..clients)
                .map(start)
                .buffered(64)
                .try_collect()
                .await?,
        ))
    }

    /// Has each client follow the next one's service; the changes they see, and when.
    async fn follow(&self) -> Result<mpsc::UnboundedReceiver<(ServiceEvent, Instant)>> {
        let (seen, changes) = mpsc::unbounded_channel();
        for (next, (client, _)) in (1..).zip(&self.0) {
            let name = service(next % self.0.len() as u64);
            client.discover(&name).await?;
            let (mut events, seen) = (client.watch_service(&name)?, seen.clone());
            events.next().await;
            tokio::spawn(async move {
                while let Some(event) = events.next().await {
                    if matches!(event, ServiceEvent::Changed { .. }) {
                        drop(seen.send((event, Instant::now())));
                    }
                }
            });
        }
        Ok(changes)
    }

    async fn close(self) {
        join_all(self.0.iter().map(|(client, _)| client.close())).await;
    }
}

/// A sum over all services at these servers.
async fn count(servers: &[Server], of: fn(&ServiceSummary) -> u32) -> Result<u64> {
    let mut sum = 0;
    for server in servers {
        let request = ListServicesRequest {
            limit: u32::MAX,
            ..ListServicesRequest::default()
        };
        let listed = RegistryClient::new(connect(server).await?)
            .list_services(request)
            .await?;
        sum += u64::from(listed.get_ref().services.iter().map(of).sum::<u32>());
    }
    Ok(sum)
}

async fn until_counted(servers: &[Server], of: fn(&ServiceSummary) -> u32, all: u64) -> Result<()> {
    let counted = async {
        while !count(servers, of).await.is_ok_and(|sum| sum >= all) {
            sleep(Duration::from_millis(200)).await;
        }
    };
    timeout(PATIENCE, counted)
        .await
        .context("not all have come")
}

/// A million instances on one server: loading them, keeping them, changing them, and getting them back.
pub(crate) async fn on_one_server(binary: &Path) -> Result<()> {
    const CLIENTS: u64 = 10_000;
    const ALL: u64 = CLIENTS * EACH;
    println!("\nA million instances of 200 bytes, in 10,000 services, from 10,000 clients:");
    let mut servers = [Server::start_binary(binary, FLAGS)?];
    let begin = Instant::now();
    let fleet = Fleet::start(&servers, CLIENTS, EACH).await?;
    let loaded = servers[0].usage()?;
    println!(
        "  registered in {:.1?}, with {:.1?} of the server's CPU",
        begin.elapsed(),
        loaded.cpu
    );
    sleep(WINDOW).await;
    let kept = servers[0].usage()?;
    let share = (kept.cpu - loaded.cpu).div_duration_f64(WINDOW);
    println!(
        "  kept alive by {:.1} % of a core, in {} resident bytes each",
        100.0 * share,
        kept.resident / ALL
    );

    let mut changes = fleet.follow().await?;
    let (begin, cpu) = (Instant::now(), servers[0].usage()?.cpu);
    let mut added = Vec::new();
    for number in 0..CHANGES_PER_SECOND * WINDOW.as_secs() {
        sleep_until(
            (begin + Duration::from_micros(number * 1_000_000 / CHANGES_PER_SECOND)).into(),
        )
        .await;
        let of = number % CLIENTS;
        let (client, new) = (
            fleet.0[of as usize].0.clone(),
            instance(of, ALL + number).id(number.to_string()),
        );
        added.push((
            Instant::now(),
            tokio::spawn(async move { client.register(new).await }),
        ));
    }
    let mut latencies = Vec::new();
    while latencies.len() < added.len() {
        if let (ServiceEvent::Changed { added: seen, .. }, at) = timeout(PATIENCE, changes.recv())
            .await?
            .context("nobody follows")?
        {
            for one in seen {
                latencies.push(at - added[one.id.parse::<usize>()?].0);
            }
        }
    }
    let seen = sequence(&latencies, servers[0].usage()?.cpu - cpu);
    let share = seen.server_cpu.div_duration_f64(begin.elapsed());
    println!(
        "  2,000 more a second, until in a subscriber's cache: p50 {:.1?}, p99 {:.1?}, {:.0} % of a core",
        seen.p50,
        seen.p99,
        100.0 * share
    );

    let begin = Instant::now();
    servers[0].restart()?;
    until_counted(
        &servers,
        |service| service.instances,
        ALL + added.len() as u64,
    )
    .await?;
    println!(
        "  the server is killed: all are there again after {:.1?}",
        begin.elapsed()
    );
    fleet.close().await;
    Ok(())
}

/// One of three members is killed, with all clients on it.
pub(crate) async fn without_its_member(binary: &Path) -> Result<()> {
    const CLIENTS: u64 = 5_000;
    println!("\nOne of three members is killed, with 5,000 clients on it:");
    let mut cluster = Cluster::start_binary(binary, 3, FLAGS)?;
    cluster.leader().await?;
    // That leaves the clients no choice.
    (1..3).for_each(|other| cluster.member(other).kill());
    let fleet = Fleet::start(cluster.members(), CLIENTS, 1).await?;
    let changes = fleet.follow().await?;
    (1..3).try_for_each(|other| cluster.member(other).restart())?;
    until_counted(cluster.members(), |service| service.instances, 3 * CLIENTS).await?;
    // For the clients to forget that the others were away.
    sleep(WINDOW).await;
    let begin = Instant::now();
    cluster.member(0).kill();
    let others = &cluster.members()[1..];
    until_counted(others, |service| service.subscribers, CLIENTS).await?;
    let back = begin.elapsed();
    // By then, what nobody has come back for is gone.
    sleep_until((begin + 2 * TTL).into()).await;
    let lost = CLIENTS - count(&others[..1], |service| service.instances).await?;
    println!(
        "  all are elsewhere after {back:.1?}; programs are told of {} changes; {lost} instances are lost",
        changes.len()
    );
    fleet.close().await;
    Ok(())
}
