//! The three rules for a full pool.

/// Beyond a limit, there is this part of it more for the holders that have little.
const HEADROOM_PART: usize = 4;
/// Root's reserve is this part of a limit.
const RESERVE_PART: usize = 8;

/// The use of a pool before a request, in items or in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// The amount used by all holders.
    pub total: usize,
    /// The amount used by the holder that makes the request.
    pub held: usize,
    /// Whether that is root. Without authentication, nobody is.
    pub is_root: bool,
}

impl Usage {
    /// Whether the holder may add `amount`.
    ///
    /// Anybody may fill the pool to its `limit`. Beyond that there is headroom, of which a holder may have as much as it
    /// leaves free, so some always remains for the next one (Choudhury and Hahne's dynamic threshold, 1998). Root may
    /// use all of it, and a reserve.
    #[must_use]
    pub const fn admits(&self, amount: usize, limit: usize) -> bool {
        let total = self.total.saturating_add(amount);
        if self.is_root {
            return total <= ceiling(limit);
        }
        let free = limit.saturating_add(limit / HEADROOM_PART);
        // The request's last unit is judged, so that one large request cannot take all of the headroom.
        total <= limit || self.held.saturating_add(amount) <= free.saturating_sub(total - 1)
    }
}

/// The most that a pool with this limit can hold.
#[must_use]
pub const fn ceiling(limit: usize) -> usize {
    limit.saturating_add(limit / HEADROOM_PART + limit / RESERVE_PART)
}

/// The holder whose oldest item goes when a pool is over its `limit`: the one that has most, and of equal ones the
/// first. Root keeps its reserve while another holder has anything.
pub fn displaced<K>(
    holdings: impl IntoIterator<Item = (K, usize)>,
    limit: usize,
    is_root: impl Fn(&K) -> bool,
) -> Option<K> {
    let holdings = holdings.into_iter().filter(|(_, held)| *held > 0);
    let rank = |(holder, held): &(K, usize)| {
        let is_reserved = is_root(holder) && *held <= limit / RESERVE_PART;
        (is_reserved, std::cmp::Reverse(*held))
    };
    holdings.min_by_key(rank).map(|(holder, _)| holder)
}

/// Each demand's part of a budget, by max-min fairness: a demand is met, or gets as much as any other, within 1. The
/// earlier of equal demands get the remainder, so put first those that have waited longest.
#[must_use]
pub fn divide(mut budget: usize, demands: &[usize]) -> Vec<usize> {
    let mut order = Vec::from_iter(0..demands.len());
    order.sort_by_key(|index| demands[*index]);
    let mut parts = vec![0; demands.len()];
    for (done, index) in order.into_iter().enumerate() {
        parts[index] = demands[index].min(budget.div_ceil(demands.len() - done));
        budget -= parts[index];
    }
    parts
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// How much a holder that has nothing can add, one item at a time.
    fn flood(total: usize, limit: usize, is_root: bool) -> usize {
        let usage = |held| Usage {
            total: total + held,
            held,
            is_root,
        };
        (0..).find(|held| !usage(*held).admits(1, limit)).unwrap()
    }

    #[test]
    fn each_flood_leaves_room_for_the_next_holder_and_for_root() {
        let mut total = 0;
        for expected in [1_000, 125, 63, 31, 16] {
            assert_eq!(flood(total, 1_000, false), expected);
            total += expected;
        }
        assert_eq!(flood(total, 1_000, true), 140);
    }

    #[test]
    fn one_large_request_gets_no_more_than_many_small_ones() {
        let usage = Usage {
            total: 1_000,
            held: 0,
            is_root: false,
        };
        assert!(usage.admits(125, 1_000) && !usage.admits(126, 1_000));
    }

    #[test]
    fn the_largest_holder_is_displaced_but_not_from_roots_reserve() {
        let of = |holdings: &[(&'static str, usize)]| {
            displaced(holdings.iter().copied(), 80, |it| *it == "root")
        };
        assert_eq!(of(&[("a", 3), ("b", 70), ("c", 70)]), Some("b"));
        assert_eq!(of(&[("root", 11), ("a", 1)]), Some("root"));
        assert_eq!(of(&[("root", 10), ("a", 1)]), Some("a"));
        assert_eq!(of(&[("root", 10), ("a", 0)]), Some("root"));
    }

    proptest! {
        #[test]
        fn no_requests_pass_the_ceiling_or_take_roots_reserve(
            limit in 0_usize..200,
            requests in vec((0_usize..20, 1_usize..30), 0..200),
        ) {
            let mut held = [0; 20];
            for (holder, amount) in requests {
                let usage = Usage { total: held.iter().sum(), held: held[holder], is_root: holder == 0 };
                if usage.admits(amount, limit) {
                    held[holder] += amount;
                } else {
                    prop_assert!(usage.total + amount > limit);
                    prop_assert!(holder > 0 || held[0] + amount > limit / RESERVE_PART);
                }
                prop_assert!(held.iter().sum::<usize>() <= ceiling(limit));
            }
        }

        #[test]
        fn a_budget_is_used_up_and_an_unmet_demand_gets_as_much_as_any(
            budget in 0_usize..300,
            demands in vec(0_usize..60, 0..12),
        ) {
            let parts = divide(budget, &demands);
            prop_assert_eq!(parts.iter().sum::<usize>(), budget.min(demands.iter().sum()));
            let largest = parts.iter().copied().max().unwrap_or(0);
            for (part, demand) in parts.iter().zip(&demands) {
                prop_assert!(part == demand || (part < demand && part + 1 >= largest));
            }
        }
    }
}
