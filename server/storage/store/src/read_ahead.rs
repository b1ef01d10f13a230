//! Prefetches the pages that a scan will read next.
//!
//! redb reads one page at a time, and in an aged file neighbours in the tree lie far apart, so the system's read-ahead
//! does not help. Each thread remembers the last branch page that it has read. If it walks through that page's children
//! and misses the page cache, the others are requested together, in file order. A wrong guess costs only those reads.

use std::cell::RefCell;
use std::ops::Range;

use quorate_disk::DiskFile;

/// A scan may skip fewer children than this: those that redb has cached, or that a compaction leaves alone.
const MAX_STEP: usize = 8;
/// One miss prefetches so many bytes, and the rest of the last page.
const MAX_BYTES: u64 = 8 << 20;

// redb's file format 3, from `tree_store/btree_base.rs` and `tree_store/page_store/base.rs`.
const BRANCH: u8 = 2;
const PAGE: u64 = 4096;
const REGION_PAGES: u64 = 1 << 20;

#[derive(Default)]
struct Walk {
    /// The children's page numbers, in key order.
    children: Vec<[u8; 8]>,
    /// The position behind the last child that was read.
    next: usize,
    /// The position behind the last child that was prefetched.
    prefetched: usize,
}

thread_local! {
    static WALK: RefCell<Walk> = RefCell::default();
}

impl Walk {
    /// The position behind the child at `offset`, if that is one of the next.
    fn step_to(&self, offset: u64) -> Option<usize> {
        let mut near = self.children[self.next..].iter().take(MAX_STEP);
        let skipped = near.position(|child| extent(*child).start == offset)?;
        Some(self.next + skipped + 1)
    }
}

/// Notes a page that this thread has read. It need not be verified.
pub(crate) fn on_read(offset: u64, page: &[u8]) {
    WALK.with_borrow_mut(|walk| {
        if let Some(children) = children(page) {
            children.clone_into(&mut walk.children);
            (walk.next, walk.prefetched) = (0, 0);
        } else if let Some(next) = walk.step_to(offset) {
            walk.next = next;
        }
    });
}

/// Prefetches the following pages, if the page at `offset` continues a scan.
pub(crate) fn on_miss(file: &dyn DiskFile, offset: u64) {
    WALK.with_borrow_mut(|walk| {
        let step = walk.step_to(offset);
        let Some(first) = step.filter(|first| walk.next > 0 && *first >= walk.prefetched) else {
            return;
        };
        let (mut extents, mut bytes) = (Vec::new(), 0);
        for child in &walk.children[first..] {
            let child = extent(*child);
            bytes += child.end - child.start;
            extents.push(child);
            if bytes >= MAX_BYTES {
                break;
            }
        }
        walk.prefetched = first + extents.len();
        extents.sort_unstable_by_key(|extent| extent.start);
        for run in extents.chunk_by(|a, b| a.end == b.start) {
            file.prefetch(run[0].start, run[run.len() - 1].end - run[0].start);
        }
    });
}

/// A branch page has a header of 8 bytes, then each child's checksum, and then each child's page number.
fn children(page: &[u8]) -> Option<&[[u8; 8]]> {
    let &[BRANCH, _, low, high, ..] = page else {
        return None;
    };
    let count = usize::from(u16::from_le_bytes([low, high])) + 1;
    Some(page.get(8 + 16 * count..8 + 24 * count)?.as_chunks().0)
}

/// The bytes of the file that a page number names.
fn extent(number: [u8; 8]) -> Range<u64> {
    let number = u64::from_le_bytes(number);
    let (region, order) = ((number >> 20) & 0xF_FFFF, number >> 59);
    let index = number & (0xF_FFFF >> order);
    let start = PAGE * (1 + region * REGION_PAGES + (index << order));
    start..start + (PAGE << order)
}
