//! A real etcd for the length of a test.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use quorate::Client;

/// The path of an etcd binary; `etcdctl` is expected beside it.
const VARIABLE: &str = "QUORATE_ETCD";

pub(crate) struct Etcd {
    binary: PathBuf,
    pub(crate) process: quorate_tests::etcd::Etcd,
    /// A self-signed certificate and its key, if clients use TLS.
    tls: Option<tempfile::NamedTempFile>,
}

impl Etcd {
    pub(crate) async fn start() -> Self {
        Self::start_with(false, &[]).await
    }

    pub(crate) async fn start_with(tls: bool, flags: &[&str]) -> Self {
        let binary = std::env::var_os(VARIABLE).expect("QUORATE_ETCD names an etcd binary");
        let binary = PathBuf::from(binary);
        let tls = tls.then(self_signed);
        let mut all = vec!["--logger=zap", "--unsafe-no-fsync"];
        all.extend(["--heartbeat-interval=20", "--election-timeout=200"]);
        all.extend_from_slice(flags);
        if let Some(file) = &tls {
            let path = file.path().to_str().unwrap();
            all.extend(["--cert-file", path, "--key-file", path]);
        }
        let process = quorate_tests::etcd::Etcd::start(&binary, &all).unwrap();
        let etcd = Self {
            binary,
            process,
            tls,
        };
        etcd.connected().await;
        etcd
    }

    /// Starts the process again after [`Etcd::kill`], and waits until it answers.
    pub(crate) async fn run(&mut self) {
        self.process.spawn().unwrap();
        self.connected().await;
    }

    async fn connected(&self) {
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
        self.process.kill().unwrap();
    }

    pub(crate) fn endpoint(&self) -> String {
        self.process.url().split_once("://").unwrap().1.to_owned()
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
            .args(["--endpoints", &self.process.url()])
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
}

fn self_signed() -> tempfile::NamedTempFile {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
    file
}

/// Waits for what must come, but not forever.
pub(crate) async fn soon<F: Future>(future: F) -> F::Output {
    tokio::time::timeout(Duration::from_secs(60), future)
        .await
        .expect("it must come soon")
}
