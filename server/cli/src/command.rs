//! Runs a user's command while a lock, a leadership or a registration is held, and decides when its job must end.

use std::fs::File;
use std::future::{Future, pending};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use quorate_server_base::failure::{Exit, Failure, warn};
use rustix::process::{Signal, getpgrp};
use rustix::termios::tcgetpgrp;
use tokio::time::{MissedTickBehavior, interval};

pub(crate) use crate::job::Signals;
use crate::job::{GRACE, Job, Order, Report};

/// How a command ended.
pub(super) enum Ended {
    /// The command exited, or was ended by a signal that was sent to this process.
    Itself(u8),
    /// The command was stopped because the lease was lost or about to expire.
    Lost,
}

/// The lease that a job must not outlive.
pub(super) struct Lease<'a> {
    pub(super) ttl: Duration,
    /// The time until it can expire on the server.
    pub(super) remaining: &'a dyn Fn() -> Duration,
    pub(super) lost: BoxFuture<'static, ()>,
}

impl Lease<'_> {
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

/// Runs a command with these variables in its environment, and returns when its job has ended.
///
/// `withdraw` is awaited before the job gets a signal from us, or else when the command has exited. Background processes
/// outlive only a command that exits without any signal being involved.
pub(super) async fn run(
    line: &[String],
    environment: &[(&str, String)],
    signals: &mut Signals,
    lease: Option<Lease<'_>>,
    withdraw: impl Future<Output = ()>,
) -> Result<Ended, Failure> {
    run_with_input(line, environment, None, signals, lease, withdraw).await
}

/// The same, with `input` instead of this process's stdin.
pub(super) async fn run_with_input(
    line: &[String],
    environment: &[(&str, String)],
    input: Option<Bytes>,
    signals: &mut Signals,
    mut lease: Option<Lease<'_>>,
    withdraw: impl Future<Output = ()>,
) -> Result<Ended, Failure> {
    let program = line
        .first()
        .ok_or_else(|| Failure::new(Exit::Usage, "no command given"))?;
    let cannot_run = |why| Failure::new(Exit::CannotRun, format!("cannot run {program:?}: {why}"));
    signals.catch_fatal()?;
    let mut job = Job::prepare(line, environment, input)
        .await
        .map_err(|error| cannot_run(format!("cannot start its supervisor: {error}")))?;
    if let Some(lease) = &lease {
        job.send(lease.deadline()).await;
    }
    job.send(Order::Start).await;

    let withdraw = withdraw.shared();
    let mut ticks = interval(lease.as_ref().map_or(GRACE, Lease::notice) / 8);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The first reason to end decides the exit code.
    let mut outcome = None;
    let mut was_signalled = false;
    loop {
        let event = tokio::select! {
            biased;
            signal = signals.next() => Report::Signal(signal.as_raw()),
            report = job.next() => match report {
                Some(report) => report,
                None => break,
            },
            () = lost(&mut lease) => {
                lease = None;
                Report::Expired
            }
            _ = ticks.tick(), if lease.is_some() => {
                if let Some(lease) = &lease {
                    job.send(lease.deadline()).await;
                }
                continue;
            }
        };
        withdraw.clone().await;
        was_signalled |= matches!(event, Report::Signal(_));
        let (ended, order) = match event {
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
            Report::Exited(code) if was_signalled || code > 128 || outcome.is_some() => {
                (Some(Ok(Ended::Itself(code))), Order::Stop)
            }
            Report::Exited(code) => (Some(Ok(Ended::Itself(code))), Order::Detach),
            Report::Expired => (Some(Ok(Ended::Lost)), Order::Stop),
            Report::CannotRun(why) => (Some(Err(cannot_run(why))), Order::Stop),
        };
        outcome = outcome.or(ended);
        job.send(order).await;
    }
    let code = job.finish().await;
    outcome.unwrap_or_else(|| {
        warn("the command was killed because its supervisor process died");
        Ok(Ended::Itself(code))
    })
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
    File::open("/dev/tty").is_ok_and(|terminal| tcgetpgrp(terminal) == Ok(getpgrp()))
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
                remaining: &|| Duration::from_millis(left),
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
