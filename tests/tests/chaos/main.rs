//! Three members under fire, and whether they kept their promises.
//!
//! `CHAOS_SEED` decides what goes wrong and when, `CHAOS_SECONDS` for how long. Without them it is a short plan that
//! is always the same. Only safety is asserted: nothing here depends on how fast anything is.

mod checks;
mod clients;
mod lines;
mod locks;
mod plan;
mod preload;
mod registers;
mod simulation;
mod watches;

use std::ffi::OsString;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_tests::cluster::{Cluster, PATIENCE, connect};
use quorate_tests::server::Server;
use rustix::process::Signal;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::clients::Load;
use crate::lines::Lines;
use crate::plan::{Fault, MEMBERS, Step, USUAL_SECONDS, USUAL_SEED};

fn setting<T: FromStr<Err: std::error::Error + Send + Sync + 'static>>(
    name: &str,
    otherwise: T,
) -> Result<T> {
    match std::env::var(name) {
        Ok(text) => text.parse().with_context(|| format!("{name}={text}")),
        Err(_) => Ok(otherwise),
    }
}

/// The command line that runs the test of this thread, and no other.
fn this_test() -> Result<[OsString; 4]> {
    let name = std::thread::current().name().context("no test")?.into();
    Ok([
        std::env::current_exe()?.into(),
        name,
        "--exact".into(),
        "--nocapture".into(),
    ])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn promises_are_kept_under_fire() -> Result<()> {
    let seed: u64 = setting("CHAOS_SEED", USUAL_SEED)?;
    let seconds: u64 = setting("CHAOS_SECONDS", USUAL_SECONDS)?;
    let again = format!("CHAOS_SEED={seed} CHAOS_SECONDS={seconds}");
    println!("{again}");
    let plan = plan::draw(seed, Duration::from_secs(seconds));
    let (mut cluster, lines) = Lines::lay().await?;
    let outcome = run(&mut cluster, &lines, &plan, seed).await;
    outcome.with_context(|| {
        let logs: Vec<String> = cluster.members().iter().map(Server::log).collect();
        let logs = logs.join("\n---\n");
        format!("{logs}\nagain with: make chaos {again}")
    })
}

async fn run(cluster: &mut Cluster, lines: &Lines, plan: &[Step], seed: u64) -> Result<()> {
    cluster.start_all()?;
    lines.recognize(cluster);
    cluster.leader().await?;
    let load = Load::start(cluster, seed)?;
    let (last, until) = watch::channel(i64::MAX);
    let mut watching = JoinSet::new();
    for member in cluster.members() {
        watching.spawn(watches::follow(clients::channel(member)?, until.clone()));
    }
    for step in plan {
        // Time is the experiment here.
        tokio::time::sleep(step.quiet).await;
        println!("{:?} for {:?}", step.faults, step.lasts);
        for fault in &step.faults {
            inflict(*fault, cluster, lines);
        }
        tokio::time::sleep(step.lasts).await;
        heal(&step.faults, cluster, lines)?;
    }
    for number in 0..MEMBERS {
        cluster.member(number).until_ready()?;
    }
    cluster.leader().await?;
    load.until_served().await?;
    let (records, held) = load.stop().await?;
    let answered = records.iter().filter(|record| record.revision.is_some());
    println!(
        "{} operations, {} of them answered; the lock was held {} times",
        records.len(),
        answered.count(),
        held.len()
    );
    checks::revisions(&records)?;
    let revision = last_write(&cluster.members()[0]).await?;
    let mut pasts = Vec::new();
    for (number, member) in cluster.members().iter().enumerate() {
        let past = tokio::time::timeout(PATIENCE, checks::past(member, revision)).await;
        let past = past.map_err(anyhow::Error::from).flatten();
        pasts.push(past.with_context(|| format!("the past as member {number} tells it"))?);
    }
    ensure!(
        pasts.iter().all(|past| *past == pasts[0]),
        "members tell different pasts"
    );
    checks::registers(&records, &pasts[0].held)?;
    last.send(revision)?;
    let watched = tokio::time::timeout(PATIENCE, watching.join_all()).await;
    let watched = watched.context("a watch that was open all the time does not come to its end")?;
    ensure!(
        watched.iter().all(|events| *events == pasts[0].events),
        "a watch that was open all the time has seen something else than a later one"
    );
    checks::locks(&held, &pasts[0].events)
}

/// A process that is gone already can't be signalled: then that is how it is.
fn inflict(fault: Fault, cluster: &mut Cluster, lines: &Lines) {
    match fault {
        Fault::Kill(member) => cluster.member(member).kill(),
        Fault::KillAll => (0..MEMBERS).for_each(|member| cluster.member(member).kill()),
        Fault::Restart(member) => drop(cluster.member(member).signal(Signal::TERM)),
        Fault::Pause(member) => drop(cluster.member(member).signal(Signal::STOP)),
        Fault::Isolate(member) => {
            for other in (0..MEMBERS).filter(|other| *other != member) {
                lines.cut(member, other);
                lines.cut(other, member);
            }
        }
        Fault::Cut { from, to } => lines.cut(from, to),
        Fault::Mute { from, to } => lines.mute(from, to),
    }
}

fn heal(faults: &[Fault], cluster: &mut Cluster, lines: &Lines) -> Result<()> {
    lines.heal();
    for number in 0..MEMBERS {
        let member = cluster.member(number);
        if member.is_running() {
            member.signal(Signal::CONT)?;
        } else {
            member.spawn()?;
        }
    }
    lines.recognize(cluster);
    // With the others there again, whoever was asked to stop does.
    for number in 0..MEMBERS {
        if faults.contains(&Fault::Restart(number))
            && !faults.iter().any(|fault| fault.kills(number))
        {
            cluster.member(number).until_ended()?;
            cluster.member(number).spawn()?;
            lines.recognize(cluster);
        }
    }
    Ok(())
}

/// Writes until a write is acknowledged; its revision.
async fn last_write(member: &Server) -> Result<i64> {
    let written = async {
        loop {
            let attempt = async {
                let mut kv = KvClient::new(connect(member).await?);
                let answer = kv.put(registers::put("last", 0, false)).await?.into_inner();
                anyhow::Ok(answer.header.context("no header")?.revision)
            };
            if let Ok(revision) = attempt.await {
                return revision;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    Ok(tokio::time::timeout(PATIENCE, written).await?)
}
