//! The registry with a whole fleet on it: thousands of real clients, all in this process, each with its connection.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::{join_all, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Client, Registered, Registration, ServiceEvent};
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::{ListServicesRequest, ServiceSummary};
use quorate_tests::cluster::{Cluster, connect, poll};
use quorate_tests::server::Server;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::sync::mpsc;
use tokio::time::{sleep, sleep_until, timeout};

use crate::load::sequence;
use crate::registry::address;

/// Instances of a client, and of a service.
pub(crate) const EACH: u64 = 100;
pub(crate) const CLIENTS: u64 = 10_000;
pub(crate) const ALL: u64 = CLIENTS * EACH;
/// Clients send a heartbeat after a third of it.
pub(crate) const TTL: Duration = Duration::from_secs(15);
/// How long a steady state is measured.
pub(crate) const WINDOW: Duration = Duration::from_secs(10);
const CHANGES_PER_SECOND: u64 = 2_000;
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);
pub(crate) const FLAGS: &[&str] = &["--max-connections", "15000"];

/// Clients, each of which has registered instances of a service with its number.
struct Fleet(Vec<(Client, Vec<Registered>)>);

pub(crate) fn service(number: u64) -> String {
    format!("fleet-{number}")
}

/// About 200 bytes on the wire.
pub(crate) fn instance(of: u64, number: u64) -> Registration {
    Registration::new(service(of), address(number))
        .zone("eu-central-1a")
        .version("2026.12.1")
        .metadata("pod", format!("{number:>040}"))
        .metadata("image", format!("{of:>070}"))
        .ttl(TTL)
}

/// Lets this process, and those it starts, have so many.
pub(crate) fn allow_connections(clients: u64) -> Result<()> {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files)?;
    ensure!(
        files.current.is_none_or(|most| most > clients + 500),
        "{clients} clients need more open files (ulimit -Hn)"
    );
    Ok(())
}

impl Fleet {
    async fn start(servers: &[Server], clients: u64, each: u64) -> Result<Self> {
        allow_connections(clients)?;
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
    let counted = async || -> Result<()> {
        ensure!(count(servers, of).await? >= all);
        Ok(())
    };
    poll(PATIENCE, Duration::from_millis(200), counted)
        .await
        .context("not all instances were registered in time")
}

/// Loads a million instances through some servers, keeps them, and adds to them; says what that costs each of `all`.
async fn load_and_change(
    through: &[Server],
    all: &[(&str, &Server)],
) -> Result<(Fleet, Vec<Registered>)> {
    let begin = Instant::now();
    let fleet = Fleet::start(through, CLIENTS, EACH).await?;
    println!("  registered in {:.1?}", begin.elapsed());
    let loaded: Vec<_> = all
        .iter()
        .map(|(_, server)| server.usage())
        .collect::<Result<_>>()?;
    sleep(WINDOW).await;
    for ((name, server), loaded) in all.iter().zip(loaded) {
        let kept = server.usage()?;
        print_cost(name, loaded.cpu, kept.cpu, kept.resident);
    }
    let mut changes = fleet.follow().await?;
    let cpu =
        || -> Result<Duration> { all.iter().map(|(_, server)| Ok(server.usage()?.cpu)).sum() };
    let (begin, before) = (Instant::now(), cpu()?);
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
            .context("the subscription ended")?
        {
            for one in seen {
                latencies.push(at - added[one.id.parse::<usize>()?].0);
            }
        }
    }
    let seen = sequence(&latencies, cpu()? - before);
    let share = seen.server_cpu.div_duration_f64(begin.elapsed());
    println!(
        "  2,000 registrations/s, latency to a subscriber's cache: p50 {:.1?}, p99 {:.1?}, p99.9 {:.1?}, {:.0} % of a core",
        seen.p50,
        seen.p99,
        seen.p999,
        100.0 * share
    );

    let added = try_join_all(added.into_iter().map(|(_, registering)| registering)).await?;
    Ok((fleet, added.into_iter().collect::<Result<_, _>>()?))
}

/// Of a server's CPU time when all were loaded and a [`WINDOW`] later, and its resident bytes then.
pub(crate) fn print_cost(name: &str, loaded: Duration, kept: Duration, resident: u64) {
    println!(
        "  {name}: {loaded:.1?} of CPU to register, {:.1} % of a core for heartbeats, {} resident bytes per instance",
        100.0 * (kept - loaded).div_duration_f64(WINDOW),
        resident / ALL
    );
}

/// A million instances on one server: loading them, keeping them, changing them, and getting them back.
pub(crate) async fn on_one_server(binary: &Path) -> Result<()> {
    println!("\nA million instances of 200 bytes, in 10,000 services, from 10,000 clients:");
    let mut servers = [Server::start_binary(binary, FLAGS)?];
    let (fleet, added) = load_and_change(&servers, &[("server", &servers[0])]).await?;
    let begin = Instant::now();
    servers[0].restart()?;
    until_counted(
        &servers,
        |service| service.instances,
        ALL + added.len() as u64,
    )
    .await?;
    println!(
        "  server killed: all instances restored after {:.1?}",
        begin.elapsed()
    );
    fleet.close().await;
    Ok(())
}

/// A data node, and so many session nodes after it.
async fn split(binary: &Path, session_nodes: usize) -> Result<Cluster> {
    let mut cluster = Cluster::start_binary(binary, 1, &["--roles", "voter,data"])?;
    for _ in 0..session_nodes {
        cluster.join(&[FLAGS, &["--roles", "session"]].concat())?;
    }
    // For all to hear of each other.
    sleep(Duration::from_secs(2)).await;
    Ok(cluster)
}

/// The same with the connections at a session node.
pub(crate) async fn on_a_data_node(binary: &Path) -> Result<()> {
    println!("\nThe same on a data node behind a session node:");
    let mut cluster = split(binary, 1).await?;
    let (data, sessions) = cluster.members().split_at(1);
    let (fleet, added) = load_and_change(
        sessions,
        &[("data node", &data[0]), ("session node", &sessions[0])],
    )
    .await?;
    let begin = Instant::now();
    cluster.member(0).restart()?;
    until_counted(
        &cluster.members()[..1],
        |service| service.instances,
        ALL + added.len() as u64,
    )
    .await?;
    println!(
        "  data node killed: all instances restored after {:.1?}",
        begin.elapsed()
    );
    fleet.close().await;
    Ok(())
}

/// One of two session nodes is killed, with half of the clients on it.
pub(crate) async fn without_its_session_node(binary: &Path) -> Result<()> {
    let mut cluster = split(binary, 2).await?;
    let fleet = Fleet::start(&cluster.members()[1..], CLIENTS, 1).await?;
    let changes = fleet.follow().await?;
    let there = count(&cluster.members()[1..2], |service| service.subscribers).await?;
    println!("\nOne of two session nodes is killed, with {there} clients on it:");
    let begin = Instant::now();
    cluster.member(1).kill();
    until_counted(
        &cluster.members()[2..],
        |service| service.subscribers,
        CLIENTS,
    )
    .await?;
    let back = begin.elapsed();
    // By then, what nobody has come back for is gone.
    sleep_until((begin + 2 * TTL).into()).await;
    let lost = CLIENTS - count(&cluster.members()[..1], |service| service.instances).await?;
    println!(
        "  all clients failed over after {back:.1?}; subscribers saw {} changes; {lost} instances were lost",
        changes.len()
    );
    fleet.close().await;
    Ok(())
}
