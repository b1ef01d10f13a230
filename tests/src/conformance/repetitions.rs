//! Which scenarios a language can leave out without leaving any part of its binding unused.

use std::collections::BTreeSet;

use super::scenario::{Action, Expected, Scenario, Step};

/// The names of the `core` scenarios that use no operation, argument, result field or error code beyond those of the
/// scenarios that are kept. `runnable` are all that the language can run.
#[must_use]
pub fn repetitions(runnable: &[&Scenario]) -> BTreeSet<String> {
    let kept = runnable.iter().filter(|scenario| !scenario.core);
    let mut covered: BTreeSet<String> = kept.flat_map(|scenario| uses(scenario)).collect();
    let mut repetitions = BTreeSet::new();
    for scenario in runnable.iter().filter(|scenario| scenario.core) {
        let used = uses(scenario);
        if used.is_subset(&covered) {
            repetitions.insert(scenario.name.clone());
        }
        covered.extend(used);
    }
    repetitions
}

/// The parts of a binding that a scenario uses.
fn uses(scenario: &Scenario) -> BTreeSet<String> {
    let mut used = scenario.needs();
    add_results(scenario, &scenario.steps, &mut used);
    used
}

fn add_results(scenario: &Scenario, steps: &[Step], used: &mut BTreeSet<String>) {
    let mut add = |op: &str, expected: &Expected| {
        used.extend(expected.errors.iter().map(|code| format!("error {code}")));
        let fields = expected.fields.keys();
        let fields = fields.filter_map(|field| field.split('.').next());
        used.extend(fields.map(|field| format!("{op} returns {field}")));
    };
    let mut nested = Vec::new();
    for step in steps {
        match &step.action {
            Action::Call(call) => {
                let program = scenario.programs.get(&call.program);
                if program.is_none_or(|program| program.language.is_none()) {
                    add(&call.op, &call.expected);
                }
            }
            Action::Await(_, expected) => add("await", expected),
            Action::Repeat(_, steps) => nested.push(steps),
            _ => {}
        }
    }
    for steps in nested {
        add_results(scenario, steps, used);
    }
}
