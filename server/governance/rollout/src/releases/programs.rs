//! Judges a version by the health of each program's instances, and by the ends of its processes.
//!
//! A step passes on *witnesses*: chosen listeners that have run on the version for the whole hold. So a program that keeps
//! ending never passes, however it ends. A rollback needs more: incidents that chance does not explain, by the rates of the
//! program's other listeners and of the time before the release.

use std::collections::{BTreeMap, HashMap, HashSet};

use quorate_proto::v1::{ConfigEnd, ConfigHealth, RolloutCheckState as State};

use super::listeners::{Group, Listener, START_MS, Step, program};
use super::{BASELINE_MS, casualties, starts};
use crate::checks::{Checks, EXITS, HEALTH};
use crate::incidents::{Incidents, ROLLBACK_CHANCE, SUSPICIOUS_CHANCE, USUAL_GAP_MS, times};
use crate::steps::time;

/// Downtimes that are shorter than the grace count from so many on.
const MIN_SHORT_DOWNTIMES: usize = 3;
/// Fewer orderly stops are never held against a version.
const MIN_STOPS: u64 = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Down,
    /// Also an orderly end that repeats, as after an exception.
    Crash,
    /// An orderly end without a successor.
    Stop,
}

struct Program<'a> {
    step: &'a Step<'a>,
    name: &'a str,
    listeners: Vec<&'a Listener<'a>>,
    by_slot: HashMap<(&'a str, std::borrow::Cow<'a, str>), Vec<&'a Listener<'a>>>,
    /// The instance versions that have first appeared during the release.
    new_builds: HashSet<&'a str>,
}

/// Returns whether too few of the chosen listeners are left to judge by, through no fault of the version.
pub(super) fn judge(step: &Step<'_>, checks: &mut Checks) -> bool {
    let mut all = BTreeMap::<String, Vec<_>>::new();
    for one in &step.listeners {
        all.entry(program(one.state)).or_default().push(one);
    }
    let chosen = || {
        step.listeners
            .iter()
            .filter(|one| one.is_canary() && one.is_present())
    };
    let registered = || chosen().filter(|one| one.history.health() != ConfigHealth::Unregistered);
    let up = registered()
        .filter(|one| one.history.health() == ConfigHealth::Up)
        .count();
    match (up, registered().count()) {
        (_, 0) => checks.note(
            HEALTH,
            State::NotChecked,
            "no chosen listener has registered an instance",
        ),
        (0, _) if registered().all(|one| one.is_as_before) => {
            checks.note(
                HEALTH,
                State::NotChecked,
                "the chosen listeners' instances were not up before either",
            );
        }
        (up, all) => checks.note(
            HEALTH,
            State::Passed,
            format!("the instances of {up} of {all} chosen listeners are up"),
        ),
    }
    let ended = || {
        step.listeners
            .iter()
            .filter(|one| one.is_canary() && !one.is_present())
    };
    // The step's timer starts after the push, so a listener can end on the version before it.
    let since_ms = step.step_ms + START_MS;
    let [crashes, stops] = [ConfigEnd::Crash, ConfigEnd::Stop].map(|end| {
        ended()
            .filter(|one| one.history.end() == end && one.history.end_ago_ms <= since_ms)
            .count()
    });
    checks.note(
        EXITS,
        State::Passed,
        format!("of the chosen listeners, {crashes} have crashed and {stops} have stopped"),
    );

    let judged = Vec::from_iter(
        all.iter()
            .filter(|(_, own)| own.iter().any(|one| one.is_canary())),
    );
    let mut lost = 0;
    for (name, listeners) in &judged {
        starts::judge(step, name, listeners, checks);
        let casualties = casualties::count(step, listeners);
        Program::new(step, name, listeners).judge(judged.len(), casualties, checks);
        lost += casualties;
    }
    let has_left = |name: &&String| {
        all.get(*name)
            .is_none_or(|own| !own.iter().any(|one| one.is_present()))
    };
    if let Some(name) = step.release.programs.iter().find(has_left) {
        checks.note(
            EXITS,
            State::Pending,
            format!("no listener of {name} is left"),
        );
    }
    // A member that restarts forgets how its listeners have ended.
    let (expected, held) = (
        step.release.expected_canary as usize,
        step.observation.elapsed.held,
    );
    let was_there = |one: &&Listener<'_>| {
        one.state.age_ms + step.observation.interval_ms >= held
            && one.history.end_ago_ms <= step.step_ms + step.grace_ms
    };
    let known = chosen().chain(ended()).filter(was_there).count();
    if known * 2 < expected {
        let why = format!(
            "{} of the {expected} chosen listeners have disappeared",
            expected - known
        );
        checks.note(EXITS, State::Pending, why);
    }
    let fit = chosen()
        .filter(|one| !one.is_excused() && !one.is_down() && !one.is_idle)
        .count();
    let idle = chosen().filter(|one| one.is_idle).count();
    let is_explained =
        known * 2 >= expected || casualties::is_redeployed(step, step.listeners.iter());
    lost == 0 && is_explained && known.min(fit) * 2 < expected.saturating_sub(idle).max(1)
}

fn build<'a>(listener: &Listener<'a>) -> Option<&'a str> {
    Some(&listener.state.instances.first()?.instance.as_ref()?.version)
}

impl<'a> Program<'a> {
    fn new(step: &'a Step<'a>, name: &'a str, listeners: &[&'a Listener<'a>]) -> Self {
        let mut by_slot = HashMap::<_, Vec<_>>::new();
        for one in listeners {
            by_slot.entry(one.slot()).or_default().push(*one);
        }
        let builds = |is_old: bool| {
            let own = listeners
                .iter()
                .filter(|one| (one.state.age_ms > step.release_ms + BASELINE_MS / 2) == is_old);
            HashSet::from_iter(own.filter_map(|one| build(one)))
        };
        Self {
            new_builds: &builds(false) - &builds(true),
            listeners: listeners.to_vec(),
            step,
            name,
            by_slot,
        }
    }

    /// When it had incidents of a kind. Only a `suspect`'s must be certain.
    fn incidents(&self, one: &Listener<'a>, kind: Kind, is_suspect: bool) -> Vec<u64> {
        let (step, history) = (self.step, &one.history);
        let grace_ms = if is_suspect { step.grace_ms } else { 0 };
        if kind == Kind::Down {
            let own = history
                .downtimes
                .iter()
                .filter(|it| !is_suspect || it.ago_ms <= history.sent_ago_ms);
            let is_flapping = own.clone().count() >= MIN_SHORT_DOWNTIMES;
            return own
                .filter(|it| is_flapping || it.length_ms >= grace_ms)
                .map(|it| it.ago_ms)
                .collect();
        }
        if one.is_present() || history.end_ago_ms < grace_ms {
            return Vec::new();
        }
        let mut slot = self.by_slot[&one.slot()].iter();
        let is_short = |one: &Listener<'_>| one.life_ms() < step.plan.hold_ms.max(step.grace_ms);
        // A deployment ends the old build's processes, and not always in good order.
        let is_replaced = self.new_builds.iter().any(|new| Some(*new) != build(one))
            && build(one).is_some_and(|own| !self.new_builds.contains(own));
        let is_counted = match (kind, history.end()) {
            (Kind::Crash, ConfigEnd::Crash) => !is_replaced,
            (Kind::Crash, _) if !is_suspect => is_short(one),
            // A script that reads the document has no predecessor that ran for long.
            (Kind::Crash, _) => {
                is_short(one)
                    && slot.any(|old| {
                        old.history.end_ago_ms >= one.state.age_ms
                            && (!is_short(old) || old.state.age_ms > step.release_ms)
                    })
            }
            _ if !is_suspect => true,
            (_, end) => {
                end == ConfigEnd::Stop
                    && !is_replaced
                    && (!is_short(one) || one.state.age_ms > step.release_ms)
                    && !slot.any(|new| new.state.age_ms <= history.end_ago_ms)
            }
        };
        Vec::from_iter(is_counted.then_some(history.end_ago_ms))
    }

    /// The incidents of some listeners between two times, and the time of the first.
    fn tally(
        &self,
        listeners: &[&Listener<'a>],
        kind: Kind,
        (from, to): (u64, u64),
        is_suspect: bool,
    ) -> (Incidents, u64) {
        let (mut sum, mut slots, mut times) = (Incidents::default(), HashSet::new(), Vec::new());
        for one in listeners {
            let history = &one.history;
            let start = from.min(if is_suspect {
                history.sent_ago_ms
            } else {
                one.state.age_ms
            });
            let fallen = if kind == Kind::Down && one.is_down() {
                history.health_ago_ms
            } else {
                0
            };
            let end = to.max(history.end_ago_ms);
            if start >= end {
                sum.at_risk_ms += start.saturating_sub(end.max(fallen));
                slots.insert(one.slot());
                let own = self
                    .incidents(one, kind, is_suspect)
                    .into_iter()
                    .filter(|ago| (to..=start).contains(ago));
                times.extend(own.map(|ago| (&one.state.host, ago)));
            }
        }
        let times = self.step.separate(times);
        (sum.count, sum.processes) = (times.len() as u64, slots.len() as u64);
        (sum, times.into_iter().max().unwrap_or(0))
    }

    /// How long a witness must have run: the hold, unless the program's processes never ran that long.
    fn required_ms(&self) -> u64 {
        let (hold_ms, release_ms) = (self.step.plan.hold_ms, self.step.release_ms);
        let until_release = |one: &&Listener<'_>| {
            one.state
                .age_ms
                .saturating_sub(one.history.end_ago_ms.max(release_ms))
        };
        let median_life = |is_counted: &dyn Fn(&Listener<'_>) -> bool| {
            let stopped = self
                .listeners
                .iter()
                .filter(|one| one.history.end() == ConfigEnd::Stop && is_counted(one));
            let mut lives = Vec::from_iter(stopped.map(|one| one.life_ms()));
            lives.sort_unstable();
            (lives.len() as u64 >= MIN_STOPS).then(|| lives[lives.len() / 2])
        };
        let recent = self
            .listeners
            .iter()
            .filter(|one| one.history.end_ago_ms < release_ms + BASELINE_MS / 2);
        let is_recycled = recent.map(until_release).all(|life| life < 2 * hold_ms);
        // A version that ends them much sooner than that is not excused.
        let with_version = median_life(&|one| one.has_version);
        median_life(&|one| one.history.end_ago_ms > release_ms)
            .filter(|usual| is_recycled && with_version.is_none_or(|life| 3 * life >= 2 * usual))
            .map_or(hold_ms, |usual| (usual / 4).min(hold_ms))
    }

    /// `programs` are judged in all.
    fn judge(&self, programs: usize, casualties: usize, checks: &mut Checks) {
        let (step, name) = (self.step, self.name);
        let of = |groups: &[Group]| {
            let own = self.listeners.iter().filter(|one| {
                groups.contains(&one.group) && one.history.end_ago_ms <= step.step_ms
            });
            Vec::from_iter(
                own.filter(|one| !one.is_canary() || !one.is_excused())
                    .copied(),
            )
        };
        let (canary, others) = (of(&[Group::Fresh, Group::Veteran]), of(&[Group::Other]));
        // In the last step, those that have passed the earlier ones stand in for the others.
        let (suspects, siblings) = match others.is_empty() {
            true => (of(&[Group::Fresh]), of(&[Group::Veteran])),
            false => (canary.clone(), others.clone()),
        };
        let present = Vec::from_iter(canary.iter().filter(|one| one.is_present()));
        let (now, before) = (
            (step.step_ms, 0),
            (step.release_ms + BASELINE_MS, step.release_ms + 1),
        );
        // Deployments stop processes at any rate, and in the order of a target's zone or label.
        let has_target = step.listeners.iter().any(|one| one.state.is_targeted);

        for (kind, check, verb) in [
            (Kind::Down, HEALTH, "gone down"),
            (Kind::Crash, EXITS, "crashed"),
            (Kind::Stop, EXITS, "stopped"),
        ] {
            let (usual, _) = self.tally(&self.listeners, kind, before, false);
            let compare = |window| {
                let ((own, _), (theirs, _)) = (
                    self.tally(&suspects, kind, window, true),
                    self.tally(&siblings, kind, window, false),
                );
                let chance = match kind {
                    _ if !own.is_one_sided(theirs) => 1.0,
                    Kind::Stop if own.count < MIN_STOPS || siblings.is_empty() || has_target => 1.0,
                    Kind::Stop => own.chance(theirs, 0),
                    _ => own
                        .chance(theirs, USUAL_GAP_MS)
                        .max(own.chance(usual, USUAL_GAP_MS)),
                };
                (own, theirs, chance)
            };
            let (own, theirs, chance) = compare(now);
            let is_suspicious = kind != Kind::Stop
                && compare((step.step_ms.min(step.lasting_ms), 0)).2 < SUSPICIOUS_CHANCE;
            let (all, first_ms) = self.tally(&canary, kind, now, true);
            let has_recovered = |one: &&Listener<'_>| match kind {
                Kind::Down => {
                    one.is_present()
                        && !(one.is_down() && one.history.health_ago_ms >= step.lasting_ms)
                }
                _ => {
                    one.history.end_ago_ms < step.lasting_ms
                        && one.on_version_ms() >= step.plan.hold_ms.max(step.grace_ms)
                }
            };
            let is_lasting = kind != Kind::Stop
                && first_ms >= step.lasting_ms
                && !canary.iter().any(has_recovered)
                && all.is_one_sided(self.tally(&others, kind, now, false).0)
                && all.chance(usual, USUAL_GAP_MS) < SUSPICIOUS_CHANCE;
            // One crash soon after the version came may be chance, but then a longer time without one has to show that.
            let early = suspects
                .iter()
                .filter(|one| one.on_version_ms() < step.plan.hold_ms);
            let (early, _) = self.tally(
                &Vec::from_iter(early.copied()),
                kind,
                (step.observation.elapsed.held.min(step.lasting_ms), 0),
                true,
            );
            let is_unproven = kind == Kind::Crash
                && early.count * 2 > own.processes
                && own.is_one_sided(theirs)
                && usual.count < MIN_STOPS;
            let mut counts = format!(
                "chosen listeners of {name} have {verb} {}",
                times(own.count)
            );
            if !siblings.is_empty() {
                counts += &format!(", and the others {}", times(theirs.count));
            }
            if chance < ROLLBACK_CHANCE / programs as f64 {
                checks.note(check, State::Failed, counts);
            } else if is_lasting {
                let why = format!(
                    "chosen listeners of {name} have {verb}, and none has recovered in {}",
                    time(first_ms / 1_000 * 1_000)
                );
                checks.note(check, State::Failed, why);
            } else if is_unproven || is_suspicious {
                checks.note(check, State::Pending, counts);
            }
        }

        let (required_ms, count) = (self.required_ms(), present.len());
        let witnesses = present
            .iter()
            .filter(|one| one.is_in_force() && one.steady_ms() >= Some(required_ms))
            .count();
        // Under autoscaling some are always young. In a long step, those that have stopped after a whole hold make up for them.
        let retired = canary
            .iter()
            .filter(|one| {
                witnesses > 0
                    && step.step_ms > 2 * step.lasting_ms
                    && casualties::is_retired(step, one)
            })
            .count();
        let unready = present
            .iter()
            .filter(|one| one.steady_ms().is_none())
            .count();
        let living = || self.listeners.iter().filter(|one| one.is_present());
        if unready * 4 > count {
            checks.note(HEALTH, State::Pending, format!("the instances of {unready} of the {count} chosen listeners of {name} are not up"));
        } else if (witnesses + retired) * 4 < (count + retired) * 3 {
            let why = format!(
                "only {witnesses} of the {count} chosen listeners of {name} have kept running for {}",
                time(required_ms)
            );
            checks.note(EXITS, State::Pending, why);
        } else if witnesses == 0
            && casualties > 0
            && step.release.programs.iter().any(|one| one == name)
        {
            let why = format!(
                "the version may have ended the chosen listeners of {name}, so no others are chosen"
            );
            checks.note(EXITS, State::Pending, why);
        } else if living().count() > 0 && living().all(|one| one.is_down()) {
            checks.note(
                HEALTH,
                State::Pending,
                format!("every instance of {name} is down"),
            );
        }
    }
}
