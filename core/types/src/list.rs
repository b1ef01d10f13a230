//! An immutable list of instances that shares memory with its earlier versions, so that a small change of a large
//! service causes little work, both to make it and to find it again.

use std::cmp::Ordering;
use std::sync::{Arc, OnceLock};

use crate::Instance;

/// The most instances in a chunk that an edit has made. An edit copies one chunk and the list of chunks.
const CHUNK: usize = 128;

type Chunk = Arc<[Arc<Instance>]>;

/// Instances sorted by id. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct InstanceList(Arc<Chunks>);

#[derive(Debug, Default)]
struct Chunks {
    /// None is empty.
    chunks: Vec<Chunk>,
    len: usize,
    flat: OnceLock<Chunk>,
}

/// An instance that was added, replaced or removed.
#[derive(Clone, Copy, Debug)]
pub struct Change<'a> {
    /// The position in the earlier list. A new instance goes before the one that is there.
    pub position: usize,
    /// The record in the earlier list.
    pub old: Option<&'a Arc<Instance>>,
    /// The record in the later list.
    pub new: Option<&'a Arc<Instance>>,
}

impl From<Chunk> for InstanceList {
    /// Takes instances that are sorted by id, without a copy.
    fn from(sorted: Chunk) -> Self {
        Self::of(Vec::from_iter((!sorted.is_empty()).then_some(sorted)))
    }
}

impl FromIterator<Arc<Instance>> for InstanceList {
    /// The instances must be sorted by id.
    fn from_iter<I: IntoIterator<Item = Arc<Instance>>>(sorted: I) -> Self {
        Chunk::from_iter(sorted).into()
    }
}

impl InstanceList {
    fn of(chunks: Vec<Chunk>) -> Self {
        Self(Arc::new(Chunks {
            len: chunks.iter().map(|chunk| chunk.len()).sum(),
            chunks,
            flat: OnceLock::new(),
        }))
    }

    /// The number of instances.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len
    }

    /// Whether it has no instance.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.len == 0
    }

    /// Whether one is a clone of the other.
    #[must_use]
    pub fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// All instances, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Instance>> {
        self.0.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    /// The instances whose id is `start` or sorts after it.
    pub fn iter_from(&self, start: &str) -> impl Iterator<Item = &Arc<Instance>> + use<'_> {
        let mut chunks = self.0.chunks[chunk_of(&self.0.chunks, start)..].iter();
        let first = chunks.next().map_or(&[][..], |chunk| chunk);
        let first = &first[first.partition_point(|instance| *instance.id < *start)..];
        first.iter().chain(chunks.flat_map(|chunk| chunk.iter()))
    }

    /// The instance with this id.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Arc<Instance>> {
        self.iter_from(id).next().filter(|found| found.id == id)
    }

    /// All instances as one slice. The first call may copy the whole list.
    #[must_use]
    pub fn flat(&self) -> &Arc<[Arc<Instance>]> {
        match &self.0.chunks[..] {
            [only] => only,
            _ => self.0.flat.get_or_init(|| {
                prefetch(self.iter());
                let mut all = Vec::with_capacity(self.len());
                all.extend(self.iter().cloned());
                all.into()
            }),
        }
    }

    /// The list with these records, which are sorted by id; `None` removes one. If it has them already, it is a clone.
    #[must_use]
    pub fn with<'a>(
        &self,
        edits: impl IntoIterator<Item = (&'a str, Option<&'a Arc<Instance>>)>,
    ) -> Self {
        let mut edits = (edits.into_iter())
            .filter(|(id, new)| self.get(id).map(Arc::as_ptr) != new.map(Arc::as_ptr))
            .peekable();
        if edits.peek().is_none() {
            return self.clone();
        }
        let mut rest = &self.0.chunks[..];
        let mut chunks = Vec::with_capacity(rest.len() + 1);
        while let Some((id, _)) = edits.peek() {
            let (same, later) = rest.split_at(chunk_of(rest, id));
            chunks.extend_from_slice(same);
            rest = later;
            let mut edited = rest.split_off_first().map_or(vec![], |old| old.to_vec());
            let is_here = |id: &str| rest.first().is_none_or(|next| *id < *next[0].id);
            while let Some((id, new)) = edits.next_if(|(id, _)| is_here(id)) {
                let found = edited.binary_search_by(|old| old.id.as_str().cmp(id));
                edited.splice(
                    found.map_or_else(|at| at..at, |at| at..at + 1),
                    new.cloned(),
                );
            }
            // Removals must not leave many small chunks behind.
            if let Some(previous) = chunks.pop_if(|_| edited.len() < CHUNK / 4) {
                edited.splice(..0, previous.iter().cloned());
            }
            let mut edited = edited.into_iter();
            for parts_left in (1..=edited.len().div_ceil(CHUNK)).rev() {
                let size = edited.len() / parts_left;
                chunks.push(edited.by_ref().take(size).collect());
            }
        }
        chunks.extend_from_slice(rest);
        Self::of(chunks)
    }

    /// The changes from this list to another, in order. A chunk or a record that they share is not read.
    pub fn changes_to<'a>(&'a self, after: &'a Self) -> impl Iterator<Item = Change<'a>> {
        let (mut olds, mut news) = (Cursor::new(self), Cursor::new(after));
        std::iter::from_fn(move || {
            loop {
                let (old, new) = (olds.chunk(), news.chunk());
                let pairs = old.iter().zip(new);
                let same = match std::ptr::eq(old, new) {
                    true => old.len(),
                    false => (pairs.take_while(|(a, b)| Arc::ptr_eq(a, b) || a == b)).count(),
                };
                if same > 0 {
                    olds.take(same);
                    news.take(same);
                    continue;
                }
                let order = match (old.first(), new.first()) {
                    (Some(a), Some(b)) => a.id.cmp(&b.id),
                    (Some(_), None) => Ordering::Less,
                    (None, Some(_)) => Ordering::Greater,
                    (None, None) => return None,
                };
                return Some(Change {
                    position: olds.position,
                    old: order.is_le().then(|| &olds.take(1)[0]),
                    new: order.is_ge().then(|| &news.take(1)[0]),
                });
            }
        })
    }
}

/// The index of the chunk in which an id belongs; 0 if there is no chunk.
fn chunk_of(chunks: &[Chunk], id: &str) -> usize {
    (chunks.partition_point(|chunk| *chunk[0].id <= *id)).saturating_sub(1)
}

/// A position in a list.
struct Cursor<'a> {
    position: usize,
    current: &'a [Arc<Instance>],
    later: &'a [Chunk],
}

impl<'a> Cursor<'a> {
    fn new(list: &'a InstanceList) -> Self {
        Self {
            position: 0,
            current: &[],
            later: &list.0.chunks,
        }
    }

    /// The instances up to the end of a chunk; none at the end of the list.
    fn chunk(&mut self) -> &'a [Arc<Instance>] {
        if self.current.is_empty() {
            self.current = self.later.split_off_first().map_or(&[], |next| next);
        }
        self.current
    }

    fn take(&mut self, count: usize) -> &'a [Arc<Instance>] {
        let taken;
        (taken, self.current) = self.current.split_at(count);
        self.position += count;
        taken
    }
}

/// Loads the reference counts of a long list before it is cloned. Loads overlap their cache misses, and atomic
/// increments wait for each in turn.
pub fn prefetch<'a, T: 'a>(all: impl Iterator<Item = &'a Arc<T>>) {
    std::hint::black_box(all.map(Arc::strong_count).sum::<usize>());
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    type Edits = BTreeMap<String, Option<Arc<Instance>>>;

    /// Every `step`th id of a range gets a weight, or is removed.
    fn edits() -> impl Strategy<Value = Edits> {
        let count = prop_oneof![1..3_usize, 1..600_usize];
        let weight = prop::option::of(0..2_u16);
        (0..600_usize, count, 1..4_usize, weight).prop_map(|(from, count, step, weight)| {
            let ids = (from..from + count)
                .step_by(step)
                .map(|n| format!("{n:04}"));
            let instance = |id: &str, weight| Instance {
                weight,
                ..Instance::new(id)
            };
            ids.map(|id| (id.clone(), weight.map(|to| Arc::new(instance(&id, to)))))
                .collect()
        })
    }

    fn edit(list: &InstanceList, edits: &Edits) -> InstanceList {
        list.with(edits.iter().map(|(id, new)| (id.as_str(), new.as_ref())))
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn edits_and_changes_agree_with_a_map(steps in prop::collection::vec(edits(), 1..10)) {
            let (mut model, mut versions) = (Edits::new(), vec![InstanceList::default()]);
            for edits in steps {
                let list = edit(versions.last().unwrap(), &edits);
                prop_assert!(edit(&list, &edits).is(&list));
                model.extend(edits);
                let expected = Vec::from_iter(model.values().flatten().cloned());
                prop_assert_eq!((&**list.flat(), list.len()), (&expected[..], expected.len()));
                prop_assert!(model.iter().all(|(id, record)| list.get(id) == record.as_ref()));
                prop_assert!(list.0.chunks.iter().skip(1).all(|chunk| (CHUNK / 4..=CHUNK).contains(&chunk.len())));
                for before in &versions {
                    let mut replayed = before.flat().to_vec();
                    for Change { position, old, new } in Vec::from_iter(before.changes_to(&list)).into_iter().rev() {
                        prop_assert_ne!(old, new);
                        replayed.splice(position..position + old.iter().len(), new.cloned());
                    }
                    prop_assert_eq!(&replayed, &expected);
                }
                versions.push(list);
            }
        }
    }

    #[test]
    fn an_edit_copies_one_chunk() {
        let record = |n| Arc::new(Instance::new(format!("{n:05}")));
        let whole = InstanceList::from_iter((0..20_000).map(record));
        let before = whole.with([("00007", None)]);
        let after = before.with([("12345", None)]);
        let chunks = before.0.chunks.iter().zip(&after.0.chunks);
        assert_eq!(chunks.filter(|(a, b)| !Arc::ptr_eq(a, b)).count(), 1);
        assert!(after.0.chunks.iter().all(|chunk| chunk.len() <= CHUNK));
    }
}
