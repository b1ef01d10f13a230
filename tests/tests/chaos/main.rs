//! Members under fire, and whether they kept their promises: real processes here, simulated ones in [`simulation`].
//!
//! `CHAOS_SEED` decides what goes wrong and when, and with an odd one leaders read on their lease. `CHAOS_SECONDS` says
//! for how long, `CHAOS_MEMBERS` of how many. Without them it is a short plan that is always the same. Only safety is
//! asserted: nothing here depends on how fast anything is.
//!
//! With `QUORATE_RELEASED`, the path of the last release's server, the members start on that one, and are upgraded one
//! at a time during the first half of the plan. `CHAOS_SECURE=true` turns on TLS and authentication.

mod accidents;
mod availability;
mod checks;
mod clients;
mod hosts;
mod leases;
mod locks;
mod plan;
mod preload;
mod recipes;
mod registers;
mod registry;
mod security;
mod simulation;
mod watches;

use std::ffi::OsString;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_tests::cluster::{Cluster, PATIENCE, authorized, eventually};
use quorate_tests::pki::Tls;
use quorate_tests::server::Server;
use rustix::process::Signal;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::clients::Load;
use crate::hosts::Hosts;
use crate::plan::{Fault, Step, USUAL_SECONDS, USUAL_SEED};
use crate::recipes::Recipes;

/// Each cluster under fire is load enough for a small machine.
static MACHINE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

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
fn this_test() -> Result<[OsString; 5]> {
    let name = std::thread::current().name().context("no test")?.into();
    Ok([
        std::env::current_exe()?.into(),
        name,
        "--exact".into(),
        "--include-ignored".into(),
        "--nocapture".into(),
    ])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn promises_are_kept_under_fire() -> Result<()> {
    let _alone = MACHINE.lock().await;
    if hosts::has_run_inside()? {
        return Ok(());
    }
    let seed: u64 = setting("CHAOS_SEED", USUAL_SEED)?;
    let seconds: u64 = setting("CHAOS_SECONDS", USUAL_SECONDS)?;
    let members: usize = setting("CHAOS_MEMBERS", 3)?;
    ensure!(
        (2..=9).contains(&members),
        "CHAOS_MEMBERS must be from 2 to 9"
    );
    let released = std::env::var_os("QUORATE_RELEASED").filter(|path| !path.is_empty());
    let released = released.map(PathBuf::from);
    let mut again = format!("CHAOS_SEED={seed} CHAOS_SECONDS={seconds} CHAOS_MEMBERS={members}");
    if let Some(released) = &released {
        ensure!(
            released.is_file(),
            "QUORATE_RELEASED={} is no file; give an absolute path",
            released.display()
        );
        again += &format!(" QUORATE_RELEASED={}", released.display());
    }
    let pki = security::pki(members)?;
    again += &format!(" CHAOS_SECURE={}", pki.is_some());
    println!("{again}");
    let plan = plan::draw(seed, members, Duration::from_secs(seconds));
    let mut flags = pki.as_ref().map(security::flags).unwrap_or_default();
    flags.extend((seed % 2 == 1).then_some("--lease-reads"));
    let (mut hosts, mut cluster) = if hosts::is_inside() {
        let (hosts, cluster) = Hosts::with_cluster(members, seed, &flags)?;
        (Some(hosts), cluster)
    } else {
        (None, Cluster::prepare_stopped(members, &flags)?)
    };
    let mut outdated = Vec::new();
    if let Some(released) = &released {
        outdated.extend(0..members);
        (0..members).for_each(|number| cluster.member(number).set_binary(released));
    }
    if let Some(pki) = &pki {
        cluster.set_credentials(&pki.credentials(Tls::Server));
    }
    cluster.start_all()?;
    let outcome = run(
        &mut cluster,
        &mut hosts,
        &plan,
        outdated,
        seed,
        pki.is_some(),
    )
    .await;
    // The result is printed only after the runtime has shut down, which a stuck task can prevent.
    let outcome = outcome.inspect_err(|error| println!("{error:#}"));
    outcome.with_context(|| {
        let logs: Vec<String> = cluster.members().iter().map(Server::log).collect();
        let logs = logs.join("\n---\n");
        format!("{logs}\nagain with: make chaos {again}")
    })
}

/// `outdated`: the members that are to be upgraded.
async fn run(
    cluster: &mut Cluster,
    hosts: &mut Option<Hosts>,
    plan: &[Step],
    mut outdated: Vec<usize>,
    seed: u64,
    is_secure: bool,
) -> Result<()> {
    cluster.leader().await?;
    let (user, strangers) = if is_secure {
        let (user, strangers) = security::enable(cluster).await?;
        (user, Some(strangers))
    } else {
        Default::default()
    };
    let load = Load::start(cluster, &user, seed)?;
    let recipes = Recipes::start(cluster, &user, seed)?;
    let (last, until) = watch::channel(i64::MAX);
    let mut watching = JoinSet::new();
    for member in cluster.members() {
        let address = member.address().to_owned();
        watching.spawn(watches::follow(user.clone(), address, until.clone()));
    }
    let members = cluster.members().len();
    for (done, step) in (1..).zip(plan) {
        // Time is the experiment here.
        tokio::time::sleep(step.quiet).await;
        println!("{:?} for {:?}", step.faults, step.lasts);
        for fault in &step.faults {
            inflict(*fault, cluster, hosts)?;
        }
        tokio::time::sleep(step.lasts).await;
        heal(&step.faults, cluster, hosts)?;
        let upgrades_due = 2 * members * done / plan.len();
        // Removing the last member of the older release raises the cluster version, so that release could not replace it.
        let is_last_struck = matches!(step.accident, Some((_, number)) if outdated == [number]);
        let is_due = |number: &mut usize| is_last_struck || members - *number <= upgrades_due;
        while let Some(number) = outdated.pop_if(is_due) {
            println!("Upgrade({number})");
            accidents::upgrade(cluster, number).await?;
        }
        if let Some((accident, number)) = step.accident {
            println!("{accident:?} at {number}");
            let suffered = accidents::suffer(cluster, accident, number).await;
            suffered.with_context(|| format!("{accident:?} at member {number}"))?;
        }
    }
    for number in 0..cluster.members().len() {
        cluster.member(number).until_serving()?;
    }
    cluster.leader().await?;
    let stopping = async {
        load.until_served().await?;
        load.stop().await
    };
    let ((records, held), recipes) = tokio::try_join!(stopping, recipes.finish())?;
    let answered = records.iter().filter(|record| record.revision.is_some());
    println!(
        "{} operations, {} of them answered; the lock was held {} times",
        records.len(),
        answered.count(),
        held.len()
    );
    if let Some(strangers) = strangers {
        strangers.stop().await?;
    }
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
    checks::locks(&held, &pasts[0].events)?;
    recipes.check(&pasts[0].events)
}

/// A process that is gone already can't be signalled: then that is how it is.
fn inflict(fault: Fault, cluster: &mut Cluster, hosts: &mut Option<Hosts>) -> Result<()> {
    match (fault, hosts) {
        (Fault::Kill(member), _) => cluster.member(member).kill(),
        (Fault::KillAll, _) => {
            (0..cluster.members().len()).for_each(|member| cluster.member(member).kill())
        }
        (Fault::Restart(member), _) => drop(cluster.member(member).signal(Signal::TERM)),
        (Fault::Pause(member), _) => drop(cluster.member(member).signal(Signal::STOP)),
        (_, None) => {}
        (Fault::Isolate(member), Some(hosts)) => hosts.disturb_all(member, 1.0, Duration::ZERO)?,
        (Fault::Cut { from, to }, Some(hosts)) => hosts.disturb(from, to, 1.0, Duration::ZERO)?,
        (
            Fault::Slow {
                member,
                delay,
                loss,
            },
            Some(hosts),
        ) => hosts.disturb_all(member, f64::from(loss) / 100.0, delay)?,
        (Fault::Clock { member, seconds }, Some(hosts)) => hosts.step_clock(member, seconds)?,
        (Fault::DiskFull(member), Some(hosts)) => hosts.fill_disk(member)?,
        (Fault::DiskHung(member), Some(hosts)) => hosts.delay_syncs(member, -1)?,
        (Fault::DiskSlow { member, millis }, Some(hosts)) => hosts.delay_syncs(member, millis)?,
    }
    Ok(())
}

fn heal(faults: &[Fault], cluster: &mut Cluster, hosts: &mut Option<Hosts>) -> Result<()> {
    if let Some(hosts) = hosts {
        hosts.heal()?;
    }
    let mut stopping = Vec::new();
    for number in 0..cluster.members().len() {
        let member = cluster.member(number);
        let was_full = faults.contains(&Fault::DiskFull(number));
        let was_asked = faults.contains(&Fault::Restart(number));
        if let Some(status) = member.has_ended()? {
            let has_reason = was_asked || (was_full && member.log().contains("space"));
            ensure!(has_reason, "member {number} has ended by itself: {status}");
            member.spawn()?;
        } else if !member.is_running() || was_full {
            // A write may just have failed, and it be about to end for that.
            member.spawn()?;
        } else {
            member.signal(Signal::CONT)?;
            stopping.extend(was_asked.then_some(number));
        }
    }
    // With the others there again, whoever was asked to stop does.
    for number in stopping {
        cluster.member(number).until_ended()?;
        cluster.member(number).spawn()?;
    }
    Ok(())
}

/// Writes until a write is acknowledged; its revision.
async fn last_write(member: &Server) -> Result<i64> {
    let written = eventually(async || {
        let mut kv = KvClient::new(authorized(member)?);
        let answer = kv.put(registers::put("last", 0, false)).await?.into_inner();
        Ok(answer.header.context("no header")?.revision)
    });
    tokio::time::timeout(PATIENCE, written).await?
}
