//! The less busy of the member whose turn it is and a random rival.
//!
//! With weights, the obvious cost (requests in flight + 1) / weight is wrong: the draws follow the weights already,
//! and dividing by them counts them twice (3:1 becomes 15:1 when idle). So the comparison gives a *lean*. A negative
//! one is the chance with which the rival gets the call.
//!
//! Requests in flight per weight are equal on average when shares follow weights. The lean is linear in their
//! difference, because then chance cancels out: the mean of a difference is the difference of the means. The scale is
//! wide enough that one request is never at the limit. Between equal weights chance cancels out by symmetry, so the
//! scale shrinks, and the emptier one wins, as in plain power of two choices.
//!
//! Validated by simulation in `balancer/tests/shares.rs`: within 2 % of the weights from 1 to 256 callers, for constant,
//! uniform and exponential latencies.

/// How fast the queue's scale grows as weights differ, and its least part.
const APART: f32 = 4.0;
const SHARP: f32 = 0.05;

/// What is compared of an endpoint.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    pub(crate) outstanding: f32,
    /// The requests among them that are no long polls or streams.
    pub(crate) waiting: f32,
    /// The mean weight divided by its own.
    pub(crate) unit: f32,
}

/// The chance that the rival gets the first one's call. A heavy member's turns follow each other closely, so it is often
/// busy at its turn. It yields only to a rival that is less busy even with half a call more.
#[inline]
pub(crate) fn chance_to_yield(first: Load, rival: Load, queue: f32) -> f32 {
    match (rival.waiting + 0.5) * rival.unit < first.waiting * first.unit {
        true => -lean(first, rival, queue),
        false => 0.0,
    }
}

/// How much the first is to be preferred: −1 to 1.
/// `queue` is the mean number of requests under way per endpoint.
#[inline]
fn lean(first: Load, second: Load, queue: f32) -> f32 {
    let units = first.unit + second.unit;
    let apart = (first.unit - second.unit).abs() / units;
    let scale = (queue + units) * (apart * APART).clamp(SHARP, 1.0);
    ((second.outstanding * second.unit - first.outstanding * first.unit) / scale).clamp(-1.0, 1.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn load(waiting: f32, unit: f32) -> Load {
        Load {
            outstanding: waiting,
            waiting,
            unit,
        }
    }

    fn at_once(first: Load, second: Load) -> f32 {
        lean(first, second, 1.0)
    }

    #[test]
    fn equals_do_not_lean() {
        assert_eq!(at_once(load(0.0, 1.0), load(0.0, 1.0)), 0.0);
        assert_eq!(at_once(load(0.0, 0.3), load(0.0, 5.0)), 0.0);
        // Three times the weight, three times the requests.
        assert!(at_once(load(9.0, 1.0), load(3.0, 3.0)).abs() < 1e-6);
    }

    #[test]
    fn of_equal_weights_the_emptier_wins() {
        assert_eq!(at_once(load(3.0, 1.0), load(2.0, 1.0)), -1.0);
        assert_eq!(at_once(load(0.0, 1.0), load(1.0, 1.0)), 1.0);
    }

    #[test]
    fn of_unequal_weights_one_request_is_no_verdict() {
        let lean = at_once(load(0.0, 0.5), load(1.0, 1.5));
        assert!(lean > 0.0 && lean < 1.0, "{lean}");
    }

    fn any_load() -> impl Strategy<Value = Load> {
        (0u32..=u32::MAX, 1e-5f32..1e5).prop_map(|(pending, unit)| load(pending as f32, unit))
    }

    proptest! {
        #[test]
        fn swapping_the_two_swaps_the_lean(a in any_load(), b in any_load(), queue in 0f32..1e9) {
            let there = lean(a, b, queue);
            prop_assert!((-1.0..=1.0).contains(&there));
            prop_assert_eq!(there, -lean(b, a, queue));
        }
    }
}
