//! Written files read back, and no damage makes the reader panic or loop. `tests/etcd` checks both against etcd.

use std::collections::BTreeMap;
use std::io::Cursor;

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::layout::{BRANCH, u16_at, u32_at};
use crate::{Bucket, Error, HEADER_BYTES, Reader, Writer};

type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

fn write(entries: &Entries) -> Vec<u8> {
    let (header, pages) = write_with(&mut Writer::default(), entries);
    let mut measuring = Writer::measuring();
    assert_eq!(
        write_with(&mut measuring, entries),
        (header.clone(), Vec::new())
    );
    assert_eq!(measuring.page_bytes(), pages.len() as u64);
    [header, pages].concat()
}

fn write_with(writer: &mut Writer, entries: &Entries) -> (Vec<u8>, Vec<u8>) {
    let (mut pages, mut bucket) = (Vec::new(), Bucket::default());
    for (key, value) in entries {
        writer.put(&mut bucket, key, value);
        pages.extend(writer.take_pages());
    }
    writer.close(b"full", bucket);
    writer.close(b"empty", Bucket::default());
    let (header, last) = writer.finish();
    (header, [pages, last].concat())
}

fn read(file: &[u8], bucket: &[u8]) -> Result<Option<Entries>, Error> {
    let mut entries = Entries::new();
    let exists = Reader::open(Cursor::new(file))?.for_each(bucket, |key, value| {
        entries.insert(key.to_vec(), value.to_vec());
        Ok::<(), Error>(())
    })?;
    Ok(exists.then_some(entries))
}

/// The offset of each branch.
fn branches(file: &[u8]) -> Vec<usize> {
    let next = |&at: &usize| {
        let next = at + (u32_at(file, at + 12) as usize + 1) * 4096;
        (next < file.len()).then_some(next)
    };
    let nodes = std::iter::successors(Some(HEADER_BYTES), next);
    nodes.filter(|at| u16_at(file, at + 8) == BRANCH).collect()
}

fn numbered(count: u32, value_bytes: usize) -> Entries {
    let entry = |number: u32| (number.to_be_bytes().to_vec(), vec![7; value_bytes]);
    (0..count).map(entry).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: RngSeed::Fixed(18), ..ProptestConfig::default() })]

    /// Long keys make deep trees of few entries.
    #[test]
    fn entries_read_back_and_every_branch_has_two_children(
        sizes in btree_map((any::<u16>(), 0..3000usize), 0..6000usize, 0..150),
    ) {
        let entry = |((number, padding), value): ((u16, usize), usize)| {
            ([&number.to_be_bytes()[..], &vec![0; padding]].concat(), vec![number as u8; value])
        };
        let entries: Entries = sizes.into_iter().map(entry).collect();
        let file = write(&entries);
        prop_assert!(read(&file, b"full").unwrap() == Some(entries));
        prop_assert_eq!(read(&file, b"empty").unwrap(), Some(Entries::new()));
        prop_assert_eq!(read(&file, b"missing").unwrap(), None);
        prop_assert!(branches(&file).iter().all(|at| u16_at(&file, at + 10) >= 2));
    }

    #[test]
    fn damaged_headers_and_elements_cause_no_panic(
        damages in vec(vec((0..9usize, 0..96usize, any::<u8>()), 1..4), 100),
    ) {
        let whole = write(&numbered(20, 500));
        for damage in damages {
            let mut file = whole.clone();
            for (page, at, byte) in damage {
                file[(page * 4096 + at) % whole.len()] = byte;
            }
            let _ = read(&file, b"full");
        }
    }
}

#[test]
fn a_file_is_dense_whatever_the_size_of_its_values() {
    for bytes in [100, 1400, 2100, 4100, 9000] {
        let file = write(&numbered(500, bytes));
        assert!(
            file.len() < 500 * (bytes + 20) * 6 / 5 + 8 * 4096,
            "{bytes}"
        );
    }
}

#[test]
fn a_cycle_and_a_cut_are_reported() {
    let mut file = write(&numbered(20, 500));
    let error = read(&file[..file.len() - 1], b"full").unwrap_err();
    assert_eq!(error.to_string(), "the file is truncated");
    let at = branches(&file)[0];
    file.copy_within(at..at + 8, at + 24);
    let error = read(&file, b"full").unwrap_err();
    assert!(
        error.to_string().ends_with("is referenced twice"),
        "{error}"
    );
}

#[test]
fn one_valid_meta_page_is_enough() {
    let mut file = write(&numbered(3, 1));
    file[60] ^= 1;
    assert_eq!(read(&file, b"full").unwrap(), Some(numbered(3, 1)));
    file[4096 + 60] ^= 1;
    assert!(read(&file, b"full").is_err());
}
