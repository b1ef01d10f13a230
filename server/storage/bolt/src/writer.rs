//! Builds a file from sorted entries, leaves first, as a stream of pages.
//!
//! The meta pages come first in the file but are known last. The output depends only on the input, so a caller that
//! cannot seek runs the writer twice, and first only [measures](Writer::measuring) the file.

use std::collections::BTreeMap;
use std::mem;

use crate::layout::{
    BRANCH, ELEMENT, FREELIST, IS_BUCKET, LEAF, Meta, PAGE_HEADER, put_page_header,
};

const PAGE: usize = 4096;
const MAX_RESERVED: usize = 1 << 20;
/// The length of the header that [`Writer::finish`] returns.
pub const HEADER_BYTES: usize = 2 * PAGE;

/// A file under construction.
#[derive(Debug)]
pub struct Writer {
    /// Pages that the caller has not taken yet.
    pages: Vec<u8>,
    next_page: u64,
    only_measures: bool,
    /// The root page of each closed bucket.
    buckets: BTreeMap<Vec<u8>, u64>,
}

/// A bucket under construction: the rightmost node of each level. Several may be open at a time.
#[derive(Debug, Default)]
pub struct Bucket {
    flags: u32,
    /// The lengths of the leaf's keys and values, their sum, and their bytes.
    lengths: Vec<(usize, usize)>,
    entry_bytes: usize,
    entries: Vec<u8>,
    /// From the bottom up, the first key and the page of each child.
    branches: Vec<Vec<(Vec<u8>, u64)>>,
}

impl Bucket {
    fn leaf_bytes(&self) -> usize {
        PAGE_HEADER + self.lengths.len() * ELEMENT + self.entry_bytes
    }
}

impl Default for Writer {
    fn default() -> Self {
        Self {
            pages: Vec::new(),
            next_page: (HEADER_BYTES / PAGE) as u64,
            only_measures: false,
            buckets: BTreeMap::new(),
        }
    }
}

impl Writer {
    /// A writer that makes no pages, only the header and the [length](Self::page_bytes) of the file.
    #[must_use]
    pub fn measuring() -> Self {
        Self {
            only_measures: true,
            ..Self::default()
        }
    }

    /// The bytes of all complete pages after the header, taken or not.
    #[must_use]
    pub fn page_bytes(&self) -> u64 {
        self.next_page * PAGE as u64 - HEADER_BYTES as u64
    }

    /// Adds an entry of less than 2 GiB. Its key must be greater than the bucket's other keys, and not empty.
    pub fn put(&mut self, bucket: &mut Bucket, key: &[u8], value: &[u8]) {
        self.put_with(bucket, key, value.len(), |out| out.extend_from_slice(value));
    }

    /// Adds an entry like [`put`](Self::put), for a value of `length` bytes that `append` writes if they are needed.
    pub fn put_with(
        &mut self,
        bucket: &mut Bucket,
        key: &[u8],
        length: usize,
        append: impl FnOnce(&mut Vec<u8>),
    ) {
        let used = bucket.leaf_bytes();
        let allocated = used.next_multiple_of(PAGE);
        let fits = used + ELEMENT + key.len() + length <= allocated;
        // A leaf grows past a page until it wastes at most an eighth.
        if !fits && allocated - used <= allocated / 8 {
            self.end_leaf(bucket);
        }
        bucket.lengths.push((key.len(), length));
        bucket.entry_bytes += key.len() + length;
        bucket.entries.extend_from_slice(key);
        if !self.only_measures {
            append(&mut bucket.entries);
        }
    }

    /// Completes a bucket.
    pub fn close(&mut self, name: &[u8], bucket: Bucket) {
        let root = self.root(bucket);
        self.buckets.insert(name.to_vec(), root);
    }

    /// Takes the pages that are complete. In the file they follow the header and the pages taken earlier.
    pub fn take_pages(&mut self) -> Vec<u8> {
        // The next pages are about as many.
        let next = Vec::with_capacity(self.pages.len().min(MAX_RESERVED) * 9 / 8);
        mem::replace(&mut self.pages, next)
    }

    /// Returns the header of the file, and its last pages.
    #[must_use]
    pub fn finish(&mut self) -> (Vec<u8>, Vec<u8>) {
        let mut list = Bucket {
            flags: IS_BUCKET,
            ..Bucket::default()
        };
        for (name, root) in mem::take(&mut self.buckets) {
            self.put(&mut list, &name, &u128::from(root).to_le_bytes());
        }
        let root = self.root(list);
        let freelist = self.node(FREELIST, 0, PAGE_HEADER, |_| {});
        let mut header = Vec::new();
        for transaction in 0..2 {
            let meta = Meta {
                page_size: PAGE as u32,
                root,
                freelist,
                pages: self.next_page,
                transaction,
            };
            meta.encode(transaction, &mut header);
        }
        (header, self.take_pages())
    }

    /// Writes the open nodes, and returns the top one.
    fn root(&mut self, mut bucket: Bucket) -> u64 {
        self.end_leaf(&mut bucket);
        let mut level = 0;
        loop {
            let children = mem::take(&mut bucket.branches[level]);
            if let [(_, root)] = children[..] {
                return root;
            }
            level += 1;
            self.end_branch(&mut bucket, level, &children);
        }
    }

    fn end_leaf(&mut self, bucket: &mut Bucket) {
        let count = bucket.lengths.len();
        let id = self.node(LEAF, count, bucket.leaf_bytes(), |out| {
            let mut offset = count * ELEMENT;
            for &(key, value) in &bucket.lengths {
                let fields = [bucket.flags, offset as u32, key as u32, value as u32];
                out.extend(fields.map(u32::to_le_bytes).as_flattened());
                offset = offset + key + value - ELEMENT;
            }
            out.extend_from_slice(&bucket.entries);
        });
        let first = bucket.lengths.first().map_or(0, |(key, _)| *key);
        let first = bucket.entries[..first].to_vec();
        bucket.lengths.clear();
        bucket.entry_bytes = 0;
        bucket.entries.clear();
        self.add_child(bucket, 0, (first, id));
    }

    /// Writes a branch, and adds it to its parent at `level`.
    fn end_branch(&mut self, bucket: &mut Bucket, level: usize, children: &[(Vec<u8>, u64)]) {
        let id = self.node(BRANCH, children.len(), branch_bytes(children), |out| {
            let mut offset = children.len() * ELEMENT;
            for (key, child) in children {
                out.extend((offset as u32).to_le_bytes());
                out.extend((key.len() as u32).to_le_bytes());
                out.extend(child.to_le_bytes());
                offset = offset + key.len() - ELEMENT;
            }
            children.iter().for_each(|(key, _)| out.extend(key));
        });
        self.add_child(bucket, level, (children[0].0.clone(), id));
    }

    fn add_child(&mut self, bucket: &mut Bucket, level: usize, child: (Vec<u8>, u64)) {
        if level == bucket.branches.len() {
            bucket.branches.push(Vec::new());
        }
        let children = &mut bucket.branches[level];
        children.push(child);
        // bbolt panics when it rebalances below a branch with one child, so two stay for the level's last branch.
        if children.len() >= 4 && branch_bytes(children) > PAGE {
            let full: Vec<_> = children.drain(..children.len() - 2).collect();
            self.end_branch(bucket, level + 1, &full);
        }
    }

    /// Appends a node of `bytes` with `count` elements, and returns its page.
    fn node(
        &mut self,
        kind: u16,
        count: usize,
        bytes: usize,
        body: impl FnOnce(&mut Vec<u8>),
    ) -> u64 {
        let (id, pages) = (self.next_page, bytes.div_ceil(PAGE));
        if !self.only_measures {
            let end = self.pages.len() + pages * PAGE;
            put_page_header(&mut self.pages, id, kind, count as u16, pages as u32 - 1);
            body(&mut self.pages);
            self.pages.resize(end, 0);
        }
        self.next_page += pages as u64;
        id
    }
}

fn branch_bytes(children: &[(Vec<u8>, u64)]) -> usize {
    let keys = children.iter().map(|(key, _)| ELEMENT + key.len());
    PAGE_HEADER + keys.sum::<usize>()
}
