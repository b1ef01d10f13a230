//! Asks a person whether to go on after a warning. A script is never asked.

use std::io::{IsTerminal as _, stderr, stdin};

use rustix::process::{getpgrp, getpid};

/// Whether a person has typed the command.
pub(crate) fn is_typed() -> bool {
    // A script inherits its terminal. Only an interactive shell gives a command a process group of its own.
    getpgrp() == getpid() && stdin().is_terminal() && stderr().is_terminal()
}

pub(crate) async fn is_given() -> bool {
    if !is_typed() {
        return true;
    }
    eprint!("Continue? [y/N] ");
    let line =
        tokio::task::spawn_blocking(|| quorate_types::input::text::first_line(stdin())).await;
    let line = line.ok().and_then(Result::ok).unwrap_or_default();
    matches!(&*line.trim().to_lowercase(), "y" | "yes")
}
