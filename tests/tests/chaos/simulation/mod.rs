//! Members in simulated time, on a simulated network (turmoil) and on disks that lose power.
//!
//! A seed decides everything, and each has a process to itself. `SIMULATION_SEEDS` names those to try: `7`, whose
//! trace is printed then, or `0..500`. Consensus, log and store are the real ones; the server around them is not here.

mod failover;
mod firewall;
mod member;
mod network;
mod world;

use std::cell::Cell;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_raft::Timing;

use self::world::World;
use crate::{preload, setting, this_test};

/// Set for the process of one seed; `preload.c` reads it, too.
const SEED: &str = "SIMULATION_SEED";

thread_local! {
    static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

fn host(id: u64) -> String {
    format!("m{id}")
}

fn trace(what: std::fmt::Arguments<'_>) {
    eprintln!("{:>8.3} {what}", NOW.get().as_secs_f64());
}

/// Plays a story with each seed; with the first one twice, which must give the same trace.
fn simulate(usual_seeds: &str, story: fn(u64) -> Result<()>) -> Result<()> {
    if let Ok(seed) = std::env::var(SEED) {
        fastrand::seed(seed.parse()?);
        return story(seed.parse()?);
    }
    let seeds = setting("SIMULATION_SEEDS", usual_seeds.to_owned())?;
    let (first, end): (u64, u64) = match seeds.split_once("..") {
        Some((first, end)) => (first.parse()?, end.parse()?),
        None => (seeds.parse()?, seeds.parse::<u64>()? + 1),
    };
    let directory = tempfile::tempdir()?;
    let preload = preload::build(directory.path())?;
    let (once, again) = (play(&preload, first)?, play(&preload, first)?);
    let difference = once
        .lines()
        .zip(again.lines())
        .find(|(one, other)| one != other);
    ensure!(
        once == again,
        "seed {first} gives two traces: {difference:?}"
    );
    if end == first + 1 {
        print!("{once}");
    }
    for seed in first + 1..end {
        ensure!(play(&preload, seed)? != once, "the seed decides nothing");
    }
    Ok(())
}

/// Runs this test in a process of its own; the trace.
fn play(preload: &Path, seed: u64) -> Result<String> {
    let [program, arguments @ ..] = this_test()?;
    let mut command = Command::new(program);
    let ended = command
        .args(arguments)
        .env("LD_PRELOAD", preload)
        .env(SEED, seed.to_string())
        .output()?;
    let trace = String::from_utf8(ended.stderr)?;
    // A task that panics ends nothing but itself.
    let has_passed = ended.status.success() && !trace.contains("panicked");
    ensure!(
        has_passed,
        "{trace}\nagain with: make simulation SIMULATION_SEEDS={seed}"
    );
    let (events, snapshots) = (trace.lines().count(), trace.matches("snapshot").count());
    ensure!(events > 0, "nothing was played");
    println!("seed {seed}: {events} events, {snapshots} snapshots");
    Ok(trace)
}

fn up_to(milliseconds: u64) -> Duration {
    Duration::from_millis(fastrand::u64(..milliseconds))
}

#[test]
fn promises_are_kept_whatever_goes_wrong() -> Result<()> {
    simulate("0..4", |seed| {
        let mut world = World::found([3, 3, 5, 3, 7][(seed % 5) as usize], seed % 2 == 1)?;
        world.shared.operators_work.set(true);
        for _ in 0..8 {
            for _ in 0..fastrand::u8(1..=2) {
                world.pass(up_to(2_000))?;
                strike(&mut world);
            }
            world.pass(up_to(3_500))?;
            world.heal();
        }
        world.judge()
    })
}

/// Lets something go wrong; every other time, with the leader.
fn strike(world: &mut World) {
    let mut ids: Vec<u64> = world.ids().collect();
    fastrand::shuffle(&mut ids);
    let one = world
        .leader()
        .filter(|_| fastrand::bool())
        .unwrap_or(ids[0]);
    ids.retain(|id| *id != one);
    let some = &ids[..fastrand::usize(1..=ids.len())];
    let lines = |what: &str, fault: &dyn Fn(String, String)| {
        trace(format_args!("{} {what} {some:?}", host(one)));
        some.iter().for_each(|other| fault(host(one), host(*other)));
    };
    match fastrand::u8(..16) {
        0..3 => world.crash(one),
        3 => world.ids().for_each(|id| world.crash(id)),
        4..6 => world.isolate(one),
        6 => lines("is not heard by", &|one, other| {
            world.network.partition_oneway(one, other)
        }),
        7 => lines("does not hear", &|one, other| {
            world.network.partition_oneway(other, one)
        }),
        8 => lines("has messages held up with", &|one, other| {
            world.network.hold(one, other)
        }),
        9..12 => world.kill(one),
        12 => world.reset(one),
        13 => world.stop_proxy(one),
        // To them it looks dead, while it still serves its own clients.
        14 => {
            trace(format_args!("{} is rejected by {some:?}", host(one)));
            for other in some {
                firewall::reject(one, *other);
                firewall::reject(*other, one);
            }
        }
        _ => {
            trace(format_args!("the network is slow"));
            world
                .network
                .set_max_message_latency(Duration::from_millis(600));
        }
    }
}

#[test]
fn without_evidence_a_lost_leader_is_replaced_after_one_election_timeout_and_before_two()
-> Result<()> {
    simulate("0..2", |seed| {
        let Timing {
            election,
            heartbeat,
            ..
        } = Timing::default();
        let mut world = World::found(3, seed % 2 == 1)?;
        world.ids().for_each(firewall::hide_refusals_from);
        world.pass(election + up_to(500))?;
        world.crash(world.leader().context("no leader")?);
        let outage = world.until("there is a leader", |world| world.leader().is_some())?;
        trace(format_args!("replaced after {outage:?}"));
        ensure!((election - heartbeat..2 * election).contains(&outage));
        world.judge()
    })
}

#[test]
fn members_further_apart_than_a_heartbeat_keep_their_leader_and_write() -> Result<()> {
    simulate("0..2", |_| {
        let mut world = World::found(3, false)?;
        world.shared.clients_work.set(false);
        world.pass(Duration::from_secs(1))?;
        for (one, other) in [(1, 2), (1, 3), (2, 3)] {
            world
                .network
                .set_link_latency(host(one), host(other), Timing::default().heartbeat);
        }
        let term = |world: &World| world.member(1).map(|(node, _)| node.term());
        let before = term(&world);
        world.pass(Duration::from_secs(5))?;
        world.shared.clients_work.set(true);
        world.until_written()?;
        ensure!(term(&world) == before, "there was an election");
        world.judge()
    })
}

#[test]
fn a_leader_that_hands_over_and_never_hears_of_it_has_no_lease_left() -> Result<()> {
    simulate("0..3", |_| {
        let mut world = World::found(3, true)?;
        world.pass(Duration::from_secs(1) + up_to(500))?;
        world.shared.unasked_reads.set(0);
        world.until("the leader has a lease", |world| {
            world.shared.unasked_reads.get() > 0
        })?;
        let old = world.leader().context("no leader")?;
        for other in world.ids().filter(|other| *other != old) {
            world.network.partition_oneway(host(other), host(old));
        }
        world.shared.resigns.set(Some(old));
        world.until("another leads", |world| world.leader() != Some(old))?;
        world.pass(Duration::from_secs(1))?;
        world.judge()
    })
}
