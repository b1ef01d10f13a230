//! A service, its callers and its faults, drawn from a seed. Times are in seconds.

use fastrand::Rng;

/// The state of an instance during a scenario's fault.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum State {
    Healthy,
    /// Refuses connections.
    Dead,
    Hung,
    /// Takes this much longer for each call.
    Slow(f64),
    /// Fails this part of its calls at once.
    Failing(f64),
    /// Rejects this part of its calls as overloaded.
    Shedding(f64),
}

/// The distribution of service times.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Work {
    Even,
    Exponential,
    /// A tenth of the calls takes 30 times as long as the others.
    Mixed,
}

impl Work {
    /// A service time, with a mean of 1.
    pub(crate) fn draw(self, rng: &mut Rng) -> f64 {
        match self {
            Self::Even => 0.8 + 0.4 * rng.f64(),
            Self::Exponential => -(1.0 - rng.f64()).ln(),
            Self::Mixed => (if rng.u8(..10) == 0 { 30.0 } else { 1.0 }) / 3.9,
        }
    }
}

/// The number of calls that an instance serves at once, and what happens to further ones.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Capacity {
    Ample,
    /// Further calls wait for one of so many workers.
    Queueing {
        workers: usize,
    },
    Rejecting {
        beyond: usize,
        status: u16,
    },
}

/// A healthy instance's differences from the others.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    /// The factor of its service times.
    pub(crate) slowness: f64,
    /// When it is registered. One that begins at 0 has been up for long.
    pub(crate) life: std::ops::Range<f64>,
    /// Its first call misses a cache and takes `miss_cost` times as long. Misses fall by the factor e in so many calls.
    pub(crate) cold_calls: f64,
    pub(crate) miss_cost: f64,
}

impl Default for Host {
    fn default() -> Self {
        Self {
            slowness: 1.0,
            life: 0.0..f64::MAX,
            cold_calls: 0.0,
            miss_cost: 1.0,
        }
    }
}

/// A call that a scenario has planned.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Request {
    pub(crate) process: usize,
    pub(crate) start: f64,
    /// Its service time. Without one, each attempt draws it.
    pub(crate) time: Option<f64>,
    /// Whether it only waits for an event, and so takes no worker.
    pub(crate) is_poll: bool,
    pub(crate) is_impatient: bool,
    /// Calls that are sent together have one number.
    pub(crate) batch: Option<usize>,
}

#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) rng: Rng,
    pub(crate) weights: Vec<u16>,
    pub(crate) states: Vec<State>,
    /// Empty if all are equal.
    pub(crate) hosts: Vec<Host>,
    pub(crate) capacity: Capacity,
    pub(crate) work: Work,
    pub(crate) mean_time: f64,
    pub(crate) processes: usize,
    /// Calls per second, of all processes together.
    pub(crate) rate: f64,
    pub(crate) timeout: f64,
    /// Whether callers time out by cancelling.
    pub(crate) cancels: bool,
    /// The part of the calls whose user leaves within the mean service time.
    pub(crate) impatient: f64,
    /// The part of the attempts that fail at any instance.
    pub(crate) noise: f64,
    pub(crate) fault: std::ops::Range<f64>,
    pub(crate) end: f64,
}

/// A number whose logarithm is uniform.
pub(crate) fn spread(rng: &mut Rng, least: f64, most: f64) -> f64 {
    least * (most / least).powf(rng.f64())
}

impl Scenario {
    /// A healthy service. Half of all have at most five instances, and half get at least ten calls a second.
    pub(crate) fn new(seed: u64, max_instances: usize) -> Self {
        let mut rng = Rng::with_seed(seed).fork();
        let most = if rng.bool() { 5 } else { max_instances };
        let instances = spread(&mut rng, 2.0, most as f64 + 1.0) as usize;
        let processes = (spread(&mut rng, 0.25, 257.0) as usize).clamp(1, 16_000 / instances);
        let (least, most) = rng.choice([(1.0 / 3600.0, 10.0), (10.0, 3000.0)]).unwrap();
        let rate = spread(&mut rng, least, most);
        let lightest = rng.choice([10.0, 100.0]).unwrap();
        let mean_time = spread(&mut rng, 0.002, 0.2);
        let length =
            ((400 * processes).max(10_000) as f64 / rate).max(spread(&mut rng, 30.0, 150.0));
        let start = if rng.u8(..4) == 0 { 0.0 } else { length / 4.0 };
        Self {
            weights: (0..instances)
                .map(|_| spread(&mut rng, lightest, 100.0) as u16)
                .collect(),
            states: vec![State::Healthy; instances],
            hosts: Vec::new(),
            capacity: Capacity::Ample,
            work: rng
                .choice([Work::Even, Work::Exponential, Work::Mixed])
                .unwrap(),
            timeout: spread(&mut rng, (20.0 * mean_time).max(0.25), 10.0),
            cancels: rng.bool(),
            impatient: rng.choice([0.0, 0.0, 0.1]).unwrap(),
            noise: 0.0,
            fault: start..start + length,
            end: start + length,
            mean_time,
            processes,
            rate,
            rng,
        }
    }

    /// Gives faults to some instances: up to all but one of five, or up to half of more.
    pub(crate) fn with_faults(mut self, draw: impl Fn(&mut Self) -> State) -> Self {
        let all = self.states.len();
        for index in 0..self.rng.usize(1..=if all <= 5 { all - 1 } else { all / 2 }) {
            self.states[index] = draw(&mut self);
        }
        self
    }

    /// Replaces the callers' load with 30,000 calls at this rate, and makes the instances equal.
    pub(crate) fn with_load(mut self, instances: usize, capacity: Capacity, rate: f64) -> Self {
        (self.weights, self.states) = (vec![100; instances], vec![State::Healthy; instances]);
        (self.capacity, self.rate, self.impatient) = (capacity, rate, 0.0);
        self.end = 30_000.0 / rate;
        self.fault = self.end / 10.0..self.end;
        self
    }

    pub(crate) fn host(&self, instance: usize) -> Host {
        self.hosts.get(instance).cloned().unwrap_or_default()
    }

    /// Independent calls at the scenario's rate.
    pub(crate) fn requests(&self, rng: &mut Rng) -> Vec<Request> {
        let (mut all, mut start) = (Vec::new(), 0.0);
        while start < self.end {
            all.push(Request {
                is_impatient: rng.f64() < self.impatient,
                process: rng.usize(..self.processes),
                start,
                ..Request::default()
            });
            start += Work::Exponential.draw(rng) / self.rate;
        }
        all
    }

    /// The share of the calls that an instance's weight asks for.
    pub(crate) fn share(&self, instance: usize) -> f64 {
        f64::from(self.weights[instance]) / self.weights.iter().copied().map(f64::from).sum::<f64>()
    }
}
