//! Why the process ends without success: one line for a person, one code for a program.

use std::fmt;
use std::io::Write;
use std::process::ExitCode;

use crate::authority::JoinToken;
use crate::printable::printable;

/// The longest message on stderr, in characters.
pub const MAX_MESSAGE: usize = 4096;

/// The exit codes; 0 is success. `quorate --help` and `quorate serve --help` list them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// It failed while running, for a reason no other code names.
    Failed = 1,
    /// A wrong flag, environment variable or configuration file.
    Usage = 2,
    /// An address cannot be listened on.
    Listen = 3,
    /// The data directory cannot be used: unwritable, foreign, newer, or used by another process.
    DataDirectory = 4,
    /// Reading or writing stored data failed, or it is damaged.
    Storage = 5,
    /// There is no such key, instance or leader.
    NotFound = 6,
    /// No server answers.
    Unavailable = 7,
    /// A lock or leadership was not acquired in time, or somebody else was first.
    NotAcquired = 8,
    /// A lock or leadership was lost while its command ran.
    Lost = 9,
    /// `quorate doctor` found a problem.
    Unhealthy = 10,
    /// A rollout that was waited for was rolled back or aborted.
    RolledBack = 11,
    /// A rollout that was waited for is paused.
    Paused = 12,
    /// The command to run cannot be run; the number is the one shells use.
    CannotRun = 127,
}

/// A reason to end: what, where, and what to do, in one line.
#[derive(Debug, PartialEq, Eq)]
pub struct Failure {
    exit: Exit,
    message: String,
    is_damage: bool,
}

impl Failure {
    /// A failure; line breaks in the message become spaces, so that it stays one line.
    pub fn new(exit: Exit, message: impl fmt::Display) -> Self {
        let message = message.to_string();
        let message = message.split_whitespace().map(JoinToken::hidden_in);
        let message = message.collect::<Vec<_>>().join(" ");
        Self {
            exit,
            message,
            is_damage: false,
        }
    }

    /// Marks that a member's data is corrupt, incomplete or outdated, so that only a new member can take its place.
    #[must_use]
    pub fn caused_by_damage(self) -> Self {
        Self {
            is_damage: true,
            ..self
        }
    }

    pub fn is_damage(&self) -> bool {
        self.is_damage
    }

    /// Prints the message on stderr, unless it is empty, and returns the exit code.
    pub fn report(&self) -> ExitCode {
        if !self.message.is_empty() {
            warn(&self.message);
        }
        ExitCode::from(self.exit as u8)
    }

    pub fn exit(&self) -> Exit {
        self.exit
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// Prints one line on stderr. A closed stderr is no reason to stop.
pub fn warn(message: impl fmt::Display) {
    let message = printable(&message.to_string(), MAX_MESSAGE);
    drop(writeln!(std::io::stderr(), "quorate: {message}"));
}

/// A failure for a flag or a setting that is wrong.
pub fn usage(why: impl fmt::Display) -> Failure {
    Failure::new(Exit::Usage, why)
}

/// A failure without an exit code of its own.
pub fn failed(why: impl fmt::Display) -> Failure {
    Failure::new(Exit::Failed, why)
}

/// A failure to start a thread or a runtime, or to register a socket.
pub fn no_resources(error: std::io::Error) -> Failure {
    failed(format!(
        "cannot allocate a thread or file descriptor: {error}; check ulimit -u and ulimit -n"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_one_line() {
        let failure = Failure::new(Exit::Storage, "first\n  second\nthird");
        assert_eq!(failure.to_string(), "first second third");
    }
}
