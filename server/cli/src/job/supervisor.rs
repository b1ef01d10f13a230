//! The supervisor process: starts the command, reaps the job's processes, and stops them when the wrapper orders it,
//! misses its deadline or dies.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode, ExitStatus};
use std::time::Duration;

use quorate_server_base::failure::{Failure, no_resources};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, setsid, wait};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep_until};

use super::link::{Link, Order, Report};
use super::processes::Descendants;
use super::{GRACE, POLL_INTERVAL, Signals, exit_code};
use crate::{failed, usage};

/// The first argument of a supervisor. The socket's name and the command follow.
pub const FLAG: &str = "--supervise-job";

/// Runs the supervisor with the arguments after [`FLAG`].
pub fn run(arguments: &[OsString]) -> ExitCode {
    let [socket, program, arguments @ ..] = arguments else {
        return usage(format!("{FLAG} is for internal use")).report();
    };
    // The name in `top` would be "exe". It is not "quorate", so that `killall quorate` leaves this to clean up.
    drop(std::fs::write("/proc/self/comm", "job-supervisor"));
    let mut command = Command::new(program);
    command.args(arguments);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let outcome = runtime
        .map_err(no_resources)
        .and_then(|runtime| runtime.block_on(supervise(&socket.to_string_lossy(), command)));
    outcome.map_or_else(|failure| failure.report(), |()| ExitCode::SUCCESS)
}

async fn supervise(socket: &str, mut command: Command) -> Result<(), Failure> {
    let mut signals = Signals::catch_all()?;
    let mut exits = signal(SignalKind::child()).map_err(no_resources)?;
    let link = Link::connect(socket)
        .await
        .map_err(|error| failed(format!("the supervisor cannot reach its parent: {error}")))?;
    let mut job = Supervisor {
        link,
        processes: Descendants::adopt(),
        deadline: None,
        is_terminated: false,
        is_awaited: false,
        grace_ends: None,
    };
    let mut is_connected = true;
    loop {
        let wakeup = job.next_wakeup();
        tokio::select! {
            // A new deadline counts before the old one's timer.
            biased;
            order = job.link.receive(), if is_connected => match order {
                Some(Order::Start) => {
                    if let Err(error) = job.start(&mut command) {
                        job.link.send(&Report::CannotRun(error.to_string())).await;
                    }
                }
                Some(Order::Deadline { terminate_in, kill_in }) => job.set_deadline(terminate_in, kill_in),
                Some(Order::Interrupt) => {
                    job.processes.signal(&[Signal::INT]);
                }
                Some(Order::Terminate) => job.terminate(),
                Some(Order::Await) => job.is_awaited = true,
                Some(Order::Detach) if job.grace_ends.is_none() => return Ok(()),
                Some(Order::Stop | Order::Detach) => job.stop(),
                None => {
                    is_connected = false;
                    job.stop();
                }
            },
            signal = signals.next() => job.link.send(&Report::Signal(signal.as_raw())).await,
            _ = exits.recv() => {}
            () = sleep_until(wakeup.unwrap_or_else(Instant::now)), if wakeup.is_some() => {}
        }
        if job.advance().await {
            return Ok(());
        }
    }
}

#[derive(Clone, Copy)]
struct Deadline {
    terminate: Instant,
    kill: Instant,
}

struct Supervisor {
    link: Link,
    processes: Descendants,
    deadline: Option<Deadline>,
    /// Many programs take a second SIGTERM as an order to skip their cleanup.
    is_terminated: bool,
    /// Set by [`Order::Await`].
    is_awaited: bool,
    /// Set once the job is being stopped.
    grace_ends: Option<Instant>,
}

impl Supervisor {
    fn start(&mut self, command: &mut Command) -> io::Result<()> {
        let child = match command.spawn() {
            // A script without `#!`. A shell runs that itself, as `env` and `flock` do.
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NOEXEC) => {
                let mut shell = Command::new("/bin/sh");
                shell.args(["-c", r#"exec "$0" "$@""#]);
                shell.arg(command.get_program()).args(command.get_args());
                shell.spawn()?
            }
            child => child?,
        };
        self.processes.child = Some(Pid::from_child(&child));
        // The command has inherited the wrapper's process group. Leave it, to be spared Ctrl-Z and a SIGKILL to the
        // group. In a new group of the same session, this parent would keep that group from counting as orphaned, and
        // Ctrl-Z would suspend the job even where no shell can resume it. Only a group's leader can fail here.
        let _ = setsid();
        Ok(())
    }

    fn set_deadline(&mut self, terminate_in: Duration, kill_in: Duration) {
        let now = Instant::now();
        self.deadline = Some(Deadline {
            terminate: now + terminate_in,
            kill: now + kill_in,
        });
    }

    fn terminate(&mut self) {
        self.is_terminated = true;
        // A suspended process handles no signal.
        self.processes.signal(&[Signal::TERM, Signal::CONT]);
    }

    fn stop(&mut self) {
        self.grace_ends.get_or_insert(Instant::now() + GRACE);
        if !self.is_terminated {
            self.terminate();
        }
    }

    /// When the job is killed, if it is being stopped.
    fn kill_time(&self) -> Option<Instant> {
        let grace_ends = self.grace_ends?;
        Some(
            self.deadline
                .map_or(grace_ends, |deadline| deadline.kill.min(grace_ends)),
        )
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let now = Instant::now();
        match self.kill_time() {
            Some(kill) if kill > now => Some(kill.min(now + POLL_INTERVAL)),
            Some(_) => Some(now + POLL_INTERVAL / 10),
            None if self.is_awaited => Some(now + POLL_INTERVAL),
            None => self.deadline.map(|deadline| deadline.terminate),
        }
    }

    /// Does what is due, and returns whether the job was stopped or awaited, and has no process left.
    async fn advance(&mut self) -> bool {
        let has_children = self.reap().await;
        let now = Instant::now();
        let is_due = |deadline: Deadline| deadline.terminate <= now;
        if self.grace_ends.is_none() && self.deadline.is_some_and(is_due) {
            self.stop();
            self.link.send(&Report::Expired).await;
        }
        let signals: &[Signal] = match self.kill_time() {
            None if self.is_awaited && !has_children => &[],
            None => return false,
            Some(kill) if kill <= now => &[Signal::KILL],
            Some(_) => &[],
        };
        // A scan can miss a process that is forked meanwhile; the kernel's count of children cannot.
        !self.processes.signal(signals) && !has_children
    }

    /// Reaps the children that have exited, and returns whether any are left.
    async fn reap(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) if Some(pid) == self.processes.child => {
                    self.processes.child = None;
                    let code = exit_code(ExitStatus::from_raw(status.as_raw()));
                    self.link.send(&Report::Exited(code)).await;
                }
                Ok(Some(_)) | Err(Errno::INTR) => {}
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
    }
}
