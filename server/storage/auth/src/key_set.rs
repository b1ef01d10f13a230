//! The keys that a role may read or write, as disjoint intervals.

use quorate_proto::authpb::Permission;
use quorate_proto::authpb::permission::Type;

/// A kind of access to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Ranges, watches, comparisons and previous values.
    Read,
    /// Puts and deletes, also through a lease.
    Write,
}

/// The end of an interval. An open end is greater than any other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum End<K> {
    Before(K),
    Open,
}

impl End<Vec<u8>> {
    fn borrowed(&self) -> End<&[u8]> {
        match self {
            Self::Before(key) => End::Before(key),
            Self::Open => End::Open,
        }
    }
}

/// Intervals in ascending order that neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct KeySet(Vec<(Vec<u8>, End<Vec<u8>>)>);

impl KeySet {
    /// The keys for which the permissions allow this access.
    pub(crate) fn new(permissions: &[Permission], access: Access) -> Self {
        let allows = |permission: &&Permission| match Type::try_from(permission.perm_type) {
            Ok(Type::Readwrite) => true,
            Ok(Type::Read) => access == Access::Read,
            Ok(Type::Write) => access == Access::Write,
            Err(_) => false,
        };
        let mut intervals: Vec<_> = permissions.iter().filter(allows).map(interval).collect();
        intervals.sort();
        intervals.dedup_by(|(start, end), (_, merged)| {
            let touches = End::Before(&start[..]) <= merged.borrowed();
            if touches && *end > *merged {
                std::mem::swap(end, merged);
            }
            touches
        });
        Self(intervals)
    }

    /// The first key and the end of each interval, as requests spell them.
    fn into_ranges(self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let spelled = self.0.into_iter().map(|(start, end)| match end {
            End::Before(end) => (start, end),
            End::Open => (start, vec![0]),
        });
        spelled.collect()
    }

    /// The end of the interval that contains the key.
    pub(crate) fn reach(&self, key: &[u8]) -> Option<End<&[u8]>> {
        let after = self.0.partition_point(|(start, _)| &start[..] <= key);
        let end = self.0[..after].last()?.1.borrowed();
        (End::Before(key) < end).then_some(end)
    }
}

fn interval(permission: &Permission) -> (Vec<u8>, End<Vec<u8>>) {
    let end = match &permission.range_end[..] {
        [] => End::Before([&permission.key[..], &[0]].concat()),
        [0] => End::Open,
        end => End::Before(end.to_vec()),
    };
    (permission.key.clone(), end)
}

/// The keys for which these permissions allow an access, as [`Rights::key_ranges`](crate::Rights::key_ranges) has them.
#[must_use]
pub fn key_ranges(permissions: &[Permission], access: Access) -> Vec<(Vec<u8>, Vec<u8>)> {
    KeySet::new(permissions, access).into_ranges()
}
