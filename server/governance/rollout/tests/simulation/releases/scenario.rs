//! Random programs that read one document, and all that happens to them. Times are seconds.

use std::ops::Range;

use fastrand::Rng;

use super::life::Life;
use crate::reply::Reply;

/// The programs have run for so long when the release begins.
pub(crate) const RELEASE_AT: u64 = 660;
/// About how long a good release takes.
pub(crate) const DURATION: u64 = 450;

/// The version's real effect on the programs that it harms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Truth {
    Good,
    /// The programs' health checks fail.
    Down,
    /// The programs' processes end within a step.
    Crash,
    /// All the calls that they serve fail, or else all that they make.
    Dead,
    /// The calls that they serve fail five times as often.
    Faulty,
    /// The calls that they serve take five times as long.
    Slow,
}

#[derive(Debug)]
pub(crate) struct Program {
    pub(crate) hosts: usize,
    /// On each host, at one address.
    pub(crate) workers: usize,
    pub(crate) is_registered: bool,
    /// To the whole service, and from each process.
    pub(crate) served_per_second: f64,
    pub(crate) made_per_second: f64,
    pub(crate) failure_rate: f64,
    /// Whether the program's first host has always failed a third of its calls.
    pub(crate) has_sick_host: bool,
    /// Whether the program's SDK neither says when it leaves, nor reports its calls.
    pub(crate) has_older_sdk: bool,
    pub(crate) is_victim: bool,
    pub(crate) life: Life,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Event {
    ScaleOut(usize),
    ScaleIn(usize),
    /// Replaces a program's processes, some hosts at a time.
    Deployment {
        program: usize,
        hosts_at_once: usize,
        pause: u64,
        on_new_hosts: bool,
        /// Otherwise they are killed, and the new ones have another version.
        is_orderly: bool,
    },
    LeaderChange,
    /// The leader's process ends, and with it its records of listeners.
    LeaderCrash,
    /// Every server restarts.
    Restart,
    ClockStep(i64),
}

#[derive(Debug)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    pub(crate) truth: Truth,
    /// The reply to the calls that a bad version fails.
    pub(crate) fault: Reply,
    /// The share of calls that get 404 from any version.
    pub(crate) misses: f64,
    /// Whether the callers report their calls, and whether the instances' middleware does. At least one is true.
    pub(crate) reporters: (bool, bool),
    /// The time from getting the version until a process goes down or ends.
    pub(crate) delay: Range<u64>,
    /// Such an end looks orderly, as after an exception in Python.
    pub(crate) exits_cleanly: bool,
    /// A supervisor starts a process again that the version has ended.
    pub(crate) is_supervised: bool,
    pub(crate) min_calls: u64,
    pub(crate) programs: Vec<Program>,
    /// For each process, whatever its version.
    pub(crate) crashes_per_hour: f64,
    pub(crate) downtimes_per_hour: f64,
    /// Times at which all programs fail this fraction of their calls. At 1, their health checks may fail too.
    pub(crate) outage: Option<(Range<u64>, f64, bool)>,
    pub(crate) events: Vec<(u64, Event)>,
}

pub(crate) fn pick<T: Copy>(random: &mut Rng, items: &[T]) -> T {
    items[random.usize(..items.len())]
}

impl Scenario {
    /// Whether one address of each called program gets `min_calls` within half of the default `max_wait`, and no restart of all
    /// servers loses the calls to compare with.
    pub(crate) fn has_enough_traffic(&self) -> bool {
        let mut called = self
            .programs
            .iter()
            .filter(|one| one.served_per_second > 0.0);
        !self
            .events
            .iter()
            .any(|(_, event)| matches!(event, Event::Restart))
            && called.all(|one| {
                one.served_per_second * 900.0 / one.hosts as f64 >= self.min_calls as f64
            })
    }

    /// Whether each program has another host to be compared with.
    pub(crate) fn has_siblings(&self) -> bool {
        self.programs.iter().all(|program| program.hosts > 1)
    }

    pub(crate) fn new(seed: u64) -> Self {
        use Truth::{Crash, Dead, Down, Faulty, Good};
        let random = &mut Rng::with_seed(seed);
        let truth = [
            Good, Down, Good, Crash, Faulty, Good, Dead, Faulty, Good, Crash,
        ][seed as usize % 10];
        let mut left = 201_f64.powf(random.f64()) as usize;
        let count = pick(random, &[1, 1, 1, 2, 3, 6]).min(left);
        let only_victim = random.bool().then(|| random.usize(..count));
        let programs = Vec::from_iter((0..count).map(|index| {
            let later = count - index - 1;
            let size = if later == 0 {
                left
            } else {
                random.usize(1..=left - later)
            };
            left -= size;
            let is_victim = truth != Good && only_victim.is_none_or(|one| one == index);
            let workers = if size >= 4 && random.u8(..5) == 0 {
                4
            } else {
                1
            };
            let is_registered = (is_victim && matches!(truth, Down | Faulty)) || random.u8(..6) > 0;
            let mut served_per_second = match random.u8(..10) {
                _ if !is_registered => 0.0,
                0..3 if truth != Faulty => 0.0,
                3 if truth != Faulty => 0.5,
                _ => 20.0 * 20_f64.powf(random.f64()),
            };
            let has_older_sdk = random.u8(..10) == 0;
            let mut made_per_second = if random.u8(..3) == 0 {
                0.2 * 100_f64.powf(random.f64())
            } else {
                0.0
            };
            if is_victim && truth == Dead && served_per_second == 0.0 {
                match is_registered && random.bool() {
                    true => served_per_second = 20.0,
                    false => made_per_second = made_per_second.max(1.0),
                }
            }
            Program {
                hosts: size / workers,
                failure_rate: pick(random, &[0.005, 0.005, 0.01, 0.02]),
                has_sick_host: size / workers > 2 && random.u8(..10) == 0,
                has_older_sdk: has_older_sdk
                    && !(is_victim && truth == Dead && served_per_second == 0.0),
                workers,
                is_registered,
                served_per_second,
                made_per_second,
                is_victim,
                life: Life::uneventful(),
            }
        }));
        let time = |random: &mut Rng| RELEASE_AT - 120 + random.u64(..120 + DURATION);
        let mut events = Vec::new();
        if random.u8(..3) == 0 {
            for at in (0..RELEASE_AT + 8 * DURATION).step_by(random.usize(40..200)) {
                let program = random.usize(..count);
                events.push((
                    at,
                    pick(random, &[Event::ScaleOut(program), Event::ScaleIn(program)]),
                ));
            }
        }
        if random.u8(..3) == 0 {
            let program = random.usize(..count);
            let hosts_at_once = pick(random, &[1, programs[program].hosts.div_ceil(4)]);
            let pause = random
                .u64(5..40)
                .min(1 + 300 * hosts_at_once as u64 / programs[program].hosts as u64);
            let is_orderly = !programs[program].is_registered || random.u8(..5) > 0;
            let on_new_hosts = random.bool();
            events.push((
                time(random),
                Event::Deployment {
                    program,
                    hosts_at_once,
                    pause,
                    on_new_hosts,
                    is_orderly,
                },
            ));
        }
        for _ in 0..random.usize(..3) {
            let event = match random.u8(..10) {
                0..4 => Event::LeaderChange,
                4..6 => Event::LeaderCrash,
                6 => Event::Restart,
                _ => Event::ClockStep(random.i64(-7_200_000..7_200_000)),
            };
            events.push((time(random), event));
        }
        let outage = (random.u8(..5) == 0).then(|| {
            let (start, rate) = (time(random), pick(random, &[0.3, 0.6, 1.0, 1.0]));
            (
                start..start + random.u64(3..200),
                rate,
                rate == 1.0 && random.bool(),
            )
        });
        let is_ample = programs.iter().all(|one| one.served_per_second != 0.5);
        let mut scenario = Self {
            fault: Reply::ERROR,
            misses: 0.0,
            reporters: (true, false),
            delay: [0..1, 0..1, 0..10, 0..110, 100..110][random.usize(..5)].clone(),
            exits_cleanly: random.u8(..3) == 0,
            is_supervised: random.u8(..3) > 0,
            min_calls: if truth == Faulty || (is_ample && random.bool()) {
                1_000
            } else {
                100
            },
            crashes_per_hour: pick(random, &[0.0, 0.04, 0.25, 1.0]),
            downtimes_per_hour: pick(random, &[0.0, 0.0, 0.25, 1.0]),
            seed,
            truth,
            programs,
            outage,
            events,
        };
        scenario.fault = Reply::bad(random);
        scenario.misses = scenario.fault.usual_misses(truth == Faulty, random);
        scenario.reporters = pick(random, &[(true, false), (true, true), (false, true)]);
        // Middleware counts responses, so only callers notice that a few are missing.
        scenario.reporters.0 |= (truth, scenario.fault) == (Faulty, Reply::Never);
        scenario
    }
}
