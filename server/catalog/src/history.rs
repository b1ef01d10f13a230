//! Chooses the records that leave a full history, by [`displaced`].

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;

use quorate_share::displaced;

use crate::holder::Holder;

pub(crate) struct Record<'a, G> {
    pub(crate) name: &'a str,
    pub(crate) holder: Holder,
    /// Among a holder's records, those of its largest group go first.
    pub(crate) group: G,
    /// In the unit of the limit.
    pub(crate) size: usize,
}

/// The names of the `records` that must go for a history of the size `total` to fit its limit. The records come oldest
/// first, and are read only if some must go.
pub(crate) fn evicted<'a, G: Copy + Eq + Hash>(
    records: impl Iterator<Item = Record<'a, G>>,
    mut total: usize,
    limit: usize,
    is_root: impl Fn(&Holder) -> bool,
) -> Vec<String> {
    let mut names = Vec::new();
    if total <= limit {
        return names;
    }
    let mut holders = Parts::<Holder, Parts<G, VecDeque<_>>>::default();
    for record in records {
        let groups = holders.add(&record.holder, record.size);
        let group = groups.add(&record.group, record.size);
        group.push_back((record.name, record.size));
    }
    let roots = holders.keys.iter().filter(|(holder, _)| is_root(holder));
    let roots = Vec::from_iter(roots.map(|(_, index)| *index));
    while total > limit
        && let Some((held, groups)) = holders.largest(limit, &roots)
        && let Some((in_group, group)) = groups.largest(limit, &[])
        && let Some((name, size)) = group.pop_front()
    {
        *held -= size;
        *in_group -= size;
        total = total.saturating_sub(size);
        names.push(name.to_owned());
    }
    names
}

/// The parts of a whole with their sizes, in the order of their oldest records.
struct Parts<K, T> {
    keys: HashMap<K, usize>,
    parts: Vec<(usize, T)>,
}

impl<K, T> Default for Parts<K, T> {
    fn default() -> Self {
        Self {
            keys: HashMap::new(),
            parts: Vec::new(),
        }
    }
}

impl<K: Clone + Eq + Hash, T: Default> Parts<K, T> {
    fn add(&mut self, key: &K, size: usize) -> &mut T {
        let index = self.keys.get(key).copied().unwrap_or(self.parts.len());
        if index == self.parts.len() {
            self.keys.insert(key.clone(), index);
            self.parts.push(Default::default());
        }
        let (total, part) = &mut self.parts[index];
        *total += size;
        part
    }

    fn largest(&mut self, limit: usize, roots: &[usize]) -> Option<&mut (usize, T)> {
        let sizes = self.parts.iter().map(|(size, _)| *size).enumerate();
        let index = displaced(sizes, limit, |index| roots.contains(index))?;
        self.parts.get_mut(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each name is a holder, a group and a size. The holder `r` is root.
    fn lost(names: &[&str], total: usize, limit: usize) -> Vec<String> {
        let records = names.iter().map(|name| Record {
            name,
            holder: Holder::new(&name[..1], ""),
            group: &name[1..2],
            size: name[2..].parse().unwrap(),
        });
        evicted(records, total, limit, |holder| {
            *holder == Holder::new("r", "")
        })
    }

    #[test]
    fn the_largest_group_of_the_largest_holder_loses_its_oldest_records() {
        let names = ["ax3", "bx1", "by2", "by3"];
        assert!(lost(&names, 9, 9).is_empty());
        assert_eq!(lost(&names, 9, 8), ["by2"]);
        assert_eq!(lost(&names, 9, 2), ["by2", "by3", "ax3"]);
        assert_eq!(lost(&names, 99, 2).len(), 4);
    }

    #[test]
    fn root_keeps_its_reserve_and_no_more() {
        assert_eq!(lost(&["rx2", "ax1"], 17, 16), ["ax1"]);
        assert_eq!(lost(&["rx3", "ax1"], 17, 16), ["rx3"]);
    }
}
