//! A job: a user's command and every process that it starts, run so that all of them can be ended.
//!
//! ```text
//! wrapper  <-- socket -->  supervisor  -->  command  -->  its descendants
//! ```
//!
//! The wrapper is `quorate lock`, `elect` or `register`. The supervisor is this binary again. It is a separate process
//! so that it can end the job when the wrapper is killed or suspended, and on Linux it adopts the job's orphans.
//!
//! The command stays in the wrapper's process group, so the terminal and the shell treat it as if they had started it.
//! The job's processes are therefore found by ancestry (`processes`), not by group.

mod link;
mod processes;
mod signals;
pub mod supervisor;

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use bytes::Bytes;
use rustix::process::Signal;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};

use self::link::{Link, Listener};
pub use self::link::{Order, Report};
pub(crate) use self::processes::reap_orphans;
use self::processes::{Descendants, Protection};
pub use self::signals::Signals;

/// The longest time between SIGTERM and SIGKILL when a job is stopped.
pub(crate) const GRACE: Duration = Duration::from_secs(5);
/// How often a job that is ending is checked for remaining processes.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The wrapper's handle on a job. If it is dropped, the supervisor stops the job.
pub struct Job {
    supervisor: Child,
    protection: Option<Protection>,
    link: Link,
    /// Where the job's processes are found if the supervisor is killed.
    orphans: Descendants,
}

impl Job {
    /// Starts a supervisor, which runs the command at [`Order::Start`]. Without `input`, stdin is inherited.
    pub(crate) async fn prepare(
        line: &[String],
        environment: &[(&str, String)],
        input: Option<Bytes>,
    ) -> io::Result<Self> {
        Self::spawn(Command::new(own_executable()?), line, environment, input).await
    }

    /// Starts a supervisor like [`prepare`](Self::prepare), but in its own process group, which does not get the
    /// terminal's signals.
    pub async fn prepare_in_background(
        line: &[String],
        environment: &[(&str, String)],
        input: Bytes,
    ) -> io::Result<Self> {
        let mut command = Command::new(own_executable()?);
        command.process_group(0);
        Self::spawn(command, line, environment, Some(input)).await
    }

    async fn spawn(
        mut command: Command,
        line: &[String],
        environment: &[(&str, String)],
        input: Option<Bytes>,
    ) -> io::Result<Self> {
        let orphans = Descendants::adopt().without_current();
        let listener = Listener::bind()?;
        let mut supervisor = command
            .arg0("quorate")
            .args([supervisor::FLAG, listener.name()])
            .args(line)
            .envs(environment.iter().map(|(name, value)| (*name, value)))
            .stdin(
                input
                    .as_ref()
                    .map_or_else(Stdio::inherit, |_| Stdio::piped()),
            )
            .spawn()?;
        let protection = supervisor.id().and_then(Protection::new);
        if let Some((mut stdin, input)) = supervisor.stdin.take().zip(input) {
            // This fails if the command exits without reading everything, which it may.
            tokio::spawn(async move { stdin.write_all(&input).await });
        }
        let link = tokio::select! {
            link = listener.accept(supervisor.id()) => link?,
            status = supervisor.wait() => {
                return Err(io::Error::other(format!("it ended with {}", status?)));
            }
        };
        Ok(Self {
            supervisor,
            protection,
            link,
            orphans,
        })
    }

    pub async fn send(&mut self, order: Order) {
        self.link.send(&order).await;
    }

    /// The next report, or `None` once the supervisor has exited. Cancel-safe.
    pub async fn next(&mut self) -> Option<Report> {
        self.link.receive().await
    }

    /// Waits for the supervisor and returns its exit code. If it failed, kills what is left of the job first.
    pub async fn finish(mut self) -> u8 {
        let code = self.supervisor.wait().await.map_or(1, exit_code);
        drop(self.protection.take());
        while code != 0 && self.orphans.signal(&[Signal::KILL]) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        code
    }
}

fn own_executable() -> io::Result<PathBuf> {
    // Unlike the file's name, this link survives an upgrade during a long wait for the lock.
    let link = Path::new("/proc/self/exe");
    if link.exists() {
        return Ok(link.to_owned());
    }
    std::env::current_exe()
        .or_else(|error| std::env::args_os().next().map(PathBuf::from).ok_or(error))
}

/// A process's own exit code, or 128 plus the signal that killed it, as in shells.
fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
}
