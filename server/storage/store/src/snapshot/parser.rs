//! Taking a snapshot apart as it comes. What it has given out counts only once it has
//! [finished](Parser::finish).

use bytes::{Bytes, BytesMut};
use prost::Message;
use quorate_proto::snapshot::part::Part as Kind;
use quorate_proto::snapshot::{End, Head, Part};
use xxhash_rust::xxh3::Xxh3;

use super::checksum::Checksum;
use super::{BLOCK, CHECKSUM, FORMAT, LARGEST_PART, MAGIC, MAX_REVISION, large_head};
use crate::catalog::Catalog;
use crate::hash;
use crate::record::Record;
use crate::revision::Revision;

/// Bytes of the length of the largest part there may be.
const LONGEST_LENGTH: usize = 5;

/// What a snapshot holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotSummary {
    /// It is as of this revision.
    pub revision: i64,
    /// History below this revision is not in it; 0 if nothing was compacted yet.
    pub compacted_revision: i64,
    /// Living keys.
    pub keys: u64,
    /// Leases.
    pub leases: u64,
    /// Changes in the history.
    pub rows: u64,
    /// Its size.
    pub bytes: u64,
    /// The history's hash, as [`crate::HashKv`] has it.
    pub hash: u64,
    /// The program that wrote it.
    pub written_by: String,
}

impl SnapshotSummary {
    /// The history's hash as Maintenance.HashKV tells it.
    #[must_use]
    pub fn short_hash(&self) -> u32 {
        hash::fold(self.hash)
    }
}

/// What is wrong with a snapshot.
#[derive(Debug, thiserror::Error)]
pub(super) enum Problem {
    #[error("not a snapshot")]
    Foreign,
    #[error("unsupported snapshot format {0}")]
    Newer(u32),
    #[error("{0}")]
    Damage(String),
}

impl Problem {
    pub(super) fn damage(what: impl Into<String>) -> Self {
        Self::Damage(what.into())
    }
}

/// What has come so far.
#[derive(Default)]
pub(super) struct Parser {
    /// What is not taken out yet.
    rest: BytesMut,
    /// How much is, and its checksum.
    taken: u64,
    checksum: Checksum,
    /// A head that has more parts to come.
    unfinished: Option<Head>,
    contents: Contents,
}

impl Parser {
    /// Takes what comes next.
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.rest.extend_from_slice(bytes);
    }

    /// The head, once it has come.
    pub(super) fn head(&self) -> Option<&Head> {
        self.contents.head.as_ref()
    }

    /// The next part, if it is there as a whole; the last is the end.
    pub(super) fn next_part(&mut self) -> Result<Option<Kind>, Problem> {
        while let Some(part) = self.decode_part()? {
            let part = match (self.unfinished.take(), part) {
                (Some(head), Kind::Head(next)) => Kind::Head(large_head::join(head, next)),
                (Some(_), _) => return Err(Problem::damage("the header is incomplete")),
                (None, part) => part,
            };
            match part {
                Kind::Head(head) if head.format > FORMAT => {
                    return Err(Problem::Newer(head.format));
                }
                Kind::Head(head) if head.continues => self.unfinished = Some(head),
                part => {
                    self.contents.add(&part)?;
                    if let Kind::Head(head) = &part {
                        self.checksum.choose(head);
                    }
                    return Ok(Some(part));
                }
            }
        }
        Ok(None)
    }

    fn decode_part(&mut self) -> Result<Option<Kind>, Problem> {
        if self.taken == 0 {
            if self.rest.len() < MAGIC.len() {
                return Ok(None);
            }
            if self.take(MAGIC.len())[..] != *MAGIC {
                return Err(Problem::Foreign);
            }
        }
        if self.contents.end.is_some() {
            if self.rest.len() >= BLOCK + CHECKSUM {
                return Err(Problem::damage("unexpected data after the end marker"));
            }
            return Ok(None);
        }
        let Some((length, prefix)) = self.length()? else {
            return Ok(None);
        };
        if self.rest.len() < prefix + length {
            return Ok(None);
        }
        let part = self.take(prefix + length).slice(prefix..);
        let part = Part::decode(part).ok().and_then(|part| part.part);
        let part = part.ok_or_else(|| Problem::damage("cannot decode a section"))?;
        Ok(Some(part))
    }

    /// The length of the next part, and how many bytes say so; `None` if they are not all there.
    fn length(&self) -> Result<Option<(usize, usize)>, Problem> {
        let mut length = 0;
        for (index, byte) in self.rest.iter().take(LONGEST_LENGTH).enumerate() {
            length |= usize::from(byte & 0x7f) << (7 * index);
            if byte & 0x80 == 0 {
                if !(1..=LARGEST_PART).contains(&length) {
                    return Err(Problem::damage(format!(
                        "invalid section length of {length} bytes"
                    )));
                }
                return Ok(Some((length, index + 1)));
            }
        }
        if self.rest.len() < LONGEST_LENGTH {
            return Ok(None);
        }
        Err(Problem::damage("cannot decode a section length"))
    }

    fn take(&mut self, bytes: usize) -> Bytes {
        let taken = self.rest.split_to(bytes).freeze();
        self.checksum.update(&taken);
        self.taken += bytes as u64;
        taken
    }

    /// All of it has come: whether it is whole, and what it holds.
    pub(super) fn finish(mut self) -> Result<SnapshotSummary, Problem> {
        let early = || Problem::damage("the file is truncated");
        let padding = self.rest.len().checked_sub(CHECKSUM).ok_or_else(early)?;
        self.take(padding);
        let is_whole = self.taken.is_multiple_of(BLOCK as u64) && self.contents.end.is_some();
        if !is_whole {
            return Err(early());
        }
        if self.checksum.finish()[..] != self.rest[..] {
            return Err(Problem::damage("checksum mismatch"));
        }
        let bytes = self.taken + CHECKSUM as u64;
        let summary = self.contents.summary(bytes);
        summary.ok_or_else(|| Problem::damage("the header is missing"))
    }
}

/// What the parts hold, and whether it makes sense.
#[derive(Default)]
struct Contents {
    head: Option<Head>,
    end: Option<End>,
    leases: u64,
    rows: u64,
    last: Option<Revision>,
    history: Xxh3,
}

impl Contents {
    fn add(&mut self, part: &Kind) -> Result<(), Problem> {
        let damage = |what: &str| Err(Problem::damage(what));
        match (part, &self.head) {
            (Kind::Head(head), None) => {
                if !(1..=MAX_REVISION).contains(&head.revision)
                    || !(0..=head.revision).contains(&head.compacted_revision)
                {
                    return damage("the header has invalid revisions");
                }
                if let Some(place) = &head.place
                    && place.index.max(place.catalog_version) > MAX_REVISION.cast_unsigned()
                {
                    return damage("the header has an invalid log index or catalog version");
                }
                if Catalog::new(0, head.catalog.clone()).is_err() {
                    return damage("the users and roles cannot be read");
                }
                self.head = Some(head.clone());
            }
            (Kind::Head(_), Some(_)) => return damage("duplicate header"),
            (_, None) => return damage("the header is missing"),
            (Kind::Leases(leases), Some(_)) => self.leases += leases.leases.len() as u64,
            (Kind::Rows(rows), Some(head)) => {
                for row in &rows.rows {
                    let at = Revision::new(row.main, row.sub);
                    if row.main < 1 || row.main > head.revision || self.last >= Some(at) {
                        return damage("rows are out of order");
                    }
                    match Record::decode(&row.record) {
                        Err(_) => return damage("cannot decode a row"),
                        Ok(record) if record.version > MAX_REVISION => {
                            return damage("a row has an invalid version");
                        }
                        Ok(_) => {}
                    }
                    self.last = Some(at);
                    hash::add_row(&mut self.history, &at.row_key(), &row.record);
                }
                self.rows += rows.rows.len() as u64;
            }
            (Kind::End(end), Some(_)) => {
                let read = (self.rows, self.leases, self.history.digest());
                if read != (end.rows, end.leases, end.hash) {
                    return damage("the contents do not match the recorded counts or hash");
                }
                self.end = Some(*end);
            }
        }
        Ok(())
    }

    fn summary(self, bytes: u64) -> Option<SnapshotSummary> {
        let (head, end) = (self.head?, self.end?);
        Some(SnapshotSummary {
            revision: head.revision,
            compacted_revision: head.compacted_revision,
            keys: head.keys,
            leases: end.leases,
            rows: end.rows,
            bytes,
            hash: end.hash,
            written_by: head.written_by,
        })
    }
}
