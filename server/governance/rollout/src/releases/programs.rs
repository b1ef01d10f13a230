//! Judges a version by the health of each program's instances, and by the ends of its processes.
//!
//! A step passes on *witnesses*: chosen listeners that have run on the version for the whole hold. So a program that keeps
//! ending never passes, however it ends. A rollback needs more: incidents that chance does not explain, by the rates of the
//! program's other listeners and of the time before the release.

use std::collections::{BTreeSet, HashSet};

use quorate_proto::v1::{ConfigEnd, ConfigHealth, RolloutCheckState as State};

use super::ends::{self, End};
use super::listeners::{Group, Listener, START_MS, Step};
use super::{BASELINE_MS, selection};
use crate::checks::{Checks, EXITS, HEALTH};
use crate::incidents::{Incidents, SUSPICIOUS_CHANCE, USUAL_GAP_MS, times};
use crate::steps::time;

/// Downtimes that are shorter than the grace count from so many on.
const MIN_SHORT_DOWNTIMES: usize = 3;
/// A program that has had so many crashes before the release does not wait after a further one.
const USUAL_CRASHES: u64 = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Down,
    Crash,
}

/// Too few of the chosen listeners are left to judge by.
pub(super) enum Shortage {
    /// The version is not to blame, and other listeners can be chosen.
    Replaceable,
    /// No others are chosen, for this reason.
    Final(String),
}

struct Program<'a> {
    step: &'a Step<'a>,
    name: &'a str,
    listeners: Vec<&'a Listener<'a>>,
}

pub(super) fn judge(step: &Step<'_>, checks: &mut Checks) -> Option<Shortage> {
    let health = |own: &&Listener<'_>| own.history.health();
    let mut registered = Vec::from_iter(step.chosen());
    registered.retain(|own| health(own) != ConfigHealth::Unregistered);
    let up = step.chosen().filter(|own| health(own) == ConfigHealth::Up);
    let (up, all) = (up.count(), registered.len());
    if all == 0 {
        let why = "no chosen listener has registered an instance";
        checks.note(HEALTH, State::NotChecked, why);
    } else if up == 0 && registered.iter().all(|own| own.is_as_before) {
        let why = "the chosen listeners' instances were not up before either";
        checks.note(HEALTH, State::NotChecked, why);
    } else {
        let detail = format!("the instances of {up} of {all} chosen listeners are up");
        checks.note(HEALTH, State::Passed, detail);
    }
    // The step's timer starts after the push, so a listener can end on the version before it.
    let canary = || step.listeners.iter().filter(|own| own.is_canary());
    let recent = || canary().filter(|own| own.history.end_ago_ms <= step.step_ms + START_MS);
    let [crashes, stops] = [ConfigEnd::Crash, ConfigEnd::Stop]
        .map(|end| recent().filter(|own| own.history.end() == end).count());
    let detail =
        format!("of the chosen listeners, {crashes} have crashed and {stops} have stopped");
    checks.note(EXITS, State::Passed, detail);

    let names = BTreeSet::from_iter(canary().map(|own| &own.program));
    let programs = Vec::from_iter(names.into_iter().map(|name| Program::new(step, name)));
    for program in &programs {
        program.judge_starts(checks);
        program.judge_incidents(programs.len(), checks);
        program.judge_witnesses(checks);
    }

    // A member that restarts forgets how its listeners have ended.
    let min_age_ms = step.held_ms.saturating_sub(step.observation.interval_ms);
    let known = canary().filter(|own| {
        own.state.age_ms >= min_age_ms && own.history.end_ago_ms <= step.step_ms + step.grace_ms
    });
    let (known, expected) = (known.count(), step.release.expected_canary as usize);
    if known * 2 < expected {
        let lost = expected - known;
        let why = format!("{lost} of the {expected} chosen listeners have disappeared");
        checks.note(EXITS, State::Pending, why);
    }
    let idle = step.chosen().filter(|own| own.is_idle).count();
    let fit = step
        .chosen()
        .filter(|own| !own.is_excused() && !own.is_down() && !own.is_idle);
    let is_replaceable = known.min(fit.count()) * 2 < expected.saturating_sub(idle).max(1)
        && (known * 2 >= expected || ends::is_redeployed(step, &Vec::from_iter(&step.listeners)))
        && !programs.iter().any(Program::has_casualty)
        && selection::can_replace(step);
    let mut expected = step.release.programs.iter();
    let loss = expected.find_map(|name| Program::new(step, name).loss());
    if let Some(why) = &loss {
        checks.note(EXITS, State::Pending, why);
    }
    if is_replaceable {
        return Some(Shortage::Replaceable);
    }
    let none_left = (step.chosen().count() == 0).then(|| "no chosen listener is connected".into());
    loss.or(none_left).map(Shortage::Final)
}

impl<'a> Program<'a> {
    fn new(step: &'a Step<'a>, name: &'a str) -> Self {
        Self {
            step,
            name,
            listeners: Vec::from_iter(step.listeners.iter().filter(|own| own.program == name)),
        }
    }

    fn has_casualty(&self) -> bool {
        ends::has_casualty(self.step, &self.listeners)
    }

    /// Why the program cannot show that the version works, if it cannot.
    fn loss(&self) -> Option<String> {
        let (name, mut living) = (self.name, self.living());
        if self.living().count() == 0 {
            return Some(format!("no listener of {name} is left"));
        }
        let is_lost = living.all(|own| !own.is_canary() || own.is_excused()) && self.has_casualty();
        let why = "so no others are chosen";
        is_lost.then(|| format!("the version may have ended the chosen listeners of {name}, {why}"))
    }

    fn living(&self) -> impl Iterator<Item = &&'a Listener<'a>> {
        self.listeners.iter().filter(|own| own.is_present())
    }

    /// The listeners of this step in some groups, without the chosen ones that say nothing about the version.
    fn of(&self, groups: &[Group]) -> Vec<&'a Listener<'a>> {
        let mut all = self.listeners.clone();
        all.retain(|own| {
            groups.contains(&own.group) && own.history.end_ago_ms <= self.step.step_ms
        });
        all.retain(|own| !own.is_canary() || !own.is_excused());
        all
    }

    /// A value that is read only at the start harms no running program. So witnesses say nothing about it, and one restart
    /// that fails says much.
    fn judge_starts(&self, checks: &mut Checks) {
        let (step, name, first) = (self.step, self.name, self.listeners[0].state);
        let is_start = |own: &&Listener<'_>| own.has_version && !own.is_older;
        let mut failed = self.of(&[Group::Fresh, Group::Veteran, Group::Other]);
        failed.retain(|own| own.end == Some(End::FailedStart));
        let count = |min_ago_ms| {
            let starts = failed.iter().copied().filter(is_start);
            let ends = starts.map(|own| (&own.state.host, own.history.end_ago_ms));
            step.separate(ends.filter(|end| end.1 >= min_ago_ms)).len() as u64
        };
        // A process that ends before it registers may be any program's.
        let mut starts = Vec::from_iter(step.listeners.iter().filter(is_start));
        starts.retain(|own| own.program == name || first.instances.is_empty());
        // Scripts and recycled workers end soon whatever their version.
        let earlier = step.release_ms + 1..step.release_ms + BASELINE_MS;
        let mut short = self.listeners.iter().filter(|own| step.is_short(own));
        let is_usual = short.any(|own| earlier.contains(&own.history.end_ago_ms));
        if is_usual || count(0) == 0 || !starts.iter().all(|own| step.is_short(own)) {
            return;
        }
        starts.retain(|own| own.is_present() && own.life_ms() >= step.grace_ms);
        let is_one_sided = starts.is_empty() && failed.iter().all(|own| own.has_version);
        let state = match count(step.grace_ms) {
            2.. if is_one_sided => State::Failed,
            _ => State::Pending,
        };
        let why = format!("ended soon, {}; no such start has lasted", times(count(0)));
        let why = format!("{name} was restarted with the version and {why}");
        checks.note(EXITS, state, why);
    }

    /// When a listener had incidents of a kind. Only a suspect's must be certain.
    fn incidents(&self, listener: &Listener<'a>, kind: Kind, is_suspect: bool) -> Vec<u64> {
        let history = listener.history;
        let grace_ms = if is_suspect { self.step.grace_ms } else { 0 };
        let is_counted = match (kind, listener.end) {
            (Kind::Down, _) => {
                let own = history.downtimes.iter();
                let own = own.filter(|down| !is_suspect || down.ago_ms <= history.sent_ago_ms);
                let is_flapping = own.clone().count() >= MIN_SHORT_DOWNTIMES;
                let counted = own.filter(|down| is_flapping || down.length_ms >= grace_ms);
                return counted.map(|down| down.ago_ms).collect();
            }
            (_, None) => false,
            // A script may have run where another program has ended.
            (Kind::Crash, Some(End::FailedStart)) if history.end() == ConfigEnd::Stop => {
                self.listeners.iter().any(|own| own.is_older)
            }
            (Kind::Crash, Some(end)) => {
                end.is_crash() || (!is_suspect && self.step.is_short(listener))
            }
        };
        Vec::from_iter(Some(history.end_ago_ms).filter(|ago| is_counted && *ago >= grace_ms))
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
            let history = one.history;
            let start = match is_suspect {
                true => from.min(history.sent_ago_ms),
                false => from.min(one.state.age_ms),
            };
            let fallen = history.health_ago_ms * u64::from(kind == Kind::Down && one.is_down());
            let end = to.max(history.end_ago_ms);
            if start >= end {
                sum.at_risk_ms += start.saturating_sub(end.max(fallen));
                let mut own = self.incidents(one, kind, is_suspect);
                own.retain(|ago| (to..=start).contains(ago));
                // A process that has left was not spared by what came later.
                if one.is_present() || !own.is_empty() {
                    slots.insert(one.slot());
                }
                times.extend(own.into_iter().map(|ago| (&one.state.host, ago)));
            }
        }
        let times = self.step.separate(times);
        (sum.count, sum.processes) = (times.len() as u64, slots.len() as u64);
        (sum, times.into_iter().max().unwrap_or(0))
    }

    /// `programs` are judged in all.
    fn judge_incidents(&self, programs: usize, checks: &mut Checks) {
        let (step, name) = (self.step, self.name);
        let canary = self.of(&[Group::Fresh, Group::Veteran]);
        let others = self.of(&[Group::Other]);
        // In the last step, those that have passed the earlier ones stand in for the others.
        let (suspects, siblings) = match others.is_empty() {
            true => (self.of(&[Group::Fresh]), self.of(&[Group::Veteran])),
            false => (canary.clone(), others.clone()),
        };
        // Without siblings, the other programs show an outage.
        let mut bystanders = Vec::from_iter(step.listeners.iter().filter(|_| siblings.is_empty()));
        bystanders.retain(|other| other.group != Group::Fresh && !other.state.instances.is_empty());
        let now = (step.step_ms, 0);
        let before = (step.release_ms + BASELINE_MS, step.release_ms + 1);

        for (kind, check, verb) in [
            (Kind::Down, HEALTH, "gone down"),
            (Kind::Crash, EXITS, "crashed"),
        ] {
            let (usual, _) = self.tally(&self.listeners, kind, before, false);
            let compare = |window| {
                let (own, _) = self.tally(&suspects, kind, window, true);
                let (theirs, _) = self.tally(&siblings, kind, window, false);
                let (elsewhere, _) = self.tally(&bystanders, Kind::Down, window, false);
                let chance = match kind {
                    _ if !own.is_one_sided(theirs) => 1.0,
                    Kind::Down if !own.is_one_sided(elsewhere) => 1.0,
                    _ => own
                        .chance(theirs, USUAL_GAP_MS)
                        .max(own.chance(usual, USUAL_GAP_MS)),
                };
                (own, theirs, chance)
            };
            let (own, theirs, chance) = compare(now);
            let is_suspicious =
                compare((step.step_ms.min(step.lasting_ms), 0)).2 < SUSPICIOUS_CHANCE;
            let (all, first_ms) = self.tally(&canary, kind, now, true);
            let has_recovered = |one: &&Listener<'_>| match kind {
                Kind::Down => {
                    !one.is_down()
                        || (one.is_present() && one.history.health_ago_ms < step.lasting_ms)
                }
                _ => step.has_lasted(one) || one.end == Some(End::Dismissed),
            };
            let is_lasting = first_ms >= step.lasting_ms
                && !canary.iter().any(has_recovered)
                && all.is_one_sided(self.tally(&others, kind, now, false).0)
                && all.chance(usual, USUAL_GAP_MS) < SUSPICIOUS_CHANCE;
            // One crash soon after the version came may be chance, but then a longer time without one has to show that.
            let mut early = suspects.clone();
            early.retain(|own| !step.has_lasted(own));
            let (early, _) = self.tally(&early, kind, (step.held_ms.min(step.lasting_ms), 0), true);
            let is_unproven = kind == Kind::Crash
                && early.count * 2 > own.processes
                && own.is_one_sided(theirs)
                && usual.count < USUAL_CRASHES;
            let subject = format!("chosen listeners of {name} have {verb}");
            let mut counts = format!("{subject} {}", times(own.count));
            if !siblings.is_empty() {
                counts += &format!(", and the others {}", times(theirs.count));
            }
            if chance < own.rollback_chance() / programs as f64 {
                checks.note(check, State::Failed, counts);
            } else if is_lasting {
                let since = time(first_ms / 1_000 * 1_000);
                let why = format!("{subject}, and none has recovered in {since}");
                checks.note(check, State::Failed, why);
            } else if is_unproven || is_suspicious {
                checks.note(check, State::Pending, counts);
            }
        }
    }

    fn judge_witnesses(&self, checks: &mut Checks) {
        let (step, name, hold_ms) = (self.step, self.name, self.step.plan.hold_ms);
        let canary = self.of(&[Group::Fresh, Group::Veteran]);
        let count = |is_counted: &dyn Fn(&Listener<'_>) -> bool| {
            canary.iter().filter(|own| is_counted(own)).count()
        };
        let present = count(&|own| own.is_present());
        let unready = count(&|own| own.is_present() && own.steady_ms().is_none());
        let witnesses = count(&|own| own.is_in_force() && own.steady_ms() >= Some(hold_ms));
        // Under autoscaling some are always young. In a long step, those that have stopped after a whole hold make up for them.
        let retired =
            count(&|own| own.end.is_some_and(|end| !end.is_crash()) && step.has_lasted(own));
        let retired = retired * usize::from(witnesses > 0 && step.step_ms > 2 * step.lasting_ms);
        let chosen = format!("of the {present} chosen listeners of {name}");
        if unready * 4 > present {
            let why = format!("the instances of {unready} {chosen} are not up");
            checks.note(HEALTH, State::Pending, why);
        } else if (witnesses + retired) * 4 < (present + retired) * 3 {
            let hold = time(hold_ms);
            let why = format!("only {witnesses} {chosen} have kept running for {hold}");
            checks.note(EXITS, State::Pending, why);
        } else if self.living().count() > 0 && self.living().all(|own| own.is_down()) {
            let why = format!("every instance of {name} is down");
            checks.note(HEALTH, State::Pending, why);
        }
    }
}
