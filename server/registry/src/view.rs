//! What a subscriber is sent about a service: captured under the slot's lock as pointers only,
//! turned into a message outside of it.

use std::sync::Arc;
use std::time::Duration;

use quorate_proto::v1;
use quorate_types::{RemovalReason, ServiceKey};

use crate::lease_clock::Moment;
use crate::record::Record;

/// What was removed, when and why.
#[derive(Clone, Debug)]
pub(crate) struct Tombstone {
    pub(crate) id: Arc<str>,
    pub(crate) reason: RemovalReason,
    pub(crate) revision: u64,
    /// The claim it ends, and the node that made that: see [`Stamp`](crate::fact::Stamp).
    pub(crate) claim: u64,
    pub(crate) member: u64,
    /// That node did not say so: another one has not heard it for too long.
    pub(crate) presumed: bool,
    /// On the lease clock, for forgetting it in time.
    pub(crate) made: u64,
    /// Unix time, for people.
    pub(crate) at: Duration,
}

/// A version of a service that a subscriber has, or is given.
pub(crate) type Position = v1::ViewVersion;

/// Everything of a service, or what changed since `from`.
#[derive(Debug)]
pub(crate) struct View {
    pub(crate) key: Arc<ServiceKey>,
    pub(crate) position: Position,
    /// The revision a delta applies to; `None` for a snapshot.
    pub(crate) from: Option<u64>,
    pub(crate) instances: Vec<Arc<Record>>,
    pub(crate) removed: Vec<Tombstone>,
    pub(crate) freshness: Freshness,
    /// Why what a complete snapshot lacks is gone.
    pub(crate) absent: RemovalReason,
}

/// How well this node knows a service.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Freshness {
    /// Whether absence means anything.
    pub(crate) complete: bool,
    /// An edge's mirror that is complete only as of its last comparison.
    pub(crate) is_stale: bool,
    /// If it is no replica: how many milliseconds ago it compared with one.
    pub(crate) mirror_age: Option<u64>,
}

// === impl Tombstone ===

impl Tombstone {
    /// Whether the instance was deregistered after `revision`, and not by its own session.
    pub(crate) fn is_deregistration_since(&self, revision: u64) -> bool {
        // An owner's own removal keeps its earlier claim. That may be the program that a session has replaced.
        let is_by_another = self.claim == self.revision;
        self.reason == RemovalReason::Deregistered && is_by_another && self.revision > revision
    }

    /// For who held an instance that another has registered since. It is there, so this is told to
    /// nobody else.
    pub(crate) fn replaced(by: &Record, moment: Moment) -> Self {
        let id = String::from_utf8_lossy(by.id());
        Self::notice(&id, RemovalReason::Replaced, by.revision(), moment)
    }

    /// One that is only told to a client, and kept nowhere.
    pub(crate) fn notice(id: &str, reason: RemovalReason, revision: u64, moment: Moment) -> Self {
        Self {
            id: id.into(),
            reason,
            revision,
            // It merges with nothing.
            claim: 0,
            member: 0,
            presumed: false,
            made: moment.lease,
            at: moment.unix,
        }
    }
}

impl From<&Tombstone> for v1::Removal {
    fn from(tombstone: &Tombstone) -> Self {
        Self {
            id: tombstone.id.as_ref().to_owned(),
            reason: v1::RemovalReason::from(tombstone.reason) as i32,
            revision: tombstone.revision,
            removed_at_ms: tombstone.at.as_millis() as u64,
        }
    }
}

// === impl View ===

impl View {
    pub(crate) fn is_delta(&self) -> bool {
        self.from.is_some()
    }

    /// The snapshot message; of a delta, only what it carries.
    pub(crate) fn to_snapshot(&self) -> v1::ServiceSnapshot {
        v1::ServiceSnapshot {
            service: Some((&*self.key).into()),
            version: Some(self.position),
            instances: self.instances.iter().map(|r| r.to_wire()).collect(),
            removed: self.removed.iter().map(Into::into).collect(),
            complete: self.freshness.complete,
            source: match self.freshness.mirror_age {
                Some(_) => v1::ViewSource::Mirror.into(),
                None => v1::ViewSource::Replica.into(),
            },
            age_ms: self
                .freshness
                .mirror_age
                .map_or(0, |age| u32::try_from(age).unwrap_or(u32::MAX)),
            absent_reason: if self.freshness.complete {
                v1::RemovalReason::from(self.absent).into()
            } else {
                v1::RemovalReason::Unspecified.into()
            },
        }
    }

    fn to_delta(&self, from_revision: u64) -> v1::ServiceDelta {
        v1::ServiceDelta {
            service: Some((&*self.key).into()),
            from_revision,
            version: Some(self.position),
            upserted: self.instances.iter().map(|r| r.to_wire()).collect(),
            removed: self.removed.iter().map(Into::into).collect(),
        }
    }

    pub(crate) fn to_session_event(&self) -> v1::SessionEvent {
        use v1::session_event::Body;
        v1::SessionEvent {
            body: Some(match self.from {
                Some(from) => Body::Delta(self.to_delta(from)),
                None => Body::Snapshot(self.to_snapshot()),
            }),
        }
    }

    pub(crate) fn to_watch_response(&self) -> v1::WatchServiceResponse {
        use v1::watch_service_response::Body;
        v1::WatchServiceResponse {
            body: Some(match self.from {
                Some(from) => Body::Delta(self.to_delta(from)),
                None => Body::Snapshot(self.to_snapshot()),
            }),
        }
    }
}
