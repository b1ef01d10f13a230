//! Reads a segment from front to back in large pieces, whatever the size of the records.

use crate::error::{Attempt, WalError};
use crate::segment::Segment;
use quorate_disk::Disk;

/// How much is read at once.
const PIECE: usize = 1 << 20;

/// A piece of a segment in memory.
pub(crate) struct Window<'a> {
    disk: &'a dyn Disk,
    segment: &'a Segment,
    start: u32,
    bytes: Vec<u8>,
}

impl<'a> Window<'a> {
    pub(crate) fn new(disk: &'a dyn Disk, segment: &'a Segment) -> Self {
        Self {
            disk,
            segment,
            start: 0,
            bytes: Vec::new(),
        }
    }

    /// These bytes of the segment; `None` if they reach past its end.
    pub(crate) fn get(&mut self, offset: u32, length: usize) -> Result<Option<&[u8]>, WalError> {
        let rest = self.segment.header.capacity.saturating_sub(offset) as usize;
        if length > rest {
            return Ok(None);
        }
        let inside =
            offset >= self.start && (offset - self.start) as usize + length <= self.bytes.len();
        if !inside {
            self.start = offset;
            self.bytes.resize(length.max(PIECE).min(rest), 0);
            let read = self.segment.file.read_at(offset.into(), &mut self.bytes);
            read.attempt("read", self.segment.path(self.disk))?;
        }
        let from = (offset - self.start) as usize;
        Ok(Some(&self.bytes[from..from + length]))
    }
}
