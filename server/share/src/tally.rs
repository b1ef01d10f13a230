//! Counts what each holder has.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;

use crate::Usage;

/// The holdings in one pool. A holder that has nothing takes no memory.
#[derive(Clone, Debug)]
pub struct Tally<K> {
    held: HashMap<K, usize>,
    total: usize,
}

impl<K> Default for Tally<K> {
    fn default() -> Self {
        Self {
            held: HashMap::new(),
            total: 0,
        }
    }
}

impl<K: Eq + Hash> Tally<K> {
    /// Adds to a holding.
    pub fn add(&mut self, holder: K, amount: usize) {
        if amount > 0 {
            *self.held.entry(holder).or_default() += amount;
            self.total += amount;
        }
    }

    /// Takes from a holding, at most what it has.
    pub fn remove<Q: Eq + Hash + ?Sized>(&mut self, holder: &Q, amount: usize)
    where
        K: Borrow<Q>,
    {
        let Some(held) = self.held.get_mut(holder) else {
            return;
        };
        let amount = amount.min(*held);
        (*held, self.total) = (*held - amount, self.total - amount);
        if *held == 0 {
            self.held.remove(holder);
        }
    }

    /// The use of the pool, for a request of this holder.
    pub fn usage<Q: Eq + Hash + ?Sized>(&self, holder: &Q, is_root: bool) -> Usage
    where
        K: Borrow<Q>,
    {
        let held = self.held.get(holder).copied().unwrap_or(0);
        Usage {
            total: self.total,
            held,
            is_root,
        }
    }

    /// Each holder with its holding, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, usize)> {
        self.held.iter().map(|(holder, held)| (holder, *held))
    }
}

impl<K: Eq + Hash> FromIterator<(K, usize)> for Tally<K> {
    fn from_iter<I: IntoIterator<Item = (K, usize)>>(items: I) -> Self {
        let mut tally = Self::default();
        items
            .into_iter()
            .for_each(|(holder, amount)| tally.add(holder, amount));
        tally
    }
}
