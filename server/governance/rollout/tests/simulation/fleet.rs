//! One rollout: callers pick and report, providers admit, and the leader judges.

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use quorate_balance::{BalancerConfig, Moment, Outcome, PickContext, Why};
use quorate_policy::router::{self, Availability, Capacity, Inputs, Origin, RoutedBalancer};
use quorate_policy::{Admitter, Call, Document, Effective, Policy, Refusal, RefusalReason};
use quorate_proto::v1::{
    AdmissionTraffic, EdgeTraffic, InstanceTraffic, Rollout, RolloutState, ServiceTraffic,
    Signature, TrafficCounts,
};
use quorate_rollout::{History, Observation, Stopwatches, Targets};
use quorate_traffic::Counts as _;
use quorate_types::{Instance, ServiceKey, latency};

use crate::cluster::{Cluster, INTERVAL, service};
use crate::reply::Reply;
use crate::scenario::{Event, Kind, Scenario, Truth};

const SUBSETS: [&str; 3] = ["canary", "stable", ""];
const LATENCIES: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(400)];
const SLOW_RATE: f64 = 0.01;
const USERS: usize = 5_000;
/// Seconds until the registry removes an instance that has crashed.
const TTL: u64 = 15;

struct Process {
    caller: usize,
    name: ServiceKey,
    /// The process's balancer, whose tags are indexes in `SUBSETS`.
    balancer: RoutedBalancer<usize>,
    /// Each subset's outcomes, and its calls with each of the `LATENCIES`.
    counts: [(TrafficCounts, [u64; 2]); 3],
    phase: u64,
}

/// A server that can lead.
struct Member {
    wall_ms: u64,
    stopwatches: Stopwatches,
}

struct Fleet<'a> {
    scenario: &'a Scenario,
    random: Rng,
    second: u64,
    authored: Effective,
    /// With the rollout's split.
    policy: Policy,
    rollout: Rollout,
    users: Vec<String>,
    processes: Vec<Process>,
    /// The registered instances. An id is an index in `admitters` and `crashed_at`.
    instances: Vec<Instance>,
    admitters: Vec<Admitter>,
    crashed_at: Vec<Option<u64>>,
    cluster: Cluster,
    /// The first one leads.
    members: [Member; 2],
    leading_since: u64,
    history: History,
}

/// The rollout when it stops running. Panics if a step takes away the last instance that can be called.
pub(crate) fn run(scenario: &Scenario) -> Rollout {
    let mut fleet = Fleet::new(scenario);
    fleet.push();
    while fleet.rollout.state() == RolloutState::Running {
        fleet.inject_faults();
        for number in 0..scenario.calls_per_second {
            fleet.call(Moment::from_millis(
                fleet.second * 1_000 + number * 1_000 / scenario.calls_per_second,
            ));
        }
        fleet.end_second();
    }
    fleet.rollout
}

fn instance(scenario: &Scenario, index: usize) -> Instance {
    let mut instance = Instance::new(format!("host:{}", index + 1));
    instance.id = index.to_string();
    instance.version = if index < scenario.canaries { "2" } else { "1" }.to_owned();
    instance
}

impl<'a> Fleet<'a> {
    fn new(scenario: &'a Scenario) -> Self {
        let mut random = Rng::with_seed(!scenario.seed);
        let document = Document::from_json(&scenario.document.to_string()).unwrap();
        let authored = Effective::new(None, Some(&document)).unwrap();
        let callers = scenario.callers.iter().enumerate();
        let processes = callers
            .flat_map(|(caller, one)| vec![caller; one.processes])
            .map(|caller| Process {
                caller,
                name: ServiceKey::new("default", &format!("caller{caller}")).unwrap(),
                balancer: RoutedBalancer::with_routes(
                    BalancerConfig {
                        seed: random.u64(..),
                        ..Default::default()
                    },
                    None,
                ),
                counts: Default::default(),
                phase: random.u64(..INTERVAL),
            });
        let processes = processes.collect();
        let admitters = Vec::from_iter((0..scenario.instances).map(|_| Admitter::default()));
        admitters
            .iter()
            .for_each(|admitter| admitter.set_policy(authored.policy()));
        let members = [(); 2].map(|()| Member {
            wall_ms: random.u64(1_799_990_000_000..1_800_010_000_000),
            stopwatches: Stopwatches::default(),
        });
        let signature = Signature {
            at_ms: members[1].wall_ms,
            ..Signature::default()
        };
        Self {
            rollout: quorate_rollout::start(&service(), authored.policy(), None, &signature)
                .unwrap(),
            policy: Policy::default(),
            users: (0..USERS)
                .map(|user| format!("{}-{user}", scenario.seed))
                .collect(),
            instances: (0..scenario.instances)
                .map(|index| instance(scenario, index))
                .collect(),
            crashed_at: vec![None; scenario.instances],
            cluster: Cluster::new(0),
            second: 0,
            leading_since: 0,
            history: History::default(),
            scenario,
            random,
            authored,
            processes,
            admitters,
            members,
        }
    }

    fn now(&self) -> Moment {
        Moment::from_millis(self.second * 1_000)
    }

    /// Gives the callers the current split and instances, and the members the current rollout.
    fn push(&mut self) {
        let split = quorate_rollout::split_of(&self.rollout, self.authored.policy()).unwrap();
        self.policy = quorate_rollout::overlay(&self.authored, &split)
            .unwrap()
            .policy()
            .clone();
        let instances = Vec::from_iter(self.instances.iter().cloned().map(Arc::new));
        let inputs = Inputs {
            service: &service(),
            instances: &instances,
            policy: Some(&self.policy),
            origin: Origin::default(),
        };
        let tag = |_: &str, subset: &str| SUBSETS.iter().position(|name| *name == subset).unwrap();
        for process in &self.processes {
            router::update(&process.balancer, inputs, tag, self.now());
        }
        for member in &mut self.members {
            member
                .stopwatches
                .read(&service(), &self.rollout, self.second * 1_000);
        }
    }

    fn inject_faults(&mut self) {
        let second = self.second;
        let mut gone = Vec::from_iter(
            (0..self.crashed_at.len())
                .filter(|i| self.crashed_at[*i].is_some_and(|at| at + TTL == second)),
        );
        for (_, event) in self.scenario.events.iter().filter(|(at, _)| *at == second) {
            match *event {
                Event::Crash(index) => _ = self.crashed_at[index].get_or_insert(second),
                Event::Stop(index) => gone.push(index),
                Event::Start(index) if self.crashed_at[index].is_some() => {}
                Event::Start(index) => {
                    self.instances.push(instance(self.scenario, index));
                    self.push();
                }
                Event::LeaderChange => {
                    self.members.swap(0, 1);
                    (self.leading_since, self.history) = (second, History::default());
                }
                Event::Restart => {
                    self.members
                        .iter_mut()
                        .for_each(|member| member.stopwatches = Stopwatches::default());
                    (self.cluster, self.leading_since, self.history) =
                        (Cluster::new(second), second, History::default());
                    self.push();
                }
                Event::ClockStep(index, ms) => {
                    self.members[index].wall_ms =
                        self.members[index].wall_ms.saturating_add_signed(ms);
                }
            }
        }
        if !gone.is_empty() {
            self.instances
                .retain(|one| !gone.contains(&one.id.parse().unwrap()));
            self.push();
        }
    }

    /// One call, with its retries.
    fn call(&mut self, now: Moment) {
        let (scenario, random) = (self.scenario, &mut self.random);
        let process = random.choice(&mut self.processes).unwrap();
        let caller = &scenario.callers[process.caller];
        let user = if random.f64() < scenario.heavy_user {
            0
        } else {
            random.usize(..USERS)
        };
        let labels = [("user", &*self.users[user])];
        // A gRPC client's calls name no caller.
        let name = if matches!(caller.kind, Kind::Grpc | Kind::GrpcJs) {
            String::new()
        } else {
            quorate_policy::qualified_name(&process.name)
        };
        let call = Call::new().labels(&labels).caller(&name);
        let outages = scenario
            .outages
            .iter()
            .filter(|(time, _)| time.contains(&self.second));
        let outage = outages.fold(0.0, |worst, (_, rate)| rate.max(worst));
        let is_sdk = matches!(caller.kind, Kind::Sdk | Kind::OlderSdk);
        let mut tried = Vec::<Arc<str>>::new();
        loop {
            let exclude = Vec::from_iter(tried.iter().map(|id| &**id));
            let context = PickContext {
                exclude: &exclude,
                ..PickContext::at(now)
            };
            let Ok(pick) = router::pick(&process.balancer, &call, &context, random) else {
                return process.counts[2].0.no_endpoints += 1;
            };
            let ((facts, subset), picked) = (pick.route.unwrap(), pick.picked);
            if !tried.is_empty()
                && (picked.why == Why::ExcludedFallback || !process.balancer.may_retry(now))
            {
                process
                    .balancer
                    .report(picked.handle, Outcome::Cancelled, Duration::ZERO, now);
                return;
            }
            let index: usize = picked.endpoint.id.parse().unwrap();
            let usual = scenario.hosts[index] * caller.failure_rate;
            let failure_rate = match scenario.truth {
                Truth::Faulty if subset == 0 => 5.0 * usual,
                Truth::Dead if subset == 0 => 1.0,
                _ => usual,
            };
            let admission = self.crashed_at[index]
                .is_none()
                .then(|| self.admitters[index].admit(&call, now));
            let is_admitted = matches!(admission, Some(Ok(_)));
            let reply = match (random.f64(), caller.kind) {
                (draw, _) if draw < usual || random.f64() < outage => Reply::ERROR,
                // gRPC reports every status as an error, and all but the current SDK end a hung call with a timeout.
                (draw, Kind::Grpc | Kind::GrpcJs) if draw < failure_rate => Reply::ERROR,
                (draw, kind) if draw < failure_rate => match scenario.fault {
                    Reply::Never if kind != Kind::Sdk => Reply::Http(504),
                    fault => fault,
                },
                (draw, _) if 1.0 - draw < scenario.misses => Reply::NOT_FOUND,
                _ => Reply::GOOD,
            };
            let outcome = match (admission, caller.kind) {
                (None, _) => Outcome::ConnectFail,
                (Some(Ok(_)), _) => reply.outcome(),
                (Some(Err(_)), Kind::GrpcJs) => Outcome::Fail,
                (
                    Some(Err(Refusal::Limited { limit, .. })),
                    Kind::Sdk | Kind::Envoy | Kind::Grpc,
                ) if &*limit == "fair" => Outcome::Cancelled,
                (Some(Err(refusal)), _) => Outcome::Overloaded {
                    retry_after: refusal.retry_after(),
                },
            };
            let speed = usize::from(random.f64() < scenario.hosts[index] * SLOW_RATE);
            process
                .balancer
                .report(picked.handle, outcome, LATENCIES[speed], now);
            let (counts, timed) = &mut process.counts[subset];
            if is_admitted {
                reply.count(1, counts);
            } else if matches!(outcome, Outcome::Overloaded { .. }) && caller.kind != Kind::Grpc {
                Reply::Later(429).count(1, counts);
            } else {
                *match outcome {
                    Outcome::Cancelled => &mut counts.refused,
                    Outcome::Overloaded { .. } => &mut counts.overloaded,
                    Outcome::ConnectFail if is_sdk => &mut counts.connect_fail,
                    _ => &mut counts.fail,
                } += 1;
            }
            if is_sdk {
                timed[speed] += u64::from(matches!(outcome, Outcome::Ok | Outcome::Fail));
                counts.fallbacks += u64::from(pick.fallback.is_some());
            }
            if !facts
                .rules()
                .should_retry(outcome, tried.len() as u32 + 1, Duration::ZERO, true)
            {
                return;
            }
            tried.push(picked.endpoint.id.clone());
        }
    }

    fn end_second(&mut self) {
        self.second += 1;
        self.members
            .iter_mut()
            .for_each(|member| member.wall_ms += 1_000);
        let now = self.now();
        for (index, admitter) in self
            .admitters
            .iter()
            .enumerate()
            .filter(|(i, _)| self.crashed_at[*i].is_none())
        {
            self.cluster.demand(index, admitter, &self.policy);
            if (self.second + 3 * index as u64).is_multiple_of(INTERVAL) {
                self.cluster.report(index, None, refusals(admitter));
            }
        }
        for (index, process) in self.processes.iter_mut().enumerate() {
            process.balancer.tick(now);
            if self.second % INTERVAL == process.phase {
                // As the xDS front end does.
                let kind = self.scenario.callers[process.caller].kind;
                let is_grpc = matches!(kind, Kind::Grpc | Kind::GrpcJs);
                let hides_refusals = is_grpc
                    && self
                        .policy
                        .limits
                        .iter()
                        .any(|limit| !limit.shows_overload());
                let mut traffic = process.take_report();
                let counts = traffic.edges.iter_mut().flat_map(|edge| &mut edge.counts);
                for counts in counts.filter(|_| is_grpc) {
                    counts.maybe_rejected = if hides_refusals { counts.fail } else { 0 };
                    counts.unnamed_rejections = counts.refused + counts.overloaded;
                }
                self.cluster
                    .report(100 + index, Some(&process.name), traffic);
            }
        }
        self.cluster.tick(&self.admitters);
        if self.second.is_multiple_of(INTERVAL) {
            self.cluster.review(&self.policy, &self.instances);
            self.judge();
        }
    }

    fn judge(&mut self) {
        let (now, ejections) = (self.now(), self.cluster.replica.ejections(&service()));
        let ejected = Vec::from_iter(ejections.iter().map(|one| one.id.clone()));
        for process in &self.processes {
            process
                .balancer
                .eject(&ejected, now.after(Duration::from_secs(INTERVAL)), now);
        }
        let leader = &mut self.members[0];
        let elapsed = leader
            .stopwatches
            .read(&service(), &self.rollout, now.as_millis());
        let policy = self.authored.policy().clone();
        let targets = Targets::of(
            ("main", "canary"),
            &policy,
            (&self.instances, true),
            &ejections,
        );
        let mut observation = Observation {
            history: History::default(),
            statistics: self.cluster.recent(elapsed.judged, leader.wall_ms),
            // The shared outages of this simulation are errors, which the judge sees without it.
            has_dropped: false,
            looking_ms: (self.second - self.leading_since) * 1_000,
            policy,
            targets,
            elapsed,
        };
        observation.remember(std::mem::take(&mut self.history));
        let outcome = quorate_rollout::look(&self.rollout, &observation, leader.wall_ms);
        self.history = observation.history;
        if let quorate_rollout::Outcome::Changed(next) = outcome {
            let callable = |fleet: &Self| {
                Capacity::of(Some(&fleet.policy), &fleet.instances, &ejected)
                    .count(Availability::Callable)
            };
            let before = callable(self);
            self.rollout = next;
            self.push();
            assert!(
                before == 0 || callable(self) > 0,
                "seed {}: {:?}",
                self.scenario.seed,
                self.rollout.events
            );
        }
    }
}

impl Process {
    fn take_report(&mut self) -> ServiceTraffic {
        let mut traffic = ServiceTraffic::default();
        for (subset, (mut counts, timed)) in
            SUBSETS.into_iter().zip(std::mem::take(&mut self.counts))
        {
            for (latency, calls) in LATENCIES.into_iter().zip(timed) {
                let first_bucket = latency::bucket(latency) as u32;
                counts.add(&TrafficCounts {
                    first_bucket,
                    latency: vec![calls],
                    ..TrafficCounts::default()
                });
            }
            if counts.calls() > 0 {
                let (route, subset) = ("main".to_owned(), subset.to_owned());
                traffic.edges.push(EdgeTraffic {
                    route,
                    subset,
                    counts: Some(counts),
                    ..EdgeTraffic::default()
                });
            }
        }
        self.balancer.take_counts(|endpoint, counts| {
            let counts = TrafficCounts {
                ok: counts.calls - counts.failures,
                fail: counts.failures,
                ..TrafficCounts::default()
            };
            traffic.instances.push(InstanceTraffic {
                untrusted: false,
                id: endpoint.id.to_string(),
                counts: Some(counts),
            });
        });
        traffic
    }
}

fn refusals(admitter: &Admitter) -> ServiceTraffic {
    let admissions = admitter.take_refusals().into_iter().map(|one| {
        let RefusalReason::Limited(limit) = one.reason else {
            unreachable!()
        };
        AdmissionTraffic {
            caller: one.caller,
            limit: limit.to_string(),
            limited: one.count,
            ..AdmissionTraffic::default()
        }
    });
    ServiceTraffic {
        admissions: admissions.collect(),
        ..ServiceTraffic::default()
    }
}
