//! The registry on voters, data nodes and session nodes that are killed, cut off and restarted, while instances come and
//! go. No live one is ever missing from a consumer's cache, none that was removed comes back, and changes reach all
//! during each fault.
//!
//! With `CHAOS_SECURE=true` the nodes run with `--secure` and keep renewing their certificates, and the clients' tokens
//! keep expiring, also while there is no quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::StreamExt;
use parking_lot::Mutex;
use quorate::{Client, Registration, ServiceEvent};
use quorate_tests::cluster::{Cluster, PATIENCE};
use quorate_tests::credentials::Credentials;
use quorate_tests::pki::Authority;
use quorate_tests::server::Server;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::hosts::{self, Hosts};
use crate::{security, setting};

const VOTERS: Range<usize> = 0..3;
const DATA: Range<usize> = 3..6;
const SESSIONS: Range<usize> = 6..8;
const SERVICES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// The ids of acknowledged registrations, and whether their programs still want them.
type Live = Arc<Mutex<BTreeMap<String, bool>>>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_registry_is_whole_under_fire() -> Result<()> {
    let _alone = crate::MACHINE.lock().await;
    if hosts::has_run_inside()? {
        return Ok(());
    }
    let seed = setting("CHAOS_SEED", 0)?;
    let (mut hosts, mut cluster) = if hosts::is_inside() {
        let (hosts, cluster) = Hosts::with_cluster(SESSIONS.end, seed, &[])?;
        (Some(hosts), cluster)
    } else {
        (
            None,
            Cluster::prepare_finding(SESSIONS.end, |_| Vec::new())?,
        )
    };
    let is_secure = setting("CHAOS_SECURE", false)?;
    let ca = is_secure.then(|| Authority::new("chaos")).transpose()?;
    let outcome = run(&mut cluster, &mut hosts, ca.as_ref(), seed).await;
    outcome.with_context(|| {
        let logs: Vec<String> = cluster.members().iter().map(Server::log).collect();
        format!(
            "{}\nagain with: make chaos CHAOS_SEED={seed} CHAOS_SECURE={is_secure}",
            logs.join("\n---\n")
        )
    })
}

async fn run(
    cluster: &mut Cluster,
    hosts: &mut Option<Hosts>,
    ca: Option<&Authority>,
    seed: u64,
) -> Result<()> {
    found(cluster, ca).await?;
    let user = match ca {
        Some(_) => security::add_provider(&cluster.members()[0]).await?,
        None => Credentials::default(),
    };
    let (live, mut load) = (Live::default(), JoinSet::new());
    let (mut clients, mut kept) = (Vec::new(), Vec::new());
    for number in SESSIONS {
        // Of the other it has to learn.
        let client = user.client(cluster.members()[number].address()).build()?;
        for service in SERVICES {
            let id = format!("steady:{number}");
            live.lock().insert(id.clone(), true);
            let steady = Registration::new(service, id).ttl(Duration::from_secs(20));
            let registering = async {
                loop {
                    if let Ok(registered) = client.register(steady.clone()).await {
                        return registered;
                    }
                }
            };
            kept.push(timeout(PATIENCE, registering).await?);
            load.spawn(consume(client.clone(), service, live.clone()));
        }
        clients.push(client);
    }
    let (counting, mut rounds) = watch::channel(0);
    load.spawn(churn(clients, live, counting));
    let mut goes_on = async |during: &str| {
        println!("{during}");
        let whole_one = *rounds.borrow() + 2;
        tokio::select! {
            biased;
            Some(failed) = load.join_next() => failed?,
            done = timeout(PATIENCE, rounds.wait_for(|round| *round >= whole_one)) => {
                done.map(drop).context("changes do not reach all")
            }
        }
        .with_context(|| during.to_owned())
    };

    goes_on("no fault").await?;
    let mut random = fastrand::Rng::with_seed(seed);
    let [voter, data, session] = [VOTERS, DATA, SESSIONS].map(|kind| random.usize(kind));
    if let Some(hosts) = hosts {
        for other in DATA.filter(|other| *other != data) {
            hosts.disturb(session, other, 1.0, Duration::ZERO)?;
            hosts.disturb(other, session, 1.0, Duration::ZERO)?;
        }
        goes_on("a session node reaches only one data node").await?;
        hosts.disturb_all(session, 1.0, Duration::ZERO)?;
        goes_on("a session node is cut off from all").await?;
        hosts.heal()?;
        hosts.disturb_all(data, 1.0, Duration::ZERO)?;
        goes_on("a data node is cut off from all").await?;
        hosts.heal()?;
    }
    let the_quorum_and_all_replicas_of_some =
        VOTERS.chain(DATA.filter(|other| *other != data)).collect();
    for killed in [
        vec![voter],
        vec![data],
        vec![SESSIONS.start],
        vec![SESSIONS.start + 1],
        the_quorum_and_all_replicas_of_some,
    ] {
        killed
            .iter()
            .for_each(|number| cluster.member(*number).kill());
        goes_on(&format!("{killed:?} killed")).await?;
        killed
            .iter()
            .try_for_each(|number| cluster.member(*number).restart())?;
    }
    for number in 0..SESSIONS.end {
        cluster.member(number).terminate()?;
        cluster.member(number).restart()?;
        goes_on(&format!("{number} restarted")).await?;
    }
    Ok(())
}

/// Each slot is on two of the three data nodes then.
async fn found(cluster: &mut Cluster, ca: Option<&Authority>) -> Result<()> {
    let founders = cluster
        .initial()
        .split(',')
        .take(VOTERS.end)
        .collect::<Vec<_>>()
        .join(",");
    let first = cluster.members()[0].peer_address().to_owned();
    for number in 0..SESSIONS.end {
        let way = match number {
            _ if VOTERS.contains(&number) => format!("--roles voter --initial-cluster {founders}"),
            _ if DATA.contains(&number) => format!("--roles data --join {first}"),
            _ => format!("--roles session --join {first}"),
        };
        let flags = format!(
            "--name m{number} --slot-moves 1024 --election-timeout 3s --heartbeat-interval 300ms {way}"
        );
        let member = cluster.member(number);
        member.set_flags(&flags.split(' ').collect::<Vec<_>>());
        if let Some(ca) = ca {
            security::run_secure(member, ca);
        }
    }
    // A secure voter is not ready before the first quorum.
    for number in VOTERS {
        cluster.member(number).spawn()?;
    }
    for number in VOTERS {
        cluster.member(number).until_serving()?;
    }
    for number in VOTERS.end..SESSIONS.end {
        cluster.member(number).restart()?;
    }
    cluster.members()[0]
        .command("slots replicas 2 --wait")
        .await
        .map(drop)
}

/// Checks all that one consumer sees of one service.
async fn consume(client: Client, service: &str, live: Live) -> Result<()> {
    let (mut before, mut gone) = (BTreeSet::new(), BTreeSet::new());
    let mut events = client.watch_service(service)?;
    while let Some(event) = events.next().await {
        let (ServiceEvent::Snapshot { view }
        | ServiceEvent::Changed { view, .. }
        | ServiceEvent::Resync { view }) = &event
        else {
            continue;
        };
        let now: BTreeSet<_> = view.instances.iter().map(|one| one.id.clone()).collect();
        let live = live.lock();
        // An unacknowledged registration may vanish with the only node that has it, and return with the SDK's retry.
        gone.extend(
            before
                .difference(&now)
                .filter(|id| live.contains_key(*id))
                .cloned(),
        );
        ensure!(
            gone.iter().all(|id| !live[id]),
            "a live one is missing: {event:?}"
        );
        ensure!(gone.is_disjoint(&now), "a removed one is back: {event:?}");
        before = now;
    }
    bail!("the watch has ended")
}

/// Round after round: a new instance of each service until all see them; then those of the round before go.
async fn churn(clients: Vec<Client>, live: Live, rounds: watch::Sender<u64>) -> Result<()> {
    let mut kept = std::collections::VecDeque::new();
    let mut number = 0;
    loop {
        for service in SERVICES {
            let registered = loop {
                number += 1;
                let new =
                    Registration::new(service, format!("h{number}:1")).ttl(Duration::from_secs(20));
                if let Ok(registered) = clients[number % clients.len()].register(new).await {
                    break registered;
                }
            };
            live.lock().insert(registered.id().to_owned(), true);
            for client in &clients {
                let mut changes = client.watch_service(service)?;
                while !client
                    .discover(service)
                    .await
                    .is_ok_and(|view| view.instance(registered.id()).is_some())
                {
                    changes.next().await;
                }
            }
            kept.push_back(registered);
        }
        for old in kept.drain(..kept.len() - SERVICES.len()) {
            live.lock().insert(old.id().to_owned(), false);
        }
        rounds.send_modify(|round| *round += 1);
        // Long enough for pushes not to be held back.
        sleep(Duration::from_millis(200)).await;
    }
}
