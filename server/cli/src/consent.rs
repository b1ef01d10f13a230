//! Confirmation before a dangerous change: a person is asked, and `--yes` answers for a script.

use std::io::{IsTerminal as _, stderr, stdin};

use clap::Args;
use quorate_server_base::failure::{Exit, Failure};
use rustix::process::{getpid, getpriority_pgrp};

use crate::failed;

#[derive(Args, Clone, Copy, Debug, Default)]
pub struct Consent {
    /// Do not ask for confirmation. After a warning of a danger, a script without it exits with 8
    #[arg(long, short)]
    pub(crate) yes: bool,
}

impl Consent {
    /// Call it after the warning of a danger. A script needs `--yes`.
    pub(crate) async fn require(self) -> Result<(), Failure> {
        if !self.yes && !is_typed() {
            let why = "nothing was changed, because of the warning above; to go ahead, pass --yes";
            return Err(Failure::new(Exit::NotAcquired, why));
        }
        self.confirm("Continue?").await
    }

    /// Asks a person before data is destroyed in bulk. A script means what it says.
    pub(crate) async fn confirm(self, question: &str) -> Result<(), Failure> {
        if self.yes || !is_typed() {
            return Ok(());
        }
        eprint!("{question} [y/N] ");
        let line =
            tokio::task::spawn_blocking(|| quorate_types::input::text::first_line(stdin())).await;
        let line = line.ok().and_then(Result::ok).unwrap_or_default();
        match &*line.trim().to_lowercase() {
            "y" | "yes" => Ok(()),
            _ => Err(failed("nothing was changed")),
        }
    }
}

/// Whether a person has typed the command.
fn is_typed() -> bool {
    // A script inherits its terminal. Only an interactive shell gives a command a process group of its own.
    // This asks whether that group exists, because `getpgrp` panics on a group outside the PID namespace.
    let leads_group = getpriority_pgrp(Some(getpid())).is_ok();
    leads_group && stdin().is_terminal() && stderr().is_terminal()
}
