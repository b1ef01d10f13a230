//! Reads the buckets of a file in key order.
//!
//! Pages have no checksums, so every length and reference is checked. A scan visits each page at most once, which
//! bounds its time by the size of the file.

use std::io::{self, Read, Seek, SeekFrom};
use std::ops::RangeInclusive;

use crate::layout::{
    BRANCH, BUCKET_HEADER, ELEMENT, IS_BUCKET, LEAF, META_BYTES, Meta, PAGE_HEADER, is_big_endian,
    u16_at, u32_at, u64_at,
};

const PAGE_SIZES: RangeInclusive<u64> = 512..=1 << 20;
/// bbolt puts up to four values into one node, however large they are.
const MAX_NODE_BYTES: u64 = 512 << 20;
/// A branch has at least two children.
const MAX_DEPTH: usize = 64;

/// Why a file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Reading failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file is not what bbolt writes.
    #[error("{0}")]
    Damaged(String),
    /// The file has the byte order of a big-endian machine.
    #[error("it was written on a big-endian machine")]
    BigEndian,
}

fn damaged(what: impl Into<String>) -> Error {
    Error::Damaged(what.into())
}

fn bad_page(id: u64, what: &str) -> Error {
    damaged(format!("page {id} {what}"))
}

/// An open file, as of its last committed transaction.
#[derive(Debug)]
pub struct Reader<R> {
    file: R,
    meta: Meta,
}

/// Takes a leaf element's flags, key and value.
type Visit<'a, E> = dyn FnMut(u32, &[u8], &[u8]) -> Result<(), E> + 'a;

/// One walk through a tree.
struct Scan<'a, E> {
    /// One bit for each page.
    visited: Vec<u64>,
    /// bbolt has no empty keys.
    last_key: Vec<u8>,
    visit: &'a mut Visit<'a, E>,
}

impl<R: Read + Seek> Reader<R> {
    /// Reads the meta pages.
    ///
    /// # Errors
    /// Neither is valid, or the file is shorter than they state.
    pub fn open(mut file: R) -> Result<Self, Error> {
        let length = file.seek(SeekFrom::End(0))?;
        let (mut first, mut second) = ([0; META_BYTES], [0; META_BYTES]);
        read_at(&mut file, 0, &mut first)?;
        if is_big_endian(&first) {
            return Err(Error::BigEndian);
        }
        let page_size = Meta::page_size_in(&first);
        if !page_size.is_power_of_two() || !PAGE_SIZES.contains(&page_size.into()) {
            return Err(damaged(format!("invalid page size of {page_size} bytes")));
        }
        read_at(&mut file, page_size.into(), &mut second)?;
        let metas = [first, second].into_iter();
        let meta = metas
            .filter_map(|page| Meta::decode(&page))
            .filter(|meta| meta.page_size == page_size)
            .max_by_key(|meta| meta.transaction)
            .ok_or_else(|| damaged("both meta pages are invalid"))?;
        if meta.pages > length / u64::from(page_size) {
            return Err(damaged("the file is truncated"));
        }
        Ok(Self { file, meta })
    }

    /// Calls `visit` with each key and value of a bucket, in key order. Returns whether the bucket exists.
    ///
    /// # Errors
    /// The file's, or the first one of `visit`.
    pub fn for_each<E: From<Error>>(
        &mut self,
        bucket: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<bool, E> {
        let mut found = None;
        let mut find = |flags: u32, key: &[u8], value: &[u8]| {
            if flags != IS_BUCKET || value.len() < BUCKET_HEADER {
                return Err(damaged("the list of buckets has an invalid entry"));
            }
            if key == bucket {
                found = Some(value.to_vec());
            }
            Ok(())
        };
        self.walk(self.meta.root, 0, &mut self.scan(&mut find))?;
        let Some(bucket) = found else {
            return Ok(false);
        };
        let mut entries = |flags: u32, key: &[u8], value: &[u8]| match flags {
            0 => visit(key, value),
            _ => Err(damaged("an entry has unexpected flags").into()),
        };
        let mut scan = self.scan(&mut entries);
        match u64_at(&bucket, 0) {
            0 => leaf(self.meta.root, &bucket[BUCKET_HEADER..], &mut scan)?,
            root => self.walk(root, 0, &mut scan)?,
        }
        Ok(true)
    }

    fn scan<'a, E>(&self, visit: &'a mut Visit<'a, E>) -> Scan<'a, E> {
        Scan {
            visited: vec![0; self.meta.pages.div_ceil(64) as usize],
            last_key: Vec::new(),
            visit,
        }
    }

    fn walk<E: From<Error>>(
        &mut self,
        id: u64,
        depth: usize,
        scan: &mut Scan<'_, E>,
    ) -> Result<(), E> {
        if depth == MAX_DEPTH {
            return Err(bad_page(id, "is nested too deeply").into());
        }
        let node = self.node(id, &mut scan.visited)?;
        if u16_at(&node, 8) != BRANCH {
            return leaf(id, &node, scan);
        }
        let children = elements(id, &node)?.chunks_exact(ELEMENT);
        let children: Vec<u64> = children.map(|element| u64_at(element, 8)).collect();
        drop(node);
        if children.is_empty() {
            return Err(bad_page(id, "is an empty branch").into());
        }
        let mut children = children.into_iter();
        children.try_for_each(|child| self.walk(child, depth + 1, scan))
    }

    /// Reads a page and its overflow pages.
    fn node(&mut self, id: u64, visited: &mut [u64]) -> Result<Vec<u8>, Error> {
        let page_size = u64::from(self.meta.page_size);
        if !(2..self.meta.pages).contains(&id) {
            return Err(bad_page(id, "is outside the file"));
        }
        let mut node = vec![0; page_size as usize];
        read_at(&mut self.file, id * page_size, &mut node)?;
        let count = u64::from(u32_at(&node, 12)) + 1;
        if u64_at(&node, 0) != id || count > self.meta.pages - id {
            return Err(bad_page(id, "has an invalid header"));
        }
        if count * page_size > MAX_NODE_BYTES {
            return Err(bad_page(id, "is larger than 512 MiB"));
        }
        for page in id..id + count {
            let (word, bit) = (&mut visited[(page / 64) as usize], 1 << (page % 64));
            if *word & bit != 0 {
                return Err(bad_page(page, "is referenced twice"));
            }
            *word |= bit;
        }
        node.resize((count * page_size) as usize, 0);
        self.file.read_exact(&mut node[page_size as usize..])?;
        Ok(node)
    }
}

/// The element table of a node that has a page header.
fn elements(id: u64, node: &[u8]) -> Result<&[u8], Error> {
    let end = PAGE_HEADER + usize::from(u16_at(node, 10)) * ELEMENT;
    let table = node.get(PAGE_HEADER..end);
    table.ok_or_else(|| bad_page(id, "has too many elements"))
}

fn leaf<E: From<Error>>(id: u64, node: &[u8], scan: &mut Scan<'_, E>) -> Result<(), E> {
    if node.len() < PAGE_HEADER || u16_at(node, 8) != LEAF {
        return Err(bad_page(id, "is neither a branch nor a leaf").into());
    }
    let table = elements(id, node)?;
    // bbolt packs the entries behind the table, so a damaged count, offset or length shows as a gap or an overlap.
    let mut rest = &node[PAGE_HEADER + table.len()..];
    for (index, element) in table.chunks_exact(ELEMENT).enumerate() {
        let [flags, offset, key, value] = [0, 4, 8, 12].map(|at| u32_at(element, at));
        let expected = node.len() - rest.len() - PAGE_HEADER - index * ELEMENT;
        let entry = (
            rest.split_off(..key as usize),
            rest.split_off(..value as usize),
        );
        let ((Some(key), Some(value)), true) = (entry, offset as usize == expected) else {
            return Err(bad_page(id, "has an invalid element").into());
        };
        if *key <= *scan.last_key {
            return Err(bad_page(id, "has keys out of order").into());
        }
        key.clone_into(&mut scan.last_key);
        (scan.visit)(flags, key, value)?;
    }
    Ok(())
}

fn read_at(file: &mut (impl Read + Seek), at: u64, buffer: &mut [u8]) -> Result<(), Error> {
    file.seek(SeekFrom::Start(at))?;
    file.read_exact(buffer).map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof => damaged("the file is truncated"),
        _ => error.into(),
    })
}
