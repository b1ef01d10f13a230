//! A policy's balancer settings, which override those of the caller's code one by one.

use quorate_balance::{Algorithm, BalancerConfig};

/// The balancer settings that a policy gives.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BalancerOverlay {
    pub(crate) algorithm: Option<Algorithm>,
    /// The values, by the names of [`quorate_balance::Setting`], each within its range.
    pub(crate) settings: Vec<(&'static str, f64)>,
}

impl BalancerOverlay {
    /// `base` with these settings in place of its own.
    #[must_use]
    pub fn apply(&self, base: &BalancerConfig) -> BalancerConfig {
        let mut config = base.clone();
        config.algorithm = self.algorithm.unwrap_or(base.algorithm);
        for &(name, number) in &self.settings {
            let result = config.set(name, number);
            debug_assert_eq!(result, Ok(()), "the reader checks the same ranges");
        }
        config
    }

    /// Whether the policy gives none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.algorithm.is_none() && self.settings.is_empty()
    }
}
