//! Traffic policies. The input is a document's text, as an author applies it or as an SDK receives it.

use quorate_policy::{Admitter, Call, Document, Effective, Policy, diff};

use crate::Target;

pub(crate) static TARGET: Target = Target {
    name: "policy",
    seeds,
    run,
    is_protobuf: false,
};

fn seeds() -> Vec<Vec<u8>> {
    let example = include_str!("../../core/policy/example.yaml");
    let json = validate(example).expect("the example is valid").to_json();
    let aliases =
        "service: a%2Fb/*\ncall: &c\n  timeout: 1m30s\nroutes:\n- name: r\n  call: {<<: *c}\n";
    [example, &json, aliases].map(Vec::from).into()
}

fn validate(text: &str) -> Result<Document, quorate_policy::Problems> {
    Document::validate(text, "default", |_| None)
}

fn run(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    if let Ok(policy) = Policy::from_json(&text) {
        enforce(&policy, &text);
    }
    let document = match validate(&text) {
        Ok(document) => document,
        Err(problems) => {
            for problem in problems.0 {
                assert!(!problem.fix.is_empty(), "{problem}");
                assert!(
                    !problem.to_string().contains(char::is_control),
                    "{problem:?}"
                );
            }
            return false;
        }
    };
    let stored = Document::from_json(&document.to_json()).expect("a stored document reads back");
    assert_eq!(diff(document.value(), stored.value()), []);
    let effective = Effective::new(None, Some(&stored)).expect("it was validated");
    let policy = Policy::from_json(&effective.to_json()).expect("an SDK reads it");
    assert_eq!(&policy, effective.policy());
    assert_eq!(policy.skipped, [""; 0]);
    let count = |list: &str| document.value()[list].as_array().map_or(0, Vec::len);
    assert_eq!(policy.routes.len(), count("routes"));
    assert_eq!(policy.limits.len(), count("limits"));
    if let Some(plan) = &policy.rollout {
        let shifted = effective.with_share(&plan.route, &plan.subset, plan.steps[0]);
        shifted.expect("a valid plan can start");
    }
    enforce(&policy, &text);
    true
}

/// Uses the policy on a call whose attributes are all `text`.
fn enforce(policy: &Policy, text: &str) {
    let call = Call::new().method(text).path(text).caller(text);
    drop(call.baggage(text).lane());
    drop(policy.balancer.apply(&Default::default()));
    let admitter = Admitter::default();
    admitter.set_policy(policy);
    for _ in 0..2 {
        drop(admitter.admit(&call, Default::default()));
    }
}
