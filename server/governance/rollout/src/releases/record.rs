//! A member's record of one listener, from its first request until some time after its end. Times are in ms, on a clock
//! that never steps.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_proto::v1::{
    ConfigCalls, ConfigDowntime, ConfigEnd, ConfigHealth, ConfigHistory, ConfigInstance,
    ConfigListener, ConfigListenerState, Instance, InstanceStatus, TrafficCounts,
};
use quorate_traffic::success;

/// How long a listener counts between two long polls.
const POLL_GAP_MS: u64 = 15_000;
/// A program may exit when it rejects a version. It stays listed for so long.
const REJECTION_RETENTION_MS: u64 = 60_000;
/// Longer than a step waits for its verdict by default.
const RETENTION_MS: u64 = 65 * 60_000;
/// A drain takes at least so long. A program that exits on its own gives up its instances and its listeners together.
const MIN_DRAIN_MS: u64 = 200;
const MAX_DOWNTIMES: usize = 8;
/// There is one for each report interval with calls.
const MAX_SAMPLES: usize = 96;

/// One listener at one member.
#[derive(Clone, Debug, Default)]
pub struct Record {
    listener: Arc<ConfigListener>,
    /// The ids and versions of the last instances that it had.
    instances: Vec<ConfigInstance>,
    started: u64,
    ended: Option<u64>,
    /// Whether it has the response to a long poll, and so comes back with another.
    will_return: bool,
    /// How it has said that it ends.
    announced: Option<ConfigEnd>,
    was_signalled: bool,
    /// The index that it was sent, and when it first was.
    sent: Option<(u64, u64)>,
    /// The listener's verdict on that index; `None` until it reports one.
    verdict: Option<Result<(), String>>,
    /// The current health, and the time at which it began.
    health: (ConfigHealth, u64),
    previous_health: ConfigHealth,
    /// The start and the end of each downtime.
    downtimes: VecDeque<(u64, Option<u64>)>,
    /// The program's latest call totals, and their growth by time: calls and failures, and then the two counts of
    /// [`success`].
    totals: Option<[u64; 4]>,
    samples: VecDeque<(u64, [u32; 4])>,
}

impl Record {
    /// Continues an `earlier` record with its id, unless that is of another process.
    pub fn new(listener: ConfigListener, earlier: Option<Self>, now: u64) -> Self {
        let earlier = earlier.filter(|one| one.listener.process == listener.process);
        let mut record = earlier.unwrap_or_else(|| Self {
            started: now.saturating_sub(listener.age_ms),
            health: (ConfigHealth::Unregistered, now),
            ..Self::default()
        });
        (record.ended, record.will_return, record.announced) = (None, false, None);
        record.describe(listener, false, now);
        record
    }

    /// The listener's latest description.
    pub fn listener(&self) -> &Arc<ConfigListener> {
        &self.listener
    }

    /// Completes a later description. The id stays, and so do the last instances after their deregistration: they decide
    /// the listener's side in a release, which must not change while its program shuts down.
    pub fn carry_over(&self, later: &mut ConfigListener) {
        later.id.clone_from(&self.listener.id);
        if later.instances.is_empty() {
            later.instances.clone_from(&self.listener.instances);
            for instance in later.instances.iter_mut().flat_map(|one| &mut one.instance) {
                instance.set_status(InstanceStatus::Draining);
            }
        }
    }

    /// A description `is_earlier` if the listener wrote it before it got what it was sent last.
    pub fn describe(&mut self, listener: ConfigListener, is_earlier: bool, now: u64) {
        let statuses = listener.instances.iter().flat_map(|one| &one.instance);
        let health = statuses.map(|one| match one.status() {
            InstanceStatus::Down => ConfigHealth::Down,
            InstanceStatus::Starting | InstanceStatus::Draining => ConfigHealth::NotReady,
            InstanceStatus::Up | InstanceStatus::Unspecified => ConfigHealth::Up,
        });
        let health = health.max().unwrap_or(match self.instances.is_empty() {
            true => ConfigHealth::Unregistered,
            false => ConfigHealth::NotReady,
        });
        if health != self.health.0 {
            let sent = self.sent.filter(|_| is_earlier);
            let at = sent.map_or(now, |(_, at)| at.saturating_sub(1));
            if let Some((_, end @ None)) = self.downtimes.back_mut() {
                *end = Some(at);
            }
            if (self.health.0, health) == (ConfigHealth::Up, ConfigHealth::Down) {
                self.downtimes
                    .drain(..(self.downtimes.len() + 1).saturating_sub(MAX_DOWNTIMES));
                self.downtimes.push_back((at, None));
            }
            (self.previous_health, self.health) = (self.health.0, (health, at));
        }
        if !listener.instances.is_empty() {
            let brief = |one: &ConfigInstance| ConfigInstance {
                service: one.service.clone(),
                instance: one.instance.as_ref().map(|whole| Instance {
                    id: whole.id.clone(),
                    version: whole.version.clone(),
                    ..Default::default()
                }),
            };
            self.instances = listener.instances.iter().map(brief).collect();
        }
        self.listener = Arc::new(listener);
    }

    /// Notes what it was sent, if anything. Returns whether that replaces an index that it has rejected.
    pub fn set_sent(&mut self, index: Option<u64>, now: u64) -> bool {
        let has_rejected = matches!(self.verdict.take(), Some(Err(_)));
        let is_new = self.sent.map(|(known, _)| known) != index;
        if is_new {
            self.sent = index.map(|index| (index, now));
        }
        is_new && has_rejected
    }

    /// Records the listener's verdict on the version that it has had for `age_ms`.
    pub fn set_verdict(&mut self, verdict: Result<(), String>, age_ms: u64, now: u64) {
        self.verdict = Some(verdict);
        if let Some((_, at)) = &mut self.sent {
            *at = now.saturating_sub(age_ms).max(self.started).min(*at);
        }
    }

    /// Takes the totals of the calls that its program has made.
    pub fn count_calls(&mut self, totals: &ConfigCalls, now: u64) {
        let measured = totals.counts.as_ref().map(success::of);
        let (judged, unsuccessful) = measured.map_or((totals.calls, totals.failures), |it| {
            (it.calls, it.unsuccessful)
        });
        let new = [totals.calls, totals.failures, judged, unsuccessful];
        let Some(old) = self.totals.replace(new) else {
            return;
        };
        let [calls, failures, judged, unsuccessful] = std::array::from_fn(|at| {
            u32::try_from(new[at].saturating_sub(old[at])).unwrap_or(u32::MAX)
        });
        if calls > 0 || judged > 0 {
            if self.samples.len() >= MAX_SAMPLES {
                // Some from before its version stay, to be compared with.
                let sent = self.sent.map(|(_, at)| at);
                let earlier = self.samples.partition_point(|(at, _)| Some(*at) < sent);
                let oldest = Some(earlier).filter(|count| *count <= MAX_SAMPLES / 3);
                self.samples.remove(oldest.unwrap_or(0));
            }
            self.samples.push_back((
                now,
                [calls, failures.min(calls), judged, unsuccessful.min(judged)],
            ));
        }
    }

    /// Keeps it counted until its next long poll is due.
    pub fn expect_return(&mut self) {
        self.will_return = true;
    }

    /// Records that the listener has announced an orderly stop.
    pub fn expect_end(&mut self) {
        self.announced = Some(ConfigEnd::Stop);
    }

    /// Records that the listener's process has received a signal to stop.
    pub fn note_signal(&mut self) {
        self.was_signalled = true;
    }

    /// Records that the listener's program ends abnormally, even if it drains its instances.
    pub fn expect_crash(&mut self) {
        self.announced = Some(ConfigEnd::Crash);
    }

    /// Records that the listener's stream or its long poll has ended.
    pub fn end(&mut self, now: u64) {
        self.ended = Some(now);
    }

    /// For how long it has been gone, if it is.
    pub fn absence(&self, now: u64) -> Option<u64> {
        let absence = now.saturating_sub(self.ended?);
        (!self.will_return || self.announced.is_some() || absence >= POLL_GAP_MS).then_some(absence)
    }

    /// Whether a status shows it.
    pub fn is_listed(&self, now: u64) -> bool {
        self.absence(now).is_none_or(|absence| {
            matches!(self.verdict, Some(Err(_))) && absence < REJECTION_RETENTION_MS
        })
    }

    /// Whether a release may still be judged by it.
    pub fn is_evidence(&self, now: u64) -> bool {
        self.sent.is_some()
            && self
                .absence(now)
                .is_none_or(|absence| absence < RETENTION_MS)
    }

    /// The fields that do not depend on the member, the document or the release.
    pub fn state(&self, with_calls: bool, now: u64) -> ConfigListenerState {
        let (listener, absence) = (&self.listener, self.absence(now));
        let ago = |at: u64| now.saturating_sub(at);
        let last = absence.and(self.ended).unwrap_or(now);
        let downtimes = self.downtimes.iter().map(|(start, end)| ConfigDowntime {
            ago_ms: ago(*start),
            length_ms: end.unwrap_or(last).saturating_sub(*start),
        });
        let samples = self.samples.iter().filter(|_| with_calls);
        let calls = samples.map(
            |(at, [calls, failures, judged, unsuccessful])| ConfigCalls {
                // Only the share that succeeds is kept, and only where it says more.
                counts: ((calls, failures) != (judged, unsuccessful)).then(|| TrafficCounts {
                    ok: (judged - unsuccessful).into(),
                    fail: (*unsuccessful).into(),
                    ..TrafficCounts::default()
                }),
                calls: (*calls).into(),
                failures: (*failures).into(),
                ago_ms: ago(*at),
            },
        );
        // A program that has drained or deregistered its instances was told to stop.
        let mut instances = listener.instances.iter().flat_map(|own| &own.instance);
        let has_drained = self.health.0 == ConfigHealth::NotReady
            && instances.all(|instance| instance.status() == InstanceStatus::Draining);
        let end = match (absence, self.announced) {
            (None, _) => ConfigEnd::None,
            (_, Some(end)) => end,
            _ if has_drained || listener.process.is_empty() => ConfigEnd::Stop,
            _ => ConfigEnd::Crash,
        };
        let was_dismissed = match self.health {
            (ConfigHealth::Up | ConfigHealth::Unregistered, _) => self.was_signalled,
            (_, since) => {
                (has_drained && self.previous_health == ConfigHealth::Up)
                    && (self.was_signalled || last >= since + MIN_DRAIN_MS)
            }
        };
        ConfigListenerState {
            id: listener.id.clone(),
            host: listener.host.clone(),
            zone: listener.zone.clone(),
            is_in_force: self.verdict == Some(Ok(())),
            rejection: self.verdict.clone().and_then(Result::err),
            is_gone: absence.is_some(),
            age_ms: ago(self.started),
            instances: self.instances.clone(),
            history: Some(ConfigHistory {
                process: listener.process.clone(),
                sent_ago_ms: self.sent.map_or(0, |(_, at)| ago(at)),
                rejected_version: 0,
                health: self.health.0.into(),
                health_ago_ms: ago(self.health.1),
                downtimes: downtimes.collect(),
                calls: calls.collect(),
                end: end.into(),
                end_ago_ms: absence.unwrap_or(0),
                was_dismissed: end == ConfigEnd::Stop && was_dismissed,
            }),
            ..ConfigListenerState::default()
        }
    }
}
