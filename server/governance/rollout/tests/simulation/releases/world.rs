//! One release: processes listen, serve and fail, members keep their records, and the leader judges.

use std::hash::{DefaultHasher, Hash, Hasher as _};

use fastrand::Rng;
use quorate_proto::v1::{
    ConfigCalls, ConfigCensus, ConfigInstance, ConfigListener, ConfigListenerState, ConfigPlan,
    ConfigRelease, Instance, InstanceStatus, InstanceTraffic, Rollout, RolloutState,
    ServiceTraffic, Signature, TrafficCounts,
};
use quorate_rollout::releases::{self, Judge, Observation, Record, WITHIN_ADDRESS};
use quorate_rollout::{Outcome, Stopwatches};
use quorate_traffic::{Counts as _, traffic_name};
use quorate_types::ServiceKey;

use super::scenario::{Event, RELEASE_AT, Scenario, Truth};
use crate::cluster::{Cluster, INTERVAL};
use crate::reply::Reply;

const MEMBERS: usize = 3;
const NEW: u64 = 2;
/// Second 0 on the members' steady clocks.
const ORIGIN_MS: u64 = 1_800_000_000_000;
/// Seconds for which callers still reach the address of a process that was killed.
const TTL: u64 = 15;
/// An instance whose calls all fail gets only the probes of its callers' circuit breakers.
const PROBES_PER_SECOND: f64 = 0.3;

/// A place in a program, which a supervisor keeps filled.
#[derive(Clone, Copy)]
struct Slot {
    program: usize,
    host: usize,
    build: u64,
}

struct Process {
    slot: Slot,
    id: u64,
    bucket: u64,
    member: usize,
    record: Record,
    started: u64,
    ready_at: u64,
    version: u64,
    got_at: u64,
    /// When the version takes it down or ends it.
    doom: Option<u64>,
    /// When its parent replaces it.
    recycled_at: Option<u64>,
    down_until: u64,
    status: InstanceStatus,
    made: TrafficCounts,
    /// The calls that it has served since the last report.
    served: TrafficCounts,
    ended: Option<u64>,
}

struct World<'a> {
    scenario: &'a Scenario,
    random: Rng,
    /// For ordinary life, so that a seed's other events are the same without it.
    life: Rng,
    second: u64,
    services: Vec<ServiceKey>,
    processes: Vec<Process>,
    /// The pending process starts, each with the second at which it is due.
    starts: Vec<(u64, Slot)>,
    /// The hosts that a deployment ends: in good order or not, and whether their successors are on new ones.
    stops: Vec<(u64, usize, bool, bool)>,
    /// The endpoints that callers fail to reach, until a second.
    unreachable: Vec<(u64, Slot)>,
    hosts: usize,
    ids: u64,
    cluster: Cluster,
    release: ConfigRelease,
    leader: usize,
    stopwatches: [Stopwatches; MEMBERS],
    judge: Judge,
    clock_error: i64,
    /// The second at which this step began, and the programs in which the version has since ended a process.
    step_began: u64,
    killed: Vec<usize>,
    /// Whether a step has then chosen a process of such a program that it had spared.
    has_spread: bool,
}

fn document() -> ServiceKey {
    ServiceKey::new("", "shared.yaml").unwrap()
}

/// The release's rollout when it stops running, and whether a step has chosen more listeners after the version killed one.
pub(crate) fn run(scenario: &Scenario) -> (Rollout, bool) {
    let services = Vec::from_iter(
        (0..scenario.programs.len()).map(|n| ServiceKey::new("", &format!("s{n}")).unwrap()),
    );
    let mut world = World {
        scenario,
        random: Rng::with_seed(!scenario.seed),
        life: Rng::with_seed(scenario.seed ^ 0x11fe),
        second: 0,
        cluster: Cluster::with(&services, 0),
        services,
        processes: Vec::new(),
        starts: Vec::new(),
        stops: Vec::new(),
        unreachable: Vec::new(),
        hosts: 0,
        ids: 0,
        release: ConfigRelease::default(),
        leader: 0,
        stopwatches: Default::default(),
        judge: Judge::default(),
        clock_error: 0,
        step_began: 0,
        killed: Vec::new(),
        has_spread: false,
    };
    for (index, program) in scenario.programs.iter().enumerate() {
        (0..program.hosts).for_each(|_| world.add_host(index, 0, 0));
    }
    loop {
        world.inject_events();
        world.run_processes();
        world.call();
        world.second += 1;
        world.cluster.tick(&[]);
        world.judge.looking_ms += 1_000;
        match &world.release.rollout {
            // A release needs a listener, and says nothing about a program that is not running.
            None if world.second >= RELEASE_AT && world.starts.is_empty() => world.begin(),
            Some(rollout) if rollout.state() != RolloutState::Running => {
                return (rollout.clone(), world.has_spread);
            }
            Some(_) if world.second.is_multiple_of(INTERVAL) => world.look(),
            _ => {}
        }
    }
}

/// How many of so many calls fail.
fn failures(random: &mut Rng, calls: u64, rate: f64) -> u64 {
    if calls == 0 || rate <= 0.0 {
        return 0;
    }
    let mut gap = || 1.0 + ((1.0 - random.f64()).ln() / (-rate).ln_1p()).floor();
    std::iter::successors(Some(gap()), |at| Some(at + gap()))
        .take_while(|at| *at <= calls as f64)
        .count() as u64
}

impl World<'_> {
    fn now(&self) -> u64 {
        ORIGIN_MS + self.second * 1_000
    }

    fn add_host(&mut self, program: usize, build: u64, after: u64) {
        self.hosts += 1;
        let slot = Slot {
            program,
            host: self.hosts,
            build,
        };
        self.starts.extend(vec![
            (self.second + after, slot);
            self.scenario.programs[program].workers
        ]);
    }

    fn hosts_of(&self, program: usize) -> Vec<usize> {
        let own = self
            .processes
            .iter()
            .filter(|one| one.slot.program == program && one.ended.is_none());
        Vec::from_iter(std::collections::BTreeSet::from_iter(
            own.map(|one| one.slot.host),
        ))
    }

    fn describe(&self, slot: Slot, id: u64, status: InstanceStatus) -> ConfigListener {
        let program = &self.scenario.programs[slot.program];
        let instance = ConfigInstance {
            service: Some((&self.services[slot.program]).into()),
            instance: Some(Instance {
                id: format!(
                    "h{}:80{}",
                    slot.host,
                    if program.workers > 1 {
                        format!("#{id}")
                    } else {
                        String::new()
                    }
                ),
                version: slot.build.to_string(),
                status: status.into(),
                ..Instance::default()
            }),
        };
        ConfigListener {
            id: id.to_string(),
            host: format!("h{}", slot.host),
            process: if program.has_older_sdk {
                String::new()
            } else {
                id.to_string()
            },
            instances: Vec::from_iter(program.is_registered.then_some(instance)),
            ..ConfigListener::default()
        }
    }

    fn inject_events(&mut self) {
        let second = self.second;
        for (_, event) in self.scenario.events.iter().filter(|(at, _)| *at == second) {
            match *event {
                Event::ScaleOut(program) => {
                    let newest = self
                        .processes
                        .iter()
                        .filter(|one| one.slot.program == program)
                        .map(|one| one.slot.build)
                        .max();
                    self.add_host(program, newest.unwrap_or(0), 0);
                }
                Event::ScaleIn(program) => {
                    let hosts = self.hosts_of(program);
                    if hosts.len() > self.scenario.programs[program].hosts.div_ceil(2) {
                        let host = hosts[self.random.usize(..hosts.len())];
                        self.end_host(host, true);
                    }
                }
                Event::Deployment {
                    program,
                    hosts_at_once,
                    pause,
                    on_new_hosts,
                    is_orderly,
                } => {
                    let hosts = self.hosts_of(program).into_iter().enumerate();
                    self.stops.extend(hosts.map(|(n, host)| {
                        (
                            second + (n / hosts_at_once) as u64 * pause,
                            host,
                            is_orderly,
                            on_new_hosts,
                        )
                    }));
                }
                Event::LeaderChange => self.elect(),
                Event::LeaderCrash => {
                    self.restart_member(self.leader);
                    self.elect();
                }
                Event::Restart => {
                    (0..MEMBERS).for_each(|member| self.restart_member(member));
                    self.cluster = Cluster::with(&self.services, second);
                    self.elect();
                }
                Event::ClockStep(ms) => self.clock_error += ms,
            }
        }
        for (_, host, is_orderly, on_new_host) in
            Vec::from_iter(self.stops.extract_if(.., |stop| stop.0 == second))
        {
            let slots = self.end_host(host, is_orderly);
            let (after, build) = (self.random.u64(1..15), u64::from(!is_orderly));
            match slots.first() {
                Some(slot) if on_new_host => self.add_host(slot.program, build, after),
                _ => self.starts.extend(
                    slots
                        .iter()
                        .map(|slot| (second + after, Slot { build, ..*slot })),
                ),
            }
        }
    }

    fn elect(&mut self) {
        (self.leader, self.judge) = ((self.leader + 1) % MEMBERS, Judge::default());
    }

    /// Restarts a member. Its listeners move to another one, and report how long they have had their version.
    fn restart_member(&mut self, member: usize) {
        self.processes
            .retain(|one| one.member != member || one.ended.is_none());
        for index in 0..self.processes.len() {
            let (one, now) = (&self.processes[index], self.now());
            if one.member == member {
                let listener = ConfigListener {
                    age_ms: (self.second - one.started) * 1_000,
                    ..self.describe(one.slot, one.id, one.status)
                };
                let age_ms = if listener.process.is_empty() {
                    0
                } else {
                    (self.second - one.got_at) * 1_000
                };
                let one = &mut self.processes[index];
                (one.member, one.record) = (
                    self.random.usize(..MEMBERS),
                    Record::new(listener, None, now),
                );
                one.record.set_sent(Some(one.version), now);
                one.record.set_verdict(Ok(()), age_ms, now);
            }
        }
        self.stopwatches[member] = Stopwatches::default();
        self.time_step();
    }

    fn time_step(&mut self) {
        let now = self.now();
        for (stopwatches, rollout) in self
            .stopwatches
            .iter_mut()
            .zip(self.release.rollout.iter().cycle())
        {
            stopwatches.read(&document(), rollout, now);
        }
    }

    fn end_host(&mut self, host: usize, is_orderly: bool) -> Vec<Slot> {
        let own = (0..self.processes.len()).filter(|index| {
            self.processes[*index].slot.host == host && self.processes[*index].ended.is_none()
        });
        Vec::from_iter(own)
            .into_iter()
            .map(|index| {
                let process = &mut self.processes[index];
                if is_orderly && !self.scenario.programs[process.slot.program].has_older_sdk {
                    process.record.note_signal();
                }
                self.end(index, is_orderly)
            })
            .collect()
    }

    fn end(&mut self, index: usize, is_orderly: bool) -> Slot {
        let now = self.now() + self.random.u64(..1_000);
        let one = &mut self.processes[index];
        match is_orderly {
            true => one.record.expect_end(),
            false => self.unreachable.push((self.second + TTL, one.slot)),
        }
        one.record.end(now);
        one.ended = Some(self.second);
        one.slot
    }

    fn start(&mut self, slot: Slot) {
        self.ids += 1;
        let hash = |value: (u64, u64)| {
            let mut hasher = DefaultHasher::new();
            (self.scenario.seed, value).hash(&mut hasher);
            hasher.finish()
        };
        self.unreachable
            .retain(|(_, other)| other.host != slot.host);
        let recycling = self.scenario.programs[slot.program].life.recycling;
        self.processes.push(Process {
            recycled_at: recycling.map(|life| self.second + self.life.u64(life / 2..life * 3 / 2)),
            slot,
            id: self.ids,
            bucket: (hash((0, slot.host as u64)) & !WITHIN_ADDRESS)
                | (hash((1, self.ids)) % WITHIN_ADDRESS),
            member: self.random.usize(..MEMBERS),
            record: Record::new(
                self.describe(slot, self.ids, InstanceStatus::Starting),
                None,
                self.now(),
            ),
            started: self.second,
            ready_at: self.second + self.random.u64(1..10),
            version: 0,
            got_at: self.second,
            doom: None,
            down_until: 0,
            status: InstanceStatus::Starting,
            made: TrafficCounts::default(),
            served: TrafficCounts::default(),
            ended: None,
        });
    }

    fn run_processes(&mut self) {
        let (scenario, second, now) = (self.scenario, self.second, self.now());
        for (_, slot) in Vec::from_iter(self.starts.extract_if(.., |start| start.0 <= second)) {
            self.start(slot);
        }
        self.processes
            .retain(|one| one.record.is_evidence(now) || one.version == 0);
        let is_all_down = scenario
            .outage
            .as_ref()
            .is_some_and(|(time, _, is_down)| *is_down && time.contains(&second));
        for index in 0..self.processes.len() {
            let (one, random) = (&mut self.processes[index], &mut self.random);
            if one.ended.is_some() {
                continue;
            }
            let version = if one.bucket < self.release.cut {
                NEW
            } else {
                1
            };
            if std::mem::replace(&mut one.version, version) != version {
                one.record.set_sent(Some(version), now);
                one.record.set_verdict(Ok(()), 0, now);
                one.got_at = second;
                let is_victim = version == NEW && scenario.programs[one.slot.program].is_victim;
                one.doom = is_victim.then(|| second + random.u64(scenario.delay.clone()));
            }
            let is_doomed = one.doom.is_some_and(|at| at <= second);
            let is_killed = is_doomed && scenario.truth == Truth::Crash;
            if is_killed || random.f64() * 3_600.0 < scenario.crashes_per_hour {
                let after = random.u64(1..20);
                self.killed.extend(is_killed.then_some(one.slot.program));
                let slot = self.end(index, is_killed && scenario.exits_cleanly);
                self.starts.extend(
                    (!is_killed || scenario.is_supervised).then_some((second + after, slot)),
                );
                continue;
            }
            if one.recycled_at == Some(second) {
                let slot = self.end(index, true);
                self.starts.push((second + 1, slot));
                continue;
            }
            if random.f64() * 3_600.0 < scenario.downtimes_per_hour {
                one.down_until = second + random.u64(2..60);
            }
            let is_down = is_all_down
                || second < one.down_until
                || (is_doomed && scenario.truth == Truth::Down);
            // As a health check does: an instance that has never been up stays starting.
            let status = match (one.status, is_down) {
                (InstanceStatus::Starting, _) if is_down || second < one.ready_at => {
                    InstanceStatus::Starting
                }
                (_, true) => InstanceStatus::Down,
                (_, false) => InstanceStatus::Up,
            };
            if std::mem::replace(&mut one.status, status) != status {
                let (slot, id, delay) = (one.slot, one.id, random.u64(..1_000));
                let listener = self.describe(slot, id, status);
                self.processes[index]
                    .record
                    .describe(listener, false, now + delay);
            }
        }
    }

    /// One second of calls, and the reports that are due.
    fn call(&mut self) {
        let (scenario, second, now) = (self.scenario, self.second, self.now());
        let outage = scenario
            .outage
            .as_ref()
            .filter(|(time, ..)| time.contains(&second))
            .map_or(0.0, |it| it.1);
        self.unreachable.retain(|(until, _)| *until > second);
        for (index, program) in scenario.programs.iter().enumerate() {
            let is_own = |one: &&mut Process| one.slot.program == index;
            let is_up = |one: &Process| one.ended.is_none() && one.status == InstanceStatus::Up;
            let up = self
                .processes
                .iter_mut()
                .filter(is_own)
                .filter(|one| is_up(one))
                .count();
            let first_host = 1 + scenario.programs[..index]
                .iter()
                .map(|one| one.hosts)
                .sum::<usize>();
            let (random, mut instances) = (&mut self.random, Vec::new());
            let is_due = (second + index as u64).is_multiple_of(INTERVAL);
            let report = |host: usize, counts: TrafficCounts| {
                (counts.calls() > 0).then(|| InstanceTraffic {
                    id: format!("h{host}:80"),
                    counts: Some(counts),
                    untrusted: false,
                })
            };
            let (by_callers, by_middleware) = scenario.reporters;
            let has_breakers =
                by_callers && scenario.fault.outcome() != quorate_balance::Outcome::Ok;
            for one in self.processes.iter_mut().filter(is_own) {
                let is_victim = one.doom.is_some();
                let is_sick = program.has_sick_host && one.slot.host == first_host;
                let life = &program.life;
                let (factor, mut latency_ms) =
                    life.of_host((scenario.seed << 16) + one.slot.host as u64);
                let trouble = life.old_trouble.as_ref();
                let (troubled, slowed) = trouble
                    .filter(|(time, ..)| one.slot.host == first_host && time.contains(&second))
                    .map_or((0.0, 1.0), |(_, failures, factor)| (*failures, *factor));
                latency_ms *= slowed
                    * if life.slowdown.contains(&second) {
                        4.0
                    } else {
                        1.0
                    };
                let failure_rate = factor * program.failure_rate;
                let usual =
                    failure_rate
                        .max(outage)
                        .max(troubled)
                        .max(if is_sick { 0.33 } else { 0.0 });
                let (mut served, mut made, mut delay) = (usual, usual, 1);
                match scenario.truth {
                    Truth::Faulty if is_victim => served = usual.max(5.0 * failure_rate),
                    Truth::Slow if is_victim => delay = 5,
                    Truth::Dead if is_victim && program.served_per_second > 0.0 => served = 1.0,
                    Truth::Dead if is_victim => made = 1.0,
                    _ => {}
                }
                let mut draw = |per_second: f64, rate: f64, counts: &mut TrafficCounts| {
                    let mut left = (per_second + random.f64()) as u64;
                    let added = if rate > usual {
                        (rate - usual) / (1.0 - usual)
                    } else {
                        0.0
                    };
                    for (reply, rate) in [
                        (Reply::ERROR, usual),
                        (scenario.fault, added),
                        (Reply::NOT_FOUND, scenario.misses),
                    ] {
                        let calls = failures(random, left, rate);
                        reply.count(calls, counts);
                        left -= calls;
                    }
                    Reply::GOOD.count(left, counts);
                };
                if is_up(one) && program.served_per_second > 0.0 {
                    let share = program.served_per_second / up as f64;
                    let earlier = one.served.ok + one.served.fail;
                    draw(
                        if has_breakers && served == 1.0 && outage < 1.0 {
                            share.min(PROBES_PER_SECOND)
                        } else {
                            share
                        },
                        served,
                        &mut one.served,
                    );
                    let timed = one.served.ok + one.served.fail - earlier;
                    let slow = failures(&mut self.life, timed, life.slow_calls);
                    one.served.latency_sum_us +=
                        delay * (timed * (latency_ms * 1e3) as u64 + slow * 1_000_000);
                }
                if is_due {
                    instances.extend(report(one.slot.host, std::mem::take(&mut one.served)));
                }
                if one.ended.is_none() && program.made_per_second > 0.0 && !program.has_older_sdk {
                    draw(program.made_per_second, made, &mut one.made);
                    if (second + one.id).is_multiple_of(INTERVAL) {
                        let totals = ConfigCalls {
                            calls: one.made.ok + one.made.fail,
                            failures: one.made.fail,
                            counts: Some(one.made.clone()),
                            ago_ms: 0,
                        };
                        one.record.count_calls(&totals, now);
                    }
                }
            }
            if is_due && program.served_per_second > 0.0 {
                let mut served = if by_middleware {
                    instances.clone()
                } else {
                    Vec::new()
                };
                for counts in served.iter_mut().flat_map(|one| &mut one.counts) {
                    (counts.cancelled, counts.overdue) = (0, 0);
                }
                let lost = (program.served_per_second * INTERVAL as f64 / (up + 1) as f64).min(15.0)
                    as u64;
                for (_, slot) in self
                    .unreachable
                    .iter()
                    .filter(|(_, slot)| slot.program == index)
                {
                    instances.extend(report(
                        slot.host,
                        TrafficCounts {
                            fail: lost,
                            latency_sum_us: lost * 2_000,
                            ..TrafficCounts::default()
                        },
                    ));
                }
                let service = Some(traffic_name(&self.services[index]));
                self.cluster.report(
                    index,
                    Some(&document()),
                    ServiceTraffic {
                        service,
                        served,
                        instances: if by_callers { instances } else { Vec::new() },
                        ..ServiceTraffic::default()
                    },
                );
            }
        }
    }

    fn census(&self) -> ConfigCensus {
        let part = |member| {
            let own = self
                .processes
                .iter()
                .filter(|one| one.member == member && one.version > 0);
            let states = own.map(|one| ConfigListenerState {
                document: Some((&self.services[one.slot.program]).into()),
                version: one.version,
                bucket: one.bucket,
                ..one.record.state(true, self.now())
            });
            let (departures, listeners) = states.partition(|one| one.is_gone);
            ConfigCensus {
                listeners,
                departures,
                unreachable: Vec::new(),
            }
        };
        releases::merge_censuses((0..MEMBERS).map(part))
    }

    fn begin(&mut self) {
        self.step_began = self.second;
        let plan = ConfigPlan {
            min_calls: self.scenario.min_calls,
            ..ConfigPlan::default()
        };
        let rollout = releases::start(&document(), NEW, (&plan, None), &Signature::default());
        let listeners = self.census().listeners;
        releases::begin_release(&mut self.release, rollout.unwrap(), false, &listeners);
        self.time_step();
    }

    fn look(&mut self) {
        let (now, rollout) = (self.now(), self.release.rollout.as_ref().unwrap());
        let mut observation = Observation {
            elapsed: self.stopwatches[self.leader].read(&document(), rollout, now),
            census: self.census(),
            interval_ms: INTERVAL * 1_000,
            now_ms: now.saturating_add_signed(self.clock_error),
            ..Observation::default()
        };
        let (services, period) = observation.services(&self.release);
        for service in services {
            let statistics = self
                .cluster
                .by_instance(&service, period, observation.now_ms);
            observation.calls.insert(service, statistics);
        }
        if let (Outcome::Changed(next), direction) = self.judge.look(&self.release, &observation) {
            let cut = self.release.cut;
            if next.step != rollout.step {
                (self.step_began, self.killed) = (self.second, Vec::new());
            }
            releases::transition(
                &mut self.release,
                (next, direction),
                &observation.census.listeners,
            );
            self.has_spread |= self.processes.iter().any(|one| {
                one.ended.is_none()
                    && one.started < self.step_began
                    && self.killed.contains(&one.slot.program)
                    && (cut..self.release.cut).contains(&one.bucket)
            });
            self.time_step();
        }
    }
}
