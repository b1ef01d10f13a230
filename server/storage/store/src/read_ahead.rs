//! Serves reads of consecutive pages from one larger read.
//!
//! redb reads page by page. A scan of the history meets the pages mostly in the order of the file, and would spend half
//! of its time in system calls.

use std::io;

use parking_lot::Mutex;

const WINDOW_BYTES: usize = 128 << 10;
/// A read continues a scan if it skips at most so many bytes.
const MAX_GAP: u64 = 8 << 10;
/// So many reads in a row must continue it before the window is filled.
const MIN_STREAK: u32 = 3;

/// The window of one file.
#[derive(Default)]
pub(crate) struct ReadAhead(Mutex<Window>);

#[derive(Default)]
struct Window {
    /// The file's offset of `bytes`; `None` if they are not valid.
    start: Option<u64>,
    bytes: Vec<u8>,
    /// The end of the last read.
    position: u64,
    streak: u32,
}

impl ReadAhead {
    /// Fills `out` from the window, or with `read`, which may be asked for more than that.
    pub(crate) fn read(
        &self,
        offset: u64,
        out: &mut [u8],
        read: impl Fn(u64, &mut [u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        // No reader waits for another's disk.
        if let Some(mut window) = self.0.try_lock() {
            let continues = (window.position..=window.position + MAX_GAP).contains(&offset);
            window.streak = if continues {
                window.streak.saturating_add(1)
            } else {
                0
            };
            window.position = offset + out.len() as u64;
            let is_scan = window.streak >= MIN_STREAK && out.len() <= WINDOW_BYTES / 8;
            if is_scan && window.get(offset, out.len()).is_none() {
                window.bytes.resize(WINDOW_BYTES, 0);
                // It fails at the end of the file. The read below reports any error that concerns `out`.
                window.start = read(offset, &mut window.bytes).is_ok().then_some(offset);
            }
            if let Some(bytes) = window.get(offset, out.len()) {
                out.copy_from_slice(bytes);
                return Ok(());
            }
        }
        read(offset, out)
    }

    /// Call it after each change of the file, before the changed bytes are read.
    pub(crate) fn invalidate(&self) {
        self.0.lock().start = None;
    }
}

impl Window {
    fn get(&self, offset: u64, length: usize) -> Option<&[u8]> {
        let skipped = usize::try_from(offset.checked_sub(self.start?)?).ok()?;
        self.bytes.get(skipped..)?.get(..length)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use proptest::prelude::*;

    use super::*;

    const PAGE: usize = 4096;
    const PAGES: usize = 100;

    /// Reads a page, and returns how many bytes that has read from the file in each request.
    fn check_page(ahead: &ReadAhead, file: &[u8], page: usize) -> Vec<usize> {
        let (requests, mut out) = (Cell::new(Vec::new()), [0; PAGE]);
        let read = |offset, out: &mut [u8]| {
            let bytes = file[offset as usize..].get(..out.len());
            out.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
            requests.set([requests.take(), vec![out.len()]].concat());
            Ok(())
        };
        ahead.read((page * PAGE) as u64, &mut out, read).unwrap();
        assert!(out == file[page * PAGE..][..PAGE], "page {page}");
        requests.take()
    }

    #[test]
    fn only_a_scan_reads_ahead() {
        let (ahead, file) = (ReadAhead::default(), vec![0; PAGES * PAGE]);
        let requests = |pages: &[usize]| {
            Vec::from_iter(
                pages
                    .iter()
                    .flat_map(|&page| check_page(&ahead, &file, page)),
            )
        };
        assert_eq!(requests(&[50, 9, 30, 31, 8, 60]), [PAGE; 6]);
        let scan = requests(&Vec::from_iter(0..67));
        assert_eq!(scan, [PAGE, PAGE, PAGE, WINDOW_BYTES, WINDOW_BYTES]);
    }

    proptest! {
        #[test]
        fn reads_return_what_was_written_last(
            steps in prop::collection::vec((0..PAGES, 0_usize..12, any::<u8>()), 0..30),
        ) {
            let ahead = ReadAhead::default();
            let mut file = (0..PAGES).map(|page| [page as u8; PAGE]).collect::<Vec<_>>().concat();
            for (first, count, byte) in steps {
                for page in (first..PAGES).take(count) {
                    check_page(&ahead, &file, page);
                }
                let next = (first + count) % PAGES;
                file[next * PAGE..][..PAGE].fill(byte);
                ahead.invalidate();
                check_page(&ahead, &file, next);
            }
        }
    }
}
