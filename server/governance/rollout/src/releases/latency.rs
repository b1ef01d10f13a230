//! Decides which periods of a source are slow: by its own past, and by the siblings' change at the same time.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::v1::{RolloutCheckState as State, TrafficPoint};

use super::listeners::Group;
use super::measures::{NO_REFERENCE, Series, joined};
use super::sources::{Source, Subject};
use crate::checks::{Checks, LATENCY};
use crate::judge::Rate;

/// Load alone moves a mean latency by tens of percent, so only twice the expected one is slow.
const SLOW_FACTOR: u32 = 2;
/// Scheduling alone doubles a latency of a millisecond, so this is added.
const SLOW_MARGIN: Duration = Duration::from_millis(5);
/// The fewest periods whose median is not moved by a single slow call.
pub(super) const MIN_PERIODS: usize = 3;

/// Each source's slow periods. One without a past has no periods, unless the plan has a limit.
pub(super) fn series<'a>(subject: &'a Subject<'_>) -> Vec<Series<'a>> {
    let usual = usual_latencies(subject);
    let changes = changes(subject, &usual);
    let series = |(source, usual): (&'a Source, Option<Duration>)| {
        let change = |start| changes.get(&start).filter(|_| source.group != Group::Other);
        let limit = |start| match (subject.step.plan.slow_micros, change(start)) {
            (0, Some((by, more))) => Some(slow_above(usual?.mul_f64(*by).max(usual? + *more))),
            (0, None) => usual.map(slow_above),
            (micros, _) => Some(Duration::from_micros(micros)),
        };
        let excess = |point: &TrafficPoint| {
            let seconds = latency(point)?.as_secs_f64() - limit(point.from_ms)?.as_secs_f64();
            Some(seconds * point.calls as f64)
        };
        let periods = |points: &[TrafficPoint], may_be_slow: bool| {
            joined(points.iter().filter_map(|point| {
                let bad = u64::from(excess(point)? > 0.0 && may_be_slow);
                Some((point.from_ms, Rate { calls: 1, bad }))
            }))
        };
        // Single slow calls can make up to half of the periods slow, but the quick calls then outweigh them.
        let is_slow_on_average = source.since.iter().filter_map(excess).sum::<f64>() > 0.0;
        Series {
            source,
            before: periods(&source.before, true),
            since: periods(&source.since, is_slow_on_average),
        }
    };
    subject.sources.iter().zip(usual).map(series).collect()
}

/// Makes the step wait if no chosen host has a past, unless one is as quick as any other host. Hosts differ, so this never
/// blames the version.
pub(super) fn judge_new_hosts(subject: &Subject<'_>, checks: &mut Checks) {
    let is_other = |source: &&Source| source.group == Group::Other;
    let (others, mut chosen): (Vec<_>, Vec<_>) = subject.sources.iter().partition(is_other);
    chosen.retain(|source| source.since.iter().any(|point| point.mean_us > 0));
    let has_past = chosen.iter().any(|own| typical(&own.before).is_some());
    if has_past || chosen.is_empty() || subject.step.plan.slow_micros > 0 {
        return;
    }
    let has_siblings = others.iter().any(|other| !other.since.is_empty());
    let known = (others.iter()).filter_map(|own| typical(&own.since).or(typical(&own.before)));
    let is_comparable = has_siblings || known.clone().count().min(chosen.len()) > 1;
    let quickest = chosen.iter().filter_map(|own| typical(&own.since)).min();
    let lack = match known.min().filter(|_| is_comparable) {
        Some(best) if quickest.is_some_and(|own| own <= slow_above(best)) => return,
        Some(_) => "are higher than on other hosts, and have no past",
        None => NO_REFERENCE,
    };
    let why = format!("latencies of {} {lack}", subject.name);
    checks.note(LATENCY, State::Pending, why);
}

/// Each source's latency before the version. One that had become slow by then, and the others had not, may stay so.
fn usual_latencies(subject: &Subject<'_>) -> Vec<Option<Duration>> {
    let pasts = subject.sources.iter().map(|source| {
        let recent = source.before.rchunks(MIN_PERIODS).next()?;
        Some((typical(&source.before)?, typical(recent)?))
    });
    let factors = pasts.clone().flatten();
    let shared = median(factors.map(|(whole, recent)| recent.div_duration_f64(whole)));
    Vec::from_iter(pasts.map(|past| {
        let (whole, recent) = past?;
        let is_troubled = recent > slow_above(whole.mul_f64(shared?.max(1.0)));
        Some(if is_troubled { recent } else { whole })
    }))
}

/// The siblings' median change in each period of the step: as a factor, and as a difference.
fn changes(subject: &Subject<'_>, usual: &[Option<Duration>]) -> BTreeMap<u64, (f64, Duration)> {
    let mut changes = BTreeMap::<_, Vec<_>>::new();
    let sources = || subject.sources.iter().zip(usual);
    let earlier = median(sources().filter_map(|(source, usual)| usual.filter(|_| !source.is_new)));
    for (source, usual) in sources().filter(|(source, _)| source.group == Group::Other) {
        // A new source may have started in a slowdown, so its change is that from the hosts before the release.
        let usual = earlier.filter(|_| source.is_new).or(*usual);
        for point in &source.since {
            let change = latency(point).zip(usual);
            let change = change.map(|(now, usual)| (now.max(usual), usual));
            changes.entry(point.from_ms).or_default().extend(change);
        }
    }
    BTreeMap::from_iter(changes.into_iter().filter_map(|(start, all)| {
        let factor = median(all.iter().map(|(now, usual)| now.div_duration_f64(*usual)))?;
        let difference = median(all.iter().map(|(now, usual)| now.saturating_sub(*usual)))?;
        Some((start, (factor, difference)))
    }))
}

/// A period's mean, which is at most the hour for which statistics are kept. The bound keeps products in range.
fn latency(point: &TrafficPoint) -> Option<Duration> {
    (point.mean_us > 0).then(|| Duration::from_micros(point.mean_us.min(u32::MAX.into())))
}

/// The median of the periods' means, if there are enough of them.
fn typical(points: &[TrafficPoint]) -> Option<Duration> {
    median(points.iter().filter_map(latency)).filter(|_| points.len() >= MIN_PERIODS)
}

fn slow_above(expected: Duration) -> Duration {
    expected * SLOW_FACTOR + SLOW_MARGIN
}

/// The lower of two middle values.
fn median<T: Copy + PartialOrd>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut values = Vec::from_iter(values);
    values.sort_unstable_by(|a, b| a.partial_cmp(b).unwrap_or(std::cmp::Ordering::Equal));
    values.get(values.len().checked_sub(1)? / 2).copied()
}
