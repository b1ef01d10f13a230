//! etcd processes beside ours, with defaults or with TLS, on free ports and a directory of their own.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use quorate_tests::pki::Pki;
use quorate_tests::process::{OwnedChild, Usage};
use tempfile::TempDir;

use crate::ports::free_url;
use crate::side::tls_flags;

/// A running etcd; killed and removed when dropped.
pub(crate) struct Etcd {
    binary: PathBuf,
    client: String,
    flags: Vec<String>,
    child: OwnedChild,
    directory: TempDir,
}

impl Etcd {
    /// Starts so many members of one cluster. They may still have to elect a leader.
    pub(crate) async fn start(
        binary: &Path,
        members: usize,
        pki: Option<&Pki>,
    ) -> Result<Vec<Self>> {
        let scheme = if pki.is_some() { "https" } else { "http" };
        let free_url = || free_url().map(|url| url.replacen("http", scheme, 1));
        let peers: Vec<String> = (0..members).map(|_| free_url()).collect::<Result<_>>()?;
        let named = peers.iter().enumerate();
        let named: Vec<String> = named.map(|(n, peer)| format!("bench{n}={peer}")).collect();
        let cluster = named.join(",");
        let started = peers.into_iter().enumerate().map(|(number, peer)| {
            let directory = tempfile::Builder::new()
                .prefix("quorate-bench-etcd-")
                .tempdir()?;
            let (name, client) = (format!("bench{number}"), free_url()?);
            let mut flags = tls_flags(pki);
            flags.extend(["--name", &name, "--initial-cluster", &cluster]);
            flags.extend(["--listen-client-urls", &client]);
            flags.extend(["--advertise-client-urls", &client]);
            flags.extend(["--listen-peer-urls", &peer]);
            flags.extend(["--initial-advertise-peer-urls", &peer]);
            let flags: Vec<String> = flags.into_iter().map(String::from).collect();
            let child = spawn(binary, &flags, directory.path())?;
            Ok(Self {
                binary: binary.to_owned(),
                client,
                flags,
                child,
                directory,
            })
        });
        started.collect()
    }

    /// Its address for clients.
    pub(crate) fn url(&self) -> String {
        self.client.clone()
    }

    /// What it has used so far.
    pub(crate) fn usage(&self) -> Result<Usage> {
        Ok(Usage::of(self.child.id())?)
    }

    /// Ends it as a crash would.
    pub(crate) fn kill(&mut self) -> Result<()> {
        Ok(self.child.kill()?)
    }

    /// Starts it again on what it has.
    pub(crate) fn spawn(&mut self) -> Result<()> {
        self.child = spawn(&self.binary, &self.flags, self.directory.path())?;
        Ok(())
    }
}

fn spawn(binary: &Path, flags: &[String], directory: &Path) -> Result<OwnedChild> {
    let mut command = Command::new(binary);
    command
        .args(["--log-level", "error"])
        .arg("--data-dir")
        .arg(directory.join("data"))
        .args(flags)
        // A million keys with their history.
        .args(["--quota-backend-bytes", "8589934592"])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    OwnedChild::spawn(&mut command).with_context(|| format!("cannot start {}", binary.display()))
}
