//! Runs a scenario event by event, and records what its callers see.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use quorate_balance::{
    Algorithm, Balancer, BalancerConfig, EndpointSpec, Moment, Outcome, PickContext, PickHandle,
};
use quorate_policy::router::CallRules;

use crate::scenario::{Capacity, Request, Scenario, State};

/// The time of a refused connection or a rejection.
const ROUND_TRIP: f64 = 0.001;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Chooser {
    /// A real balancer with default settings in each process.
    Real,
    /// The same with the algorithm `weighted_round_robin`.
    RoundRobin,
    /// Knows every fault and queue.
    Omniscient,
    /// A model of a load signal: the better of two by all callers' calls in flight, as published at this interval.
    Signal(f64),
}

#[derive(Debug, Default)]
pub(crate) struct Call {
    pub(crate) process: usize,
    pub(crate) start: f64,
    pub(crate) end: f64,
    /// The instance of each attempt.
    pub(crate) tried: Vec<usize>,
    pub(crate) has_failed: bool,
    pub(crate) request: Request,
    deadline: f64,
}

struct Attempt {
    call: usize,
    handle: Option<PickHandle>,
    outcome: Outcome,
    start: f64,
}

struct World<'a> {
    scenario: &'a Scenario,
    chooser: Chooser,
    rng: Rng,
    now: f64,
    /// Each process's balancer, and the second of its last tick.
    balancers: Vec<(Balancer<usize>, f64)>,
    /// The end times of the calls that each instance has accepted, in their order.
    accepted: Vec<Vec<f64>>,
    /// The number of calls that each instance has served.
    served: Vec<f64>,
    /// The time of the last load signal, and its counts.
    signal: (f64, Vec<usize>),
    /// The attempts in flight, by their end and their call.
    attempts: BTreeMap<(Moment, usize), Attempt>,
    calls: Vec<Call>,
}

/// Calls go round in the order of the ids. Faults have the first instances, which must not be neighbours in it.
fn id(instance: usize) -> String {
    format!("{:04x}", (instance as u16).reverse_bits())
}

fn moment(seconds: f64) -> Moment {
    Moment::from_nanos((seconds * 1e9) as u64)
}

/// All calls, in the order of their start.
pub(crate) fn run(scenario: &Scenario, chooser: Chooser) -> Vec<Call> {
    replay(
        scenario,
        chooser,
        &scenario.requests(&mut scenario.rng.clone().fork()),
    )
}

/// The same for planned requests, which are in the order of their start.
pub(crate) fn replay(scenario: &Scenario, chooser: Chooser, requests: &[Request]) -> Vec<Call> {
    let mut rng = scenario.rng.clone();
    let balancer = |_| {
        let balancer = Balancer::new(BalancerConfig {
            seed: rng.u64(..),
            algorithm: match chooser {
                Chooser::RoundRobin => Algorithm::WeightedRoundRobin,
                _ => Algorithm::default(),
            },
            ..BalancerConfig::default()
        });
        (balancer, 0.0)
    };
    let mut world = World {
        balancers: (0..scenario.processes).map(balancer).collect(),
        rng,
        now: 0.0,
        accepted: vec![Vec::new(); scenario.weights.len()],
        served: vec![0.0; scenario.weights.len()],
        signal: (f64::MIN, Vec::new()),
        attempts: BTreeMap::new(),
        calls: Vec::new(),
        scenario,
        chooser,
    };
    let changes = scenario
        .hosts
        .iter()
        .flat_map(|host| [host.life.start, host.life.end]);
    let mut changes = Vec::from_iter(changes.filter(|time| *time > 0.0).chain([0.0]));
    changes.sort_by(|a, b| b.total_cmp(a));
    for &request in requests {
        while let Some(time) = changes.pop_if(|time| *time <= request.start) {
            world.advance(time);
            world.push_instances();
        }
        world.advance(request.start);
        let patience = match request.is_impatient {
            true => scenario.mean_time * world.rng.f64(),
            false => scenario.timeout,
        };
        world.calls.push(Call {
            process: request.process,
            deadline: request.start + patience,
            start: request.start,
            request,
            ..Call::default()
        });
        world.attempt(world.calls.len() - 1);
    }
    world.advance(f64::MAX);
    world.calls
}

impl World<'_> {
    /// Gives every process the instances that are registered now.
    fn push_instances(&self) {
        let specs = self
            .scenario
            .weights
            .iter()
            .enumerate()
            .filter_map(|(index, &weight)| {
                let life = self.scenario.host(index).life;
                let age = if life.start > 0.0 {
                    self.now - life.start
                } else {
                    1e6
                };
                let spec = EndpointSpec::new(id(index), "", weight, index);
                life.contains(&self.now)
                    .then(|| spec.age(Duration::from_secs_f64(age)))
            });
        let specs = Vec::from_iter(specs);
        for (balancer, _) in &self.balancers {
            balancer.update(specs.clone(), moment(self.now));
        }
    }

    /// Ends and retries the attempts up to this time.
    fn advance(&mut self, until: f64) {
        while let Some(next) = self
            .attempts
            .first_entry()
            .filter(|next| next.key().0 <= moment(until))
        {
            let attempt = next.remove();
            let call = &mut self.calls[attempt.call];
            self.now = call.end;
            if let Some(handle) = attempt.handle {
                let latency = Duration::from_secs_f64(call.end - attempt.start);
                self.balancers[call.process].0.report(
                    handle,
                    attempt.outcome,
                    latency,
                    moment(call.end),
                );
            }
            call.has_failed = attempt.outcome != Outcome::Ok && !call.request.is_impatient;
            let made = call.tried.len() as u32;
            if call.end < call.deadline
                && CallRules::default().should_retry(attempt.outcome, made, Duration::ZERO, true)
            {
                self.attempt(attempt.call);
            }
        }
        self.now = until;
    }

    fn attempt(&mut self, number: usize) {
        let choice = match self.chooser {
            Chooser::Real | Chooser::RoundRobin => self.pick(number),
            Chooser::Omniscient => self.best(number).map(|best| (best, None)),
            Chooser::Signal(interval) => Some((self.by_signal(interval), None)),
        };
        let Some((instance, handle)) = choice else {
            return;
        };
        let (mut outcome, end) = self.serve(instance, self.calls[number].request);
        let call = &mut self.calls[number];
        call.tried.push(instance);
        call.end = end.min(call.deadline);
        if end > call.deadline {
            let cancels = call.request.is_impatient || self.scenario.cancels;
            outcome = if cancels {
                Outcome::Cancelled
            } else {
                Outcome::Timeout
            };
        }
        let attempt = Attempt {
            call: number,
            start: self.now,
            handle,
            outcome,
        };
        self.attempts.insert((moment(call.end), number), attempt);
    }

    /// A retry needs an untried instance and the budget, as in the adapters.
    fn pick(&mut self, number: usize) -> Option<(usize, Option<PickHandle>)> {
        let (call, now) = (&self.calls[number], moment(self.now));
        let (balancer, ticked) = &mut self.balancers[call.process];
        if std::mem::replace(ticked, self.now.floor()) < *ticked && balancer.needs_tick() {
            balancer.tick(moment(*ticked));
        }
        let ids = Vec::from_iter(call.tried.iter().copied().map(id));
        let exclude = &Vec::from_iter(ids.iter().map(String::as_str));
        let picked = balancer
            .pick(
                &PickContext {
                    exclude,
                    ..PickContext::at(now)
                },
                &mut self.rng,
            )
            .unwrap();
        let instance = picked.endpoint.payload;
        if !ids.is_empty() && (call.tried.contains(&instance) || !balancer.may_retry(now)) {
            balancer.report(picked.handle, Outcome::Cancelled, Duration::ZERO, now);
            return None;
        }
        Some((instance, Some(picked.handle)))
    }

    fn best(&self, number: usize) -> Option<usize> {
        (0..self.accepted.len())
            .filter(|one| {
                self.state(*one) == State::Healthy && !self.calls[number].tried.contains(one)
            })
            .min_by_key(|one| self.in_flight(*one))
    }

    fn by_signal(&mut self, interval: f64) -> usize {
        let all = 0..self.accepted.len();
        if self.now >= self.signal.0 + interval {
            self.signal = (
                self.now,
                all.clone().map(|one| self.in_flight(one)).collect(),
            );
        }
        let [first, second] = [(); 2].map(|()| self.rng.usize(all.clone()));
        std::cmp::min_by_key(first, second, |one| self.signal.1[*one])
    }

    fn in_flight(&self, instance: usize) -> usize {
        self.accepted[instance]
            .iter()
            .filter(|end| **end > self.now)
            .count()
    }

    fn state(&self, instance: usize) -> State {
        if self.scenario.fault.contains(&self.now) {
            self.scenario.states[instance]
        } else {
            State::Healthy
        }
    }

    /// The instance's response to a request that arrives now, and its time.
    fn serve(&mut self, instance: usize, request: Request) -> (Outcome, f64) {
        let (scenario, now) = (self.scenario, self.now);
        let rejection = |status| (Outcome::of_http(status, None), now + ROUND_TRIP);
        let draw = || scenario.mean_time * scenario.work.draw(&mut self.rng);
        let (mut time, host) = (request.time.unwrap_or_else(draw), scenario.host(instance));
        if request.is_poll {
            return (Outcome::Ok, now + time);
        }
        time *= host.slowness;
        // Without chance, so that every chooser meets the same misses.
        let misses =
            |calls: f64| (host.cold_calls * (1.0 - (-calls / host.cold_calls).exp())).floor();
        if misses(self.served[instance] + 1.0) > misses(self.served[instance]) {
            time = scenario.mean_time * host.miss_cost;
        }
        self.served[instance] += 1.0;
        match self.state(instance) {
            State::Dead => return (Outcome::ConnectFail, now + ROUND_TRIP),
            State::Hung => return (Outcome::Ok, f64::MAX),
            State::Failing(part) if self.rng.f64() < part => return rejection(503),
            State::Shedding(part) if self.rng.f64() < part => return rejection(429),
            State::Slow(delay) => time += delay,
            _ => {}
        }
        let outcome = if self.rng.f64() < scenario.noise {
            Outcome::Fail
        } else {
            Outcome::Ok
        };
        let accepted = &mut self.accepted[instance];
        accepted.retain(|end| *end > now);
        let start = match scenario.capacity {
            Capacity::Ample => return (outcome, now + time),
            Capacity::Queueing { workers } => {
                let ahead = accepted.len().checked_sub(workers);
                ahead.map_or(now, |ahead| accepted[ahead])
            }
            Capacity::Rejecting { beyond, status } if accepted.len() >= beyond => {
                return rejection(status);
            }
            Capacity::Rejecting { .. } => now,
        };
        accepted.insert(
            accepted.partition_point(|end| *end < start + time),
            start + time,
        );
        (outcome, start + time)
    }
}
