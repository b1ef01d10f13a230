use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

fn at(main: i64) -> Revision {
    Revision::new(main, 0)
}

fn filled() -> Index {
    let mut index = Index::default();
    index.put(b"a", at(2), 0, b"");
    index.put(b"a", at(3), 7, b"");
    index.delete(b"a", at(5));
    index.put(b"b", at(4), 0, b"");
    index.put(b"a", at(6), 0, b"");
    index
}

#[test]
fn versions_count_from_a_keys_creation() {
    let index = filled();
    let head = index.head(b"a").unwrap();
    assert_eq!((head.create_revision, head.version), (6, 1));
    assert_eq!(index.head(b"c"), None);
}

#[test]
fn a_read_in_the_past_ignores_what_is_newer() {
    let index = filled();
    let live = |revision| index.live_at(b"a", revision).map(|(r, _)| r.main);
    assert_eq!(live(1), None);
    assert_eq!(live(2), Some(2));
    assert_eq!(live(4), Some(3));
    assert_eq!(live(5), None);
    assert_eq!(live(9), Some(6));
    assert_eq!(index.before(b"a", 6), None);
    assert_eq!(index.before(b"a", 5), Some(at(3)));
}

fn collect(index: &Index, range: &KeyRange, query: &Query, budget: usize) -> Vec<Seen> {
    let (mut found, mut rest) = (Found::default(), Some(range.clone()));
    while let Some(range) = rest {
        rest = index.collect(range, query, budget, &mut found);
    }
    found.versions
}

fn count(index: &Index, range: &KeyRange, at: i64, budget: usize) -> usize {
    let (mut total, mut rest) = (0, Some(range.clone()));
    while let Some(range) = rest {
        let step = index.count(range, at, budget);
        (total, rest) = (total + step.0, step.1);
    }
    total
}

fn compact(index: &mut Index, revision: i64) {
    let found = index.superseded(0..revision, None, usize::MAX, usize::MAX);
    index.forget(&found.keys);
}

#[test]
fn an_empty_range_finds_nothing() {
    let index = filled();
    for end in [b"a", b"b"] {
        let range = KeyRange::borrowed(b"b", end);
        assert_eq!(collect(&index, &range, &Query::all(9), 10), []);
        assert_eq!(count(&index, &range, 9, 10), 0);
    }
}

/// Each key's changes: the revision, and the create revision unless it is a delete.
type Model = BTreeMap<[u8; 2], Vec<(i64, Option<i64>)>>;

/// The modification and create revisions of the keys in `range` at `at`.
fn live_in(model: &Model, range: &KeyRange, at: i64) -> Vec<(i64, i64)> {
    let inside = model.iter().filter(|(key, _)| range.contains(&key[..]));
    let live = inside.filter_map(|(_, changes)| {
        let (modified, created) = changes.iter().rfind(|(main, _)| *main <= at)?;
        Some((*modified, (*created)?))
    });
    live.collect()
}

fn assert_searches_agree(index: &Index, model: &Model, range: &KeyRange, query: &Query) {
    let mut expected = live_in(model, range, query.at);
    for budget in [1, 2048] {
        assert_eq!(count(index, range, query.at, budget), expected.len());
    }
    let created: BTreeMap<i64, i64> = expected.iter().copied().collect();
    let passes = |&(modified, created): &(i64, i64)| {
        query.modified.contains(modified) && query.created.contains(created)
    };
    expected.retain(passes);
    // As a range completes and filters what the index found.
    let completed = |found: Vec<Seen>| -> Vec<(i64, i64)> {
        let complete = |seen: Seen| {
            let created = created[&seen.revision.main];
            assert!([0, created].contains(&seen.create_revision));
            (seen.revision.main, created)
        };
        found.into_iter().map(complete).filter(passes).collect()
    };
    let first = |mut versions: Vec<(i64, i64)>, rank: fn(&(i64, i64)) -> i64| {
        versions.sort_by_key(|version| rank(version) * if query.descending { -1 } else { 1 });
        versions.truncate(query.wanted);
        versions
    };
    let by = |rank| completed(index.first_by(rank, range, query, usize::MAX).unwrap());
    assert_eq!(
        first(by(Rank::Modified), |v| v.0),
        first(expected.clone(), |v| v.0)
    );
    assert_eq!(
        first(by(Rank::Created), |v| v.1),
        first(expected.clone(), |v| v.1)
    );
    if query.descending {
        expected.reverse();
    }
    let found = completed(collect(index, range, query, 7));
    assert_eq!(first(found, |_| 0), first(expected, |_| 0));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: RngSeed::Fixed(14), max_shrink_iters: 0, ..ProptestConfig::default() })]

    /// The tree grows to three levels and shrinks again. Each query is repeated in later rounds, so that cached counts
    /// meet splits and merges.
    #[test]
    fn searches_find_what_a_list_finds(
        rounds in prop::collection::vec((
            (0_u16..3000, prop::sample::select(vec![1_usize, 7, 1237]), 1_usize..3000, 0_u8..5),
            (0_u16..1500, 1_u16..4000, 0_i64..1500, any::<bool>(), 1_usize..40),
            (0_u8..4, 0_i64..3000, 0_i64..3000),
        ), 12),
    ) {
        let (mut index, mut model) = (Index::default(), Model::new());
        let (mut main, mut compacted, mut queries) = (1, 1, Vec::new());
        for ((first, stride, writes, kind), (start, width, age, descending, wanted), filter) in rounds {
            for number in 0..writes {
                let key = (((usize::from(first) + number * stride) % 3000) as u16).to_be_bytes();
                let changes = model.entry(key).or_default();
                let created = changes.last().and_then(|(_, created)| *created);
                main += 1;
                if kind < 3 {
                    index.put(&key, at(main), 0, &[0; 50][..main as usize % 50]);
                    changes.push((main, created.or(Some(main))));
                } else if created.is_some() {
                    index.delete(&key, at(main));
                    changes.push((main, None));
                }
            }
            if kind == 4 {
                compacted = compacted.max(main - age / 10);
                compact(&mut index, compacted);
            }
            index.root.check();
            let span = |bit: u8| match filter {
                (bits, age, width) if bits & bit != 0 => Span { min: main - age - width, max: main - age },
                _ => Span::ALL,
            };
            let range = KeyRange::borrowed(&start.to_be_bytes(), &(start + width).to_be_bytes());
            let sizes = live_in(&model, &range, main).into_iter().map(|(modified, _)| 2 + modified as u64 % 50);
            assert_eq!(index.root.live_bytes(&range, true), sizes.sum::<u64>());
            for at in [main, (main - age).max(1)] {
                let query = Query { at, created: span(1), modified: span(2), descending, wanted };
                queries.push((range.clone(), query));
            }
            queries.retain(|(_, query)| query.at >= compacted);
            for (range, query) in &queries {
                assert_searches_agree(&index, &model, range, query);
            }
        }
    }
}

#[test]
fn the_memory_estimate_is_close_and_compaction_frees_the_memory() {
    for (stride, versions) in [(1, 1), (7919, 1), (7919, 2), (1, 30)] {
        let (mut index, mut main) = (Index::default(), 1);
        let key =
            |number: usize| format!("jobs/report/{:020}", number * stride % 4000).into_bytes();
        for number in 0..4000 * versions {
            main += 1;
            index.put(&key(number), at(main), 0, b"");
        }
        let assert_close = |index: &mut Index| {
            let (real, estimate) = (index.root.check(), index.bytes);
            assert!(
                real * 4 < estimate * 5 && estimate * 2 < real * 3,
                "{real} bytes, counted as {estimate}"
            );
        };
        assert_close(&mut index);
        // The few that stay are spread over all leaves.
        for number in (0..4000).filter(|number| number % 20 != 0) {
            main += 1;
            index.delete(&key(number), at(main));
        }
        compact(&mut index, main + 1);
        assert_eq!(index.len(), 200);
        assert_eq!(index.bytes, 200 * (key_bytes(&key(0)) + CHANGE_BYTES));
        assert_close(&mut index);
    }
}

#[test]
fn compaction_keeps_what_is_visible_and_the_delete_at_its_revision() {
    let mut index = filled();
    let found = index.superseded(0..5, None, 100, 100);
    // a@2 and a@3 go; the tombstone a@5 stays for watches from 5; b@4 is visible at 5.
    assert_eq!(found.rows, [at(2), at(3)]);
    index.forget(&found.keys);
    assert!(index.keeps(b"a", at(5), 5));
    assert!(index.keeps(b"b", at(4), 5));
    let found = index.superseded(5..6, None, 100, 100);
    assert_eq!(found.rows, [at(5)]);
    index.forget(&found.keys);
    assert_eq!(index.head(b"a").unwrap().revision, at(6));
}

#[test]
fn compaction_in_steps_finds_the_same_as_at_once() {
    let mut index = Index::default();
    for main in 2..200 {
        index.put(format!("k{}", main % 7).as_bytes(), at(main), 0, b"");
    }
    let mut whole = index.superseded(0..150, None, 1000, 1000).rows;
    let (mut steps, mut resume) = (Vec::new(), None);
    loop {
        let step = index.superseded(0..150, resume.as_ref(), 5, 2);
        assert!(step.rows.len() <= 5);
        index.forget(&step.keys);
        steps.extend(step.rows);
        resume = step.resume;
        if resume.is_none() {
            break;
        }
    }
    whole.sort_unstable();
    steps.sort_unstable();
    assert_eq!(steps, whole);
}

#[test]
fn a_deleted_key_is_forgotten_after_its_tombstone() {
    let mut index = Index::default();
    index.put(b"x", at(2), 0, b"");
    index.delete(b"x", at(3));
    let found = index.superseded(0..4, None, 100, 100);
    assert_eq!(found.rows, [at(2), at(3)]);
    index.forget(&found.keys);
    assert_eq!((index.len(), index.bytes), (0, 0));
}

#[test]
fn a_watch_of_many_keys_finds_the_few_that_changed() {
    let mut index = Index::default();
    for main in 2..2000_i64 {
        index.put(&main.to_be_bytes(), at(main), 0, b"");
    }
    index.delete(&700_i64.to_be_bytes(), at(2000));
    let all = KeyRange::starting_at(Bytes::new());
    let few = index.changes_of_few(&all, (1999, 2000), 2, 10);
    assert_eq!(few, Some((vec![at(2000), at(1999)], 2000)));
    assert_eq!(index.changes_of_few(&all, (1998, 2000), 2, 10), None);
}
