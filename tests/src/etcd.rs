//! Real etcd processes, on free ports and temporary directories.

use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, anyhow};
use rustix::process::Signal;
use socket2::Socket;
use tempfile::TempDir;
use tonic::transport::Channel;

use crate::cluster::{eventually, reserve};
use crate::process::{OwnedChild, Usage};

/// A member of an etcd cluster. Dropping it kills it and removes its data.
#[derive(Debug)]
pub struct Etcd {
    child: OwnedChild,
    command: Command,
    url: String,
    directory: TempDir,
    _ports: [Socket; 2],
}

impl Etcd {
    /// Starts a cluster of one, without waiting for it.
    pub fn start(binary: &Path, flags: &[&str]) -> Result<Self> {
        Ok(Self::cluster(binary, 1, flags)?.remove(0))
    }

    /// Starts a cluster, without waiting for it. A listener has TLS if `flags` give it a certificate.
    pub fn cluster(binary: &Path, size: usize, flags: &[&str]) -> Result<Vec<Self>> {
        let reserve_url = |certificate: &str| -> Result<(Socket, String)> {
            let has_tls = flags.iter().any(|flag| flag.starts_with(certificate));
            let scheme = if has_tls { "https" } else { "http" };
            let (port, address) = reserve()?;
            Ok((port, format!("{scheme}://{address}")))
        };
        let (mut peers, mut initial) = (Vec::new(), Vec::<String>::new());
        for number in 0..size {
            let (port, peer) = reserve_url("--peer-cert-file")?;
            initial.push(format!("m{number}={peer}"));
            peers.push((number, port, peer));
        }
        let mut members = Vec::new();
        for (number, peer_port, peer) in peers {
            let (client_port, url) = reserve_url("--cert-file")?;
            let directory = tempfile::Builder::new().prefix("quorate-etcd-").tempdir()?;
            let mut command = Command::new(binary);
            command
                .args(["--name", &format!("m{number}"), "--log-level", "error"])
                .arg("--data-dir")
                .arg(directory.path().join("data"))
                .args(["--listen-client-urls", &url])
                .args(["--advertise-client-urls", &url])
                .args(["--listen-peer-urls", &peer])
                .args(["--initial-advertise-peer-urls", &peer])
                .args(["--initial-cluster", &initial.join(",")])
                .args(flags)
                // For the tests in which Quorate takes the place of etcd.
                .env("QUORATE_TEST_LOG_SEGMENT_BYTES", "1048576")
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(File::create(directory.path().join("log"))?);
            let child = OwnedChild::spawn(&mut command)
                .with_context(|| format!("cannot start {}", binary.display()))?;
            members.push(Self {
                child,
                command,
                url,
                directory,
                _ports: [client_port, peer_port],
            });
        }
        Ok(members)
    }

    /// Waits until the member accepts a connection without TLS, and fails at once if it exits.
    pub async fn connect(&mut self) -> Result<Channel> {
        let endpoint = Channel::from_shared(self.url())?;
        let attempt = async || -> Result<Result<Channel>> {
            if let Some(status) = self.child.child().try_wait()? {
                let log = std::fs::read_to_string(self.directory.path().join("log"))?;
                return Ok(Err(anyhow!("etcd ended with {status}: {log}")));
            }
            Ok(Ok(endpoint.connect().await?))
        };
        eventually(attempt).await.context("etcd does not respond")?
    }

    /// The URL for clients.
    #[must_use]
    pub fn url(&self) -> String {
        self.url.clone()
    }

    /// The CPU time and memory of the process.
    pub fn usage(&self) -> Result<Usage> {
        Ok(Usage::of(self.child.id())?)
    }

    /// Sends SIGSTOP, and waits until all threads have stopped.
    pub fn pause(&self) -> Result<()> {
        Ok(self.child.signal(Signal::STOP)?)
    }

    /// Sends SIGCONT.
    pub fn resume(&self) -> Result<()> {
        Ok(self.child.signal(Signal::CONT)?)
    }

    /// Sends SIGKILL, and reaps the process.
    pub fn kill(&mut self) -> Result<()> {
        Ok(self.child.kill()?)
    }

    /// Removes the data of a killed member.
    pub fn wipe(&self) -> Result<()> {
        Ok(std::fs::remove_dir_all(self.directory.path().join("data"))?)
    }

    /// Starts a killed member again on the same ports, without waiting for it.
    pub fn spawn(&mut self) -> Result<()> {
        self.child = OwnedChild::spawn(&mut self.command)?;
        Ok(())
    }
}
