//! The documents in the replicated catalog: their names, their limits and their changes.
//!
//! The crate does no I/O. A function reads one version of the catalog, or returns the amendment that makes the next.
//! Only a change of a policy reads the wall clock; other functions are given the time.
//! `catalog` has the slot table, overrides, persistent instances and the audit log.
//! `holder`, `pool` and `history` apply the rules of `quorate_share` to documents.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

pub mod alert_history;
pub mod alerts;
pub mod catalog;
pub mod configs;
pub mod edge;
pub mod gateways;
pub mod handover;
mod history;
pub mod holder;
pub mod installation;
pub mod links;
pub mod policies;
mod pool;
pub mod quotas;
pub mod rollouts;
pub mod silences;
pub mod staging;
#[cfg(test)]
mod tests;

pub use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};

fn invalid(why: impl Into<String>) -> Error {
    Error::new(ErrorCode::InvalidArgument, why)
}
