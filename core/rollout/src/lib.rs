//! Canary rollouts.
