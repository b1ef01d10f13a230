//! Reads a snapshot of etcd, or a copy of its database, as the parts of a native snapshot.
//!
//! etcd's buckets decide the keys, leases, users and roles, and the bucket `quorate` adds the rest. The token key is
//! derived from the salted password hashes, so that members which restore separately agree on it.

use std::collections::{BTreeMap, HashSet};
use std::fs::{File, TryLockError};
use std::io::{self, Read, Seek};
use std::mem;
use std::path::Path;

use prost::Message;
use quorate_auth::EtcdAuth;
use quorate_bolt::Reader;
use quorate_proto::authpb::{Role, User};
use quorate_proto::log::Document;
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::snapshot::part::Part as Kind;
use quorate_proto::snapshot::{Head, Lease, Leases, Row, Rows};
use sha2::{Digest, Sha256};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::{
    AUTH, AUTH_ENABLED, AUTH_REVISION, CLUSTER, FINISHED_COMPACTION, HEAD, KEYS, LEASES, META,
    QUORATE, ROLES, SCHEDULED_COMPACTION, STORAGE_VERSION, StoredLease, USERS, decode_revision,
};
use crate::catalog::Catalog;
use crate::hash;
use crate::record::{Record, add_attributes};
use crate::revision::Revision;
use crate::snapshot::{
    BLOCK, CHECKSUM, FORMAT, HashCheck, LARGEST_PART, LEASES_PER_PART, MAX_REVISION, PIECE,
    Progress, SnapshotError, SnapshotSummary,
};

/// The newest minor version of etcd 3 whose storage is known.
const MAX_STORAGE_VERSION: u32 = 7;

type Take<'a> = dyn FnMut(Kind) -> Result<(), SnapshotError> + 'a;
type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

/// A [`SnapshotError`] that does not name the file yet.
enum Fault {
    Io(io::Error),
    Damaged(String),
    Unsupported(String),
    Named(SnapshotError),
}

impl From<quorate_bolt::Error> for Fault {
    fn from(error: quorate_bolt::Error) -> Self {
        match error {
            quorate_bolt::Error::Io(cause) => Self::Io(cause),
            quorate_bolt::Error::Damaged(what) => Self::Damaged(what),
            quorate_bolt::Error::BigEndian => Self::Unsupported(error.to_string()),
        }
    }
}

fn invalid(what: &str) -> Fault {
    Fault::Damaged(format!("cannot decode {what}"))
}

/// Hands over the leases, the rows and, last, the head. They count only if it succeeds.
pub(in crate::snapshot) fn read(
    path: &Path,
    file: &File,
    check: HashCheck,
    progress: &mut dyn FnMut(Progress),
    take: &mut Take<'_>,
) -> Result<SnapshotSummary, SnapshotError> {
    import(path, file, check, progress, take).map_err(|fault| {
        let path = path.to_owned();
        match fault {
            Fault::Io(cause) => SnapshotError::Read { path, cause },
            Fault::Damaged(what) => SnapshotError::Damaged { path, what },
            Fault::Unsupported(why) => SnapshotError::Unsupported { path, why },
            Fault::Named(error) => error,
        }
    })
}

fn import(
    path: &Path,
    file: &File,
    check: HashCheck,
    progress: &mut dyn FnMut(Progress),
    take: &mut Take<'_>,
) -> Result<SnapshotSummary, Fault> {
    let path = path.to_owned();
    // A running etcd holds the exclusive lock. A file system without locks is no reason to fail.
    if let Err(TryLockError::WouldBlock) = file.try_lock_shared() {
        return Err(Fault::Named(SnapshotError::InUse { path }));
    }
    let bytes = file.metadata().map_err(Fault::Io)?.len();
    let mut database = Reader::open(file)?;
    let passes = if check == HashCheck::Require { 2 } else { 1 };
    let mut report = |read: u64| {
        let (done, total) = (read / passes, bytes);
        progress(Progress { done, total });
    };
    let mut done = 0;
    if check == HashCheck::Require {
        if bytes % BLOCK as u64 != CHECKSUM as u64 {
            return Err(Fault::Named(SnapshotError::MissingHash { path }));
        }
        verify_hash(file, bytes, &mut report)?;
        done = bytes;
    }

    let mut head = read_head(&mut database)?;
    let leases = read_leases(&mut database, take)?;
    let mut history = History::default();
    let has_keys = database.for_each(KEYS, |key, value| {
        done += (key.len() + value.len()) as u64;
        history.add(key, value)?;
        if history.pending_bytes >= PIECE {
            take(history.take_rows()).map_err(Fault::Named)?;
            report(done);
        }
        Ok::<(), Fault>(())
    })?;
    if !has_keys {
        return Err(Fault::Named(SnapshotError::Foreign { path }));
    }
    take(history.take_rows()).map_err(Fault::Named)?;
    report(passes * bytes);

    // A compaction may have removed the newest rows.
    let newest = history.last.map_or(1, |last| last.main);
    let exported_at = mem::replace(&mut head.revision, newest.max(head.compacted_revision));
    // An etcd that has taken writes is no standby's copy any more.
    if head.revision != exported_at {
        head.catalog
            .retain(|document| !document.name.starts_with("standby/"));
    }
    let summary = SnapshotSummary {
        revision: head.revision,
        compacted_revision: head.compacted_revision,
        keys: history.live.len() as u64,
        leases,
        rows: history.rows,
        bytes,
        hash: history.hash.digest(),
        written_by: head.written_by.clone(),
    };
    take(Kind::Head(head)).map_err(Fault::Named)?;
    Ok(summary)
}

fn verify_hash(mut file: &File, bytes: u64, progress: &mut dyn FnMut(u64)) -> Result<(), Fault> {
    let (mut checksum, mut buffer) = (Sha256::new(), vec![0; PIECE]);
    let (mut done, length) = (0, bytes - CHECKSUM as u64);
    file.rewind().map_err(Fault::Io)?;
    while done < length {
        let piece = &mut buffer[..(length - done).min(PIECE as u64) as usize];
        file.read_exact(piece).map_err(Fault::Io)?;
        checksum.update(&*piece);
        done += piece.len() as u64;
        progress(done);
    }
    let mut expected = [0; CHECKSUM];
    file.read_exact(&mut expected).map_err(Fault::Io)?;
    if checksum.finalize()[..] != expected {
        return Err(Fault::Damaged("checksum mismatch".to_owned()));
    }
    Ok(())
}

/// Reads a small bucket whole.
fn entries(database: &mut Reader<&File>, bucket: &[u8]) -> Result<Entries, Fault> {
    let (mut entries, mut bytes) = (Entries::new(), 0);
    database.for_each(bucket, |key, value| {
        bytes += key.len() + value.len();
        if bytes > LARGEST_PART / 2 {
            let (name, limit) = (bucket.escape_ascii(), LARGEST_PART >> 21);
            let why = format!("its bucket '{name}' is larger than {limit} MiB");
            return Err(Fault::Unsupported(why));
        }
        entries.insert(key.to_vec(), value.to_vec());
        Ok(())
    })?;
    Ok(entries)
}

/// The head, with the revision at which Quorate exported the database, or 0.
fn read_head(database: &mut Reader<&File>) -> Result<Head, Fault> {
    let meta = entries(database, META)?;
    if let Some((major, minor)) = version(&meta, STORAGE_VERSION)
        && (major, minor) > (3, MAX_STORAGE_VERSION)
    {
        return Err(Fault::Unsupported(format!(
            "it is from etcd {major}.{minor}, and this release reads up to 3.{MAX_STORAGE_VERSION}"
        )));
    }
    let mut exported = Vec::new();
    database.for_each(QUORATE, |key, slice| {
        if key.starts_with(HEAD) {
            exported.extend_from_slice(slice);
        }
        Ok::<(), Fault>(())
    })?;
    let exported = Head::decode(&exported[..]).map_err(|_| invalid("Quorate's catalog"))?;
    if exported.format > FORMAT {
        let why = "it holds the catalog of a newer release of Quorate";
        return Err(Fault::Unsupported(why.to_owned()));
    }
    // Only etcd records a log index.
    let is_from_etcd = exported.format == 0 || meta.contains_key(&b"consistent_index"[..]);
    let written_by = match version(&entries(database, CLUSTER)?, b"clusterVersion") {
        Some((major, minor)) => format!("etcd {major}.{minor}"),
        None if is_from_etcd => "etcd".to_owned(),
        None => exported.written_by,
    };
    // etcd resumes a scheduled compaction at its next start.
    let mut compacted_revision = 0;
    for name in [SCHEDULED_COMPACTION, FINISHED_COMPACTION] {
        if let Some(revision) = meta.get(name) {
            let revision = decode_revision(revision);
            let (revision, _) = revision.ok_or_else(|| invalid("the compacted revision"))?;
            compacted_revision = revision.main.max(compacted_revision);
        }
    }
    Ok(Head {
        revision: exported.revision,
        compacted_revision,
        proposed_at_ms: exported.proposed_at_ms,
        written_by,
        catalog: read_catalog(database, exported.catalog)?,
        ..Head::default()
    })
}

/// The major and minor number of a value such as `3.6.0`.
fn version(entries: &Entries, name: &[u8]) -> Option<(u32, u32)> {
    let mut numbers = str::from_utf8(entries.get(name)?).ok()?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// The `exported` catalog with etcd's users and roles, which etcd may have changed since.
fn read_catalog(
    database: &mut Reader<&File>,
    exported: Vec<Document>,
) -> Result<Vec<Document>, Fault> {
    let settings = entries(database, AUTH)?;
    let enabled = match settings.get(AUTH_ENABLED).map(Vec::as_slice) {
        None | Some([0]) => false,
        Some([1]) => true,
        Some(_) => return Err(invalid("whether authentication is enabled")),
    };
    let revision = settings.get(AUTH_REVISION);
    let revision = revision.map_or(Ok([0; 8]), |bytes| bytes[..].try_into());
    let revision = u64::from_be_bytes(revision.map_err(|_| invalid("the auth revision"))?);
    let users = entries(database, USERS)?;
    // Members that restore the same file need the same key. It is as secret as the salted password hashes, and a
    // token is signed with its user's hash too.
    let mut token_key = Sha256::new_with_prefix("quorate token key");
    users.values().for_each(|user| token_key.update(user));
    let auth = EtcdAuth {
        enabled,
        revision,
        users: decode_all(&users, "a user", |user: &User| &user.name)?,
        roles: decode_all(&entries(database, ROLES)?, "a role", |role: &Role| {
            &role.name
        })?,
    };

    let exported = Catalog::new(0, exported).map_err(|_| invalid("Quorate's catalog"))?;
    let auth = exported.auth().documents_for(auth, &token_key.finalize());
    let auth = auth.map_err(|name| {
        let name = name[..name.len().min(100)].escape_ascii();
        Fault::Unsupported(format!(
            "the name of the user or role '{name}' is not UTF-8"
        ))
    })?;
    let mut documents = exported.portable().documents();
    documents.retain(|document| !document.name.starts_with(quorate_auth::DIRECTORY));
    documents.extend(auth);
    Ok(documents)
}

/// Decodes records that are each stored under their own name.
fn decode_all<T: Message + Default>(
    entries: &Entries,
    what: &str,
    name: fn(&T) -> &[u8],
) -> Result<Vec<T>, Fault> {
    let decode = |(key, value): (&Vec<u8>, &Vec<u8>)| {
        let record = T::decode(&value[..]).ok();
        let record = record.filter(|record| name(record) == key);
        record.ok_or_else(|| invalid(what))
    };
    entries.iter().map(decode).collect()
}

/// Hands over the leases, and counts them.
fn read_leases(database: &mut Reader<&File>, take: &mut Take<'_>) -> Result<u64, Fault> {
    let (mut leases, mut count) = (Vec::new(), 0);
    database.for_each(LEASES, |key, value| {
        let lease = StoredLease::decode(value).ok();
        let lease = lease.filter(|lease| lease.id != 0 && lease.id.to_be_bytes() == key);
        let lease = lease.ok_or_else(|| invalid("a lease"))?;
        leases.push(Lease {
            id: lease.id,
            ttl_seconds: lease.ttl,
            remaining_seconds: 0,
            holder: lease.holder,
        });
        count += 1;
        if leases.len() == LEASES_PER_PART {
            let leases = mem::take(&mut leases);
            take(Kind::Leases(Leases { leases })).map_err(Fault::Named)?;
        }
        Ok::<(), Fault>(())
    })?;
    take(Kind::Leases(Leases { leases })).map_err(Fault::Named)?;
    Ok(count)
}

/// The rows so far.
#[derive(Default)]
struct History {
    /// Rows that are not handed over yet.
    pending: Vec<Row>,
    pending_bytes: usize,
    last: Option<Revision>,
    rows: u64,
    hash: Xxh3,
    /// Hashes of the keys that exist. They are only counted.
    live: HashSet<u64>,
}

impl History {
    fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        let at = decode_revision(key).filter(|(at, _)| at.main > 0 && Some(*at) > self.last);
        let (at, is_delete) = at.ok_or_else(|| invalid("the revision of a row"))?;
        self.last = Some(at);
        // It only carries a bumped revision.
        if value.is_empty() {
            return Ok(());
        }
        let is_valid = |entry: &KeyValue| {
            let is_put = entry.mod_revision == at.main && entry.version <= MAX_REVISION;
            !entry.key.is_empty() && (is_delete || is_put)
        };
        let entry = KeyValue::decode(value).ok().filter(is_valid);
        let entry = entry.ok_or_else(|| invalid(&format!("a row of revision {}", at.main)))?;
        let key = &entry.key[..];
        let record = if is_delete {
            self.live.remove(&xxh3_64(key));
            Record::tombstone(key)
        } else {
            self.live.insert(xxh3_64(key));
            Record::put(&entry)
        };
        let mut row = Vec::new();
        record.encode(&mut row);
        add_attributes(&mut row, entry.consul.as_deref().filter(|_| !is_delete));
        hash::add_row(&mut self.hash, &at.row_key(), &row);
        self.rows += 1;
        self.pending_bytes += row.len() + size_of::<Row>();
        self.pending.push(Row {
            main: at.main,
            sub: at.sub,
            record: row.into(),
        });
        Ok(())
    }

    fn take_rows(&mut self) -> Kind {
        self.pending_bytes = 0;
        let rows = mem::take(&mut self.pending);
        Kind::Rows(Rows { rows })
    }
}
