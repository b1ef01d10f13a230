//! A `quorate serve` process with a data directory of its own, on free ports.
//!
//! A server *serves* once it has written its ready file. It is *ready* once it also has a slot table and the cluster
//! version has risen, which takes a quorum. Every `start` function waits until it is ready; a restart only waits until
//! it serves, because the other members may be down.

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::reserve;
use crate::credentials::{Credentials, ROOT_PASSWORD};
use crate::pki::{Pki, Tls};
use crate::process::{OwnedChild, Usage};
use crate::readiness;

/// How long a server may take to start or to stop on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// A server fills each new log segment with zeros. At the default size, that delays the syncs of all other tests.
const SMALL_LOG_SEGMENTS: (&str, &str) = ("QUORATE_TEST_LOG_SEGMENT_BYTES", "1048576");
static IS_BENCHMARK: AtomicBool = AtomicBool::new(false);

/// Gives the servers that this process starts from now on the default size of log segments, for measurements.
pub fn use_default_log_segments() {
    IS_BENCHMARK.store(true, Ordering::Relaxed);
}

/// The environment for a server process, also for one that a test of the command line starts itself.
pub fn environment() -> impl Iterator<Item = (&'static str, &'static str)> {
    (!IS_BENCHMARK.load(Ordering::Relaxed))
        .then_some(SMALL_LOG_SEGMENTS)
        .into_iter()
}

/// A machine that a server has to itself.
#[derive(Clone, Debug)]
pub struct Host {
    /// Its IP address.
    pub address: String,
    /// Where data is kept there.
    pub disk: PathBuf,
    /// What stands before a command to run it there, as the same process.
    pub launcher: Vec<String>,
}

/// A running (or killed) server. Dropping it kills it and removes its data.
#[derive(Debug)]
pub struct Server {
    /// The binary, and what stands before it.
    command: Vec<PathBuf>,
    data: PathBuf,
    directory: TempDir,
    extra: Vec<String>,
    /// Kept over restarts, so that clients find it again.
    client: String,
    /// Keep its ports from others while it is down.
    ports: Vec<socket2::Socket>,
    peer: String,
    /// The first address of `--listen-metrics-urls`, once it serves. Release 6ea089f has none.
    metrics: Option<String>,
    child: Option<OwnedChild>,
    /// What the harness connects with.
    credentials: Credentials,
}

impl Server {
    /// Starts a server and waits until it is ready.
    ///
    /// # Errors
    /// When it does not start; with what it printed.
    pub fn start() -> Result<Self> {
        Self::start_with(&[])
    }

    /// Starts a server with more flags.
    ///
    /// # Errors
    /// When it does not start; with what it printed.
    pub fn start_with(extra: &[&str]) -> Result<Self> {
        Self::start_binary(&binary()?, extra)
    }

    /// Starts a given binary with more flags.
    ///
    /// # Errors
    /// When it does not start; with what it printed.
    pub fn start_binary(binary: &Path, extra: &[&str]) -> Result<Self> {
        let mut server = Self::prepare_alone(binary, extra)?;
        server.restart()?;
        let initial = server.flag("--initial-cluster");
        if server.flag("--join").is_some() || !initial.is_some_and(|all| all.contains(',')) {
            server.until_ready()?;
        }
        Ok(server)
    }

    /// Starts a server that serves clients over TLS, with more flags.
    ///
    /// # Errors
    /// When it does not start; with what it printed.
    pub fn start_tls(pki: &Pki, tls: Tls, extra: &[&str]) -> Result<Self> {
        let mut server = Self::start_with(&[&pki.client_flags(tls), extra].concat())?;
        server.credentials = pki.credentials(tls);
        Ok(server)
    }

    /// As [`start_with`](Self::start_with), but the server does not run yet.
    ///
    /// # Errors
    /// When there is no port or directory for it.
    pub fn prepare_stopped(extra: &[&str]) -> Result<Self> {
        Self::prepare_alone(&binary()?, extra)
    }

    fn prepare_alone(binary: &Path, extra: &[&str]) -> Result<Self> {
        let (port, peer) = reserve()?;
        let mut server = Self::prepare(binary, &peer.to_string(), extra)?;
        server.ports.push(port);
        Ok(server)
    }

    /// A server that does not run yet, with the address for other members given.
    pub(crate) fn prepare(binary: &Path, peer: &str, extra: &[&str]) -> Result<Self> {
        let directory = tempfile::Builder::new().prefix("quorate-test-").tempdir()?;
        let (port, client) = reserve()?;
        Ok(Self {
            command: vec![binary.to_owned()],
            data: directory.path().join("data"),
            directory,
            ports: vec![port],
            extra: extra.iter().map(|flag| (*flag).to_owned()).collect(),
            client: client.to_string(),
            peer: peer.to_owned(),
            metrics: None,
            child: None,
            credentials: Credentials::default(),
        })
    }

    /// Has it run on a host, before it has run anywhere.
    pub(crate) fn move_to(&mut self, host: &Host) {
        self.command
            .splice(..0, host.launcher.iter().map(PathBuf::from));
        self.data = host.disk.join("data");
        self.client = format!("{}:2379", host.address);
    }

    /// Starts it again on the same data and the same ports; kills it first if it runs.
    ///
    /// # Errors
    /// When it does not start; with what it printed.
    pub fn restart(&mut self) -> Result<()> {
        self.spawn()?;
        self.until_serving()
    }

    /// As [`restart`](Self::restart), without waiting until it serves.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn spawn(&mut self) -> Result<()> {
        self.kill();
        let ready = self.directory.path().join("ready.json");
        if ready.exists() {
            fs::remove_file(&ready)?;
        }
        let log = self.log_path();
        let log_file = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(&log)?;
        let (host, _) = self.client.rsplit_once(':').context("no port")?;
        let child = OwnedChild::spawn(
            Command::new(&self.command[0])
                .args(&self.command[1..])
                .arg("serve")
                .arg("--data-dir")
                .arg(self.data_directory())
                .args(["--listen-client", &self.client])
                .args(["--listen-peer", &self.peer])
                .arg("--ready-file")
                .arg(&ready)
                .args(&self.extra)
                .envs(environment())
                // Readiness is read here, where no credentials are needed. A test's own flag overrides the variable.
                .env("QUORATE_LISTEN_METRICS_URLS", format!("http://{host}:0"))
                // A host of its own is beyond loopback.
                .envs((!host.starts_with("127.")).then_some(("QUORATE_INSECURE", "true")))
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(log_file),
        )
        .with_context(|| format!("cannot start {:?}", self.command))?;
        self.child = Some(child);
        Ok(())
    }

    /// Waits until it serves.
    ///
    /// # Errors
    /// When it ends instead, or takes too long; with what it printed.
    pub fn until_serving(&mut self) -> Result<()> {
        let ready = self.directory.path().join("ready.json");
        // The file appears by a rename, whole; nothing but looking tells when.
        let text = self.poll(|| fs::read_to_string(&ready).context("no ready file"))?;
        let addresses: Value = serde_json::from_str(&text).context("ready file")?;
        let first = |what: &str| -> Result<String> {
            addresses[what][0]
                .as_str()
                .map(str::to_owned)
                .with_context(|| format!("no {what} address in {text}"))
        };
        self.client = first("client")?;
        self.peer = first("peer")?;
        self.metrics = first("metrics").ok();
        Ok(())
    }

    /// Waits until a server that serves is ready.
    pub(crate) fn until_ready(&mut self) -> Result<()> {
        let has_tls = self
            .flag("--listen-metrics-urls")
            .is_some_and(|urls| urls.starts_with("https:"));
        match self.metrics.clone() {
            Some(address) if !has_tls => self.poll(|| readiness::check(&address)),
            _ => Ok(()),
        }
    }

    /// The value of one of the further flags.
    fn flag(&self, name: &str) -> Option<&str> {
        let mut words = self.extra.iter();
        let word = words.find(|word| word.split('=').next() == Some(name))?;
        match word.split_once('=') {
            Some((_, value)) => Some(value),
            None => words.next().map(String::as_str),
        }
    }

    /// Repeats an attempt while the server starts, and fails at once if it exits.
    fn poll<T>(&mut self, attempt: impl Fn() -> Result<T>) -> Result<T> {
        let began = Instant::now();
        loop {
            let error = match attempt() {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            let child = self.child.as_mut().context("the server does not run")?;
            if let Some(status) = child.child().try_wait()? {
                bail!("the server ended with {status}: {}", self.log());
            }
            if began.elapsed() > PATIENCE {
                bail!(
                    "the server is not ready after {PATIENCE:?} ({error:#}): {}",
                    self.log()
                );
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// The address for clients, `host:port`.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.client
    }

    /// The address for other members, `host:port`.
    #[must_use]
    pub fn peer_address(&self) -> &str {
        &self.peer
    }

    /// The address for clients as a URL.
    #[must_use]
    pub fn url(&self) -> String {
        self.credentials.url(&self.client)
    }

    /// The credentials that the harness uses for this server.
    #[must_use]
    pub fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// Sets the credentials that the harness uses for this server.
    pub fn set_credentials(&mut self, credentials: Credentials) {
        self.credentials = credentials;
    }

    /// Enables authentication. The harness logs in as `root` from then on.
    ///
    /// # Errors
    /// When that does not succeed in time.
    pub async fn enable_auth(&mut self) -> Result<()> {
        let enabled = self.credentials.enable_auth(&self.client).await;
        enabled.with_context(|| self.log())?;
        self.credentials = self.credentials.with_login("root", ROOT_PASSWORD);
        Ok(())
    }

    /// Where it keeps its data.
    #[must_use]
    pub fn data_directory(&self) -> PathBuf {
        self.data.clone()
    }

    /// Whether it was started, and not ended by this.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// How it has ended, if it has by itself.
    ///
    /// # Errors
    /// When the system does not tell.
    pub fn has_ended(&mut self) -> Result<Option<ExitStatus>> {
        let child = self.child.as_mut();
        Ok(child.map_or(Ok(None), |child| child.child().try_wait())?)
    }

    /// Waits until it has ended by itself.
    ///
    /// # Errors
    /// When it does not run, or goes on.
    pub fn until_ended(&mut self) -> Result<ExitStatus> {
        let mut child = self.child.take().context("the server does not run")?;
        child.wait(PATIENCE).with_context(|| self.log())
    }

    /// Ends it with SIGKILL.
    pub fn kill(&mut self) {
        self.child = None;
    }

    /// Ends it with SIGTERM and waits.
    ///
    /// # Errors
    /// When it does not end.
    pub fn terminate(&mut self) -> Result<ExitStatus> {
        let mut child = self.child.take().context("the server does not run")?;
        child.signal(Signal::TERM)?;
        Ok(child.wait(PATIENCE)?)
    }

    /// Has it start with other flags from now on, beside those for its addresses and data.
    pub fn set_flags(&mut self, extra: &[&str]) {
        self.extra = extra.iter().map(|flag| (*flag).to_owned()).collect();
    }

    /// Runs another binary from the next start on, as in an upgrade or a downgrade.
    pub fn set_binary(&mut self, binary: &Path) {
        self.command.pop();
        self.command.push(binary.to_owned());
    }

    /// Adds flags from the next start on.
    pub fn add_flags(&mut self, extra: &[&str]) {
        self.extra.extend(extra.iter().map(ToString::to_string));
    }

    /// Has it listen for other members on another free port from the next start on.
    ///
    /// # Errors
    /// When there is no free port.
    pub fn change_peer_address(&mut self) -> Result<()> {
        let (port, peer) = reserve()?;
        self.ports.push(port);
        self.peer = peer.to_string();
        Ok(())
    }

    /// Runs a client command of `quorate` against it, given as words; what that prints as JSON.
    ///
    /// # Errors
    /// When it fails, or takes too long.
    pub async fn command(&self, line: &str) -> Result<serde_json::Value> {
        let mut command = tokio::process::Command::new(binary()?);
        command.envs(self.credentials.variables());
        command.args(line.split(' ')).args([
            "--endpoints",
            self.address(),
            "--output",
            "json",
            "--request-timeout",
            "60",
        ]);
        let output = tokio::time::timeout(PATIENCE, command.kill_on_drop(true).output()).await;
        let output = output.with_context(|| format!("{line} does not end\n{}", self.log()))??;
        anyhow::ensure!(
            output.status.success(),
            "{line}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    /// Sends it a signal, for instance STOP and CONT.
    ///
    /// # Errors
    /// When it does not run.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let child = self.child.as_ref().context("the server does not run")?;
        Ok(child.signal(signal)?)
    }

    /// What the process has used so far.
    ///
    /// # Errors
    /// When it does not run.
    pub fn usage(&self) -> Result<Usage> {
        let child = self.child.as_ref().context("the server does not run")?;
        Ok(Usage::of(child.id())?)
    }

    /// What it has logged so far, the last 8 KiB.
    #[must_use]
    pub fn log(&self) -> String {
        let mut text = String::new();
        if let Ok(mut file) = fs::File::open(self.log_path()) {
            // A log that is not text is shown as empty.
            drop(file.read_to_string(&mut text));
        }
        let from = text.len().saturating_sub(8 * 1024);
        let from = (from..text.len())
            .find(|index| text.is_char_boundary(*index))
            .unwrap_or(text.len());
        text.split_off(from)
    }

    /// Forgets what it has logged so far.
    ///
    /// # Errors
    /// The disk's.
    pub fn clear_log(&self) -> Result<()> {
        Ok(fs::write(self.log_path(), "")?)
    }

    fn log_path(&self) -> PathBuf {
        self.directory.path().join("server.log")
    }
}

/// The `quorate` binary: `QUORATE_BINARY`, or the one built beside the running test.
///
/// # Errors
/// When there is none.
pub fn binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("QUORATE_BINARY") {
        return Ok(path.into());
    }
    let mut directory = std::env::current_exe()?;
    directory.pop();
    if directory.ends_with("deps") {
        directory.pop();
    }
    let path = directory.join("quorate");
    if !path.is_file() {
        bail!("{} does not exist: run `make debug` first", path.display());
    }
    Ok(path)
}
