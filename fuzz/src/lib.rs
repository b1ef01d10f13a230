//! One harness for each parser, shared by the seeded property tests (`tests/parsers.rs`) and libFuzzer (`main.rs`).
//!
//! A harness turns an input into a file with valid checksums, so that mutations reach the code behind them, and gives
//! it to the parser's public entry point. It panics if the parser does, or if an accepted input breaks an invariant.

mod cache;
mod certificate;
mod config;
mod etcd_snapshot;
mod gateway;
mod input;
mod log;
mod mutate;
mod policy;
mod selector;
mod snapshot;
mod wal;

use std::alloc::System;

pub use mutate::mutate;

/// Inputs have a few KiB, so a parser that needs this much heap trusts a length in its input. The process then aborts.
#[global_allocator]
static ALLOCATOR: cap::Cap<System> = cap::Cap::new(System, 128 << 20);

/// A parser under test.
pub struct Target {
    /// The name that `fuzz/run` takes.
    pub name: &'static str,
    /// Makes valid inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Parses an input, and returns whether it was accepted.
    pub run: fn(&[u8]) -> bool,
    /// Whether inputs are protobuf messages, which [`mutate`] changes field by field.
    pub is_protobuf: bool,
}

/// Returns the target with this name.
///
/// # Panics
/// There is none.
#[must_use]
pub fn target(name: &str) -> &'static Target {
    let targets = [
        &wal::TARGET,
        &log::TARGET,
        &snapshot::TARGET,
        &etcd_snapshot::TARGET,
        &cache::TARGET,
        &config::TARGET,
        &selector::TARGET,
        &gateway::TARGET,
        &policy::TARGET,
        &certificate::TARGET,
    ];
    let found = targets.into_iter().find(|target| target.name == name);
    found.unwrap_or_else(|| {
        let names = targets.map(|target| target.name);
        panic!("unknown fuzz target {name:?}: expected one of {names:?}")
    })
}
