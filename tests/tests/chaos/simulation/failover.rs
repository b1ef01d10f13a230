//! A leader that dies or goes silent is replaced at once, and one that works is not.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::world::World;
use super::{firewall, host, simulate, trace, up_to};

/// Far below the election timeout, with room for several of the simulated disks' 80 ms stalls.
const FAST: Duration = Duration::from_millis(700);
const SECOND: Duration = Duration::from_secs(1);

/// Three or five voters and a learner, with or without lease reads.
fn found(seed: u64) -> Result<World> {
    let mut world = World::found([3, 5, 5, 3][(seed % 4) as usize], seed % 2 == 1)?;
    world.shared.adds_learner.set(true);
    world.until("the learner is added", |world| {
        !world.shared.adds_learner.get()
    })?;
    Ok(world)
}

/// Ends all faults, and returns the leader and the other voters once all are connected.
fn settle(world: &mut World) -> Result<(u64, Vec<u64>)> {
    world.heal();
    world.until_written()?;
    world.pass(SECOND + up_to(100))?;
    let leader = world.leader().context("no leader")?;
    let mut others: Vec<u64> = (1..=world.shared.founders)
        .filter(|id| *id != leader)
        .collect();
    fastrand::shuffle(&mut others);
    Ok((leader, others))
}

fn writes_within(world: &mut World, bound: Duration, case: &str) -> Result<()> {
    let outage = world.until_written()?;
    trace(format_args!("{case}: written after {outage:?}"));
    ensure!(outage < bound, "{case}: no write for {outage:?}");
    Ok(())
}

#[test]
fn a_killed_leader_is_replaced_before_the_election_timeout() -> Result<()> {
    simulate("0", |seed| {
        let mut world = found(seed)?;
        let (leader, _) = settle(&mut world)?;
        world.kill(leader);
        writes_within(&mut world, FAST, "killed")?;

        let (leader, others) = settle(&mut world)?;
        others.iter().skip(3).for_each(|id| world.kill(*id));
        world.kill(leader);
        writes_within(&mut world, FAST, "a bare majority is left")?;

        let (leader, _) = settle(&mut world)?;
        // So that the leader loses no entry, and can be elected again.
        world.shared.clients_work.set(false);
        world.pass(SECOND / 2)?;
        world.kill(leader);
        world.pass(up_to(100))?;
        world.heal();
        let outage = world.until("there is a leader", |world| world.leader().is_some())?;
        ensure!(outage < FAST, "restarted at once: no leader for {outage:?}");
        world.shared.clients_work.set(true);

        let (leader, others) = settle(&mut world)?;
        firewall::hide_refusals_from(others[0]);
        world.kill(leader);
        writes_within(&mut world, 4 * SECOND, "a voter has no evidence")?;
        world.judge()
    })
}

#[test]
fn a_silent_leader_is_replaced_before_the_election_timeout() -> Result<()> {
    simulate("1", |seed| {
        let mut world = found(seed)?;
        for is_busy in [true, false] {
            // An outage that a voter has had is no reason to wait longer.
            let (leader, others) = settle(&mut world)?;
            world.network.hold(host(leader), host(others[0]));
            world.pass(SECOND * 19 / 10)?;
            let (leader, _) = settle(&mut world)?;
            world.shared.clients_work.set(is_busy);
            world.pass(SECOND / 2)?;
            world.isolate(leader);
            let outage = world.until("another leads", |world| world.leader() != Some(leader))?;
            world.shared.clients_work.set(true);
            // Each member's client has lost a write or waits with one, and starts no other before that has ended.
            let outage = outage + world.until_written()?;
            trace(format_args!("written after {outage:?}"));
            ensure!(outage < SECOND, "no write for {outage:?}");
            world.pass(3 * SECOND)?;
        }
        world.judge()
    })
}

#[test]
#[ignore = "runs in `make simulation`"]
fn a_working_leader_survives_pauses_distance_and_outages_of_the_whole_network() -> Result<()> {
    simulate("0..3", |seed| {
        // One fault for each cluster, since voters wait longer after a delay.
        let mut world = found(seed)?;
        let (leader, _) = settle(&mut world)?;
        let term = |world: &World| world.member(leader).and_then(|(node, _)| node.leads_in());
        let first = term(&world);
        let others = Vec::from_iter(world.ids().filter(|id| *id != leader).map(host));
        let (everyone, others) = (Vec::from_iter(world.ids().map(host)), &others[..]);
        let between =
            |world: &World, ones: &[String], act: fn(&turmoil::Sim<'static>, String, String)| {
                for (one, other) in ones
                    .iter()
                    .flat_map(|one| others.iter().map(move |other| (one, other)))
                {
                    if one != other {
                        act(&world.network, one.clone(), other.clone());
                    }
                }
            };
        let (fault, millis) = match seed % 3 {
            0 => ("it pauses", 200),
            1 => {
                between(&world, &everyone, turmoil::Sim::hold);
                world.pass(SECOND / 2)?;
                between(&world, others, turmoil::Sim::release);
                (
                    "the whole network is out, and its connections resume last",
                    150,
                )
            }
            _ => {
                between(&world, &[host(leader)], |network, one, other| {
                    network.set_link_latency(one, other, Duration::from_millis(80));
                });
                world.pass(3 * SECOND)?;
                ("it is far away, and a segment is sent again", 400)
            }
        };
        between(&world, &[host(leader)], turmoil::Sim::hold);
        world.pass(Duration::from_millis(millis))?;
        between(&world, &[host(leader)], turmoil::Sim::release);
        world.pass(2 * SECOND)?;
        ensure!(term(&world) == first, "the leader was deposed: {fault}");
        world.judge()
    })
}

#[test]
#[ignore = "runs in `make simulation`"]
fn a_leader_hands_over_only_if_a_majority_cannot_call_it() -> Result<()> {
    simulate("0..2", |seed| {
        let mut world = found(seed)?;
        let (leader, others) = settle(&mut world)?;
        let (minority, rest) = others.split_at(others.len() / 2);
        minority.iter().for_each(|id| firewall::reject(*id, leader));
        world.pass(8 * SECOND)?;
        ensure!(world.leader() == Some(leader), "a minority deposed it");
        rest.iter().for_each(|id| firewall::reject(*id, leader));
        world.pass(6 * SECOND)?;
        let leads = |id: &u64| world.member(*id).is_some_and(|(node, _)| node.is_leader());
        ensure!(others.iter().any(leads), "no other voter leads");
        world.judge()
    })
}

#[test]
#[ignore = "runs in `make simulation`"]
fn a_working_leader_survives_resets_proxies_and_firewalls() -> Result<()> {
    simulate("0..2", |seed| {
        let mut world = found(seed)?;
        let (leader, others) = settle(&mut world)?;
        let term = |world: &World| world.member(leader).and_then(|(node, _)| node.leads_in());
        let first = term(&world);
        let survives = |world: &mut World, lasts: Duration, fault: &str| {
            trace(format_args!("{fault}"));
            world.pass(lasts)?;
            settle(world)?;
            ensure!(term(world) == first, "the leader was deposed: {fault}");
            Ok(())
        };

        world.stop_proxy(leader);
        world.pass(SECOND / 2)?;
        world.reset(leader);
        survives(
            &mut world,
            SECOND / 2,
            "its proxy is down, and its connections are reset",
        )?;

        world.reset(leader);
        others.iter().for_each(|id| firewall::reject(leader, *id));
        survives(&mut world, SECOND / 2, "it cannot connect, but listens")?;

        world.ids().for_each(|id| world.stop_proxy(id));
        world.pass(SECOND / 4)?;
        for one in &others {
            others
                .iter()
                .for_each(|other| firewall::allow(*one, *other));
        }
        survives(
            &mut world,
            SECOND / 3,
            "all proxies restart, and it reconnects last",
        )?;

        // One after the other: the first suspicion must leave nothing behind.
        for minority in others.chunks(others.len() / 2) {
            for id in minority {
                firewall::reject(leader, *id);
                firewall::reject(*id, leader);
            }
            survives(&mut world, 3 * SECOND / 2, "a firewall rejects a minority")?;
        }

        world.stop_proxy(leader);
        for id in &others {
            world.network.hold(host(leader), host(*id));
        }
        survives(
            &mut world,
            SECOND / 5,
            "its proxy is down, and its heartbeats are late",
        )?;

        world.stop_proxy(leader);
        world
            .network
            .partition_oneway(host(leader), host(others[0]));
        survives(
            &mut world,
            3 * SECOND,
            "its proxy is down, and a voter does not hear it",
        )?;
        world.judge()
    })
}

#[test]
#[ignore = "runs in `make simulation`"]
fn a_leader_that_only_looks_dead_serves_no_stale_read() -> Result<()> {
    simulate("0..2", |_| {
        let mut world = World::found(3, true)?;
        let (leader, others) = settle(&mut world)?;
        world.stop_proxy(leader);
        others.iter().for_each(|id| firewall::reject(leader, *id));
        writes_within(&mut world, FAST, "rejected both ways")?;
        world.pass(SECOND)?;
        world.judge()
    })
}
