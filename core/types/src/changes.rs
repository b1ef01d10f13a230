//! The difference between two lists of instances, so that a small change of a large service causes little work.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::Instance;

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

/// The changes from one list to another, in order. Both are sorted by id. A record that they share is not read.
pub fn changes<'a>(
    before: &'a [Arc<Instance>],
    after: &'a [Arc<Instance>],
) -> impl Iterator<Item = Change<'a>> {
    let (mut olds, mut news) = match std::ptr::eq(before, after) {
        true => (&before[..0], &after[..0]),
        false => (before, after),
    };
    std::iter::from_fn(move || {
        let pairs = olds.iter().zip(news);
        let same = pairs.take_while(|(a, b)| Arc::ptr_eq(a, b) || a == b);
        let same = same.count();
        (olds, news) = (&olds[same..], &news[same..]);
        let order = match (olds.first(), news.first()) {
            (Some(a), Some(b)) => a.id.cmp(&b.id),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return None,
        };
        Some(Change {
            position: before.len() - olds.len(),
            old: order.is_le().then(|| olds.split_off_first()).flatten(),
            new: order.is_ge().then(|| news.split_off_first()).flatten(),
        })
    })
}

/// Loads the reference counts of a long list before it is cloned. Loads overlap their cache misses, and atomic
/// increments wait for each in turn.
pub fn prefetch<'a, T: 'a>(all: impl Iterator<Item = &'a Arc<T>>) {
    std::hint::black_box(all.map(Arc::strong_count).sum::<usize>());
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn list() -> impl Strategy<Value = Vec<Arc<Instance>>> {
        let instance = |(id, weight)| {
            Arc::new(Instance {
                weight,
                ..Instance::new(id)
            })
        };
        prop::collection::btree_map("[a-h]", 0..2_u16, 0..8)
            .prop_map(move |all| all.into_iter().map(instance).collect())
    }

    proptest! {
        #[test]
        fn the_changes_turn_one_list_into_the_other(before in list(), after in list()) {
            let mut list = before.clone();
            for Change { position, old, new } in Vec::from_iter(changes(&before, &after)).into_iter().rev() {
                prop_assert!(old.is_none_or(|old| !after.contains(old)));
                list.splice(position..position + old.iter().len(), new.cloned());
            }
            prop_assert_eq!(list, after);
        }
    }
}
