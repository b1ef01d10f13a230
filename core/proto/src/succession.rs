//! Decides whether a cluster is an edge node's or a client's own, has replaced it, or must be avoided.

use prost::Message;
use tonic::Status;
use tonic::metadata::MetadataValue;

use crate::v1::{ClusterIdentity, UpstreamStatus};

const EDGE_IDENTITY: &str = "quorate-cluster-bin";

/// The relation of a cluster to the caller's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// The own cluster.
    Same,
    /// The installation's primary after a restore, a forced new cluster or a promotion.
    Successor,
    /// A standby or a former primary of the installation.
    Inactive,
    /// A cluster of another installation.
    Unrelated,
}

impl Relation {
    /// `own` has the highest epoch that the caller has seen, and is the default before it has joined.
    #[must_use]
    pub fn of(own: ClusterIdentity, other: ClusterIdentity) -> Self {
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

/// Adds an edge node's cluster to its rejection of `DescribeCluster`. Other edge nodes would take a success for a member's.
#[must_use]
pub fn with_edge_identity(mut status: Status, cluster: ClusterIdentity) -> Status {
    let value = MetadataValue::from_bytes(&cluster.encode_to_vec());
    status.metadata_mut().insert_bin(EDGE_IDENTITY, value);
    status
}

/// The cluster that a rejection [names](with_edge_identity).
#[must_use]
pub fn edge_identity(status: &Status) -> Option<ClusterIdentity> {
    let bytes = status.metadata().get_bin(EDGE_IDENTITY)?.to_bytes().ok()?;
    ClusterIdentity::decode(bytes).ok()
}

/// The cluster of an edge node's upstream.
#[must_use]
pub fn identity(status: &UpstreamStatus) -> ClusterIdentity {
    ClusterIdentity {
        cluster_id: status.cluster_id,
        installation_id: status.installation_id,
        epoch: status.epoch,
    }
}
