//! The byte layout of pages, as in bbolt's format version 2.
//!
//! ```text
//! page header     id u64, kind u16, element count u16, number of overflow pages u32
//! branch element  offset u32, key length u32, child page u64
//! leaf element    flags u32, offset u32, key length u32, value length u32
//! bucket value    root page u64, sequence u64; with root page 0, the bucket's only leaf follows
//! ```
//!
//! An offset leads from its element to the key, which the value follows.

pub(crate) const PAGE_HEADER: usize = 16;
pub(crate) const ELEMENT: usize = 16;
pub(crate) const BUCKET_HEADER: usize = 16;

pub(crate) const BRANCH: u16 = 0x01;
pub(crate) const LEAF: u16 = 0x02;
pub(crate) const META: u16 = 0x04;
pub(crate) const FREELIST: u16 = 0x10;
/// The flag of a leaf element whose value is a bucket.
pub(crate) const IS_BUCKET: u32 = 0x01;

/// The used part of a meta page, with its page header.
pub(crate) const META_BYTES: usize = 80;
const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;

/// Whether a file that starts with these bytes is a bbolt file. It takes 20 bytes to know.
#[must_use]
pub fn has_magic(start: &[u8]) -> bool {
    let magic = start.get(PAGE_HEADER..PAGE_HEADER + 4);
    magic.is_some_and(|magic| magic == MAGIC.to_le_bytes() || magic == MAGIC.to_be_bytes())
}

/// Whether the file was written by a big-endian machine.
pub(crate) fn is_big_endian(start: &[u8; META_BYTES]) -> bool {
    u32_at(start, PAGE_HEADER) == MAGIC.swap_bytes()
}

/// The content of a meta page.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Meta {
    pub(crate) page_size: u32,
    pub(crate) root: u64,
    pub(crate) freelist: u64,
    /// The number of pages in use. The file may be longer.
    pub(crate) pages: u64,
    pub(crate) transaction: u64,
}

impl Meta {
    /// The page size, which is valid even in a meta page whose last write was torn.
    pub(crate) fn page_size_in(page: &[u8; META_BYTES]) -> u32 {
        u32_at(page, 24)
    }

    /// `None` if the magic number, the version or the checksum is wrong.
    pub(crate) fn decode(page: &[u8; META_BYTES]) -> Option<Self> {
        let is_valid = (u32_at(page, 16), u32_at(page, 20)) == (MAGIC, VERSION)
            && u64_at(page, 72) == fnv1a(&page[PAGE_HEADER..72]);
        is_valid.then(|| Self {
            page_size: Self::page_size_in(page),
            root: u64_at(page, 32),
            freelist: u64_at(page, 48),
            pages: u64_at(page, 56),
            transaction: u64_at(page, 64),
        })
    }

    /// Appends a whole page.
    pub(crate) fn encode(&self, id: u64, out: &mut Vec<u8>) {
        let start = out.len();
        put_page_header(out, id, META, 0, 0);
        for field in [MAGIC, VERSION, self.page_size, 0] {
            out.extend(field.to_le_bytes());
        }
        for field in [self.root, 0, self.freelist, self.pages, self.transaction] {
            out.extend(field.to_le_bytes());
        }
        out.extend(fnv1a(&out[start + PAGE_HEADER..]).to_le_bytes());
        out.resize(start + self.page_size as usize, 0);
    }
}

pub(crate) fn put_page_header(out: &mut Vec<u8>, id: u64, kind: u16, count: u16, overflow: u32) {
    out.extend(id.to_le_bytes());
    out.extend(kind.to_le_bytes());
    out.extend(count.to_le_bytes());
    out.extend(overflow.to_le_bytes());
}

fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    std::array::from_fn(|index| bytes[at + index])
}

/// Like its siblings, it panics outside `bytes`: the caller checks the length of a header or an element once.
pub(crate) fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes(field(bytes, at))
}

pub(crate) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(field(bytes, at))
}

pub(crate) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(field(bytes, at))
}
