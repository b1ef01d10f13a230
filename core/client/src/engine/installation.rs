//! Decides whether the client uses a server, from the installations that respond at its addresses.
//!
//! Addresses are reused, so one of them can lead to an unrelated cluster, which would grant locks that are held.
//!
//! At its first connection the client takes the installation that most endpoints report. In a tie it prefers one that
//! accepts its credentials, and then the one whose primary is older.

use std::cmp::Reverse;
use std::time::Duration;

use quorate_proto::succession::Relation;
use quorate_proto::v1::ClusterIdentity;

/// The length of an outage after which an installation at fewer than half of the endpoints is used.
const GRACE: Duration = Duration::from_secs(10);

/// The response of one address.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    pub(crate) cluster: ClusterIdentity,
    /// Whether the program gave the address. The others were learned from a server.
    pub(crate) is_endpoint: bool,
    pub(crate) rejects_client: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Use,
    /// Use the server until the client's own installation responds again.
    Substitute,
    Avoid,
}

/// The client's own installation.
#[derive(Debug)]
pub(crate) struct KnownInstallation {
    endpoints: usize,
    own: Option<ClusterIdentity>,
    substitute: Option<ClusterIdentity>,
}

pub(crate) fn are_related(one: ClusterIdentity, other: ClusterIdentity) -> bool {
    Relation::of(one, other) != Relation::Unrelated
}

/// The number of endpoints in the installation of `cluster`.
fn votes(cluster: ClusterIdentity, reports: &[Report]) -> usize {
    let counts = |one: &&Report| one.is_endpoint && are_related(cluster, one.cluster);
    reports.iter().filter(counts).count()
}

impl KnownInstallation {
    pub(crate) fn new(endpoints: usize) -> Self {
        Self {
            endpoints,
            own: None,
            substitute: None,
        }
    }

    /// Whether a server can be used without a look at the others. A cluster that has yet to record its installation
    /// reports 0, and cannot be told from an unrelated one.
    pub(crate) fn accepts(&self, cluster: ClusterIdentity) -> bool {
        self.own.map_or(cluster.installation_id == 0, |own| {
            are_related(own, cluster)
        })
    }

    pub(crate) fn is_foreign(&self, cluster: ClusterIdentity) -> bool {
        self.own.is_some() && !self.accepts(cluster)
    }

    /// Whether further reports cannot change the decision.
    pub(crate) fn is_conclusive(&self, reports: &[Report]) -> bool {
        reports.iter().any(|one| match self.own {
            Some(own) => are_related(own, one.cluster),
            None => 2 * votes(one.cluster, reports) > self.endpoints,
        })
    }

    /// Decides about the server of the first report. `outage` is the time for which all requests have failed.
    pub(crate) fn decide(&mut self, reports: &[Report], outage: Duration) -> Decision {
        let server = reports[0];
        self.own = self.own.or_else(|| {
            // In a tie all clients must agree, and an emptied server's cluster is the younger one.
            let rank = |one: &&Report| {
                let age = Reverse(one.cluster.epoch.wrapping_sub(1));
                (votes(one.cluster, reports), !one.rejects_client, age)
            };
            let known = reports
                .iter()
                .filter(|one| one.cluster.installation_id != 0);
            known.max_by_key(rank).map(|one| one.cluster)
        });
        if self.accepts(server.cluster) {
            return Decision::Use;
        }
        let was_substitute = self
            .substitute
            .take()
            .is_some_and(|one| are_related(one, server.cluster));
        let share = (2 * votes(server.cluster, reports)).cmp(&self.endpoints);
        if server.rejects_client || self.is_conclusive(reports) {
            Decision::Avoid
        } else if share.is_gt() {
            self.own = Some(server.cluster).filter(|new| new.installation_id != 0);
            Decision::Use
        } else if share.is_eq() || was_substitute || outage >= GRACE {
            self.substitute = Some(server.cluster);
            Decision::Substitute
        } else {
            Decision::Avoid
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Decision::{Avoid, Substitute, Use};
    use super::*;

    #[test]
    fn another_installation_needs_the_silence_of_the_own_and_a_majority_or_time() {
        // The tens are the installation, and the whole number is the cluster and its epoch.
        let report = |&id: &u64| Report {
            cluster: ClusterIdentity {
                cluster_id: id,
                installation_id: id / 10,
                epoch: id,
            },
            is_endpoint: true,
            rejects_client: false,
        };
        let mut known = KnownInstallation::new(3);
        for (clusters, seconds, expected) in [
            (&[1][..], 0, Use),
            (&[20, 10], 0, Avoid),
            (&[11], 0, Use),
            (&[20, 20, 10], 60, Avoid),
            (&[20], 9, Avoid),
            (&[20], 10, Substitute),
            (&[20], 0, Substitute),
            (&[20, 11], 0, Avoid),
            (&[20], 0, Avoid),
            (&[20, 20], 0, Use),
            (&[10, 20], 0, Avoid),
        ] {
            let reports = Vec::from_iter(clusters.iter().map(report));
            let decision = known.decide(&reports, Duration::from_secs(seconds));
            assert_eq!(decision, expected, "{clusters:?} after {seconds} s");
        }
    }
}
