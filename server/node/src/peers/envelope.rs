//! Who speaks to whom. A message that is for another cluster or another member must not be acted on: addresses are
//! reused, and configurations copied.

use quorate_proto::v1::{Envelope, IdentifyResponse};
use quorate_server_base::version;
use quorate_server_base::version::ClusterVersion;

use crate::member::MemberOptions;

/// The protocols that this binary accepts between members. One of the previous release sends the first until it has
/// learned its cluster's version.
const MIN_PROTOCOL: u32 = version::protocol(1);
const MAX_PROTOCOL: u32 = version::protocol(version::SUPPORTED);

/// A member, as it signs its messages.
#[derive(Clone, Debug)]
pub struct Party {
    pub(crate) cluster_id: u64,
    pub(crate) member_id: u64,
    /// Selects the protocol.
    pub(crate) cluster_version: ClusterVersion,
}

/// Why a message is not acted on: what is another one than here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    #[error("etcdserver: cluster ID mismatch")]
    Cluster,
    #[error("the message is for another member")]
    Member,
    #[error("member {0:x} runs a release that is too old for this cluster's version; upgrade it")]
    Outdated(u64),
}

impl Party {
    pub fn of(options: &MemberOptions) -> Self {
        Self {
            cluster_id: options.cluster_id,
            member_id: options.member_id,
            cluster_version: options.cluster_version.clone(),
        }
    }

    /// A member that does not run, in the cluster of one that has identified itself.
    pub fn beside(known: &IdentifyResponse, member_id: u64) -> Self {
        Self {
            cluster_id: known.cluster_id,
            member_id,
            cluster_version: ClusterVersion::new(known.cluster_version),
        }
    }

    fn protocol(&self) -> u32 {
        version::protocol(self.cluster_version.get())
    }

    /// The envelope of a message to a member.
    pub fn to(&self, member_id: u64) -> Envelope {
        Envelope {
            protocol: self.protocol(),
            max_protocol: MAX_PROTOCOL,
            cluster_id: self.cluster_id,
            from: self.member_id,
            to: member_id,
        }
    }

    /// The sender of a message to this member.
    pub(crate) fn sender(&self, envelope: Option<&Envelope>) -> Result<u64, Refused> {
        let envelope = envelope.ok_or(Refused::Cluster)?;
        if envelope.cluster_id != self.cluster_id {
            return Err(Refused::Cluster);
        }
        if envelope.to != self.member_id {
            return Err(Refused::Member);
        }
        if envelope.protocol > MAX_PROTOCOL {
            return Err(Refused::Outdated(self.member_id));
        }
        // A sender that has not applied the new cluster version yet is welcome, if it supports it.
        let newest = envelope.max_protocol.max(envelope.protocol);
        if envelope.protocol < MIN_PROTOCOL || newest < self.protocol() {
            return Err(Refused::Outdated(envelope.from));
        }
        Ok(envelope.from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn party(cluster_id: u64, member_id: u64, version: u32) -> Party {
        Party {
            cluster_id,
            member_id,
            cluster_version: ClusterVersion::new(version),
        }
    }

    #[test]
    fn only_what_is_meant_for_this_member_is_taken() {
        let (one, two, stranger) = (party(0xc1, 1, 1), party(0xc1, 2, 1), party(0xc2, 1, 1));
        assert_eq!(two.sender(Some(&one.to(2))), Ok(1));
        assert_eq!(two.sender(Some(&one.to(3))), Err(Refused::Member));
        assert_eq!(two.sender(Some(&stranger.to(2))), Err(Refused::Cluster));
        assert_eq!(two.sender(None), Err(Refused::Cluster));
    }

    #[test]
    fn a_release_is_accepted_while_it_supports_the_cluster_version() {
        let own = party(7, 2, 0);
        assert_eq!(own.to(1).protocol, 10);
        for (protocol, max_protocol, expected) in [
            (3, 10, Ok(1)),
            (10, 10, Ok(1)),
            (10, 11, Ok(1)),
            (3, 0, Err(Refused::Outdated(1))),
            (9, 9, Err(Refused::Outdated(1))),
            (
                MAX_PROTOCOL + 1,
                MAX_PROTOCOL + 1,
                Err(Refused::Outdated(2)),
            ),
        ] {
            let envelope = Envelope {
                protocol,
                max_protocol,
                ..party(7, 1, 0).to(2)
            };
            assert_eq!(own.sender(Some(&envelope)), expected, "{envelope:?}");
        }
    }
}
