//! The quorate binary: configuration, listeners, front doors, command line.
//!
//! - `cli`: the command line, and how its mistakes are told;
//! - `config`: what `quorate serve` runs with: flag over environment over file over default;
//! - `data_dir`: the data directory's identity and its lock;
//! - `bootstrap`: how a member comes to its cluster;
//! - `peers`: the connections to the other members;
//! - `voters`: what a number of voters risks;
//! - `serve`: a server from start to drained: listeners, runtimes, background tasks;
//! - `compaction_schedule`: when history is compacted by itself;
//! - `documents`: what the registry keeps in the consistent plane;
//! - `doors`: one module per front door, etcd's and our own;
//! - `executor`: calls that come together are proposed and answered together;
//! - `probe`: finding out whether a persistent instance is up;
//! - `pulse`: noticing that this process stood still;
//! - `logging`, `failure`: what a person or a program is told, and the exit code.

mod api;
mod bootstrap;
mod cli;
mod config;
mod data_dir;
mod executor;
mod failure;
mod listener;
mod logging;
mod member;
mod monitoring;
mod peers;
mod probe;
mod serve;
mod service;
mod tasks;
mod voters;

use std::process::ExitCode;

/// Runs the command the process was started with, to its end.
///
/// Exit codes are listed in `quorate help`; every failure is one line on stderr.
#[must_use]
pub fn run() -> ExitCode {
    cli::run(std::env::args_os())
}
