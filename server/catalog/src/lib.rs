//! The documents in the replicated catalog: their names, their limits and their changes.
//!
//! The crate is pure. A function reads one version of the catalog, or returns the amendment that makes the next.
//! `catalog` has the slot table, overrides, persistent instances and the audit log.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

pub mod alert_history;
pub mod alerts;
pub mod catalog;
pub mod policies;
pub mod rollouts;
pub mod silences;

pub use quorate_store::Catalog;
