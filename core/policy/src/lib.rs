//! Traffic policies.
