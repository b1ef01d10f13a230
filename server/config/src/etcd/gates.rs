//! etcd's feature gates, and their meaning here.

use super::go;
use crate::ServeArguments;

pub(super) const NO_BBOLT: &str = "it tunes bbolt, which the store does not use";
pub(super) const DEFRAGMENTATION: &str = "a member keeps serving while it is defragmented";
pub(super) const HASH_CHECKS: &str = "hashes are always compared when a member starts or reconnects, and at the interval of --corrupt-check-time";
pub(super) const LEASE_CHECKPOINTS: &str =
    "the remaining time of a lease longer than five minutes is always recorded";

const LOCAL_ADDRESS: &str = "SetMemberLocalAddr";
const ALL_ALPHA: &str = "AllAlpha";

/// Each gate, with its effect or the reason why it has none.
#[rustfmt::skip]
pub const GATES: &[(&str, &str)] = &[
    (LOCAL_ADDRESS, "takes effect: connects to other members from the first routable IP address in --initial-advertise-peer-urls"),
    (ALL_ALPHA, "takes effect: sets SetMemberLocalAddr, unless that is given too"),
    ("AllBeta", "no beta gate has an effect"),
    ("CompactHashCheck", HASH_CHECKS),
    ("InitialCorruptCheck", HASH_CHECKS),
    ("LeaseCheckpoint", LEASE_CHECKPOINTS),
    ("LeaseCheckpointPersist", LEASE_CHECKPOINTS),
    ("StopGRPCServiceOnDefrag", DEFRAGMENTATION),
    ("TxnModeWriteWithSharedBuffer", NO_BBOLT),
    ("FastLeaseKeepAlive", "it selects between two of etcd's code paths for renewing a lease"),
    ("PriorityRequest", "it exempts lease revocations from etcd's limit on unapplied entries, which does not exist here"),
];

/// Applies a list of `NAME=BOOL`.
///
/// # Errors
/// The first item that etcd would reject.
pub(super) fn set(to: &mut ServeArguments, text: &str) -> Result<(), String> {
    let (mut local, mut alpha) = (None, None);
    for item in text.split(',').filter(|item| !item.is_empty()) {
        let (name, value) = item.split_once('=').unwrap_or((item, ""));
        match (name.trim(), go::boolean(value.trim())) {
            (name, _) if GATES.iter().all(|(known, _)| *known != name) => {
                return Err(format!("there is no feature gate '{name}'"));
            }
            (name, None) => return Err(format!("expected {name}=true or {name}=false")),
            (LOCAL_ADDRESS, value) => local = value,
            (ALL_ALPHA, value) => alpha = value,
            _ => {}
        }
    }
    to.etcd.binds_peer_source = local.or(alpha).unwrap_or_default();
    Ok(())
}
