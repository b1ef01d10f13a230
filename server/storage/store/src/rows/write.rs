//! Appends and deletes rows, as a part of the caller's transaction.

use std::ops::Bound;

use redb::{ReadableTable, Table, WriteTransaction};

use super::block::{BlockKey, FULL_BLOCK, Fragments, Packer, first_key};
use super::{BLOCKS, ROWS, last_single};
use crate::error::{StoreFault, disk};
use crate::revision::Revision;
use crate::space;

const ACTION: &str = "writing the rows";

/// Takes rows, in the order of their revisions.
pub(crate) type PushRow<'a> = dyn FnMut(Revision, &[u8]) -> Result<(), StoreFault> + 'a;

/// Adds the rows that `write` pushes after all others.
pub(crate) fn append<R>(
    txn: &WriteTransaction,
    write: impl FnOnce(&mut PushRow<'_>) -> Result<R, StoreFault>,
) -> Result<R, StoreFault> {
    let mut blocks = txn.open_table(BLOCKS).map_err(disk(ACTION))?;
    // The last block is rarely full.
    let last = blocks
        .pop_last()
        .map_err(disk(ACTION))?
        .map(|(key, block)| (Fragments::new(key.value()), block.value().to_vec()));
    let mut end = blocks
        .upper_bound_mut(Bound::<&BlockKey>::Unbounded)
        .map_err(disk(ACTION))?;
    let mut packer = Packer::new(|key: &BlockKey, block: &[u8]| {
        end.insert_before(key, block).map_err(disk(ACTION))
    });
    if let Some((mut fragments, block)) = last {
        while let Some(fragment) = fragments.next(&block)? {
            packer.push(fragment.revision, &block[fragment.bytes], 0)?;
        }
    }
    let written = write(&mut |revision, row| packer.push(revision, row, 0))?;
    packer.flush()?;
    drop(packer);
    end.close().map_err(disk(ACTION))?;
    Ok(written)
}

/// The result of [`remove`].
#[derive(Default)]
pub(crate) struct Removed {
    /// How many of the first revisions are done.
    pub(crate) count: usize,
    pub(crate) bytes: u64,
    /// The bytes of the pages that were replaced, about.
    pub(crate) replaced: usize,
}

/// Deletes rows in ascending order, until about `max_bytes` of pages are replaced.
pub(crate) fn remove(
    txn: &WriteTransaction,
    revisions: &[Revision],
    max_bytes: usize,
) -> Result<Removed, StoreFault> {
    let mut rows = txn.open_table(ROWS).map_err(disk(ACTION))?;
    let mut blocks = txn.open_table(BLOCKS).map_err(disk(ACTION))?;
    let (last_single, mut removed) = (last_single(&rows)?, Removed::default());
    while removed.replaced < max_bytes
        && let Some(&revision) = revisions.get(removed.count)
    {
        if Some(revision) <= last_single {
            let row = rows.remove(&revision.row_key()).map_err(disk(ACTION))?;
            let length = row.ok_or_else(|| revision.missing())?.value().len();
            removed.count += 1;
            removed.bytes += space::row_bytes(length);
            // Small rows may each be in another page.
            removed.replaced += length.max(1 << 10);
        } else {
            repack(&mut blocks, revisions, max_bytes, &mut removed)?;
        }
    }
    Ok(removed)
}

/// Packs the next run of adjacent blocks with deleted rows again, without those rows.
fn repack(
    blocks: &mut Table<'_, &'static BlockKey, &'static [u8]>,
    mut revisions: &[Revision],
    max_bytes: usize,
    removed: &mut Removed,
) -> Result<(), StoreFault> {
    let (first, count_before) = (revisions[removed.count], removed.count);
    let (mut old, mut new) = (Vec::new(), Vec::new());
    let mut packer = Packer::new(|key: &BlockKey, block: &[u8]| {
        new.push((*key, block.to_vec()));
        Ok(())
    });
    // The row that continues in the next block: its bytes so far if it stays, or their number if it goes.
    let (mut kept, mut continued, mut deleted) = (Vec::new(), (first, 0), 0);
    for block in blocks
        .range::<&BlockKey>(&first_key(first)..)
        .map_err(disk(ACTION))?
    {
        let (key, block) = block.map_err(disk(ACTION))?;
        let (mut fragments, block) = (Fragments::new(key.value()), block.value());
        let has_deleted = revisions
            .get(removed.count)
            .is_some_and(|next| *next <= fragments.last);
        let should_merge = block.len() < FULL_BLOCK / 2 && removed.replaced < max_bytes;
        if !has_deleted && !should_merge {
            break;
        }
        old.push(*key.value());
        while let Some(fragment) = fragments.next(block)? {
            let bytes = &block[fragment.bytes];
            if revisions.get(removed.count) == Some(&fragment.revision) {
                deleted += bytes.len();
                if fragment.rest == 0 {
                    removed.count += 1;
                    removed.bytes += space::row_bytes(std::mem::take(&mut deleted));
                }
            } else {
                kept.extend_from_slice(bytes);
                continued = (fragment.revision, fragment.rest);
                if fragment.rest == 0 {
                    packer.push(fragment.revision, &kept, 0)?;
                    kept.clear();
                }
            }
        }
        if let Some(skipped) = revisions
            .get(removed.count)
            .filter(|next| **next < fragments.last)
        {
            return Err(skipped.missing());
        }
        removed.replaced += block.len();
        if removed.replaced >= max_bytes {
            // A row is never deleted in part.
            revisions = &revisions[..removed.count + usize::from(deleted > 0)];
        }
    }
    if removed.count == count_before {
        return Err(first.missing());
    }
    if !kept.is_empty() {
        packer.push(continued.0, &kept, continued.1)?;
    }
    packer.flush()?;
    drop(packer);
    for key in old {
        blocks.remove(&key).map_err(disk(ACTION))?;
    }
    for (key, block) in new {
        blocks.insert(&key, &block[..]).map_err(disk(ACTION))?;
    }
    Ok(())
}
