//! A transaction's compares, and the way it takes through its branches.
//!
//! All compares, nested ones too, look at the state before the transaction.

use std::cmp::Ordering;

use quorate_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{Compare, RequestOp, TxnRequest};

use crate::error::{Stop, StoreFault};
use crate::index::{Head, Query};
use crate::key_range::KeyRange;
use crate::record::Record;
use crate::revision::Revision;
use crate::view::{Reader, read_row};

/// The operations of the branch that runs.
pub(crate) fn branch(request: &TxnRequest, succeeded: bool) -> &[RequestOp] {
    if succeeded {
        &request.success
    } else {
        &request.failure
    }
}

impl Reader<'_> {
    /// Decides every transaction that will run, outer before inner, in the order they run.
    pub(crate) fn decide(&self, request: &TxnRequest, path: &mut Vec<bool>) -> Result<(), Stop> {
        let mut succeeded = true;
        for compare in &request.compare {
            if !self.compare(compare)? {
                succeeded = false;
                break;
            }
        }
        path.push(succeeded);
        for operation in branch(request, succeeded) {
            if let Some(Request::RequestTxn(nested)) = &operation.request {
                self.decide(nested, path)?;
            }
        }
        Ok(())
    }

    /// Whether a compare holds for every key of its range; a range without keys counts as one
    /// key of zeros, except that nothing can be said of a value that does not exist.
    fn compare(&self, compare: &Compare) -> Result<bool, Stop> {
        let range = KeyRange::borrowed(&compare.key, &compare.range_end);
        let Some(key) = range.single() else {
            let found = self.select(&range, &Query::all(self.revision))?;
            if found.is_empty() {
                return Ok(holds_without_key(compare));
            }
            for seen in found {
                if !self.compare_version(compare, seen.revision, None)? {
                    return Ok(false);
                }
            }
            return Ok(true);
        };
        match self.lookup(key, self.revision)? {
            None => Ok(holds_without_key(compare)),
            Some((revision, head)) => Ok(self.compare_version(compare, revision, head)?),
        }
    }

    fn compare_version(
        &self,
        compare: &Compare,
        revision: Revision,
        head: Option<Head>,
    ) -> Result<bool, StoreFault> {
        let own = match (CompareTarget::try_from(compare.target), head) {
            (Ok(CompareTarget::Mod), _) => revision.main,
            (Ok(CompareTarget::Version), Some(head)) => head.version,
            (Ok(CompareTarget::Create), Some(head)) => head.create_revision,
            (Ok(CompareTarget::Lease), Some(head)) => head.lease,
            _ => return read_row(self.layers, revision, |row| compare_record(compare, row)),
        };
        Ok(holds(compare, own.cmp(&number(compare))))
    }
}

fn compare_record(compare: &Compare, record: Record<'_>) -> bool {
    if record.is_tombstone {
        return holds_without_key(compare);
    }
    let order = match CompareTarget::try_from(compare.target) {
        Ok(CompareTarget::Version) => record.version.cmp(&number(compare)),
        Ok(CompareTarget::Create) => record.create_revision.cmp(&number(compare)),
        Ok(CompareTarget::Lease) => record.lease.cmp(&number(compare)),
        Ok(CompareTarget::Value) => match &compare.target_union {
            Some(TargetUnion::Value(wanted)) => record.value.cmp(&wanted[..]),
            _ => record.value.cmp(&[]),
        },
        // The modification revision is in the index; an unknown target compares as equal.
        Ok(CompareTarget::Mod) | Err(_) => Ordering::Equal,
    };
    holds(compare, order)
}

fn holds_without_key(compare: &Compare) -> bool {
    match CompareTarget::try_from(compare.target) {
        Ok(CompareTarget::Value) => false,
        Ok(_) => holds(compare, 0.cmp(&number(compare))),
        Err(_) => holds(compare, Ordering::Equal),
    }
}

/// The number to compare with: 0 unless the request has the one that fits its target.
fn number(compare: &Compare) -> i64 {
    let target = CompareTarget::try_from(compare.target);
    match (target, &compare.target_union) {
        (Ok(CompareTarget::Version), Some(TargetUnion::Version(number)))
        | (Ok(CompareTarget::Create), Some(TargetUnion::CreateRevision(number)))
        | (Ok(CompareTarget::Mod), Some(TargetUnion::ModRevision(number)))
        | (Ok(CompareTarget::Lease), Some(TargetUnion::Lease(number))) => *number,
        _ => 0,
    }
}

/// An unknown result holds, as in etcd.
fn holds(compare: &Compare, order: Ordering) -> bool {
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => order.is_eq(),
        Ok(CompareResult::NotEqual) => order.is_ne(),
        Ok(CompareResult::Greater) => order.is_gt(),
        Ok(CompareResult::Less) => order.is_lt(),
        Err(_) => true,
    }
}
