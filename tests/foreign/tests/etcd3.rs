//! The packages `etcd3` of Python and of Node.js, as `make test-foreign` has installed them.

use std::process::Command;

use anyhow::Result;
use quorate_foreign::at_leader_and_follower;

#[tokio::test]
async fn python() -> Result<()> {
    let mut python = Command::new("../../.venv/bin/python");
    at_leader_and_follower(python.args(["-m", "pytest", "-q", "-p", "no:cacheprovider", "python"]))
        .await
}

#[tokio::test]
async fn node() -> Result<()> {
    let mut node = Command::new("node");
    at_leader_and_follower(node.args(["--test", "--test-timeout=120000", "node/etcd3.test.mjs"]))
        .await
}
