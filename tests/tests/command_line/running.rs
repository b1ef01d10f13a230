//! A program that a test talks to while it runs.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use quorate_tests::process::OwnedChild;
use rustix::process::{Pid, Signal, kill_process_group};

const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Running {
    pub(crate) child: OwnedChild,
    lines: Receiver<String>,
    seen: Vec<String>,
}

impl Running {
    /// Starts it in a process group of its own, so that it is never in the foreground of the test's terminal.
    pub(crate) fn start(command: &mut Command) -> Result<Self> {
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = OwnedChild::spawn(command.process_group(0))?;
        let stdout = BufReader::new(child.child().stdout.take().context("no stdout")?);
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            let mut lines = stdout.lines().map_while(Result::ok);
            lines.try_for_each(|line| sender.send(line))
        });
        let seen = Vec::new();
        Ok(Self { child, lines, seen })
    }

    /// Waits for a line with this text, and returns what follows the text.
    pub(crate) fn expect(&mut self, text: &str) -> Result<String> {
        while let Ok(line) = self.lines.recv_timeout(TIMEOUT) {
            if let Some((_, rest)) = line.split_once(text) {
                return Ok(rest.trim().to_owned());
            }
            self.seen.push(line);
        }
        bail!("no {text:?} in {:?}", self.seen)
    }

    /// Waits for a line `NAME=PID`.
    pub(crate) fn pid(&mut self, name: &str) -> Result<Pid> {
        Pid::from_raw(self.expect(&format!("{name}="))?.parse()?).context("no process id")
    }

    pub(crate) fn send(&mut self, input: &str) -> Result<()> {
        let stdin = self.child.child().stdin.as_mut().context("no stdin")?;
        Ok(stdin.write_all(input.as_bytes())?)
    }

    pub(crate) fn signal_group(&mut self, signal: Signal) -> Result<()> {
        Ok(kill_process_group(
            Pid::from_child(self.child.child()),
            signal,
        )?)
    }

    pub(crate) fn wait(&mut self) -> Result<ExitStatus> {
        Ok(self.child.wait(TIMEOUT)?)
    }

    /// Waits until every process that inherited its stdout has ended.
    pub(crate) fn until_all_ended(&mut self) -> Result<()> {
        loop {
            match self.lines.recv_timeout(TIMEOUT) {
                Ok(_) => {}
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
                Err(RecvTimeoutError::Timeout) => bail!("a process of the job is still running"),
            }
        }
    }
}
