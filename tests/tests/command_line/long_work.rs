//! Commands that can take long: their progress, their timeouts, and what an interruption leaves behind.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_tests::server::Server;
use rustix::process::Signal;

use crate::command_line::CommandLine;
use crate::command_line::running::Running;

/// Polls without a pause, to catch a state that lasts only briefly.
fn until(mut condition: impl FnMut() -> bool) -> Result<()> {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition() {
        ensure!(Instant::now() < deadline, "the condition was never met");
        std::thread::yield_now();
    }
    Ok(())
}

fn is_empty(directory: &Path) -> bool {
    directory
        .read_dir()
        .is_ok_and(|mut files| files.next().is_none())
}

#[tokio::test]
async fn an_interrupted_save_or_restore_leaves_nothing() -> Result<()> {
    let line = CommandLine::start()?;
    let client = quorate::Client::builder().endpoints([line.server.address()]);
    let client = client.request_timeout(Duration::from_secs(60)).build()?;
    for _ in 0..40 {
        client.put("k", vec![7; 1_000_000]).await?;
    }
    let directory = tempfile::tempdir()?;
    let command = |arguments: &[&str]| -> Result<_> {
        let mut command = line.command(arguments)?;
        Running::start(command.current_dir(directory.path()))
    };

    let place = directory.path().to_str().context("not UTF-8")?;
    let (code, message) = line.fails(&["snapshot", "save", place])?;
    ensure!(code == 5 && message.contains("a directory"), "{message}");

    let save = ["snapshot", "save", "backup.db"];
    let mut saving = command(&save)?;
    until(|| !is_empty(directory.path()))?;
    saving.signal_group(Signal::INT)?;
    let status = saving.wait()?;
    ensure!(is_empty(directory.path()), "{status}");
    ensure!(status.code() == Some(130), "{status}");

    ensure!(command(&save)?.wait()?.success());
    let data = directory.path().join("data");
    let mut restoring = command(&["snapshot", "restore", "backup.db", "--data-dir", "data"])?;
    let unfinished = data.join("store.unfinished");
    until(|| unfinished.exists() && !is_empty(&unfinished))?;
    restoring.signal_group(Signal::TERM)?;
    let status = restoring.wait()?;
    ensure!(!data.exists() && status.code() == Some(143), "{status}");

    // The history is large enough to show whether `compact --wait` has waited.
    let compacted = line.json(&["compact", "--all", "--wait"])?;
    ensure!(compacted["compacted"] == true, "{compacted}");
    let freed = line.json(&["defrag"])?[0]["freed_bytes"].as_u64();
    ensure!(freed > Some(20_000_000), "{freed:?}");
    ensure!(line.json(&["compact", "--all", "--wait"])?["compacted"] == false);
    Ok(())
}

#[test]
fn defragmenting_a_small_store_never_frees_a_negative_amount() -> Result<()> {
    let line = CommandLine::start()?;
    let output = line.run(&["defrag"])?;
    let table = String::from_utf8(output.stdout)?;
    ensure!(
        output.stderr.is_empty() && table.contains("FREED"),
        "{table}"
    );
    let freed = table
        .lines()
        .nth(1)
        .and_then(|row| row.split_whitespace().nth(3));
    ensure!(freed.is_some_and(|freed| freed.ends_with('B')), "{table}");
    Ok(())
}

#[test]
#[ignore = "needs script: make test-tools"]
fn a_drain_that_cannot_finish_shows_progress_and_times_out() -> Result<()> {
    let line = CommandLine::start_with(&["--name", "one", "--slot-moves", "1024"])?;
    let peer = line.server.peer_address();
    let mut data = Server::start_with(&["--name", "two", "--roles", "data", "--join", peer])?;
    line.ok(&["slots", "--wait"])?;
    data.kill();
    // `script` gives the command a terminal.
    let drain = r#""$QUORATE" slots drain one --timeout 1s"#;
    let mut script = line.program("script")?;
    script.args(["-qefc", drain, "/dev/null"]);
    let mut terminal = Running::start(script.env("TERM", "xterm").env("SHELL", "/bin/sh"))?;
    let rest = terminal.expect("moving slots: 0% of 1024")?;
    ensure!(
        rest.contains("\r\x1b[Kquorate: 1024 slots are still to move"),
        "{rest:?}"
    );
    ensure!(terminal.wait()?.code() == Some(8));

    data.restart()?;
    let members = line.json(&["slots", "drain", "one", "--timeout", "1m"])?;
    let mut members = members.as_array().context("no array")?.iter();
    ensure!(members.any(|member| member["name"] == "one" && member["state"] == "drained"));
    Ok(())
}
