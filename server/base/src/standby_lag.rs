//! The lag of a standby cluster, from its status.

use quorate_proto::v1::StandbyStatusResponse;

/// How far a standby is behind its source.
pub struct Lag {
    /// The lag in revisions, at the mirror's last report.
    pub revisions: i64,
    /// The age of the newest complete state; until there is one, the time as a standby.
    pub seconds: f64,
}

impl Lag {
    /// `None` unless the cluster is a standby.
    pub fn of(status: &StandbyStatusResponse) -> Option<Self> {
        let state = status.state.as_ref().filter(|state| state.is_standby)?;
        let since_ms = match state.synced_at_ms {
            0 => state.since_ms,
            synced => synced,
        };
        Some(Self {
            revisions: (state.source_revision - status.header?.revision).max(0),
            seconds: status.now_ms.saturating_sub(since_ms) as f64 / 1e3,
        })
    }
}

/// Ends the description of a source that its standby never replaces.
pub const DATA_ONLY: &str = " (data only)";
