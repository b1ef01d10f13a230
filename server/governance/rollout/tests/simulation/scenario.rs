//! A random service, its callers, and the faults that it meets during one rollout. Times are seconds from the start.

use std::ops::Range;

use fastrand::Rng;
use serde_json::{Value, json};

use crate::reply::Reply;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Truth {
    /// The canary fails as often as stable, and none of its instances crashes.
    Good,
    /// The canary fails five times as often.
    Faulty,
    /// The canary fails every call.
    Dead,
}

/// A caller's way of reporting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Sdk,
    /// Takes every refusal for overload.
    OlderSdk,
    /// Reports no latencies and no fallbacks.
    Envoy,
    /// Reports like Envoy, and providers do not know its name.
    Grpc,
    /// Reports like gRPC, and counts every rejection as a failure.
    GrpcJs,
}

#[derive(Debug)]
pub(crate) struct Caller {
    pub(crate) kind: Kind,
    pub(crate) processes: usize,
    /// The fraction of its calls that stable fails.
    pub(crate) failure_rate: f64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Event {
    /// The instance fails every call until the registry removes it.
    Crash(usize),
    /// The instance deregisters.
    Stop(usize),
    /// The instance registers again, as after an autoscaler or a deployment has stopped it.
    Start(usize),
    LeaderChange,
    /// Every server restarts.
    Restart,
    /// The wall clock of one member steps by so many milliseconds.
    ClockStep(usize, i64),
}

#[derive(Debug)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    pub(crate) truth: Truth,
    /// The reply to the calls that a bad version fails.
    pub(crate) fault: Reply,
    /// The share of calls that get 404 from any version.
    pub(crate) misses: f64,
    pub(crate) calls_per_second: u64,
    /// The first instances are the canary's.
    pub(crate) canaries: usize,
    pub(crate) instances: usize,
    /// The factor of each instance's usual failures and slow calls.
    pub(crate) hosts: Vec<f64>,
    pub(crate) callers: Vec<Caller>,
    /// The fraction of the calls that one user makes.
    pub(crate) heavy_user: f64,
    /// Times at which both sides fail this fraction of their calls.
    pub(crate) outages: Vec<(Range<u64>, f64)>,
    pub(crate) events: Vec<(u64, Event)>,
    pub(crate) document: Value,
}

/// Why no judge could pass a good canary by its plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Obstacle {
    /// Every instance of stable has crashed.
    NoStable,
    /// The first step's share of all calls does not bring `min_calls` in an hour.
    ThinTraffic,
    /// The plan has `slow`, and no caller can report a latency.
    NoLatencies,
    /// gRPC in Node.js reports a limit's rejections as errors, and the other callers make too few calls.
    RejectionsAsErrors,
}

impl Scenario {
    /// From the ground truth. The `reason` of the pause only has to agree.
    pub(crate) fn obstacle(&self, reason: &str) -> Option<Obstacle> {
        let has_crashed = |index| {
            self.events
                .iter()
                .any(|event| matches!(event.1, Event::Crash(one) if one == index))
        };
        let has = |kinds: &[Kind]| self.callers.iter().any(|one| kinds.contains(&one.kind));
        let obstacles = [
            (
                Obstacle::NoStable,
                (self.canaries..self.instances).all(has_crashed),
            ),
            (
                Obstacle::ThinTraffic,
                self.calls_per_second * 3_600 / 20 < 2_000,
            ),
            (
                Obstacle::NoLatencies,
                self.document["rollout"]["slow"].is_string() && !has(&[Kind::Sdk, Kind::OlderSdk]),
            ),
            (
                Obstacle::RejectionsAsErrors,
                has(&[Kind::GrpcJs]) && reason.contains("providers have rejected"),
            ),
        ];
        obstacles
            .into_iter()
            .find(|(_, is_there)| *is_there)
            .map(|(one, _)| one)
    }

    /// The same with hosts that differ by up to half, and with instances that stop and return. A canary has no calls before
    /// its rollout, so no judge could tell a host that is much worse from its version.
    pub(crate) fn with_ordinary_life(mut self) -> Self {
        let random = &mut Rng::with_seed(self.seed.rotate_left(32) ^ 0x11fe);
        let spread: f64 = random.choice([1.0, 1.25, 1.5]).unwrap();
        self.hosts.fill_with(|| spread.powf(random.f64() - 0.5));
        // Each side's first instance stays.
        for index in (1..self.instances).filter(|index| *index != self.canaries) {
            if random.u8(..4) == 0 {
                let at = random.u64(..600);
                let back = at + random.u64(2..300);
                self.events
                    .extend([(at, Event::Stop(index)), (back, Event::Start(index))]);
            }
        }
        self
    }

    pub(crate) fn new(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let truth = [
            Truth::Good,
            Truth::Faulty,
            Truth::Good,
            Truth::Faulty,
            Truth::Dead,
        ][seed as usize % 5];
        let calls_per_second = match random.u8(..20) {
            0 => 2,
            _ => (20.0 * 20f64.powf(random.f64())) as u64,
        };
        // About the time that a good canary needs.
        let duration = 52_000 / calls_per_second.max(15) + 180;
        let canaries = random.usize(1..=3);
        let instances = canaries + random.usize(2..=6);
        let callers = (0..random.usize(1..=3)).map(|_| Caller {
            kind: random
                .choice([
                    Kind::Sdk,
                    Kind::Sdk,
                    Kind::OlderSdk,
                    Kind::Envoy,
                    Kind::Grpc,
                    Kind::GrpcJs,
                ])
                .unwrap(),
            processes: random.usize(1..=3),
            failure_rate: random.choice([0.005, 0.005, 0.01, 0.02]).unwrap(),
        });
        let callers: Vec<Caller> = callers.collect();
        let outages = (0..random.choice([0, 0, 1, 3]).unwrap()).map(|_| {
            let start = random.u64(..duration);
            (
                start..start + random.u64(3..200),
                random.choice([0.3, 0.6, 1.0, 1.0]).unwrap(),
            )
        });
        let outages = outages.collect();
        let mut events = Vec::new();
        for _ in 0..random.usize(..5) {
            let (at, canary) = (random.u64(..duration), random.usize(..canaries));
            match random.u8(..20) {
                0 => events.extend((canaries..instances).map(|one| (at, Event::Crash(one)))),
                1..5 => events.push((at, Event::Crash(random.usize(canaries + 1..instances)))),
                5..8 if truth != Truth::Good => events.push((at, Event::Crash(canary))),
                5..8 if canary > 0 => events.push((at, Event::Stop(canary))),
                8..12 => events.push((at, Event::LeaderChange)),
                12 => events.push((at, Event::Restart)),
                _ => events.push((
                    at,
                    Event::ClockStep(random.usize(..2), random.i64(-7_200_000..7_200_000)),
                )),
            }
        }
        let heavy_user = random.choice([0.0, 0.3]).unwrap();
        let document = document(random, calls_per_second);
        let fault = match Reply::bad(random) {
            // No report tells a few of these from the rejections by the policy's own limits.
            Reply::Http(429) | Reply::Later(429) | Reply::Grpc(8)
                if truth == Truth::Faulty && document["limits"] != json!([]) =>
            {
                Reply::Later(503)
            }
            fault => fault,
        };
        // gRPC's xDS clients cannot tell a miss from an error.
        let has_grpc = callers
            .iter()
            .any(|one| matches!(one.kind, Kind::Grpc | Kind::GrpcJs));
        Self {
            misses: if has_grpc {
                0.0
            } else {
                fault.usual_misses(truth == Truth::Faulty, random)
            },
            fault,
            heavy_user,
            document,
            seed,
            truth,
            calls_per_second,
            canaries,
            instances,
            hosts: vec![1.0; instances],
            callers,
            outages,
            events,
        }
    }
}

fn document(random: &mut Rng, calls_per_second: u64) -> Value {
    let algorithm = random
        .choice(["p2c", "weighted_random", "weighted_round_robin"])
        .unwrap();
    let mut document = json!({
        "service": "default/shop",
        "balance": {"algorithm": algorithm},
        "subsets": {"stable": "version=1", "canary": "version=2"},
        "call": {"attempts": random.u8(1..=3)},
        "routes": [{"name": "main", "to": [{"subset": "canary", "weight": 0}, {"subset": "stable", "weight": 100}]}],
        "rollout": {"route": "main", "subset": "canary", "hold": "1m", "max_wait": "1h"},
    });
    if random.bool() {
        document["routes"][0]["sticky"] = json!("user");
    }
    if random.u8(..4) == 0 {
        document["rollout"]["slow"] = json!("300ms");
    }
    let mut limits = Vec::new();
    if random.bool() {
        limits.push(json!({"name": "fair", "rate": "1/s", "per": "labels.user"}));
    }
    if random.u8(..3) == 0 {
        let rate = calls_per_second * random.choice([80, 125]).unwrap() / 100;
        limits.push(json!({"name": "total", "rate": format!("{rate}/s"), "scope": "fleet"}));
    }
    document["limits"] = limits.into();
    document
}
