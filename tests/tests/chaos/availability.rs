//! Reports the share of calls that succeed while the leader of three members has one fault at a time.
//!
//! An SDK client with default settings starts at each member. Calls begin at a fixed rate, so one that waits hides no
//! others. The shares depend on the machine, so it is only asserted that discovery never fails and that writes go on.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate::{Client, Registration};
use quorate_tests::cluster::{Cluster, eventually};
use quorate_tests::pki::Tls;
use quorate_tests::server::Server;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::hosts::{self, Hosts};
use crate::plan::Fault;
use crate::{heal, inflict, security, setting};

const MEMBERS: usize = 3;
const SERVICE: &str = "available";
/// Calls begin for so long, and the fault lasts until they have ended.
const CALLS_FOR: Duration = Duration::from_secs(10);
const CALL_INTERVAL: Duration = Duration::from_millis(100);

/// Each takes the leader's number.
const FAULTS: [fn(usize) -> Fault; 10] = [
    Fault::Kill,
    Fault::Restart,
    Fault::Pause,
    Fault::Isolate,
    |from| Fault::Cut {
        from,
        to: (from + 1) % MEMBERS,
    },
    |member| Fault::Slow {
        member,
        delay: Duration::from_millis(100),
        loss: 10,
    },
    |member| Fault::Clock {
        member,
        seconds: 86_400,
    },
    Fault::DiskFull,
    Fault::DiskHung,
    |member| Fault::DiskSlow {
        member,
        millis: 500,
    },
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "it takes minutes: make chaos"]
async fn availability_under_fire() -> Result<()> {
    let _alone = crate::MACHINE.lock().await;
    if hosts::has_run_inside()? {
        return Ok(());
    }
    let pki = security::pki(MEMBERS)?;
    let flags = pki.as_ref().map(security::flags).unwrap_or_default();
    let (mut hosts, mut cluster) = if hosts::is_inside() {
        let (hosts, cluster) = Hosts::with_cluster(MEMBERS, setting("CHAOS_SEED", 0)?, &flags)?;
        (Some(hosts), cluster)
    } else {
        (None, Cluster::prepare_stopped(MEMBERS, &flags)?)
    };
    if let Some(pki) = &pki {
        cluster.set_credentials(&pki.credentials(Tls::Server));
    }
    cluster.start_all()?;
    if pki.is_some() {
        cluster.enable_auth().await?;
    }
    let outcome = run(&mut cluster, &mut hosts).await;
    outcome
        .with_context(|| Vec::from_iter(cluster.members().iter().map(Server::log)).join("\n---\n"))
}

async fn run(cluster: &mut Cluster, hosts: &mut Option<Hosts>) -> Result<()> {
    let user = cluster.members()[0].credentials().clone();
    let provider = user.client(&cluster.addresses()).build()?;
    let registration = Registration::new(SERVICE, "host:1").ttl(Duration::from_secs(60));
    let _registered = provider.register(registration).await?;
    // Only the first three need no namespaces.
    let faults = &FAULTS[..if hosts.is_some() { FAULTS.len() } else { 3 }];
    let mut all = Vec::new();
    println!("discovery   listing    writes  slowest write  fault of the leader");
    for fault in faults {
        let mut addresses = Vec::from_iter(cluster.members().iter().map(Server::address));
        let mut clients = Vec::new();
        for _ in 0..MEMBERS {
            addresses.rotate_left(1);
            let client = user.client(&addresses.join(",")).build()?;
            eventually(async || {
                let served = call(client.clone()).await.0;
                ensure!(
                    served == [true; 3],
                    "not served without a fault: {served:?}"
                );
                Ok(())
            })
            .await?;
            clients.push(client);
        }
        let fault = fault(cluster.leader().await?);
        inflict(fault, cluster, hosts)?;
        let mut calls = JoinSet::new();
        let (began, mut ticks) = (Instant::now(), tokio::time::interval(CALL_INTERVAL));
        while ticks.tick().await < began + CALLS_FOR {
            for client in &clients {
                calls.spawn(call(client.clone()));
            }
        }
        let outcomes = calls.join_all().await;
        report(&outcomes, &format!("{fault:?}"));
        ensure!(
            outcomes.iter().all(|([found, ..], _)| *found),
            "discovery failed during {fault:?}"
        );
        ensure!(
            outcomes.iter().any(|([.., written], _)| *written),
            "no write succeeded during {fault:?}"
        );
        all.extend(outcomes);
        heal(&[fault], cluster, hosts)?;
        for number in 0..MEMBERS {
            cluster.member(number).until_serving()?;
        }
        cluster.until_all_vote().await?;
    }
    report(&all, "all");
    Ok(())
}

/// Whether a discovery, a listing and a write succeeded, and how long the write took.
type Outcome = ([bool; 3], Duration);

/// The SDK can discover from its cache, while a listing needs a server.
async fn call(client: Client) -> Outcome {
    let write = async {
        let began = Instant::now();
        (client.put(SERVICE, "").await.is_ok(), began.elapsed())
    };
    let (view, listed, (written, took)) =
        tokio::join!(client.discover(SERVICE), client.list_services(None), write);
    let found = view.is_ok_and(|view| !view.instances.is_empty());
    ([found, listed.is_ok(), written], took)
}

fn report(outcomes: &[Outcome], what: &str) {
    let [found, listed, written] = [0, 1, 2].map(|kind| {
        let succeeded = outcomes.iter().filter(|(served, _)| served[kind]).count();
        100.0 * succeeded as f64 / outcomes.len() as f64
    });
    let slowest = outcomes
        .iter()
        .map(|(_, took)| *took)
        .max()
        .unwrap_or_default();
    println!("{found:8.1}% {listed:8.1}% {written:8.1}% {slowest:>14.1?}  {what}");
}
