//! Accounts for each user's or namespace's use of a node's tables. The rules for a full one are in `quorate_share`.

pub(crate) use quorate_share::Holder;
use quorate_share::{Tally, Usage, ceiling};
use quorate_types::ServiceKey;

/// Finds the holders where no user is known. Any reader can report or subscribe to names that nobody has registered, so
/// those do not count against their namespaces.
pub(crate) struct Names(pub(crate) Box<dyn Fn(&ServiceKey) -> bool + Send + Sync>);

impl Default for Names {
    fn default() -> Self {
        Self(Box::new(|_| true))
    }
}

impl Names {
    pub(crate) fn holder(&self, key: &ServiceKey) -> Holder {
        match self.0(key) {
            true => Holder::namespace(key.namespace()),
            false => Holder::READERS,
        }
    }
}

/// The holdings in a table of `LIMIT` entries.
#[derive(Default)]
pub(crate) struct Pool<const LIMIT: usize>(Tally<Holder>);

impl<const LIMIT: usize> Pool<LIMIT> {
    pub(crate) fn usage(&self, holder: Holder) -> Usage {
        self.0.usage(&holder, holder.is_root)
    }

    /// Adds to a holding, unless the table is full and the holder has its share.
    pub(crate) fn take(&mut self, holder: Holder, amount: usize) -> bool {
        let is_admitted = self.usage(holder).admits(amount, LIMIT);
        if is_admitted {
            self.0.add(holder, amount);
        }
        is_admitted
    }

    pub(crate) fn release(&mut self, holder: Holder, amount: usize) {
        self.0.remove(&holder, amount);
    }

    /// Lets `add` count down the entries that a holder may add, and charges it with those that were used.
    pub(crate) fn within<T>(&mut self, holder: Holder, add: impl FnOnce(&mut usize) -> T) -> T {
        let before = Self::room(self.usage(holder));
        let mut room = before;
        let result = add(&mut room);
        self.0.add(holder, before - room);
        result
    }

    /// The entries that the holder could add if others had filled the table.
    pub(crate) fn headroom(&self, holder: Holder) -> usize {
        let usage = self.usage(holder);
        let total = usage.total.max(LIMIT);
        Self::room(Usage { total, ..usage })
    }

    /// How many entries are admitted one after the other, by bisection.
    fn room(usage: Usage) -> usize {
        let (mut low, mut high) = (0, ceiling(LIMIT));
        while low < high {
            let added = low.midpoint(high);
            let (total, held) = (usage.total + added, usage.held + added);
            if (Usage {
                total,
                held,
                ..usage
            })
            .admits(1, LIMIT)
            {
                low = added + 1;
            } else {
                high = added;
            }
        }
        low
    }
}

impl<const LIMIT: usize> FromIterator<(Holder, usize)> for Pool<LIMIT> {
    fn from_iter<I: IntoIterator<Item = (Holder, usize)>>(holdings: I) -> Self {
        Self(holdings.into_iter().collect())
    }
}

/// Orders items so that cutting the list anywhere costs the largest holders. Each holder's items keep their order.
pub(crate) fn in_fair_order<T>(
    items: Vec<T>,
    weigh: impl Fn(&T) -> (Holder, usize),
) -> impl Iterator<Item = T> {
    let mut so_far = Tally::default();
    let mut ranked = Vec::from_iter(items.into_iter().map(|item| {
        let (holder, size) = weigh(&item);
        so_far.add(holder, size);
        (so_far.usage(&holder, false).held, item)
    }));
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, item)| item)
}
