//! The listeners of all members, as one step of a release sees them. Times count back from the evaluation, in ms.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use quorate_proto::v1::{
    ConfigCensus, ConfigEnd, ConfigHealth, ConfigHistory, ConfigListenerState, ConfigRelease,
    Instance, Rollout, RolloutPlan, ServiceKey,
};
use quorate_types::worker;

use super::Observation;
use super::ends::{self, End};
use super::selection::is_chosen;

/// Listeners need this long to find another member, however short the report interval is.
const MIN_GRACE_MS: u64 = 3_000;
/// Trouble that has nothing to be compared with is the version's after twice the hold, or after this time.
const MAX_LASTING_MS: u64 = 300_000;
/// A listener that was sent its version sooner than this after its start has never had another.
pub(super) const START_MS: u64 = 1_000;

/// Joins the members' parts. A listener that has moved counts where it has the newest version, and an end counts once for
/// each process.
pub fn merge_censuses(parts: impl IntoIterator<Item = ConfigCensus>) -> ConfigCensus {
    let mut all = ConfigCensus::default();
    for part in parts {
        all.listeners.extend(part.listeners);
        all.departures.extend(part.departures);
        all.unreachable.extend(part.unreachable);
    }
    all.listeners.sort_unstable_by(|a, b| {
        let rank =
            |one: &ConfigListenerState| (one.is_gone, Reverse(one.version), !one.is_in_force);
        (&a.id, &a.user, rank(a)).cmp(&(&b.id, &b.user, rank(b)))
    });
    all.listeners
        .dedup_by(|a, b| (&a.id, &a.user, &a.document) == (&b.id, &b.user, &b.document));
    let process = |own: &ConfigListenerState| {
        let process = own.history.as_ref().map(|history| &history.process);
        let id = process.filter(|id| !id.is_empty()).unwrap_or(&own.id);
        (own.user.clone(), id.clone())
    };
    let present = all.listeners.iter().filter(|one| !one.is_gone);
    let ids = HashSet::<_>::from_iter(present.clone().map(|one| (&one.user, &one.id)));
    let mut known = HashSet::<_>::from_iter(present.map(process));
    all.departures
        .sort_by_key(|one| one.history.as_ref().map(|history| history.end_ago_ms));
    // A rejection stands, also if its process goes on with other listeners.
    let has_rejected =
        |one: &ConfigListenerState| one.rejection.is_some() && !ids.contains(&(&one.user, &one.id));
    all.departures
        .retain(|one| known.insert(process(one)) || has_rejected(one));
    all
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Group {
    /// Chosen in this step.
    Fresh,
    /// Chosen in an earlier one.
    Veteran,
    Other,
}

pub(super) struct Listener<'a> {
    pub(super) state: &'a ConfigListenerState,
    pub(super) history: &'a ConfigHistory,
    /// See [`program`].
    pub(super) program: String,
    pub(super) group: Group,
    pub(super) end: Option<End>,
    pub(super) has_version: bool,
    /// Whether it rejected the version that the release started from.
    pub(super) has_rejected_before: bool,
    /// Whether it was running before it was sent what it has.
    pub(super) is_older: bool,
    /// Whether its health has not changed since before it was sent what it has.
    pub(super) is_as_before: bool,
    /// See [`idle_parents`].
    pub(super) is_idle: bool,
}

pub(super) struct Step<'a> {
    pub(super) release: &'a ConfigRelease,
    pub(super) rollout: Cow<'a, Rollout>,
    pub(super) plan: RolloutPlan,
    pub(super) observation: &'a Observation,
    /// The listeners, including those that have left.
    pub(super) listeners: Vec<Listener<'a>>,
    /// When the step began, and the release.
    pub(super) step_ms: u64,
    pub(super) release_ms: u64,
    /// When the hold began. It begins again with each event, such as a resumption.
    pub(super) held_ms: u64,
    /// An absence or a downtime that is shorter may be nothing.
    pub(super) grace_ms: u64,
    pub(super) lasting_ms: u64,
}

impl<'a> Step<'a> {
    pub(super) fn new(release: &'a ConfigRelease, observation: &'a Observation) -> Self {
        let rollout = release.rollout.as_ref();
        let rollout = rollout.map_or(Cow::default(), Cow::Borrowed);
        let (census, step_ms) = (&observation.census, observation.elapsed.judged);
        // One that is listed although it has gone is among the departures too.
        let all = census.listeners.iter().filter(|state| !state.is_gone);
        let all = all.chain(&census.departures);
        let all = Vec::from_iter(all.filter_map(|state| Some((state, state.history.as_ref()?))));
        let with_version = all.iter().filter(|own| own.0.version == rollout.number);
        let release_ms =
            with_version.fold(step_ms, |ago, (_, history)| history.sent_ago_ms.max(ago));
        let plan = rollout.plan.clone().unwrap_or_default();
        let is_idle = idle_parents(&census.listeners);
        let base = release.version.as_ref().map(|version| version.base);
        let listeners = all.into_iter().map(|(state, history)| {
            let has_version = state.version == rollout.number;
            let is_veteran =
                rollout.step > 0 && (state.is_targeted || state.bucket < release.previous_cut);
            let is_older =
                state.age_ms > release_ms || state.age_ms > history.sent_ago_ms + START_MS;
            // An instance that had only just begun to start must still come up.
            let settling_ms = match history.health() {
                ConfigHealth::NotReady => plan.hold_ms / 2,
                _ => 0,
            };
            Listener {
                group: match has_version || (!state.is_gone && is_chosen(release, state)) {
                    true if is_veteran => Group::Veteran,
                    true => Group::Fresh,
                    false => Group::Other,
                },
                has_rejected_before: base
                    .is_some_and(|base| base > 0 && base == history.rejected_version),
                is_as_before: is_older && history.health_ago_ms > history.sent_ago_ms + settling_ms,
                is_idle: is_idle(state),
                program: program(state),
                end: None,
                is_older,
                has_version,
                history,
                state,
            }
        });
        let listeners = listeners.collect();
        // They may be at a member that does not respond, until their streams time out.
        let factor = if census.unreachable.is_empty() { 1 } else { 3 };
        let grace_ms = factor * (2 * observation.interval_ms).max(MIN_GRACE_MS);

        let mut step = Self {
            lasting_ms: (2 * plan.hold_ms).min(MAX_LASTING_MS).max(2 * grace_ms),
            held_ms: observation.elapsed.held,
            release,
            rollout,
            plan,
            observation,
            listeners,
            step_ms,
            release_ms,
            grace_ms,
        };
        for (end, listener) in ends::classify(&step).into_iter().zip(&mut step.listeners) {
            listener.end = end;
        }
        step
    }

    /// The chosen listeners that are present.
    pub(super) fn chosen(&self) -> impl Iterator<Item = &Listener<'a>> {
        let all = self.listeners.iter();
        all.filter(|listener| listener.is_canary() && listener.is_present())
    }

    /// Whether a listener has run for less than a hold.
    pub(super) fn is_short(&self, listener: &Listener<'_>) -> bool {
        listener.life_ms() < self.plan.hold_ms.max(self.grace_ms)
    }

    /// Whether a listener has run on its version for a whole hold.
    pub(super) fn has_lasted(&self, listener: &Listener<'_>) -> bool {
        listener.on_version_ms() >= self.plan.hold_ms.max(self.grace_ms)
    }

    /// The times of incidents on hosts. The processes of a host fail together, which counts once.
    pub(super) fn separate<'b>(
        &self,
        incidents: impl IntoIterator<Item = (&'b String, u64)>,
    ) -> Vec<u64> {
        let mut all = Vec::from_iter(incidents);
        all.sort_unstable();
        all.dedup_by(|next, first| {
            next.0 == first.0 && next.1 - first.1 < self.observation.interval_ms
        });
        all.into_iter().map(|(_, ago)| ago).collect()
    }
}

impl<'a> Listener<'a> {
    pub(super) fn is_present(&self) -> bool {
        self.history.end() == ConfigEnd::None
    }

    /// For how long it has run.
    pub(super) fn life_ms(&self) -> u64 {
        self.state.age_ms.saturating_sub(self.history.end_ago_ms)
    }

    pub(super) fn on_version_ms(&self) -> u64 {
        self.history
            .sent_ago_ms
            .saturating_sub(self.history.end_ago_ms)
    }

    pub(super) fn is_canary(&self) -> bool {
        self.group != Group::Other
    }

    pub(super) fn is_in_force(&self) -> bool {
        self.has_version && self.state.is_in_force
    }

    pub(super) fn is_down(&self) -> bool {
        self.history.health() == ConfigHealth::Down
    }

    /// Whether it is in the same trouble as before the version, and so says nothing about it.
    pub(super) fn is_excused(&self) -> bool {
        (self.is_down() && self.is_as_before)
            || (self.has_rejected_before && self.state.rejection.is_some())
    }

    /// For how long it has run on what it has, with its instances ready or as they were.
    pub(super) fn steady_ms(&self) -> Option<u64> {
        let history = self.history;
        let since = match history.health() {
            ConfigHealth::Unregistered => history.sent_ago_ms,
            ConfigHealth::NotReady if self.is_as_before => history.sent_ago_ms,
            ConfigHealth::Up => history.sent_ago_ms.min(history.health_ago_ms),
            ConfigHealth::NotReady | ConfigHealth::Down => return None,
        };
        self.is_present().then_some(since)
    }

    /// Equal for a process and the one that replaces it after a restart.
    pub(super) fn slot(&self) -> (&'a str, Cow<'a, str>) {
        let id = first_instance(self.state).map_or("", |instance| &instance.id);
        (&self.state.host, worker::endpoint_id(id))
    }
}

pub(super) fn first_instance(listener: &ConfigListenerState) -> Option<&Instance> {
    listener.instances.first()?.instance.as_ref()
}

/// The listeners of one program read one document, and have one service. They can be compared with each other.
pub(super) fn program(listener: &ConfigListenerState) -> String {
    let name = |key: &ServiceKey| format!("{}/{}", key.namespace, key.name);
    let document = listener.document.as_ref().map(name).unwrap_or_default();
    let first = listener.instances.first();
    match first.and_then(|instance| instance.service.as_ref()) {
        Some(service) => format!("{} ({document})", name(service)),
        None => document,
    }
}

/// Tells the processes that have opened a document and left the work to their children, as a preforking server's does. Such a
/// listener has no instance, and its host has at least as many listeners of the document with instances as without.
pub(super) fn idle_parents(
    listeners: &[ConfigListenerState],
) -> impl Fn(&ConfigListenerState) -> bool {
    let mut surplus = HashMap::<_, i64>::new();
    let place = |own: &ConfigListenerState| (own.host.clone(), own.document.clone());
    for own in listeners.iter().filter(|own| !own.is_gone) {
        *surplus.entry(place(own)).or_default() += if own.instances.is_empty() { -1 } else { 1 };
    }
    move |own| own.instances.is_empty() && surplus.get(&place(own)) >= Some(&0)
}
