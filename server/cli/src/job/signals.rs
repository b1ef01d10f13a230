//! Catches the signals that ask a client command to end.

use std::future::poll_fn;
use std::task::Poll;

use quorate_server_base::failure::Failure;
use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

use crate::failed;

/// Other signals that people send and that end a process. Any further one ends the job as SIGKILL does.
const FATAL: [Signal; 5] = [
    Signal::HUP,
    Signal::QUIT,
    Signal::USR1,
    Signal::USR2,
    Signal::ALARM,
];

/// Signals that are caught from when this was made.
pub struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// Catches SIGTERM and SIGINT.
    pub fn catch() -> Result<Self, Failure> {
        let mut signals = Self(Vec::new());
        signals.add(Signal::TERM)?;
        signals.add(Signal::INT)?;
        Ok(signals)
    }

    /// Also catches the other fatal signals, except those that may be ignored, as under `nohup`: the command inherits
    /// an ignored signal, but not a handler.
    pub(crate) fn catch_fatal(&mut self) -> Result<(), Failure> {
        let ignored = ignored_mask().unwrap_or(u64::MAX);
        let is_fatal = |signal: &Signal| ignored & (1 << (signal.as_raw() - 1)) == 0;
        let mut fatal = FATAL.into_iter().filter(is_fatal);
        fatal.try_for_each(|signal| self.add(signal))
    }

    /// Catches the signals of both [`Self::catch`] and [`Self::catch_fatal`].
    pub(crate) fn catch_all() -> Result<Self, Failure> {
        let mut signals = Self::catch()?;
        signals.catch_fatal()?;
        Ok(signals)
    }

    /// The result of `work`, unless a signal comes first.
    pub async fn interrupt<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            result = work => Some(result),
            _ = self.next() => None,
        }
    }

    fn add(&mut self, signal: Signal) -> Result<(), Failure> {
        let stream = unix::signal(SignalKind::from_raw(signal.as_raw()))
            .map_err(|error| failed(format!("cannot catch signals: {error}")))?;
        self.0.push((signal, stream));
        Ok(())
    }

    /// Waits for any of them. Cancel-safe.
    pub async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            for (signal, stream) in &mut self.0 {
                if stream.poll_recv(context).is_ready() {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// The signals that this process ignores, where the system has a `/proc` that shows them.
fn ignored_mask() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status
        .lines()
        .find_map(|line| line.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}
