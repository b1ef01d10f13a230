//! Turns the parts of a native snapshot into a snapshot that etcd restores.
//!
//! The file starts with the location of its last page, and is sent as a stream. So the parts are taken twice: the
//! first pass only lays the pages out.

use std::mem;

use prost::Message;
use quorate_bolt::{Bucket, Writer};
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::snapshot::Head;
use quorate_proto::snapshot::part::Part as Kind;
use sha2::{Digest, Sha256};

use super::{
    AUTH, AUTH_ENABLED, AUTH_REVISION, CLUSTER, FINISHED_COMPACTION, HEAD, HEAD_SLICE, KEYS,
    LEASES, META, QUORATE, ROLES, SCHEDULED_COMPACTION, STORAGE_VERSION, StoredLease, USERS,
    encode_revision,
};
use crate::catalog::Catalog;
use crate::error::StoreFault;
use crate::record::{Record, attributes};
use crate::revision::Revision;
use crate::snapshot::CHECKSUM;

/// etcd's restore fills them, and expects them to exist.
const EMPTY_BUCKETS: [&[u8]; 4] = [b"alarm", CLUSTER, b"members", b"members_removed"];

/// A conversion in progress.
pub(in crate::snapshot) struct Export {
    storage_version: Option<&'static str>,
    pass: Pass,
    /// The result of the first pass.
    header: Option<Vec<u8>>,
    /// The bytes that the first pass has laid out and the second has not returned yet.
    remaining: u64,
    checksum: Sha256,
}

impl Export {
    pub(in crate::snapshot) fn new(storage_version: Option<&'static str>) -> Self {
        Self {
            storage_version,
            pass: Pass {
                writer: Writer::measuring(),
                ..Pass::default()
            },
            header: None,
            remaining: 0,
            checksum: Sha256::new(),
        }
    }

    /// Takes the next part, and returns the next bytes of the file. After the end marker, the caller starts again with
    /// the head until nothing [remains](Self::remaining).
    pub(in crate::snapshot) fn take(&mut self, part: Kind) -> Result<Vec<u8>, StoreFault> {
        let (header, mut pages) = if let Kind::End(_) = part {
            let mut writer = mem::take(&mut self.pass).finish(self.storage_version)?;
            let (header, pages) = writer.finish();
            if self.header.is_none() {
                self.remaining = writer.page_bytes();
                self.checksum.update(&header);
                return Ok(self.header.insert(header).clone());
            }
            (Some(header), pages)
        } else {
            self.pass.take(part)?;
            (None, self.pass.writer.take_pages())
        };
        let Some(expected) = &self.header else {
            return Ok(pages);
        };
        self.checksum.update(&pages);
        self.remaining = self.remaining.saturating_sub(pages.len() as u64);
        match header {
            Some(header) if header == *expected => pages.extend(self.checksum.finalize_reset()),
            Some(_) => return Err(StoreFault::damaged("the rows changed while they were read")),
            None => {}
        }
        Ok(pages)
    }

    /// The bytes that are still to come; `None` during the first pass.
    pub(in crate::snapshot) fn remaining(&self) -> Option<u64> {
        self.header.as_ref().map(|_| match self.remaining {
            0 => 0,
            pages => pages + CHECKSUM as u64,
        })
    }
}

#[derive(Default)]
struct Pass {
    writer: Writer,
    head: Head,
    keys: Bucket,
    /// The revision of the last row.
    last: i64,
    leases: Vec<StoredLease>,
}

impl Pass {
    fn take(&mut self, part: Kind) -> Result<(), StoreFault> {
        match part {
            Kind::Head(head) => self.head = head,
            Kind::Leases(leases) => {
                let leases = leases.leases.into_iter().map(|lease| StoredLease {
                    id: lease.id,
                    ttl: lease.ttl_seconds,
                    holder: lease.holder,
                });
                self.leases.extend(leases);
            }
            Kind::Rows(rows) => {
                for row in rows.rows {
                    let at = Revision::new(row.main, row.sub);
                    let record = Record::decode(&row.record)?;
                    let is_delete = record.is_tombstone;
                    let entry = record.without_value().to_key_value(at);
                    let entry = KeyValue {
                        value: row.record.slice_ref(record.value),
                        mod_revision: if is_delete { 0 } else { at.main },
                        consul: attributes(&row.record),
                        ..entry
                    };
                    let key = encode_revision(at, is_delete);
                    let append = |out: &mut Vec<u8>| entry.encode_raw(out);
                    self.writer
                        .put_with(&mut self.keys, &key, entry.encoded_len(), append);
                    self.last = at.main;
                }
            }
            Kind::End(_) => {}
        }
        Ok(())
    }

    /// Writes all that is not history.
    fn finish(mut self, storage_version: Option<&str>) -> Result<Writer, StoreFault> {
        let (head, mut writer) = (self.head, self.writer);
        // etcd takes its revision from the last row. `etcdutl --bump-revision` adds an empty one, too.
        if head.revision > self.last.max(head.compacted_revision).max(1) {
            let key = encode_revision(Revision::new(head.revision, 0), false);
            writer.put(&mut self.keys, &key, b"");
        }
        writer.close(KEYS, self.keys);

        let compacted = encode_revision(Revision::new(head.compacted_revision, 0), false);
        let names = [FINISHED_COMPACTION, SCHEDULED_COMPACTION].into_iter();
        let names = names.filter(|_| head.compacted_revision > 0);
        let compactions = names.map(|name| (name, compacted.clone()));
        let version = storage_version.map(|version| (STORAGE_VERSION, version.into()));
        fill(&mut writer, META, compactions.chain(version));

        self.leases.sort_by_key(|lease| lease.id.cast_unsigned());
        self.leases.dedup_by_key(|lease| lease.id);
        let leases = self.leases.iter();
        let leases = leases.map(|lease| (lease.id.to_be_bytes(), lease.encode_to_vec()));
        fill(&mut writer, LEASES, leases);

        let auth = Catalog::new(0, head.catalog.clone())?.auth().to_etcd();
        let settings = [
            (AUTH_ENABLED, vec![u8::from(auth.enabled)]),
            (AUTH_REVISION, auth.revision.to_be_bytes().to_vec()),
        ];
        fill(&mut writer, AUTH, settings);
        let users = auth.users.iter();
        let users = users.map(|user| (&user.name, user.encode_to_vec()));
        fill(&mut writer, USERS, users);
        let roles = auth.roles.iter();
        let roles = roles.map(|role| (&role.name, role.encode_to_vec()));
        fill(&mut writer, ROLES, roles);

        let head = head.encode_to_vec();
        let slices = head.chunks(HEAD_SLICE).enumerate();
        let slices = slices.map(|(number, slice)| match number {
            0 => (HEAD.to_vec(), slice.to_vec()),
            _ => (
                [HEAD, format!(" {number:04}").as_bytes()].concat(),
                slice.to_vec(),
            ),
        });
        fill(&mut writer, QUORATE, slices);
        for name in EMPTY_BUCKETS {
            writer.close(name, Bucket::default());
        }
        Ok(writer)
    }
}

/// Writes a whole bucket of sorted entries.
fn fill(
    writer: &mut Writer,
    name: &[u8],
    entries: impl IntoIterator<Item = (impl AsRef<[u8]>, Vec<u8>)>,
) {
    let mut bucket = Bucket::default();
    for (key, value) in entries {
        writer.put(&mut bucket, key.as_ref(), &value);
    }
    writer.close(name, bucket);
}
