//! A link between two regions: the latency of one change, the first copy of a million instances, and the idle cost.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Client, Registered, ServiceEvent};
use quorate_proto::v1::change_links_request::Change;
use quorate_proto::v1::links_client::LinksClient;
use quorate_proto::v1::{
    ChangeLinksRequest, ImportState, ListLinksRequest, ServiceScope, SetExport, SetImport,
};
use quorate_tests::cluster::{Cluster, connect, eventually, poll};
use quorate_tests::proxy::Proxy;
use quorate_tests::server::Server;
use tokio::time::{sleep, timeout};

use crate::fleet::{ALL, EACH, PATIENCE, instance, service};
use crate::load::sequence;

/// The network delay in each direction.
const DELAY: Duration = Duration::from_millis(40);
const CHANGES: u64 = 500;
/// CPU time is counted in ticks of 10 ms, so this resolves 0.03 % of a core.
const IDLE_WINDOW: Duration = Duration::from_secs(30);
/// The most that a session holds.
const INSTANCES_PER_CLIENT: u64 = 10_000;

/// `scale` shrinks the numbers of changes and instances, and the idle time; 1 is the full size.
pub(crate) async fn between_regions(binary: &Path, scale: f64) -> Result<()> {
    let scaled = |full: u64| (full as f64 * scale).ceil() as u64;
    println!(
        "\nAn isolated change, until an SDK in another region has it, over a link with a delay of {DELAY:?} each way:"
    );
    for members in [1, 3] {
        latency(binary, members, scaled(CHANGES)).await?;
    }
    first_copy(binary, scaled(ALL / EACH), IDLE_WINDOW.mul_f64(scale)).await
}

async fn latency(binary: &Path, members: usize, changes: u64) -> Result<()> {
    let regions = Regions::start(binary, members).await?;
    regions.import().await?;
    regions.until_copied(0).await?;
    let (provider, consumer) = (client(&regions.home)?, client(&regions.importer)?);
    provider.connected().await?;
    let (mut kept, mut latencies) = (Vec::new(), Vec::new());
    for number in 0..changes {
        consumer.discover(&service(number)).await?;
        let mut events = consumer.watch_service(&service(number))?;
        events.next().await;
        // Random, so that the changes meet every phase of the link's timers.
        sleep(Duration::from_millis(fastrand::u64(10..60))).await;
        let begin = Instant::now();
        let seen = async {
            while let Some(event) = events.next().await {
                if matches!(event, ServiceEvent::Changed { added, .. } if !added.is_empty()) {
                    return Some(begin.elapsed());
                }
            }
            None
        };
        let (registered, seen) = tokio::join!(
            provider.register(instance(number, number)),
            timeout(PATIENCE, seen)
        );
        kept.push(registered?);
        latencies.push(seen?.context("the subscription ended")?);
    }
    let seen = sequence(&latencies, Duration::ZERO);
    println!(
        "  clusters of {members}, {changes} changes: p50 {:.1?}, p99 {:.1?}, max {:.1?}; p99 is the delay plus {:.1?}",
        seen.p50,
        seen.p99,
        seen.longest,
        seen.p99.saturating_sub(DELAY)
    );
    provider.close().await;
    consumer.close().await;
    Ok(())
}

async fn first_copy(binary: &Path, services: u64, window: Duration) -> Result<()> {
    let all = services * EACH;
    println!(
        "\nThe same link between single servers, with {all} instances of 200 bytes in {services} services:"
    );
    let regions = Regions::start(binary, 1).await?;
    let sides = [&regions.home.members()[0], &regions.importer.members()[0]];
    let providers = register(&regions.home, all).await?;
    let unlinked = idle_percent(sides, window).await?;

    let before = [sides[0].usage()?, sides[1].usage()?];
    let begin = Instant::now();
    regions.import().await?;
    regions.until_copied(all).await?;
    let elapsed = begin.elapsed();
    let after = [sides[0].usage()?, sides[1].usage()?];
    let consumer = client(&regions.importer)?;
    let last = consumer.discover(&service(services - 1)).await?;
    ensure!(
        last.instances.len() as u64 == EACH,
        "an SDK does not see the copies"
    );
    consumer.close().await;
    println!("  copied in {elapsed:.1?}");

    let linked = idle_percent(sides, window).await?;
    let state = regions.state().await?;
    ensure!(is_copied(&state, all), "the idle link broke: {state:?}");
    for (side, name) in ["exporter", "importer"].into_iter().enumerate() {
        let resident = sides[side].usage()?.resident;
        println!(
            "  {name}: {:.1?} of CPU to copy; {} MiB resident, {} more bytes per instance; the idle link takes {:.2} % \
             of a core ({:.2} % with it, {:.2} % without)",
            after[side].cpu - before[side].cpu,
            resident >> 20,
            resident.saturating_sub(before[side].resident) / all,
            linked[side] - unlinked[side],
            linked[side],
            unlinked[side]
        );
    }
    for (provider, _) in &providers {
        provider.close().await;
    }
    Ok(())
}

fn client(cluster: &Cluster) -> Result<Client> {
    let builder = Client::builder().endpoints(cluster.members().iter().map(Server::address));
    Ok(builder.request_timeout(PATIENCE).build()?)
}

/// Uses few clients and a long TTL, since the cost of many heartbeats would vary by more than a link costs.
async fn register(home: &Cluster, all: u64) -> Result<Vec<(Client, Vec<Registered>)>> {
    let start = |number: u64| async move {
        let provider = client(home)?;
        let first = number * INSTANCES_PER_CLIENT;
        let own = (first..all.min(first + INSTANCES_PER_CLIENT))
            .map(|one| provider.register(instance(one / EACH, one).ttl(Duration::from_secs(600))));
        let registered = try_join_all(own).await?;
        anyhow::Ok((provider, registered))
    };
    let clients = stream::iter(0..all.div_ceil(INSTANCES_PER_CLIENT));
    clients.map(start).buffered(2).try_collect().await
}

/// The percentage of a core that each server uses, once the work that follows a burst has had time to end.
async fn idle_percent(servers: [&Server; 2], window: Duration) -> Result<[f64; 2]> {
    sleep(window / 3).await;
    let cpu = || anyhow::Ok([servers[0].usage()?.cpu, servers[1].usage()?.cpu]);
    let before = cpu()?;
    sleep(window).await;
    let after = cpu()?;
    Ok([0, 1].map(|side| 100.0 * (after[side] - before[side]).div_duration_f64(window)))
}

/// Two clusters. The first exports all services to the second, through a relay for each of its members.
struct Regions {
    home: Cluster,
    importer: Cluster,
    token: String,
    _relays: Vec<Proxy>,
}

impl Regions {
    async fn start(binary: &Path, members: usize) -> Result<Self> {
        let start = || Cluster::start_binary(binary, members, &["--registry-warm-up", "1s"]);
        let (home, importer) = (start()?, start()?);
        change(&home, Change::SetRegion("eu".to_owned())).await?;
        change(&importer, Change::SetRegion("us".to_owned())).await?;
        let mut relays = Vec::new();
        for member in home.members() {
            relays.push(Proxy::with_latency(member.address(), DELAY).await?);
        }
        let export = SetExport {
            region: "us".to_owned(),
            services: vec![ServiceScope {
                namespace: "*".to_owned(),
                name: String::new(),
                prefix: true,
            }],
            new_token: true,
            addresses: relays.iter().map(Proxy::address).collect(),
            ..SetExport::default()
        };
        Ok(Self {
            token: change(&home, Change::SetExport(export)).await?,
            home,
            importer,
            _relays: relays,
        })
    }

    async fn import(&self) -> Result<()> {
        let import = SetImport {
            token: self.token.clone(),
            ..SetImport::default()
        };
        change(&self.importer, Change::SetImport(import)).await?;
        Ok(())
    }

    async fn state(&self) -> Result<ImportState> {
        let mut links = LinksClient::new(connect(&self.importer.members()[0]).await?);
        let listed = links.list_links(ListLinksRequest {}).await?.into_inner();
        let import = listed.imports.into_iter().next();
        Ok(import.and_then(|it| it.state).unwrap_or_default())
    }

    /// The importer counts its copies every 2 s, so this may return that much later than the last one arrives.
    async fn until_copied(&self, all: u64) -> Result<()> {
        poll(PATIENCE, Duration::from_millis(100), async || {
            let state = self.state().await?;
            ensure!(is_copied(&state, all), "the link is not up: {state:?}");
            Ok(())
        })
        .await
    }
}

fn is_copied(state: &ImportState, all: u64) -> bool {
    state.slots > 0 && state.current_slots == state.slots && state.copies == all
}

/// Returns the token, if the change makes one. Retries, since a new cluster rejects links until it has its version.
async fn change(cluster: &Cluster, change: Change) -> Result<String> {
    let mut links = LinksClient::new(connect(&cluster.members()[0]).await?);
    let request = ChangeLinksRequest {
        change: Some(change),
        signature: None,
    };
    eventually(async || {
        Ok(links
            .change_links(request.clone())
            .await?
            .into_inner()
            .token)
    })
    .await
}
