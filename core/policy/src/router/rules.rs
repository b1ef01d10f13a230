//! The timeouts of a call, and the retry decision that the adapters of all languages share.

use std::time::Duration;

use quorate_balance::{MAX_REPICKS, Outcome};

use crate::{CallSettings, RetryOn};

/// The timeouts and retries that a policy sets for a call. The default is that of a service without a policy.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CallRules {
    pub(super) settings: CallSettings,
    /// Whether the route matches by method and has its own `retry_on`, so that its author knew which calls it repeats.
    pub(super) names_method: bool,
}

impl CallRules {
    /// The time limit of the call, with all its attempts.
    #[must_use]
    pub fn timeout(&self) -> Option<Duration> {
        self.settings.timeout
    }

    /// The time limit of each attempt.
    #[must_use]
    pub fn try_timeout(&self) -> Option<Duration> {
        self.settings.try_timeout
    }

    /// The maximum number of attempts, including the first.
    #[must_use]
    pub fn attempts(&self) -> Option<u32> {
        self.settings.attempts
    }

    /// The outcomes after which the call is retried.
    #[must_use]
    pub fn retry_on(&self) -> Option<RetryOn> {
        self.settings.retry_on
    }

    /// Whether a late call is hedged; `None` leaves it to the adapter.
    #[must_use]
    pub fn hedge(&self) -> Option<bool> {
        self.settings.hedge
    }

    /// Whether the call is idempotent, or its route declares it safe to repeat.
    #[must_use]
    pub fn may_run_twice(&self, idempotent: bool) -> bool {
        idempotent || self.names_method
    }

    /// The same rules with the program's own number of retries, unless the policy sets `attempts`.
    #[must_use]
    pub fn or_retries(mut self, retries: u32) -> Self {
        self.settings
            .attempts
            .get_or_insert(retries.saturating_add(1));
        self
    }

    /// The time limit of an attempt that starts `elapsed` after the call began.
    #[must_use]
    pub fn attempt_timeout(&self, elapsed: Duration) -> Option<Duration> {
        let left = self.timeout().map(|all| all.saturating_sub(elapsed));
        left.into_iter().chain(self.try_timeout()).min()
    }

    /// Whether attempts and time are left for another attempt.
    #[must_use]
    pub fn has_attempts_left(&self, attempts_made: u32, elapsed: Duration) -> bool {
        attempts_made < self.attempts().unwrap_or(MAX_REPICKS + 1)
            && self.timeout().is_none_or(|timeout| elapsed < timeout)
    }

    /// Whether to retry a call whose last attempt ended with `outcome`. The retry budget is a separate check.
    ///
    /// Without `retry_on`, every failure is retried. A call that is not idempotent is retried only if it was never
    /// sent, or if its route has both its own `retry_on` with the outcome and a condition on the method.
    #[must_use]
    pub fn should_retry(
        &self,
        outcome: Outcome,
        attempts_made: u32,
        elapsed: Duration,
        idempotent: bool,
    ) -> bool {
        let is_safe = match outcome {
            Outcome::Ok | Outcome::Cancelled => false,
            Outcome::ConnectFail => true,
            _ => self.may_run_twice(idempotent),
        };
        is_safe
            && self
                .retry_on()
                .is_none_or(|listed| listed.contains(outcome))
            && self.has_attempts_left(attempts_made, elapsed)
    }
}
