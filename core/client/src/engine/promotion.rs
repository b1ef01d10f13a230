//! Decides whether keys, leases and locks move to the other of a client's two clusters.
//!
//! They follow the latest promotion, if the promoted cluster was a standby of the one in use. The old primary has no later
//! promotion, so they never move back to it, unless it has since become a standby and been promoted in turn.

use quorate_proto::v1;

/// One of a client's clusters, by the option that names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Site {
    Primary,
    Backup,
}

impl Site {
    pub(crate) fn other(self) -> Self {
        match self {
            Self::Primary => Self::Backup,
            Self::Backup => Self::Primary,
        }
    }
}

/// A cluster's id, revision and standby state, as it reports them.
#[derive(Clone, Debug)]
pub(crate) struct Report {
    pub(crate) cluster_id: u64,
    pub(crate) revision: i64,
    /// `None` if it has never been a standby.
    pub(crate) state: Option<v1::StandbyState>,
}

/// Orders promotions: by revision, and by time only if nothing was written in between.
type Rank = (i64, u64);

impl Report {
    fn promotion(&self) -> Option<Rank> {
        let state = self.state.as_ref().filter(|state| !state.is_standby)?;
        Some((state.promoted_revision, state.since_ms))
    }

    fn is_standby(&self) -> bool {
        self.state.as_ref().is_some_and(|state| state.is_standby)
    }
}

/// Whether the client moves to its other cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Stay,
    /// The other cluster was promoted, but from a third cluster, with this id.
    Unrelated(u64),
    Move,
}

/// The latest report of the cluster in use, and the latest known promotion.
#[derive(Debug, Default)]
pub(crate) struct Promotions {
    current: Option<Report>,
    /// The latest promotion of any cluster that the client has used.
    latest: Option<Rank>,
    has_moved: bool,
}

impl Promotions {
    /// Whether the other cluster has a promotion that is later than any known.
    pub(crate) fn is_candidate(&self, other: &Report) -> bool {
        other.promotion() > self.latest
    }

    /// Records a report of the cluster in use.
    pub(crate) fn observe(&mut self, current: Report) {
        self.latest = self.latest.max(current.promotion());
        self.current = Some(current);
    }

    /// After [`Decision::Move`], `other` is the cluster in use.
    pub(crate) fn decide(&mut self, other: &Report) -> Decision {
        let Some(state) = other.state.as_ref().filter(|_| self.is_candidate(other)) else {
            return Decision::Stay;
        };
        let source = state.source_cluster_id;
        let is_related = match &self.current {
            // A standby that was restored from a snapshot, and never mirrored, does not know its source. An old primary
            // that was demoted and promoted again looks the same.
            _ if source == 0 => !self.has_moved,
            Some(current) => current.cluster_id == source || current.is_standby(),
            None => true,
        };
        if !is_related {
            return Decision::Unrelated(source);
        }
        self.has_moved = true;
        self.observe(other.clone());
        Decision::Move
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: u64 = 0xa;
    const B: u64 = 0xb;
    const ETCD: u64 = 0xe;

    fn plain(cluster_id: u64) -> Report {
        Report {
            cluster_id,
            revision: 1,
            state: None,
        }
    }

    fn promoted(cluster_id: u64, source_cluster_id: u64, promoted_revision: i64) -> Report {
        let state = v1::StandbyState {
            source_cluster_id,
            promoted_revision,
            ..Default::default()
        };
        Report {
            state: Some(state),
            ..plain(cluster_id)
        }
    }

    fn standby(cluster_id: u64, source: u64) -> Report {
        let mut report = promoted(cluster_id, source, 0);
        report.state.as_mut().unwrap().is_standby = true;
        report
    }

    fn using(current: Report) -> Promotions {
        let mut promotions = Promotions::default();
        promotions.observe(current);
        promotions
    }

    #[test]
    fn only_a_promotion_moves_the_client() {
        for mut promotions in [using(plain(A)), Promotions::default()] {
            assert_eq!(promotions.decide(&plain(B)), Decision::Stay);
            assert_eq!(promotions.decide(&standby(B, A)), Decision::Stay);
            assert_eq!(promotions.decide(&promoted(B, A, 9)), Decision::Move);
        }
    }

    #[test]
    fn the_old_primary_is_used_again_only_as_a_promoted_standby_of_the_new_one() {
        let mut promotions = using(promoted(A, ETCD, 5));
        assert_eq!(promotions.decide(&promoted(B, A, 9)), Decision::Move);
        for old in [plain(A), promoted(A, ETCD, 5), standby(A, B)] {
            assert_eq!(promotions.decide(&old), Decision::Stay);
        }
        let never_mirrored = promoted(A, 0, 12);
        assert_eq!(promotions.decide(&never_mirrored), Decision::Unrelated(0));
        assert_eq!(promotions.decide(&promoted(A, B, 20)), Decision::Move);
        assert_eq!(promotions.decide(&promoted(B, A, 9)), Decision::Stay);
    }

    #[test]
    fn a_new_client_takes_the_later_of_two_promotions() {
        let mut promotions = using(promoted(A, B, 20));
        assert_eq!(promotions.decide(&promoted(B, A, 9)), Decision::Stay);
    }

    #[test]
    fn a_promotion_from_a_third_cluster_counts_only_if_the_primary_is_a_standby() {
        let other = promoted(B, ETCD, 9);
        assert_eq!(using(plain(A)).decide(&other), Decision::Unrelated(ETCD));
        assert_eq!(using(standby(A, B)).decide(&other), Decision::Move);
    }
}
