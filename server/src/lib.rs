//! The `quorate` binary. It composes the server from its front ends, and the command line from its commands.
//!
//! - `cli`: parses the command line, and runs the server, a client command or an agent;
//! - `front_ends`: the list of front ends.

mod cli;
mod front_ends;
#[doc(hidden)]
pub mod settings_check;

use std::process::ExitCode;

use quorate_server_cli::job;

/// Runs the command the process was started with, to its end.
///
/// Exit codes are listed in `quorate help`; every failure is one line on stderr.
#[must_use]
pub fn run() -> ExitCode {
    quorate_server_base::commit::set(env!("QUORATE_BUILT_FROM"));
    let line: Vec<_> = std::env::args_os().collect();
    match &line[..] {
        [_, flag, rest @ ..] if flag == job::supervisor::FLAG => job::supervisor::run(rest),
        _ => cli::run(line),
    }
}
