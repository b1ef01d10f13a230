//! Unmodified etcd clients against a real server: see `tests/`.

use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_tests::cluster::{Cluster, reserve};
use quorate_tests::process::OwnedChild;
use quorate_tests::server::{Server, binary};

/// What the foreign clients talk to.
#[derive(Debug)]
pub struct Target {
    endpoint: String,
    /// Held so that it lives as long as the test; `None` for a server somebody else started.
    _server: Option<Server>,
}

impl Target {
    /// A server of our own, or the one that `QUORATE_FOREIGN_ENDPOINT` names: with a real etcd
    /// there, the same tests show that they ask for nothing but etcd's behaviour.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn start() -> Result<Self> {
        if let Ok(endpoint) = std::env::var("QUORATE_FOREIGN_ENDPOINT") {
            return Ok(Self {
                endpoint,
                _server: None,
            });
        }
        let server = Server::start()?;
        Ok(Self {
            endpoint: server.address().to_owned(),
            _server: Some(server),
        })
    }

    /// Servers that are there, separated by commas.
    #[must_use]
    pub fn at(endpoint: &str) -> Self {
        Self {
            endpoint: endpoint.to_owned(),
            _server: None,
        }
    }

    /// `host:port`.
    #[must_use]
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// A name that no other test and no earlier run has used.
    #[must_use]
    pub fn unique(&self, name: &str) -> String {
        let now = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap_or_default();
        format!("{name}-{}-{}", std::process::id(), now.as_nanos())
    }
}

/// Runs a program at the leader of three members, at a follower and at an edge node, which `QUORATE_FOREIGN_ENDPOINT` names.
///
/// # Errors
/// When it fails at one of them; with what it printed.
pub async fn at_leader_and_follower(program: &mut Command) -> Result<()> {
    // These clients try nothing again: a busy machine must not cost the leadership.
    let cluster = Cluster::start_with(3, &["--election-timeout", "3s"])?;
    let leader = cluster.leader().await?;
    let [leader, follower] = [leader, (leader + 1) % 3].map(|at| cluster.members()[at].address());
    let (_port, edge) = reserve()?;
    let edge = edge.to_string();
    let mut command = Command::new(binary()?);
    command.args([
        "edge",
        "--log-level",
        "warn",
        "--join",
        leader,
        "--listen-client",
        &edge,
    ]);
    let _edge = OwnedChild::spawn(&mut command)?;
    // It listens before it has joined, and responds afterwards.
    let deadline = Instant::now() + Duration::from_secs(60);
    while TcpStream::connect(&edge).is_err() {
        ensure!(Instant::now() < deadline, "the edge node does not listen");
        std::thread::sleep(Duration::from_millis(10));
    }
    for (role, address) in [
        ("leader", leader),
        ("follower", follower),
        ("edge node", &edge),
    ] {
        let ended = program.env("QUORATE_FOREIGN_ENDPOINT", address).output()?;
        let printed = [ended.stdout, ended.stderr].concat();
        ensure!(
            ended.status.success(),
            "at the {role}: {}",
            String::from_utf8_lossy(&printed)
        );
    }
    Ok(())
}

/// The same with the tests of this program, but for those with `cluster` in their name.
///
/// # Errors
/// When one fails.
pub async fn again_on_a_cluster() -> Result<()> {
    let mut tests = Command::new(std::env::current_exe()?);
    // One after the other: one of them compacts.
    at_leader_and_follower(tests.args(["--skip", "cluster", "--test-threads=1"])).await
}
