//! A real etcd for the length of a test.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use quorate::Client;
use tokio::net::TcpSocket;

/// The path of an etcd binary; `etcdctl` is expected beside it.
const VARIABLE: &str = "QUORATE_ETCD";

pub(crate) struct Etcd {
    binary: PathBuf,
    child: Option<Child>,
    data: tempfile::TempDir,
    client_port: TcpSocket,
    peer_port: TcpSocket,
    flags: Vec<String>,
    /// A self-signed certificate and its key, if clients use TLS.
    tls: Option<tempfile::NamedTempFile>,
}

impl Etcd {
    pub(crate) async fn start() -> Self {
        Self::start_with(false, &[]).await
    }

    pub(crate) async fn start_with(tls: bool, flags: &[&str]) -> Self {
        let binary = std::env::var_os(VARIABLE).expect("QUORATE_ETCD names an etcd binary");
        let mut etcd = Self {
            binary: binary.into(),
            child: None,
            data: tempfile::tempdir().unwrap(),
            client_port: reserve_port(),
            peer_port: reserve_port(),
            tls: tls.then(self_signed),
            flags: flags.iter().map(|&flag| flag.to_owned()).collect(),
        };
        etcd.run().await;
        etcd
    }

    /// Starts the process, again after [`Etcd::kill`], and waits until it answers.
    pub(crate) async fn run(&mut self) {
        let (client, peer) = (self.endpoint_url(), self.peer_url());
        let child = Command::new(&self.binary)
            .args(["--name", "test", "--logger", "zap", "--log-level", "error"])
            .args([
                "--listen-client-urls",
                &client,
                "--advertise-client-urls",
                &client,
            ])
            .args([
                "--listen-peer-urls",
                &peer,
                "--initial-advertise-peer-urls",
                &peer,
            ])
            .args(["--initial-cluster", &format!("test={peer}")])
            .arg("--data-dir")
            .arg(self.data.path())
            .args([
                "--unsafe-no-fsync",
                "--heartbeat-interval",
                "20",
                "--election-timeout",
                "200",
            ])
            .args(&self.flags)
            // For the tests in which Quorate takes the place of etcd.
            .env("QUORATE_TEST_LOG_SEGMENT_BYTES", "1048576")
            .args(self.tls_flag("--cert-file"))
            .args(self.tls_flag("--key-file"))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("etcd starts");
        self.child = Some(child);
        let client = self.client();
        for _ in 0..20 {
            if client.connected().await.is_ok() {
                return;
            }
        }
        panic!("etcd does not answer");
    }

    /// etcd 3.5.1 responds "permission denied" to a watch whose token is missing or outdated.
    pub(crate) fn denies_watches_for_their_token(&self) -> bool {
        let output = Command::new(&self.binary).arg("--version").output();
        output.unwrap().stdout.starts_with(b"etcd Version: 3.5.1\n")
    }

    /// A single etcd 3.5.1 acknowledges a write before its log has it (etcd-io/etcd#14370). It applies the next one only
    /// afterwards, so a write that changes nothing goes last.
    pub(crate) async fn kill(&mut self) {
        self.client().delete("absent").await.unwrap();
        self.end();
    }

    fn end(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    /// The next [`Etcd::run`] starts with no data.
    pub(crate) fn wipe(&mut self) {
        self.data = tempfile::tempdir().unwrap();
    }

    pub(crate) fn pause(&self, signal: &str) {
        let pid = self.child.as_ref().unwrap().id().to_string();
        assert!(
            Command::new("kill")
                .args([signal, &pid])
                .status()
                .unwrap()
                .success()
        );
        // Its threads serve requests until each has stopped.
        let runs = |thread: std::fs::DirEntry| {
            std::fs::read_to_string(thread.path().join("stat"))
                .is_ok_and(|stat| !stat.contains(") T "))
        };
        let threads = || {
            std::fs::read_dir(format!("/proc/{pid}/task"))
                .into_iter()
                .flatten()
                .flatten()
        };
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
        while signal == "-STOP" && threads().any(runs) {
            assert!(std::time::Instant::now() < deadline, "etcd does not stop");
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
    }

    pub(crate) fn endpoint(&self) -> String {
        self.client_port.local_addr().unwrap().to_string()
    }

    pub(crate) fn builder(&self) -> quorate::Builder {
        let builder = Client::builder().endpoints([self.endpoint()]);
        match &self.tls {
            Some(file) => builder.tls_ca(file.path()),
            None => builder,
        }
    }

    pub(crate) fn client(&self) -> Client {
        self.builder()
            .request_timeout(Duration::from_secs(5))
            .build()
            .unwrap()
    }

    /// A command of etcdctl, ready to be started.
    pub(crate) fn etcdctl(&self, arguments: &[&str]) -> tokio::process::Command {
        let mut command = tokio::process::Command::new(self.binary.with_file_name("etcdctl"));
        command
            .env("ETCDCTL_API", "3")
            .args(["--endpoints", &self.endpoint_url()])
            .args(self.tls.iter().map(|_| "--insecure-skip-tls-verify"))
            // Without it, etcdctl 3.5 ignores the flag above.
            .args(self.tls.iter().map(|_| "--insecure-transport=false"))
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command
    }

    /// Runs a command of etcdctl to its end.
    pub(crate) async fn run_etcdctl(&self, arguments: &[&str]) {
        let output = soon(self.etcdctl(arguments).output()).await.unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    fn endpoint_url(&self) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.endpoint())
    }

    fn tls_flag(&self, flag: &str) -> Option<String> {
        Some(format!("{flag}={}", self.tls.as_ref()?.path().display()))
    }

    fn peer_url(&self) -> String {
        format!("http://{}", self.peer_port.local_addr().unwrap())
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        self.end();
    }
}

fn self_signed() -> tempfile::NamedTempFile {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
    file
}

/// A socket that is bound but does not listen: etcd can listen on its port, and no other test is given that port.
fn reserve_port() -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket
}

/// Waits for what must come, but not forever.
pub(crate) async fn soon<F: Future>(future: F) -> F::Output {
    tokio::time::timeout(Duration::from_secs(60), future)
        .await
        .expect("it must come soon")
}
