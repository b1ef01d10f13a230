//! Decides whether a cluster is an edge node's own, has replaced it, or must be avoided.

use quorate_proto::v1::{ClusterIdentity, UpstreamStatus};
use tonic::Status;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Same,
    /// The installation's primary after a restore, a forced new cluster or a promotion.
    Successor,
    /// A standby or a former primary of the installation.
    Inactive,
    Unrelated,
}

impl Relation {
    /// `own` has the highest epoch that the edge node has seen, and is the default before it has joined.
    pub(super) fn of(own: ClusterIdentity, other: ClusterIdentity) -> Self {
        // The id can derive from the members' addresses, so a restored or an unrelated cluster may have it too.
        let has_same_id = own.cluster_id == other.cluster_id;
        if own.cluster_id == 0 || (has_same_id && own.installation_id == 0) {
            Self::Same
        } else if own.installation_id == 0 || own.installation_id != other.installation_id {
            Self::Unrelated
        } else if has_same_id && (own.epoch == other.epoch || own.epoch == 0 || other.epoch == 0) {
            Self::Same
        } else if other.epoch > own.epoch {
            Self::Successor
        } else {
            Self::Inactive
        }
    }

    /// # Errors
    /// Why the edge node does not connect there: `Aborted` if that will not change.
    pub fn require_same(self) -> Result<(), Status> {
        Err(match self {
            Self::Same => return Ok(()),
            Self::Successor => Status::unavailable("it has replaced this edge node's cluster"),
            Self::Inactive => Status::unavailable("it belongs to a standby or a former primary"),
            Self::Unrelated => Status::aborted(
                "it belongs to another cluster than the one that this edge node has joined",
            ),
        })
    }
}

pub(super) fn identity(status: &UpstreamStatus) -> ClusterIdentity {
    ClusterIdentity {
        cluster_id: status.cluster_id,
        installation_id: status.installation_id,
        epoch: status.epoch,
    }
}
