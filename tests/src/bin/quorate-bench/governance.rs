//! Policies with a whole fleet: the time until a change is in force, the cost of reports, and a fleet-wide rate limit.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::future::{join_all, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Call, Client, Outcome, PickOptions, Registration};
use quorate_proto::v1::configs_client::ConfigsClient;
use quorate_proto::v1::policies_client::PoliciesClient;
use quorate_proto::v1::{ApplyPolicyRequest, ConfigPublication, PublishConfigRequest, ServiceKey};
use quorate_tests::cluster::connect;
use quorate_tests::server::Server;
use tokio::time::{interval, sleep, timeout};

use crate::fleet::{CLIENTS, FLAGS, PATIENCE, allow_connections};
use crate::programs::numbers;
use crate::registry::address;

/// Every client calls all of these.
const SERVICES: [&str; 3] = ["orders", "stock", "payments"];
const INSTANCES: u64 = 20;
/// The clients are processes of this many services.
const CALLERS: u64 = 100;
const CHANGES: u32 = 5;
/// Two report intervals.
const WINDOW: Duration = Duration::from_secs(20);

const PROVIDERS: u32 = 20;
/// In calls per second.
const FLEET_LIMIT: u32 = 2_000;
const LIMIT_WARM_UP: Duration = Duration::from_secs(5);
const LIMIT_WINDOW: Duration = Duration::from_secs(10);

/// Returns the document's revision.
async fn apply(server: &Server, text: String) -> Result<u64> {
    let request = ApplyPolicyRequest {
        text,
        ..ApplyPolicyRequest::default()
    };
    let mut policies = PoliciesClient::new(connect(server).await?);
    let changes = policies.apply_policy(request).await?.into_inner().changes;
    Ok(changes.first().context("no change")?.revision)
}

fn split(service: &str, canary: u32) -> String {
    let stable = 100 - canary;
    format!(
        "service: {service}\n\
         subsets: {{stable: version=0, canary: version=1}}\n\
         routes: [{{name: main, to: [{{subset: canary, weight: {canary}}}, {{subset: stable, weight: {stable}}}]}}]"
    )
}

/// Changes a policy of 10,000 clients, then has them report calls.
pub(crate) async fn of_a_fleet(binary: &Path) -> Result<()> {
    println!(
        "\n10,000 clients of {CALLERS} services, each calling three services of {INSTANCES} instances with a split:"
    );
    allow_connections(CLIENTS)?;
    let server = Server::start_binary(binary, FLAGS)?;
    let builder = || {
        let builder = Client::builder().endpoints([server.address()]);
        builder.request_timeout(PATIENCE)
    };
    let (provider, mut registered) = (builder().build()?, Vec::new());
    for service in SERVICES {
        apply(&server, split(service, 50)).await?;
        for number in 0..INSTANCES {
            let instance = Registration::new(service, address(number));
            let instance = instance.version((number % 2).to_string());
            registered.push(provider.register(instance).await?);
        }
    }
    let start = |number| async move {
        let client = builder()
            .caller(format!("caller-{}", number % CALLERS))
            .build()?;
        try_join_all(SERVICES.map(|service| client.discover(service))).await?;
        anyhow::Ok(client)
    };
    let clients: Vec<Client> = stream::iter(0..CLIENTS)
        .map(start)
        .buffered(64)
        .try_collect()
        .await?;

    // The first `policy` call of a client sends a command, which must not count.
    until_in_force(&clients, 0).await?;
    let mut times = Vec::new();
    for canary in 1..=CHANGES {
        // The confirmations of the previous change arrive meanwhile.
        sleep(Duration::from_secs(4)).await;
        let (begin, before) = (Instant::now(), server.usage()?.cpu);
        let revision = apply(&server, split(SERVICES[0], canary)).await?;
        timeout(PATIENCE, until_in_force(&clients, revision)).await??;
        times.push((begin.elapsed(), server.usage()?.cpu - before));
    }
    times.sort_unstable();
    let ((median, cpu), (longest, _)) = (times[times.len() / 2], times[times.len() - 1]);
    println!(
        "  a change is in force at all after {median:.2?}, with {cpu:.2?} of server CPU (median of {CHANGES}; at most {longest:.2?})"
    );

    sleep(Duration::from_secs(2)).await;
    let idle = share_of_a_core(&server, sleep(WINDOW)).await?;
    let reporting = tokio::select! {
        failed = call_for_ever(&clients) => return failed,
        share = async {
            sleep(WINDOW / 2).await;
            share_of_a_core(&server, sleep(WINDOW)).await
        } => share?,
    };
    println!(
        "  the server uses {reporting:.1} % of a core while all report calls, and {idle:.1} % without calls"
    );
    publications(&server, &clients).await?;
    join_all(clients.iter().map(Client::close)).await;
    Ok(())
}

/// The same clients listen to a document of 20 values.
async fn publications(server: &Server, clients: &[Client]) -> Result<()> {
    let channel = connect(server).await?;
    let publish = async |version: u32| {
        let document = ServiceKey {
            namespace: String::new(),
            name: "orders.yaml".to_owned(),
        };
        let content = String::from_iter((0..20).map(|key| format!("feature-{key}: {version}\n")));
        let documents = vec![ConfigPublication {
            document: Some(document),
            content: Some(content),
            ..Default::default()
        }];
        let request = PublishConfigRequest {
            documents,
            ..Default::default()
        };
        ConfigsClient::new(channel.clone())
            .publish_config(request)
            .await
    };
    publish(1).await?;
    let opened = stream::iter(clients).map(|client| client.config("orders.yaml").document().open());
    let configs: Vec<_> = opened.buffered(64).try_collect().await?;
    let mut times = Vec::new();
    for version in 2..CHANGES + 2 {
        sleep(Duration::from_secs(4)).await;
        let (begin, before) = (Instant::now(), server.usage()?.cpu);
        publish(version).await?;
        for config in &configs {
            while config.snapshot().revision() < version.into() {
                anyhow::ensure!(
                    begin.elapsed() < PATIENCE,
                    "version {version} has not arrived"
                );
                sleep(Duration::from_millis(1)).await;
            }
        }
        times.push((begin.elapsed(), server.usage()?.cpu - before));
    }
    times.sort_unstable();
    let (median, cpu) = times[times.len() / 2];
    let idle = share_of_a_core(server, sleep(WINDOW)).await?;
    println!(
        "  a document is in force at all after {median:.2?}, with {cpu:.2?} of server CPU (median of {CHANGES}); without changes, the server uses {idle:.1} % of a core"
    );
    Ok(())
}

async fn until_in_force(clients: &[Client], revision: u64) -> Result<()> {
    for client in clients {
        while client
            .policy(SERVICES[0])?
            .is_none_or(|policy| policy.revision() < revision)
        {
            sleep(Duration::from_millis(1)).await;
        }
    }
    Ok(())
}

/// The server's CPU use while `during` runs, in percent of one core.
async fn share_of_a_core(server: &Server, during: impl Future<Output = ()>) -> Result<f64> {
    let (begin, before) = (Instant::now(), server.usage()?.cpu);
    during.await;
    Ok(100.0 * (server.usage()?.cpu - before).div_duration_f64(begin.elapsed()))
}

/// Every client calls each service twice a second, with latencies from 1 to 128 ms.
async fn call_for_ever(clients: &[Client]) -> Result<()> {
    let (mut ticks, mut random) = (
        interval(Duration::from_millis(5)),
        fastrand::Rng::with_seed(1),
    );
    for some in clients.chunks(clients.len() / 100).cycle() {
        ticks.tick().await;
        for client in some {
            for service in SERVICES {
                let latency = Duration::from_secs_f64((7.0 * random.f64()).exp2() / 1e3);
                let pick = client.pick(service, &PickOptions::default())?;
                pick.report(Outcome::Ok, Some(latency));
            }
        }
    }
    Ok(())
}

/// Providers with uneven demand, in all 2.6 times the limit.
pub(crate) async fn fleet_limit(binary: &Path) -> Result<()> {
    let server = Server::start_binary(binary, &[])?;
    let limit =
        format!("service: limited\nlimits: [{{name: total, rate: {FLEET_LIMIT}/s, scope: fleet}}]");
    apply(&server, limit).await?;
    let demands = (1..=PROVIDERS).map(|number| 25 * number);
    let providers = demands.clone().map(|demand| {
        let arguments = ["limit-probe", server.address(), &demand.to_string()].map(str::to_owned);
        tokio::task::spawn_blocking(move || {
            numbers(Command::new(std::env::current_exe()?).args(arguments))
        })
    });
    let mut admitted = 0.0;
    for rate in try_join_all(providers).await? {
        let [rate] = rate?;
        admitted += rate;
    }
    println!(
        "\nA fleet limit of {FLEET_LIMIT}/s over {PROVIDERS} processes that receive {}/s: {admitted:.0}/s admitted, {:+.1} %",
        demands.sum::<u32>(),
        100.0 * (admitted / f64::from(FLEET_LIMIT) - 1.0)
    );
    Ok(())
}

/// One provider that receives `demand` calls a second. Prints how many a second it admits.
pub(crate) async fn probe(address: &str, demand: u32) -> Result<()> {
    let client = Client::builder().endpoints([address]).build()?;
    let (begin, mut admitted) = (Instant::now(), 0);
    let mut ticks = interval(Duration::from_secs(1) / demand);
    // It keeps its demand up until the other processes have finished measuring.
    while begin.elapsed() < LIMIT_WARM_UP + LIMIT_WINDOW + Duration::from_secs(1) {
        ticks.tick().await;
        let is_admitted = client.admit("limited", &Call::new()).await.is_ok();
        let is_measured = (LIMIT_WARM_UP..LIMIT_WARM_UP + LIMIT_WINDOW).contains(&begin.elapsed());
        admitted += u32::from(is_admitted && is_measured);
    }
    println!("{}", f64::from(admitted) / LIMIT_WINDOW.as_secs_f64());
    Ok(())
}
