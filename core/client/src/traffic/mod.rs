//! Counts a client's calls for the servers' call graph.
//!
//! - `series`: the counters of one route and subset;
//! - `details`: its statuses and sampled traces;
//! - [`Recorder`]: the series of one called service;
//! - `instances`: the same calls by instance;
//! - `served`: the requests that this process has served;
//! - [`report`]: the message that carries them, within its bounds.

use std::sync::OnceLock;
use std::time::Duration;

use antidote::Mutex;
use quorate_balance::Outcome;
use quorate_proto::v1;
use quorate_types::instance::MAX_LABEL;

pub(crate) use self::details::Detail;
use self::instances::InstanceCounts;
use self::series::Series;
pub(crate) use self::served::ServedCounts;

mod details;
mod instances;
pub(crate) mod report;
mod series;
mod served;

/// The maximum number of series of one service, the overflow series included.
const MAX_SERIES: usize = 256;

/// A series of one [`Recorder`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SeriesId(u16);

impl SeriesId {
    /// Calls with neither route nor subset.
    pub(crate) const PLAIN: Self = Self(0);
    const OVERFLOW: Self = Self(MAX_SERIES as u16 - 1);
}

type Slot = OnceLock<Box<Series>>;

/// The series of one service. A service without calls has none.
#[derive(Default)]
pub(crate) struct Recorder {
    plain: Slot,
    /// Series N is at N - 1.
    named: OnceLock<Box<[Slot]>>,
    names: Mutex<Names>,
    pub(crate) instances: InstanceCounts,
}

#[derive(Default)]
struct Names {
    /// Counts policies.
    generation: u64,
    /// Series N is at N - 1.
    entries: Vec<Name>,
}

struct Name {
    route: Box<str>,
    subset: Box<str>,
    /// The last policy that had it.
    generation: u64,
}

impl Recorder {
    /// Call before the series of another policy are requested, so that those of earlier policies can be reused.
    pub(crate) fn next_policy(&self) {
        self.names.lock().generation += 1;
    }

    /// The series of a route and a subset; an empty name means none. Not for a pick: it locks and allocates.
    pub(crate) fn series(&self, route: &str, subset: &str) -> SeriesId {
        if route.is_empty() && subset.is_empty() {
            return SeriesId::PLAIN;
        }
        let id = self.names.lock().id(route, subset);
        self.get(id);
        id
    }

    /// The series of a JSON-RPC method; `None` if there are too many. A proxy takes its methods from strangers, so
    /// half of the series stay free for the policy.
    pub(crate) fn method_series(&self, method: &str, subset: &str) -> Option<SeriesId> {
        let mut names = self.names.lock();
        let is_same = |name: &Name| *name.route == *method && *name.subset == *subset;
        let has_room = names.entries.len() < MAX_SERIES / 2 || names.entries.iter().any(is_same);
        (has_room && (1..=MAX_LABEL).contains(&method.len())).then(|| names.id(method, subset))
    }

    #[inline]
    pub(crate) fn record(&self, id: SeriesId, outcome: Outcome, latency: Duration) {
        self.get(id).record(outcome, latency);
    }

    pub(crate) fn detail(&self, id: SeriesId, detail: Detail) {
        self.get(id).details.lock().add(detail);
    }

    /// Counts an attempt that a caller list or a per-key limit rejected, in place of its outcome.
    pub(crate) fn refusal(&self, id: SeriesId) {
        crate::metrics::count(&self.get(id).refused);
    }

    /// Counts an attempt whose status is known, whatever it is.
    pub(crate) fn status_seen(&self, id: SeriesId) {
        crate::metrics::count(&self.get(id).with_status);
    }

    /// Counts a cancelled attempt whose response was long overdue.
    pub(crate) fn overdue(&self, id: SeriesId) {
        crate::metrics::count(&self.get(id).overdue);
    }

    /// Counts an attempt after a call's first.
    pub(crate) fn retry(&self, id: SeriesId) {
        crate::metrics::count(&self.get(id).retries);
    }

    /// Counts a pick that left its target.
    pub(crate) fn fallback(&self, id: SeriesId) {
        crate::metrics::count(&self.get(id).fallbacks);
    }

    /// Counts a pick that found no instance.
    pub(crate) fn unrouted(&self, id: SeriesId) {
        crate::metrics::count(&self.get(id).no_endpoints);
    }

    /// The series that have counted something since the last call.
    pub(crate) fn take(&self) -> Vec<v1::EdgeTraffic> {
        let names = self.names.lock();
        let named = self.named.get().into_iter().flatten();
        let slots = std::iter::once(&self.plain).chain(named).enumerate();
        let edges = slots.filter_map(|(number, slot)| {
            let counts = slot.get()?.take()?;
            let name = number.checked_sub(1).and_then(|at| names.entries.get(at));
            Some(v1::EdgeTraffic {
                route: name.map(|name| name.route.to_string()).unwrap_or_default(),
                subset: name.map(|name| name.subset.to_string()).unwrap_or_default(),
                counts: Some(counts),
                overflow: number == usize::from(SeriesId::OVERFLOW.0),
                ..Default::default()
            })
        });
        edges.collect()
    }

    #[inline]
    fn get(&self, id: SeriesId) -> &Series {
        let slot = match id.0.checked_sub(1) {
            None => &self.plain,
            Some(at) => {
                let slots = || (1..MAX_SERIES).map(|_| Slot::new()).collect();
                &self.named.get_or_init(slots)[usize::from(at)]
            }
        };
        slot.get_or_init(Box::default)
    }
}

impl Names {
    fn id(&mut self, route: &str, subset: &str) -> SeriesId {
        let name = Name {
            route: route.into(),
            subset: subset.into(),
            generation: self.generation,
        };
        let is_same = |other: &Name| other.route == name.route && other.subset == name.subset;
        let at = match self.entries.iter().position(is_same) {
            Some(at) => at,
            None if self.entries.len() < MAX_SERIES - 2 => self.entries.len(),
            None => match self.unused() {
                Some(at) => at,
                None => return SeriesId::OVERFLOW,
            },
        };
        match self.entries.get_mut(at) {
            Some(entry) => *entry = name,
            None => self.entries.push(name),
        }
        SeriesId(at as u16 + 1)
    }

    /// The longest unused entry. Calls under the previous policy may still be in flight, so its entries stay.
    fn unused(&self) -> Option<usize> {
        let entries = self.entries.iter().enumerate();
        let (at, oldest) = entries.min_by_key(|(_, name)| name.generation)?;
        (oldest.generation + 1 < self.generation).then_some(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(recorder: &Recorder) -> Vec<String> {
        let edges = recorder.take().into_iter();
        let name = |edge: v1::EdgeTraffic| match edge.overflow {
            true => "overflow".to_owned(),
            false => format!("{}/{}", edge.route, edge.subset),
        };
        edges.map(name).collect()
    }

    #[test]
    fn only_series_with_new_counts_are_taken() {
        let recorder = Recorder::default();
        let canary = recorder.series("main", "canary");
        assert_ne!(recorder.series("main", "stable"), canary);
        assert_eq!(recorder.series("main", "canary"), canary);
        recorder.record(canary, Outcome::Ok, Duration::ZERO);
        recorder.unrouted(recorder.series("", ""));
        assert_eq!(names(&recorder), ["/", "main/canary"]);
        assert!(names(&recorder).is_empty());
    }

    #[test]
    fn methods_leave_series_for_the_policy() {
        let recorder = Recorder::default();
        let series = |number: usize| recorder.method_series(&number.to_string(), "");
        assert_eq!((0..MAX_SERIES).filter_map(series).count(), MAX_SERIES / 2);
        recorder.retry(series(7).unwrap());
        recorder.retry(recorder.series("main", ""));
        assert_eq!(names(&recorder), ["7/", "main/"]);
    }

    #[test]
    fn a_policy_with_too_many_series_overflows() {
        let recorder = Recorder::default();
        for number in 0..2 * MAX_SERIES {
            recorder.retry(recorder.series("route", &number.to_string()));
        }
        let names = names(&recorder);
        assert_eq!(names.len(), MAX_SERIES - 1);
        assert_eq!(names.last().unwrap(), "overflow");
    }

    #[test]
    fn subsets_that_are_renamed_with_each_release_never_overflow() {
        let recorder = Recorder::default();
        let stable = recorder.series("main", "stable");
        for release in 0..3 * MAX_SERIES {
            recorder.next_policy();
            recorder.fallback(recorder.series("main", &release.to_string()));
            assert_eq!(recorder.series("main", "stable"), stable);
            assert_eq!(names(&recorder), [format!("main/{release}")]);
        }
    }
}
