//! How many retries a service can afford: a part of its requests plus a few, over the last 10 s (as Finagle's).
//! Without a budget, retries multiply the load on a service that is failing because of load.

use crate::config::RetryBudgetConfig;
use crate::moment::Moment;
use crate::window::{Count, WINDOW_SECONDS, Window};

#[derive(Debug, Default)]
pub(crate) struct RetryBudget {
    window: Window,
}

impl RetryBudget {
    /// A request that is no retry earns its part.
    #[inline]
    pub(crate) fn earn(&self, now: Moment) {
        self.window.add(Count::First, now);
    }

    /// Takes one retry out of the budget, if there is one.
    pub(crate) fn spend(&self, config: &RetryBudgetConfig, now: Moment) -> bool {
        let ratio = config.ratio.clamp(0.0, 1.0);
        let reserve = f64::from(config.per_second) * f64::from(WINDOW_SECONDS);
        self.window.add_if(Count::Second, now, || {
            let (requests, retries) = self.window.totals(now);
            f64::from(retries) + 1.0 <= reserve + ratio * f64::from(requests)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spend_all(budget: &RetryBudget, config: &RetryBudgetConfig, now: Moment) -> u32 {
        (0..100_000)
            .take_while(|_| budget.spend(config, now))
            .count() as u32
    }

    #[test]
    fn ten_a_second_without_requests() {
        let (budget, config) = (RetryBudget::default(), RetryBudgetConfig::default());
        assert_eq!(spend_all(&budget, &config, Moment::from_millis(100)), 100);
        assert_eq!(spend_all(&budget, &config, Moment::from_millis(9_900)), 0);
        assert_eq!(
            spend_all(&budget, &config, Moment::from_millis(10_000)),
            100
        );
    }

    #[test]
    fn a_fifth_of_the_requests() {
        let budget = RetryBudget::default();
        let config = RetryBudgetConfig {
            per_second: 0,
            ..RetryBudgetConfig::default()
        };
        let now = Moment::from_millis(42);
        assert!(!budget.spend(&config, now));
        for _ in 0..1000 {
            budget.earn(now);
        }
        assert_eq!(spend_all(&budget, &config, now), 200);
    }

    #[test]
    fn threads_share_it() {
        let (budget, config) = (RetryBudget::default(), RetryBudgetConfig::default());
        let now = Moment::from_millis(42);
        let spent: u32 = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..4)
                .map(|_| scope.spawn(|| spend_all(&budget, &config, now)))
                .collect();
            threads.into_iter().map(|t| t.join().unwrap()).sum()
        });
        assert_eq!(spent, 100);
    }

    #[test]
    fn absurd_settings_allow_nothing() {
        let budget = RetryBudget::default();
        let config = RetryBudgetConfig {
            ratio: f64::NAN,
            per_second: 0,
        };
        budget.earn(Moment::default());
        assert!(!budget.spend(&config, Moment::default()));
    }
}
