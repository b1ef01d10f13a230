//! The release of a configuration document's version. It is a rollout whose canary is the listeners that get the
//! version, and the instances that their programs have registered.
//!
//! - `record`: what a member notes of a listener; `listeners`: all members' records, as one step sees them;
//! - `programs`: the verdict by health and by the listeners' `ends`;
//! - `calls`: the verdict by the calls in `sources`, in one `comparison` of their `measures` with their `past` and the others;
//! - `latency`: the periods that are slow; `silence`: the verdict on instances that stop responding;
//! - `selection`: the listeners that a step chooses.

mod calls;
mod comparison;
mod ends;
mod latency;
mod listeners;
mod measures;
mod past;
mod programs;
mod record;
mod selection;
mod silence;
mod sources;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::v1::RolloutState::{Paused, Running};
use quorate_proto::v1::{
    ConfigCensus, ConfigPlan, ConfigRelease, Rollout, RolloutCheckState as State, RolloutPlan,
    ServiceStatistics, Signature,
};
use quorate_types::{Error, ErrorCode, ServiceKey};

use self::listeners::Step;
pub use self::listeners::merge_censuses;
use self::programs::Shortage;
pub use self::record::Record;
pub use self::selection::{Cut, WITHIN_ADDRESS, WITHIN_HOST, begin_release, transition};
use crate::actions::{DEFAULT_MAX_WAIT, begin};
use crate::checks::{ACCEPTANCE, Checks, SERVED_CALLS};
use crate::steps::{Findings, Outcome, decide, enter};
use crate::stopwatch::Elapsed;
use crate::targets::Side;

const CANARY: &str = "canary";
const DEFAULT_STEPS: [u32; 2] = [10, 50];
const DEFAULT_HOLD_MS: u64 = 120_000;
const DEFAULT_MIN_CALLS: u64 = 100;
const WORSE: f64 = 3.0;
const MAX_STEPS: usize = 10;
/// Traffic statistics are kept for an hour.
const MAX_HOLD_MS: u64 = 3_600_000;
/// The time before a release that it is compared with.
const BASELINE_MS: u64 = 600_000;
/// Maximum number of the listeners' services that are compared.
const MAX_SERVICES: usize = 32;
const NARROWED: &str = "chose fewer listeners, because some were not connected when the step began";
const WIDENED: &str =
    "chose more listeners, because too few of the chosen ones are left to judge by";

/// The inputs of one evaluation.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// With the release's target and the history.
    pub census: ConfigCensus,
    /// For each of the [`services`](Self::services): its trusted calls by instance, with series.
    pub calls: BTreeMap<ServiceKey, ServiceStatistics>,
    /// The times of the step.
    pub elapsed: Elapsed,
    /// The report interval.
    pub interval_ms: u64,
    /// The clock that the calls' times are of.
    pub now_ms: u64,
}

impl Observation {
    /// The services whose calls an evaluation needs, and for how long.
    pub fn services(&self, release: &ConfigRelease) -> (Vec<ServiceKey>, Duration) {
        let step = Step::new(release, self);
        let services = sources::services(&step).into_iter().take(MAX_SERVICES);
        (
            services.collect(),
            Duration::from_millis(step.release_ms + BASELINE_MS),
        )
    }
}

/// The state that a leader keeps between evaluations of one release. The default only reports, and never ends a wait.
#[derive(Clone, Copy, Debug, Default)]
pub struct Judge {
    /// The time for which this leader has been evaluating the release.
    pub looking_ms: u64,
    /// Since which `looking_ms` too few of the chosen listeners have been fit to judge by.
    lacking_since: Option<u64>,
    /// Whether the chosen listeners' instances have served calls in any evaluation.
    has_served: bool,
}

/// A release at its first step. `first` is the percentage of the listeners that the plan's target has, if it has one.
///
/// # Errors
/// `InvalidArgument`.
pub fn start(
    document: &ServiceKey,
    version: u64,
    (plan, first): (&ConfigPlan, Option<u32>),
    signature: &Signature,
) -> Result<Rollout, Error> {
    let invalid = |why: String| Err(Error::new(ErrorCode::InvalidArgument, why));
    let given = &plan.steps;
    if given.len() > MAX_STEPS
        || !given.is_sorted_by(|a, b| a < b)
        || given.iter().any(|step| !(1..=100).contains(step))
    {
        return invalid(format!(
            "the steps must be up to {MAX_STEPS} ascending percentages from 1 to 100, such as 10,50"
        ));
    }
    let hold_ms = plan.hold_ms.unwrap_or(DEFAULT_HOLD_MS);
    if hold_ms > MAX_HOLD_MS {
        return invalid(
            "a step is held for at most 1h; to stay longer, pause the release".to_owned(),
        );
    }
    let first = first.map(|percent| percent.clamp(1, 99));
    let later = if given.is_empty() && first.is_none() {
        &DEFAULT_STEPS[..]
    } else {
        given
    };
    let later = later
        .iter()
        .copied()
        .filter(|step| Some(*step) > first && *step < 100);
    let plan = RolloutPlan {
        subset: CANARY.to_owned(),
        steps: first.into_iter().chain(later).chain([100]).collect(),
        hold_ms,
        min_calls: if plan.min_calls == 0 {
            DEFAULT_MIN_CALLS
        } else {
            plan.min_calls
        },
        worse: WORSE,
        slow_micros: plan.slow_micros,
        max_wait_ms: plan
            .max_wait_ms
            .unwrap_or(DEFAULT_MAX_WAIT.as_millis() as u64),
        judges_last_step: true,
        ..RolloutPlan::default()
    };
    Ok(begin(document, version, plan, signature))
}

impl Judge {
    /// Judges an active release. The result of a change is for [`transition`].
    pub fn look(&mut self, release: &ConfigRelease, observation: &Observation) -> (Outcome, Cut) {
        let rollout = &release.rollout.clone().unwrap_or_default();
        let (step, mut checks) = (Step::new(release, observation), Checks::default());
        let reach = acceptance(&step, &mut checks);
        let shortage = programs::judge(&step, &mut checks);
        let (evidence, calls) = calls::judge(&step, &mut checks);
        // As when the leader's clock steps past all statistics.
        let has_calls = evidence.canary.is_some_and(|side| side.calls > 0);
        self.has_served |= has_calls;
        if self.has_served && !has_calls {
            checks.note(SERVED_CALLS, State::Pending, "the canary has had no calls");
        }
        let findings = Findings {
            proof: format!("{reach}; {calls}{}", checks.omissions()),
            stable: Side::Up,
            evidence,
            checks,
        };
        let (elapsed, now_ms) = (&observation.elapsed, observation.now_ms);
        let outcome = decide(rollout, findings, elapsed, self.looking_ms, now_ms);
        let since = self.lacking_since.unwrap_or(self.looking_ms);
        self.lacking_since = shortage.is_some().then_some(since);
        let lacking_ms = (self.looking_ms - since).min(step.held_ms);
        let mut next = match outcome {
            Outcome::Waiting(next) if next.state() == Running => next,
            outcome => return (outcome, Cut::Forward),
        };
        let (state, cut, reason) = match shortage {
            _ if selection::should_narrow(&step) => (Running, Cut::Back, NARROWED.to_owned()),
            Some(Shortage::Replaceable) if lacking_ms >= step.grace_ms => {
                (Running, Cut::Forward, WIDENED.to_owned())
            }
            Some(Shortage::Final(why)) => {
                let reason = format!("nothing is left to judge by: {why}");
                // A supervisor may yet bring new listeners, and a crash may yet roll the version back.
                if lacking_ms < step.lasting_ms + 2 * step.grace_ms {
                    next.reason = format!("waiting: {reason}");
                    return (Outcome::Waiting(next), Cut::Forward);
                }
                (Paused, Cut::Forward, reason)
            }
            _ => return (Outcome::Waiting(next), Cut::Forward),
        };
        enter(&mut next, state, reason, now_ms);
        self.lacking_since = None;
        (Outcome::Changed(next), cut)
    }
}

/// The verdicts of the listeners' validators. Returns how far the version has got.
fn acceptance(step: &Step<'_>, checks: &mut Checks) -> String {
    let own = step.rollout.service.as_ref();
    let with_version = step.listeners.iter().filter(|one| one.has_version);
    for one in with_version.filter(|one| !one.has_rejected_before) {
        if let Some(why) = &one.state.rejection {
            // The message of an heir's listener may quote values that this document's readers may not see.
            let what = match one.state.document.as_ref() == own {
                true => format!("it: {why}"),
                false => "a document that inherits it".to_owned(),
            };
            let why = format!("a listener on {} has rejected {what}", one.state.host);
            checks.note(ACCEPTANCE, State::Failed, why);
        }
    }
    let present = || step.listeners.iter().filter(|one| one.is_present());
    let chosen = || step.chosen().filter(|one| !one.is_excused());
    let all = chosen().count();
    let in_force = chosen().filter(|one| one.is_in_force()).count();
    if chosen().all(|one| one.is_idle) {
        let why = match present().any(|one| one.is_canary()) {
            true if all > 0 => "only idle parent processes are left of the chosen listeners",
            true => "every chosen listener is down or rejects its version, as before the release",
            false => "no chosen listener is connected",
        };
        checks.note(ACCEPTANCE, State::Pending, why);
    } else if in_force < all {
        let why = format!("the version is in force at {in_force} of {all} chosen listeners");
        checks.note(ACCEPTANCE, State::Pending, why);
    }
    let in_force = present().filter(|one| one.is_in_force()).count();
    let reach = format!("in force at {in_force} of {} listeners", present().count());
    checks.note(ACCEPTANCE, State::Passed, &reach);
    reach
}
