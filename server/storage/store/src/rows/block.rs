//! The encoding of a block: consecutive rows that fill one page of redb exactly.
//!
//! A block is a sequence of fragments. Each has three varints and then its bytes: its revision less that of the fragment
//! before it in the block, its sub-revision, and its length. The first fragment may continue a row, and the last one may
//! be continued. A block's key is the revision (8 bytes) and sub-revision (4) of its last fragment, and the inverted
//! number of that row's bytes in later blocks (4), all big-endian.

use std::ops::Range;

use prost::encoding::{decode_varint, encode_varint, encoded_len_varint};

use crate::error::StoreFault;
use crate::revision::Revision;

pub(super) type BlockKey = [u8; 16];

/// Reading or deleting a row costs its whole blocks, so only a row that fills it gets a page above the minimum.
const MIN_PAGE: usize = 8 << 10;
const MAX_PAGE: usize = 32 << 10;
/// redb's leaf header, the value's length, and the key.
const PAGE_OVERHEAD: usize = 4 + 4 + size_of::<BlockKey>();
/// The bytes of a full block of the smallest size.
pub(super) const FULL_BLOCK: usize = MIN_PAGE - PAGE_OVERHEAD;

fn key(revision: Revision, rest: u32) -> BlockKey {
    let main = u128::from(revision.main.cast_unsigned());
    (main << 64 | u128::from(revision.sub) << 32 | u128::from(!rest)).to_be_bytes()
}

/// A row begins in the first block from this key on.
pub(super) fn first_key(revision: Revision) -> BlockKey {
    key(revision, u32::MAX)
}

/// The part of a row that is in one block.
pub(super) struct Fragment {
    pub(super) revision: Revision,
    pub(super) bytes: Range<usize>,
    /// The row's bytes in later blocks.
    pub(super) rest: usize,
}

/// A position in a block.
pub(super) struct Fragments {
    /// The revision of the block's last fragment.
    pub(super) last: Revision,
    rest: usize,
    offset: usize,
    main: i64,
}

impl Fragments {
    pub(super) fn new(key: &BlockKey) -> Self {
        let key = u128::from_be_bytes(*key);
        Self {
            last: Revision::new((key >> 64) as i64, (key >> 32) as u32),
            rest: !(key as u32) as usize,
            offset: 0,
            main: 0,
        }
    }

    pub(super) fn next(&mut self, block: &[u8]) -> Result<Option<Fragment>, StoreFault> {
        if self.offset == block.len() {
            return Ok(None);
        }
        let fragment = self.decode(block).map(Some);
        fragment.ok_or_else(|| StoreFault::damaged("a block of rows is malformed"))
    }

    fn decode(&mut self, block: &[u8]) -> Option<Fragment> {
        let mut unread = &block[self.offset..];
        let mut number = || decode_varint(&mut unread).ok();
        self.main = self.main.checked_add_unsigned(number()?)?;
        let revision = Revision::new(self.main, number()?.try_into().ok()?);
        let length = number()?.try_into().ok()?;
        let start = block.len() - unread.len();
        let is_last = unread.get(length..)?.is_empty();
        self.offset = start + length;
        (is_last == (revision == self.last)).then_some(Fragment {
            revision,
            bytes: start..self.offset,
            rest: if is_last { self.rest } else { 0 },
        })
    }
}

/// Cuts rows into blocks, and passes each to `write`.
pub(super) struct Packer<W> {
    write: W,
    block: Vec<u8>,
    capacity: usize,
    /// The key of the block's last fragment.
    key: BlockKey,
    main: i64,
}

impl<W: FnMut(&BlockKey, &[u8]) -> Result<(), StoreFault>> Packer<W> {
    pub(super) fn new(write: W) -> Self {
        Self {
            write,
            block: Vec::with_capacity(FULL_BLOCK),
            capacity: 0,
            key: BlockKey::default(),
            main: 0,
        }
    }

    /// Adds a row that is newer than all others, of which `rest` more bytes are in existing blocks.
    pub(super) fn push(
        &mut self,
        revision: Revision,
        mut bytes: &[u8],
        rest: usize,
    ) -> Result<(), StoreFault> {
        if key(revision, u32::MAX) <= self.key {
            return Err(StoreFault::damaged(
                "rows are not in the order of their revisions",
            ));
        }
        while !bytes.is_empty() {
            if self.block.is_empty() {
                let page = 1 << bytes.len().clamp(MIN_PAGE, MAX_PAGE).ilog2();
                (self.capacity, self.main) = (page - PAGE_OVERHEAD, 0);
            }
            let room = self.capacity - self.block.len();
            let delta = revision.main.abs_diff(self.main);
            let header = |length: usize| [delta, revision.sub.into(), length as u64];
            let header_bytes = header(bytes.len().min(room))
                .map(encoded_len_varint)
                .iter()
                .sum();
            let fragment;
            (fragment, bytes) = bytes.split_at(bytes.len().min(room.saturating_sub(header_bytes)));
            if !fragment.is_empty() {
                for number in header(fragment.len()) {
                    encode_varint(number, &mut self.block);
                }
                self.block.extend_from_slice(fragment);
                // A row came with one request, which is far below 4 GiB.
                (self.key, self.main) = (key(revision, (bytes.len() + rest) as u32), revision.main);
            }
            if !bytes.is_empty() {
                self.flush()?;
            }
        }
        Ok(())
    }

    /// Writes the block that is not full yet.
    pub(super) fn flush(&mut self) -> Result<(), StoreFault> {
        if !self.block.is_empty() {
            (self.write)(&self.key, &self.block)?;
            self.block.clear();
        }
        Ok(())
    }
}
