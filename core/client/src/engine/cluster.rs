//! Decides from response headers whether the cluster is still the one that the client knows.
//!
//! A cluster was restored or replaced if its id changes, or if a linearizable response has a lower revision than one
//! that the client had seen before it sent the request. Any other response may come from a member that lags.
//!
//! A stream's first response is one of those, so a lower revision there is held until a linearizable read decides.

use quorate_proto::etcdserverpb::ResponseHeader;

/// The cluster as the client knows it. A copy taken before a request is sent is the baseline for its response.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct KnownCluster {
    /// The number of replacements so far.
    generation: u64,
    /// 0 before the first response.
    pub(crate) id: u64,
    /// The highest revision seen.
    pub(crate) revision: i64,
}

/// Whether a response comes from the known cluster, or from a restored or replaced one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Unchanged,
    /// The member lags, or the cluster was restored. A linearizable read shows which.
    Behind,
    Replaced,
}

impl KnownCluster {
    /// Starts over with a cluster that has just been promoted.
    pub(crate) fn restart(&mut self, id: u64, revision: i64) {
        *self = Self {
            generation: self.generation + 1,
            id,
            revision,
        };
    }

    /// Records the header of a response whose request was sent when `baseline` was known.
    pub(crate) fn observe(
        &mut self,
        baseline: Self,
        header: &ResponseHeader,
        linearizable: bool,
    ) -> Verdict {
        // A late response from the previous cluster must not count as one more replacement.
        if header.cluster_id == 0 || baseline.generation != self.generation {
            return Verdict::Unchanged;
        }
        let other_id = self.id != 0 && self.id != header.cluster_id;
        let behind = header.revision < baseline.revision;
        self.id = header.cluster_id;
        if other_id || (behind && linearizable) {
            self.generation += 1;
            self.revision = header.revision;
            return Verdict::Replaced;
        }
        self.revision = self.revision.max(header.revision);
        if behind {
            Verdict::Behind
        } else {
            Verdict::Unchanged
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn header(cluster_id: u64, revision: i64) -> ResponseHeader {
        ResponseHeader {
            cluster_id,
            revision,
            ..ResponseHeader::default()
        }
    }

    #[test]
    fn a_replacement_counts_once_whatever_arrives_late() {
        for (id, revision) in [(2, 900), (1, 3)] {
            let mut known = KnownCluster::default();
            known.observe(known, &header(1, 50), true);
            let before = known;
            let new = header(id, revision);
            assert_eq!(known.observe(before, &new, true), Verdict::Replaced);
            for late in [header(1, 51), new] {
                assert_eq!(known.observe(before, &late, true), Verdict::Unchanged);
            }
            assert_eq!(known.observe(known, &new, true), Verdict::Unchanged);
        }
    }

    proptest! {
        #[test]
        fn lag_and_reordered_responses_are_no_replacement(
            steps in proptest::collection::vec((any::<bool>(), any::<bool>(), 0usize..20), 1..200),
        ) {
            let mut known = KnownCluster::default();
            let mut in_flight = Vec::new();
            for (revision, (sends, linearizable, number)) in (20..).zip(steps) {
                if sends || in_flight.is_empty() {
                    let lag = if linearizable { 0 } else { number as i64 };
                    in_flight.push((known, header(1, revision - lag), linearizable));
                } else {
                    let (baseline, header, linearizable) = in_flight.swap_remove(number % in_flight.len());
                    prop_assert_ne!(known.observe(baseline, &header, linearizable), Verdict::Replaced);
                }
            }
        }
    }
}
