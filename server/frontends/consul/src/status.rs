//! The states of a registration's checks, in the metadata of its live instance.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::v1;
use quorate_server_service::UNSEEN_GRACE;
use serde::{Deserialize, Serialize};

use crate::record::{CheckStatus, Metadata, Record, STATUS, is_default};

/// A JSON array with a [`CheckState`] or `null` for each check. Absent if [`STATUS`] says the same.
const CHECKS: &str = "consul.checks";
/// The bytes that are kept of a check's output.
const MAX_OUTPUT: usize = 512;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct CheckState {
    pub(crate) status: CheckStatus,
    /// Counts the heartbeats of a TTL check among several, so that the slot's leader can time it on its own clock.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) beats: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) output: String,
    /// The ID of the edge node that reports the end of the TTL, so that the members wait longer.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) timed_by: Option<u64>,
}

/// The states of a registration's checks, by check ID. A check without a state has had no result yet, and is
/// critical.
#[derive(Clone, Debug, Default)]
pub(crate) struct States(pub(crate) BTreeMap<String, CheckState>);

impl CheckState {
    pub(crate) fn new(status: CheckStatus, output: &str) -> Self {
        let mut ends = (0..=MAX_OUTPUT.min(output.len())).rev();
        Self {
            status,
            beats: 0,
            timed_by: None,
            output: (ends.find_map(|end| output.get(..end)))
                .unwrap_or_default()
                .to_owned(),
        }
    }

    /// The state of a TTL check whose heartbeat is overdue.
    pub(crate) fn expired() -> Self {
        Self::new(CheckStatus::Critical, "TTL expired")
    }

    /// How long the members keep this state, if its TTL has so much `left`.
    pub(crate) fn lifetime(&self, left: Duration) -> Duration {
        left + self.timed_by.map_or(Duration::ZERO, |_| UNSEEN_GRACE)
    }
}

impl States {
    pub(crate) fn of(live: Option<&v1::Instance>) -> Self {
        let read = |live: &v1::Instance| Some(Self::read(live, &Record::of(&live.metadata)?));
        live.and_then(read).unwrap_or_default()
    }

    /// `record` is the instance's own.
    pub(crate) fn read(live: &v1::Instance, record: &Record) -> Self {
        let listed = live.metadata.get(CHECKS);
        let listed = listed.and_then(|text| serde_json::from_str(text).ok());
        let states: Vec<Option<CheckState>> = listed.unwrap_or_else(|| {
            let status = (live.metadata.get(STATUS)).and_then(|name| CheckStatus::from_name(name));
            vec![status.map(|status| CheckState::new(status, ""))]
        });
        let known = record.checks().zip(states);
        let known = known.filter_map(|(check, state)| Some((check.id.clone(), state?)));
        Self(known.collect())
    }

    /// The states that take the most room, apart from outputs.
    pub(crate) fn longest(record: &Record) -> Self {
        let state = CheckState {
            beats: u32::MAX,
            ..CheckState::default()
        };
        let all = record.checks().map(|one| (one.id.clone(), state.clone()));
        Self(all.collect())
    }

    pub(crate) fn status(&self, check: &str) -> CheckStatus {
        self.0.get(check).map(|one| one.status).unwrap_or_default()
    }

    /// `None` without a check.
    pub(crate) fn worst(&self, record: &Record) -> Option<CheckStatus> {
        record.checks().map(|check| self.status(&check.id)).max()
    }

    /// Only the parts that [`longest`](Self::longest) has reserved room for.
    pub(crate) fn shortened(mut self) -> Self {
        for state in self.0.values_mut() {
            (state.output, state.timed_by) = (String::new(), None);
        }
        self
    }

    pub(crate) fn write(&self, record: &Record, metadata: &mut Metadata) {
        let states = Vec::from_iter(record.checks().map(|check| self.0.get(&check.id)));
        if let Some(worst) = self.worst(record) {
            metadata.insert(STATUS.to_owned(), worst.name().to_owned());
        }
        let has_details =
            |state: &&CheckState| !state.output.is_empty() || state.timed_by.is_some();
        if states.len() > 1 || states.iter().flatten().any(has_details) {
            let text = serde_json::to_string(&states).unwrap_or_default();
            metadata.insert(CHECKS.to_owned(), text);
        }
    }
}
