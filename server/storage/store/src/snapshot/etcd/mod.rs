//! etcd's snapshots, from 3.4 to 3.7: a bbolt file followed by its SHA-256.
//!
//! | Bucket | Key | Value |
//! |---|---|---|
//! | `key` | revision, with `t` appended for a delete | `mvccpb.KeyValue` |
//! | `meta` | `scheduledCompactRev`, `finishedCompactRev` | revision |
//! | `meta` | `storageVersion` | such as `3.7.0`; without it, every etcd opens the file |
//! | `lease` | ID | ID, TTL and holder |
//! | `auth` | `authEnabled`, `authRevision` | one byte, eight bytes |
//! | `authUsers`, `authRoles` | name | `authpb.User`, `authpb.Role` |
//! | `quorate` | `head`, `head 0001`, ... | the head of a native snapshot, with the catalog, in slices |
//!
//! etcd keeps the last bucket without reading it. Alarms and members belong to the old cluster, and are not converted.

mod export;
mod import;

pub(super) use self::export::Export;
pub(super) use self::import::read;
use crate::revision::Revision;

const KEYS: &[u8] = b"key";
const META: &[u8] = b"meta";
const LEASES: &[u8] = b"lease";
const AUTH: &[u8] = b"auth";
const USERS: &[u8] = b"authUsers";
const ROLES: &[u8] = b"authRoles";
const CLUSTER: &[u8] = b"cluster";
const QUORATE: &[u8] = b"quorate";

const SCHEDULED_COMPACTION: &[u8] = b"scheduledCompactRev";
const FINISHED_COMPACTION: &[u8] = b"finishedCompactRev";
const STORAGE_VERSION: &[u8] = b"storageVersion";
const AUTH_ENABLED: &[u8] = b"authEnabled";
const AUTH_REVISION: &[u8] = b"authRevision";
const HEAD: &[u8] = b"head";
/// The size of a slice of the head. Earlier releases read only the first, and reject a bucket that is larger than this.
const HEAD_SLICE: usize = 128 << 20;

/// etcd's `leasepb.Lease`, without the time left: a restored lease has its whole TTL.
#[derive(prost::Message)]
struct StoredLease {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl: i64,
    /// Quorate's own. etcd skips it.
    #[prost(string, tag = "1000")]
    holder: String,
}

fn encode_revision(at: Revision, is_delete: bool) -> Vec<u8> {
    let (main, sub) = (at.main.to_be_bytes(), u64::from(at.sub).to_be_bytes());
    let mark: &[u8] = if is_delete { b"t" } else { b"" };
    [&main[..], b"_", &sub, mark].concat()
}

/// The revision, and whether it is marked as a delete.
fn decode_revision(bytes: &[u8]) -> Option<(Revision, bool)> {
    let (main, rest) = bytes.split_first_chunk()?;
    let (sub, mark) = rest.strip_prefix(b"_")?.split_first_chunk()?;
    let main = i64::from_be_bytes(*main);
    let sub = u32::try_from(u64::from_be_bytes(*sub)).ok()?;
    let is_valid = (0..=super::MAX_REVISION).contains(&main) && matches!(mark, b"" | b"t");
    is_valid.then_some((Revision::new(main, sub), !mark.is_empty()))
}
