//! Slots move, nodes die, start, are cut off and heal, messages are lost, late and said twice, while programs
//! come, move and go. Afterwards all nodes know exactly what the living programs registered.

use std::collections::BTreeSet;

use proptest::prelude::*;
use quorate_proto::v1::WatchServiceRequest;
use quorate_proto::v1::change_slots_request::Change;

use super::clients::{instance, key};
use super::cluster::{Cluster, Program, Weather};

/// The others are session nodes.
const DATA_NODES: usize = 5;
const NODES: usize = 7;
const PROGRAMS: usize = 4;
const SERVICES: [&str; 2] = ["web", "api"];

#[derive(Clone, Debug)]
enum Step {
    /// A program registers one of its instances, or changes it.
    Register(usize, &'static str, u8, u32),
    Deregister(usize, &'static str, u8),
    /// It goes to another node, for reasons of its own.
    Move(usize, usize),
    /// It dies, and another one takes its place.
    Die(usize),
    Kill(usize),
    Start(usize),
    Isolate(usize),
    Heal,
    Slots(Change),
    Quorum(bool),
    /// How many percent are lost, late, said twice.
    Weather(u32, u32, u32),
    Pass(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    use Step::*;
    let (node, program) = (0..NODES, 0..PROGRAMS);
    let service = || prop::sample::select(&SERVICES[..]);
    let step = prop_oneof![
        8 => (program.clone(), service(), 0..3u8, 1..3u32).prop_map(|(p, s, i, w)| Register(p, s, i, w)),
        3 => (program.clone(), service(), 0..3u8).prop_map(|(p, s, i)| Deregister(p, s, i)),
        2 => (program.clone(), node.clone()).prop_map(|(p, n)| Move(p, n)),
        1 => program.prop_map(Die),
        1 => node.clone().prop_map(Kill),
        2 => node.clone().prop_map(Start),
        1 => node.prop_map(Isolate),
        2 => Just(Heal),
        2 => (1..=DATA_NODES as u64).prop_map(|id| Slots(Change::Drain(id))),
        1 => (1..=DATA_NODES as u64).prop_map(|id| Slots(Change::Fill(id))),
        1 => (1..4u32).prop_map(|replicas| Slots(Change::Replicas(replicas))),
        1 => any::<bool>().prop_map(Quorum),
        2 => (0..30u32, 0..30u32, 0..30u32).prop_map(|(l, d, t)| Weather(l, d, t)),
        8 => prop_oneof![100..2_000u64, 2_000..30_000u64].prop_map(Pass),
    ];
    prop::collection::vec(step, 1..60)
}

struct Run {
    cluster: Cluster,
    programs: Vec<Program>,
    born: usize,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut run = Self {
            cluster: Cluster::divided(DATA_NODES, NODES - DATA_NODES, seed),
            programs: Vec::new(),
            born: 0,
        };
        for _ in 0..PROGRAMS {
            let program = run.new_program();
            run.programs.push(program);
        }
        run
    }

    fn new_program(&mut self) -> Program {
        self.born += 1;
        Program::new(&format!("p{}", self.born))
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Register(p, service, i, weight) => {
                let id = format!("{}-{i}", self.programs[p].name);
                let mut instance = instance(&id, 2 + 3 * u32::from(i));
                instance.weight = weight;
                self.programs[p].register(service, instance);
            }
            Step::Deregister(p, service, i) => {
                let id = format!("{}-{i}", self.programs[p].name);
                self.programs[p].deregister(service, &id);
            }
            Step::Move(p, n) => {
                if self.cluster.is_up(n) {
                    self.programs[p].connect(&self.cluster, n);
                }
            }
            Step::Die(p) => self.programs[p] = self.new_program(),
            Step::Kill(n) => {
                for program in &mut self.programs {
                    program.lose(n);
                }
                self.cluster.kill(n);
            }
            Step::Start(n) => {
                if !self.cluster.is_up(n) {
                    self.cluster.start(n, false);
                }
            }
            Step::Isolate(n) => {
                self.cluster.isolated.insert(n);
            }
            Step::Slots(change) => self.cluster.change(change),
            Step::Quorum(has) => self.cluster.has_quorum = has,
            Step::Heal => self.cluster.isolated.clear(),
            Step::Weather(lost, late, twice) => {
                self.cluster.weather = Weather { lost, late, twice };
            }
            Step::Pass(ms) => self.pass(ms),
        }
    }

    fn pass(&mut self, ms: u64) {
        let mut left = ms;
        while left > 0 {
            let step = left.min(500);
            self.cluster.pass(step);
            left -= step;
            // Every other node has readers, and so mirrors.
            for n in (0..NODES).step_by(2).filter(|n| self.cluster.is_up(*n)) {
                for service in SERVICES {
                    let request = WatchServiceRequest {
                        service: key(service),
                        ..Default::default()
                    };
                    drop(self.cluster.world(n).registry.watch(&request));
                }
            }
            for (number, program) in self.programs.iter_mut().enumerate() {
                program.beat();
                let nodes = (0..NODES).map(|n| (n + 2 * number) % NODES);
                let up = nodes.into_iter().find(|n| self.cluster.is_up(*n));
                if let Some(node) = up.filter(|_| !program.is_connected()) {
                    program.connect(&self.cluster, node);
                }
            }
        }
    }

    fn finish(mut self) {
        self.cluster.weather = Weather::default();
        self.cluster.isolated.clear();
        for n in 0..NODES {
            self.step(&Step::Start(n));
        }
        self.cluster.has_quorum = true;
        // Longer than any TTL here, and the way back.
        self.pass(50_000);
        for service in SERVICES {
            let wanted: BTreeSet<String> = self
                .programs
                .iter()
                .flat_map(|program| program.ids(service))
                .collect();
            let found = self.cluster.agreed(service).into_iter();
            assert_eq!(found.map(|(id, _)| id).collect::<BTreeSet<_>>(), wanted);
        }
        // And there is nothing left to mend.
        let repairs = |cluster: &Cluster| -> u64 {
            let all = (0..NODES).map(|n| cluster.world(n).registry.metrics().repairs);
            all.sum()
        };
        let before = repairs(&self.cluster);
        self.pass(10_000);
        assert_eq!(repairs(&self.cluster), before);
    }
}

/// Each plays minutes of seven nodes' lives: a few will do, and more when asked for.
fn config() -> ProptestConfig {
    let asked = std::env::var("PROPTEST_CASES").is_ok();
    let cases = if asked {
        ProptestConfig::default().cases
    } else {
        2
    };
    ProptestConfig::with_cases(cases)
}

proptest! {
    #![proptest_config(config())]
    #[test]
    fn whatever_happens_they_agree_in_the_end(seed: u64, steps in steps()) {
        let mut run = Run::new(seed);
        for step in &steps {
            run.step(step);
        }
        run.finish();
    }
}
