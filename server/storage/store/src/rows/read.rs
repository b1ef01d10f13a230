//! Reads the rows of one commit, single or packed.

use std::ops::{Bound, Deref, Range};
use std::sync::Arc;

use redb::{AccessGuard, ReadOnlyTable, ReadTransaction, TableError};

use super::block::{BlockKey, Fragment, Fragments, first_key};
use super::{BLOCKS, ROWS, last_single, revision_of};
use crate::error::{StoreFault, disk};
use crate::revision::{Revision, RowKey};

const ACTION: &str = "reading the rows";

type Value<'a> = AccessGuard<'a, &'static [u8]>;

/// An encoded [record](crate::record). It holds no lock.
pub(crate) enum Row<'a> {
    Single(Value<'a>),
    Packed(Arc<Value<'a>>, Range<usize>),
    /// Copied from several blocks.
    Joined(Vec<u8>),
    /// From the memtable.
    Recent(Arc<[u8]>),
}

impl Deref for Row<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Single(row) => row.value(),
            Self::Packed(block, bytes) => &block.value()[bytes.clone()],
            Self::Joined(row) => row,
            Self::Recent(row) => row,
        }
    }
}

/// The tables of one commit, whose pages they pin.
pub(crate) struct Rows {
    singles: ReadOnlyTable<&'static RowKey, &'static [u8]>,
    last_single: Option<Revision>,
    blocks: Option<ReadOnlyTable<&'static BlockKey, &'static [u8]>>,
}

/// A position among the packed rows of one commit. It only moves forward.
#[derive(Default)]
pub(crate) struct Cursor<'a> {
    block: Option<(Arc<Value<'a>>, Fragments)>,
    following: Option<redb::Range<'a, &'static BlockKey, &'static [u8]>>,
}

impl Rows {
    pub(crate) fn open(commit: &ReadTransaction) -> Result<Self, StoreFault> {
        let singles = commit.open_table(ROWS).map_err(disk(ACTION))?;
        Ok(Self {
            last_single: last_single(&singles)?,
            singles,
            blocks: match commit.open_table(BLOCKS) {
                Err(TableError::TableDoesNotExist(_)) => None,
                opened => Some(opened.map_err(disk(ACTION))?),
            },
        })
    }

    /// Calls that share a cursor must ask for existing rows in ascending order. They read each block once.
    pub(crate) fn get<'a>(
        &'a self,
        revision: Revision,
        cursor: &mut Cursor<'a>,
    ) -> Result<Option<Row<'a>>, StoreFault> {
        if Some(revision) <= self.last_single {
            let row = self.singles.get(&revision.row_key());
            return Ok(row.map_err(disk(ACTION))?.map(Row::Single));
        }
        if cursor
            .block
            .as_ref()
            .is_none_or(|(_, fragments)| fragments.last < revision)
        {
            *cursor = self.cursor(revision)?;
        }
        let next = cursor.next_row(revision)?;
        Ok(next.and_then(|(found, row)| (found == revision).then_some(row)))
    }

    /// The rows from `start` to the end of revision `last`, in order.
    pub(crate) fn scan(
        &self,
        start: Bound<Revision>,
        last: i64,
    ) -> Result<impl Iterator<Item = Result<(Revision, Row<'_>), StoreFault>>, StoreFault> {
        let first = match start {
            Bound::Unbounded => Revision::new(0, 0),
            Bound::Included(first) => first,
            Bound::Excluded(after) if after.sub == u32::MAX => Revision::new(after.main + 1, 0),
            Bound::Excluded(Revision { main, sub }) => Revision::new(main, sub + 1),
        };
        let singles = self.singles.range::<&RowKey>(&first.row_key()..);
        let singles = singles.map_err(disk(ACTION))?.map(|row| {
            let (key, row) = row.map_err(disk(ACTION))?;
            Ok((revision_of(key.value())?, Row::Single(row)))
        });
        let mut cursor = self.cursor(first)?;
        let all = singles.chain(std::iter::from_fn(move || {
            cursor.next_row(first).transpose()
        }));
        Ok(all.take_while(move |row| !matches!(row, Ok((revision, _)) if revision.main > last)))
    }

    fn cursor(&self, first: Revision) -> Result<Cursor<'_>, StoreFault> {
        let blocks = self.blocks.as_ref();
        let following = blocks.map(|blocks| blocks.range::<&BlockKey>(&first_key(first)..));
        Ok(Cursor {
            block: None,
            following: following.transpose().map_err(disk(ACTION))?,
        })
    }
}

impl<'a> Cursor<'a> {
    /// The next row that is not older than `first`.
    fn next_row(&mut self, first: Revision) -> Result<Option<(Revision, Row<'a>)>, StoreFault> {
        let Some((block, fragment)) = self.next_fragment(first)? else {
            return Ok(None);
        };
        let (revision, bytes, mut rest) = (fragment.revision, fragment.bytes, fragment.rest);
        if rest == 0 {
            return Ok(Some((revision, Row::Packed(block, bytes))));
        }
        let mut row = Vec::with_capacity(bytes.len() + rest);
        row.extend_from_slice(&block.value()[bytes]);
        while rest > 0 {
            let next = self.next_fragment(revision)?;
            let (block, next) = next
                .filter(|(_, next)| {
                    next.revision == revision && next.bytes.len() + next.rest == rest
                })
                .ok_or_else(|| StoreFault::damaged("a part of a row is missing"))?;
            row.extend_from_slice(&block.value()[next.bytes]);
            rest = next.rest;
        }
        Ok(Some((revision, Row::Joined(row))))
    }

    fn next_fragment(
        &mut self,
        first: Revision,
    ) -> Result<Option<(Arc<Value<'a>>, Fragment)>, StoreFault> {
        loop {
            if let Some((block, fragments)) = &mut self.block {
                let bytes = block.value();
                while let Some(fragment) = fragments.next(bytes)? {
                    if fragment.revision >= first {
                        return Ok(Some((Arc::clone(block), fragment)));
                    }
                }
            }
            let Some(next) = self.following.as_mut().and_then(Iterator::next) else {
                return Ok(None);
            };
            let (key, block) = next.map_err(disk(ACTION))?;
            self.block = Some((Arc::new(block), Fragments::new(key.value())));
        }
    }
}
