//! Making a snapshot while writes go on.
//!
//! Rows never change, so they are read a few at a time, each time from the newest view, up to the
//! revision of the beginning: no page is pinned while somebody takes their time to receive them.
//! Only compaction deletes rows, and it waits while there is a snapshot. What is taken over from another member may
//! lack some: that ends the snapshot, as does a [suspension](Store::suspend_snapshots).
//!
//! One for another member is the same, and says besides where in the log the state is.

pub(super) mod replay;

use std::ops::Bound;
use std::sync::Arc;

use bytes::BytesMut;
use parking_lot::RwLockReadGuard;
use prost::Message;
use quorate_proto::snapshot::part::Part as Kind;
use quorate_proto::snapshot::{End, Head, Lease, Leases, Part, Place, Row, Rows};
use xxhash_rust::xxh3::Xxh3;

use super::checksum::Checksum;
use super::etcd::Export;
use super::{BLOCK, FORMAT, LEASES_PER_PART, MAGIC, PIECE, large_head};
use crate::error::{EtcdError, Stop, StoreFault};
use crate::hash;
use crate::holds::CompactionHold;
use crate::key_range::KeyRange;
use crate::revision::{Revision, RowKey};
use crate::store::Store;
use crate::view::{State, View};

/// A snapshot being made, piece by piece. Rows are not deleted by compaction while there is one.
pub struct SnapshotSource {
    store: Store,
    revision: i64,
    compacted: i64,
    /// Which state it is of: as [`State::taken_over`] was.
    state: u64,
    /// The last row looked at.
    cursor: Option<Revision>,
    /// The head and the leases.
    first: Vec<Kind>,
    rows: u64,
    leases: u64,
    history: Xxh3,
    checksum: Checksum,
    length: usize,
    ended: bool,
    /// There if the snapshot is in etcd's format.
    export: Option<Box<Export>>,
    hold: CompactionHold,
}

/// For whom a snapshot is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Receiver {
    /// A file, which may become another cluster.
    File,
    /// A member of this cluster.
    Member,
}

impl SnapshotSource {
    /// Begins a snapshot of what is applied by now.
    pub(crate) fn begin(store: &Store, receiver: Receiver) -> Result<Self, Stop> {
        // Before the view: what it has stays from now on.
        let hold = CompactionHold::for_snapshot(store)?;
        let (view, state) = store.shared.view_of_state();
        if receiver != Receiver::Member {
            view.reader(&store.shared.state).if_complete()?;
        }
        let keys = living_keys(store, &view)?;
        let (leases, first) = beginning(&view, keys, receiver)?;
        Ok(Self {
            store: store.clone(),
            revision: view.standing.revision,
            compacted: view.standing.compacted,
            state,
            cursor: None,
            first,
            rows: 0,
            leases,
            history: Xxh3::new(),
            checksum: Checksum::default(),
            length: 0,
            ended: false,
            export: None,
            hold,
        })
    }

    /// Makes it a snapshot in etcd's format; call it before the first piece. The rows are then read twice, and the
    /// pieces are empty during the first reading. etcd 3.6 and later open no file with a newer `storage_version` than theirs.
    #[must_use]
    pub fn in_etcd_format(mut self, storage_version: Option<&'static str>) -> Self {
        self.export = Some(Box::new(Export::new(storage_version)));
        self
    }

    /// The revision it is of.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// About how much of it there is still to come, in bytes; none only at the end.
    #[must_use]
    pub fn remaining(&self) -> u64 {
        if self.ended {
            return 0;
        }
        if let Some(exact) = self.export.as_ref().and_then(|export| export.remaining()) {
            return exact;
        }
        let all = self.store.stored_bytes();
        all.saturating_sub(self.length as u64).max(1)
    }

    /// The next piece: some hundred KiB, one large row, or all the catalog and the leases; `None` at the end. Blocks for the
    /// disk.
    ///
    /// # Errors
    /// The state can't be read, or another member's took its place. There is no more to come then.
    pub fn next_piece(&mut self) -> Result<Option<Vec<u8>>, EtcdError> {
        if self.ended {
            return Ok(None);
        }
        let piece = self.piece();
        if piece.is_err() {
            self.ended = true;
        }
        let shared = &self.store.shared;
        piece.map(Some).map_err(|stop| shared.refuse(stop))
    }

    fn piece(&mut self) -> Result<Vec<u8>, Stop> {
        let parts = self.next_parts()?;
        let is_last = matches!(parts.last(), Some(Kind::End(_)));
        let mut piece = Vec::new();
        if let Some(export) = &mut self.export {
            for part in parts {
                let pages = export.take(part)?;
                if piece.is_empty() {
                    piece = pages;
                } else {
                    piece.extend(pages);
                }
            }
            self.ended = is_last && export.remaining() == Some(0);
            return Ok(piece);
        }
        if self.length == 0 {
            piece.extend(MAGIC);
        }
        for part in parts {
            match part {
                Kind::Head(mut head) => {
                    if let Some(place) = &mut head.place {
                        place.disk_bytes = self.store.copy_bytes();
                        place.has_xxh3_checksum = true;
                    }
                    self.checksum.choose(&head);
                    for head in large_head::split(head) {
                        append(&mut piece, Kind::Head(head));
                    }
                }
                part => append(&mut piece, part),
            }
        }
        if is_last {
            let length = self.length + piece.len();
            piece.resize(piece.len() + length.next_multiple_of(BLOCK) - length, 0);
        }
        self.length += piece.len();
        self.checksum.update(&piece);
        if is_last {
            piece.extend_from_slice(&self.checksum.finish());
            self.ended = true;
        }
        Ok(piece)
    }

    /// The next parts. After the end marker, it starts again with the head.
    fn next_parts(&mut self) -> Result<Vec<Kind>, Stop> {
        let mut parts = match self.cursor {
            // An export reads them twice.
            None if self.export.is_some() => self.first.clone(),
            None => std::mem::take(&mut self.first),
            Some(_) => Vec::new(),
        };
        let (rows, more) = self.read_rows()?;
        if !rows.is_empty() {
            parts.push(Kind::Rows(Rows { rows }));
        }
        if !more {
            parts.push(Kind::End(End {
                rows: std::mem::take(&mut self.rows),
                leases: self.leases,
                hash: std::mem::take(&mut self.history).digest(),
            }));
            self.cursor = None;
        }
        Ok(parts)
    }

    /// Some rows behind the cursor, and whether there are more.
    fn read_rows(&mut self) -> Result<(Vec<Row>, bool), Stop> {
        let view = Arc::clone(&self.state()?.view);
        let start = self.cursor.map_or(Bound::Unbounded, Bound::Excluded);
        // Once compaction has deleted its rows, none needs a search of the index.
        let keeps_all = view.standing.compacted_rows >= self.compacted;
        let (mut rows, mut records) = (Vec::new(), BytesMut::with_capacity(PIECE));
        let (mut bytes, mut cursor, mut more) = (0, None, false);
        for row in view.layers.scan(start, self.revision)? {
            let (at, record) = row?;
            let record = &*record;
            cursor = Some(at);
            // What compaction has left to delete counts too: it must not take all the time either.
            bytes += record.len() + size_of::<RowKey>();
            if keeps_all || at.main > self.compacted || self.is_kept(at, record)? {
                // etcd's format has no hash of the history.
                if self.export.is_none() {
                    hash::add_row(&mut self.history, &at.row_key(), record);
                }
                records.extend_from_slice(record);
                rows.push(Row {
                    main: at.main,
                    sub: at.sub,
                    record: records.split().freeze(),
                });
            }
            if bytes >= PIECE {
                more = true;
                break;
            }
        }
        self.cursor = cursor.or(self.cursor);
        self.rows += rows.len() as u64;
        Ok((rows, more))
    }

    fn is_kept(&self, at: Revision, record: &[u8]) -> Result<bool, Stop> {
        let record = crate::record::Record::decode(record)?;
        let state = self.state()?;
        Ok(state.index.keeps(record.key, at, self.compacted))
    }

    /// What is applied by now, if it is still the state it began with.
    fn state(&self) -> Result<RwLockReadGuard<'_, State>, EtcdError> {
        let state = self.store.shared.state.read();
        if state.taken_over != self.state {
            return Err(EtcdError::TakenOver);
        }
        // Under the lock, so compaction cannot change the state between this check and its use.
        if self.hold.is_revoked() {
            return Err(EtcdError::SnapshotSuspended);
        }
        Ok(state)
    }
}

fn living_keys(store: &Store, view: &View) -> Result<u64, Stop> {
    let reader = view.reader(&store.shared.state);
    let all = KeyRange::borrowed(b"\0", b"\0");
    Ok(reader.count(&all, view.standing.revision)? as u64)
}

/// The number of leases, and the parts with the head and the leases.
fn beginning(view: &View, keys: u64, receiver: Receiver) -> Result<(u64, Vec<Kind>), StoreFault> {
    let standing = view.standing.clone();
    let is_for_member = receiver == Receiver::Member;
    let head = Head {
        format: FORMAT,
        revision: standing.revision,
        compacted_revision: standing.compacted,
        proposed_at_ms: standing.proposed_at_ms,
        keys,
        continues: false,
        written_by: concat!("quorate ", env!("CARGO_PKG_VERSION")).to_owned(),
        catalog: match receiver {
            Receiver::Member => standing.catalog.documents(),
            Receiver::File => standing.catalog.portable().documents(),
        },
        place: is_for_member.then(|| Place {
            index: standing.mark.index,
            raft_state: standing.mark.raft_state,
            alarms: standing.alarms.list(),
            catalog_version: standing.catalog.version(),
            ..Place::default()
        }),
    };
    let mut first = vec![Kind::Head(head)];
    let mut leases = Vec::new();
    let mut count = 0;
    for lease in view.leases()? {
        let (id, row) = lease?;
        leases.push(Lease {
            id,
            ttl_seconds: row.ttl,
            remaining_seconds: if is_for_member { row.remaining } else { 0 },
            holder: row.holder.as_deref().unwrap_or_default().to_owned(),
        });
        count += 1;
        if leases.len() == LEASES_PER_PART {
            let leases = std::mem::take(&mut leases);
            first.push(Kind::Leases(Leases { leases }));
        }
    }
    if !leases.is_empty() {
        first.push(Kind::Leases(Leases { leases }));
    }
    Ok((count, first))
}

fn append(to: &mut Vec<u8>, kind: Kind) {
    let part = Part { part: Some(kind) };
    to.reserve(part.encoded_len() + BLOCK);
    part.encode_length_delimited(to)
        .expect("a vector grows as needed");
}
