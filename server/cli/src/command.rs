//! Runs a user's command while a lock, a leadership or a registration is held, and decides when its job must end.

use std::fs::File;
use std::future::{Future, pending};
use std::io;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use futures::FutureExt;
use futures::future::BoxFuture;
use quorate::lock::LockGuard;
use quorate_server_base::failure::{Exit, Failure, warn};
use rustix::process::{Signal, getpgrp};
use rustix::termios::tcgetpgrp;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

pub(crate) use crate::job::Signals;
use crate::job::{GRACE, Job, Order, Report};
use crate::usage;

/// How a command ended.
pub(super) enum Ended {
    /// The command exited, or was ended by a signal that was sent to this process.
    Itself(u8),
    /// The command was stopped because the lease was lost or about to expire.
    Lost,
}

/// Whether a job's background processes outlive its command.
#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct Background {
    /// End as soon as the command exits, and leave its background processes running, such as a daemon [default: wait for
    /// them]
    #[arg(long)]
    detach: bool,
}

/// The lease that a job must not outlive.
pub(super) struct Lease<'a> {
    pub(super) ttl: Duration,
    pub(super) background: Background,
    /// The time until it can expire on the server.
    pub(super) remaining: Box<dyn Fn() -> Duration + 'a>,
    pub(super) lost: BoxFuture<'static, ()>,
}

impl<'a> Lease<'a> {
    /// The lease of a guard that was acquired with this `ttl`.
    pub(super) fn of(guard: &'a LockGuard, ttl: Duration, background: Background) -> Self {
        Self {
            ttl,
            background,
            remaining: Box::new(|| guard.remaining()),
            lost: Box::pin(guard.lost()),
        }
    }
    /// How long before the expiry the job gets SIGTERM. Until then a renewal can still save it.
    fn notice(&self) -> Duration {
        // The server's shortest lease.
        let ttl = self.ttl.max(Duration::from_secs(1));
        (ttl / 5).min(GRACE)
    }

    fn deadline(&self) -> Order {
        let (remaining, notice) = ((self.remaining)(), self.notice());
        Order::Deadline {
            terminate_in: remaining.saturating_sub(notice),
            // Killing takes a moment, too.
            kill_in: remaining.saturating_sub(notice / 10),
        }
    }
}

/// Runs a command with these variables in its environment, and returns when its job has ended. It reads `input`, if
/// that is given, instead of this process's stdin.
///
/// `withdraw` is awaited before the job gets a signal from us, or else when the command has exited. If that exits without
/// any signal being involved, a lease stays held for its background processes, unless they are detached.
pub(super) async fn run(
    line: &[String],
    environment: &[(&str, String)],
    input: Option<Bytes>,
    signals: &mut Signals,
    lease: Option<Lease<'_>>,
    withdraw: impl Future<Output = ()>,
) -> Result<Ended, Failure> {
    signals.catch_fatal()?;
    let job = Job::prepare(line, environment, input);
    let detaches = lease.as_ref().is_none_or(|lease| lease.background.detach);
    let mut running = Running::start(line, job, lease).await?;
    let withdraw = withdraw.shared();
    let (mut was_signalled, mut is_waiting) = (false, false);
    while let Some(event) = running.next(signals.next()).await {
        withdraw.clone().await;
        was_signalled |= matches!(event, Report::Signal(_));
        let was_waiting = std::mem::take(&mut is_waiting);
        if was_waiting {
            // The job is cut short, although its command has succeeded.
            (running.outcome, running.hint_at) = (None, None);
        }
        let (ended, order) = match event {
            Report::Signal(signal) if was_waiting => {
                (Some(Ok(Ended::Itself(128 + signal as u8))), Order::Stop)
            }
            Report::Signal(signal) if signal == Signal::TERM.as_raw() => (None, Order::Terminate),
            Report::Signal(signal) if signal == Signal::INT.as_raw() => {
                if is_in_foreground() {
                    // The terminal has sent Ctrl-C to the command as well.
                    continue;
                }
                (None, Order::Interrupt)
            }
            Report::Signal(signal) => (Some(Ok(Ended::Itself(128 + signal as u8))), Order::Stop),
            // Above 128, a signal has killed the command, or the last command of a script.
            Report::Exited(code) if was_signalled || code > 128 || running.outcome.is_some() => {
                (Some(Ok(Ended::Itself(code))), Order::Stop)
            }
            Report::Exited(code) if detaches => (Some(Ok(Ended::Itself(code))), Order::Detach),
            Report::Exited(code) => {
                (is_waiting, running.hint_at) = (true, Some(Instant::now() + GRACE));
                (Some(Ok(Ended::Itself(code))), Order::Await)
            }
            Report::Expired => (Some(Ok(Ended::Lost)), Order::Stop),
            Report::CannotRun(why) => (Some(Err(cannot_run(line, &why))), Order::Stop),
        };
        running.order(order, ended).await;
    }
    running.finish().await
}

/// Runs a command that gets one SIGTERM at the `handover`, and returns when none of its processes is left.
///
/// Only the loss of the lease limits their time after that signal. The job is in the background, so that Ctrl-C reaches
/// it only as a handover.
pub(super) async fn run_until(
    line: &[String],
    environment: &[(&str, String)],
    input: Bytes,
    lease: Lease<'_>,
    handover: impl Future<Output = ()>,
) -> Result<Ended, Failure> {
    let job = Job::prepare_in_background(line, environment, input);
    let mut running = Running::start(line, job, Some(lease)).await?;
    let mut handover = pin!(handover.map(|()| Signal::TERM).fuse());
    let mut is_terminated = false;
    while let Some(event) = running.next(&mut handover).await {
        let (ended, order) = match event {
            Report::Signal(_) if is_terminated => continue,
            Report::Signal(_) => (None, Order::Terminate),
            // A script dies of the signal at once, while the program that it has started may still save its work.
            Report::Exited(code) if is_terminated => (Some(Ok(Ended::Itself(code))), Order::Await),
            Report::Exited(code) => (Some(Ok(Ended::Itself(code))), Order::Stop),
            Report::Expired => {
                // The loss also ends the processes that have outlived the command.
                running.outcome.take_if(|outcome| outcome.is_ok());
                (Some(Ok(Ended::Lost)), Order::Stop)
            }
            Report::CannotRun(why) => (Some(Err(cannot_run(line, &why))), Order::Stop),
        };
        is_terminated = true;
        running.order(order, ended).await;
    }
    running.finish().await
}

/// A job that has started, and whose deadline follows its lease.
struct Running<'a> {
    job: Job,
    lease: Option<Lease<'a>>,
    ticks: Interval,
    /// When to tell the user that background processes keep the job from ending.
    hint_at: Option<Instant>,
    /// The first reason to end, which decides the exit code.
    outcome: Option<Result<Ended, Failure>>,
}

impl<'a> Running<'a> {
    async fn start(
        line: &[String],
        prepare: impl Future<Output = io::Result<Job>>,
        lease: Option<Lease<'a>>,
    ) -> Result<Self, Failure> {
        if line.is_empty() {
            return Err(usage("no command given"));
        }
        let mut job = prepare
            .await
            .map_err(|error| cannot_run(line, &format!("cannot start its supervisor: {error}")))?;
        if let Some(lease) = &lease {
            job.send(lease.deadline()).await;
        }
        job.send(Order::Start).await;
        let mut ticks = interval(lease.as_ref().map_or(GRACE, Lease::notice) / 8);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Self {
            job,
            lease,
            ticks,
            hint_at: None,
            outcome: None,
        })
    }

    /// The supervisor's next report, or `signal` or the lease's loss as one. `None` once the supervisor has exited.
    async fn next(&mut self, signal: impl Future<Output = Signal>) -> Option<Report> {
        let mut signal = pin!(signal);
        loop {
            tokio::select! {
                biased;
                signal = &mut signal => return Some(Report::Signal(signal.as_raw())),
                report = self.job.next() => return report,
                () = lost(&mut self.lease) => {
                    self.lease = None;
                    return Some(Report::Expired);
                }
                _ = self.ticks.tick(), if self.lease.is_some() => {
                    if self.hint_at.take_if(|at| *at <= Instant::now()).is_some() {
                        warn("the command has exited; waiting for its background processes, which --detach leaves running");
                    }
                    if let Some(lease) = &self.lease {
                        self.job.send(lease.deadline()).await;
                    }
                }
            }
        }
    }

    async fn order(&mut self, order: Order, ended: Option<Result<Ended, Failure>>) {
        self.outcome = self.outcome.take().or(ended);
        self.job.send(order).await;
    }

    async fn finish(self) -> Result<Ended, Failure> {
        let code = self.job.finish().await;
        self.outcome.unwrap_or_else(|| {
            warn("the command was killed because its supervisor process died");
            Ok(Ended::Itself(code))
        })
    }
}

fn cannot_run(line: &[String], why: &str) -> Failure {
    Failure::new(Exit::CannotRun, format!("cannot run {:?}: {why}", line[0]))
}

/// A failed command's error, as a dead letter or the record of a run keeps it.
pub(super) fn exit_error(code: u8) -> String {
    format!("the command exited with code {code}")
}

async fn lost(lease: &mut Option<Lease<'_>>) {
    match lease {
        Some(lease) => (&mut lease.lost).await,
        None => pending().await,
    }
}

fn is_in_foreground() -> bool {
    // For a group outside the PID namespace, `tcgetpgrp` fails, and `getpgrp` would panic.
    let foreground = File::open("/dev/tty").map(tcgetpgrp);
    matches!(foreground, Ok(Ok(group)) if group == getpgrp())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_killed_before_its_lease_expires() {
        for (ttl, left, terminate, kill) in [
            (10_000, 7_000, 5_000, 6_800),
            (60_000, 60_000, 55_000, 59_500),
            (10_000, 100, 0, 0),
        ] {
            let lease = Lease {
                ttl: Duration::from_millis(ttl),
                background: Background::default(),
                remaining: Box::new(|| Duration::from_millis(left)),
                lost: Box::pin(pending()),
            };
            let Order::Deadline {
                terminate_in,
                kill_in,
            } = lease.deadline()
            else {
                panic!("not a deadline");
            };
            assert_eq!(
                (terminate_in.as_millis(), kill_in.as_millis()),
                (terminate, kill)
            );
        }
    }
}
