//! `quorate locks` agrees with who really holds a lock.

use anyhow::{Context, Result, ensure};
use quorate_proto::v3lockpb::LockRequest;
use quorate_proto::v3lockpb::lock_client::LockClient;
use serde_json::{Value, json};

use crate::command_line::CommandLine;
use crate::command_line::running::Running;

/// The name, state, value and blocking key of each row.
fn listed(line: &CommandLine, arguments: &[&str]) -> Result<Value> {
    let rows = line.json(&[&["locks"], arguments].concat())?;
    let rows = rows.as_array().context("no array")?.iter();
    let short = |row: &Value| json!([row["name"], row["state"], row["value"], row["blocked_by"]]);
    Ok(rows.map(short).collect())
}

/// Starts a command, and waits until it has written its key.
fn contend(line: &CommandLine, arguments: &[&str], watch: &mut Running) -> Result<Running> {
    let job = ["--ttl", "600", "--", "sh", "-c", "echo running; exec cat"];
    let running = Running::start(&mut line.command(&[arguments, &job[..]].concat())?)?;
    watch.expect(&format!("PUT\t{}/", arguments[1]))?;
    Ok(running)
}

#[tokio::test]
async fn holders_waiters_and_blocking_keys_are_listed() -> Result<()> {
    let line = CommandLine::start()?;
    ensure!(listed(&line, &[])? == json!([]));
    line.ok(&["put", "data/1f", "looks like a contender"])?;
    let watch = ["watch", "--prefix", "", "--revision", "3"];
    let watch = &mut Running::start(&mut line.command(&watch)?)?;
    // As etcd's clients take it.
    let mut locks = LockClient::connect(line.server.url()).await?;
    let name = b"a/7".to_vec();
    let nested = locks.lock(LockRequest { name, lease: 0 }).await?;
    let nested = String::from_utf8(nested.into_inner().key)?;
    watch.expect(&nested)?;
    let mut next = contend(&line, &["lock", "a/7"], watch)?;
    let _others = [
        contend(&line, &["lock", "a"], watch)?,
        contend(&line, &["lock", "data"], watch)?,
        contend(&line, &["elect", "e", "--value", "first"], watch)?,
        contend(&line, &["elect", "e", "--value", "second"], watch)?,
    ];
    let expected = [
        json!(["a", "waiter", null, nested]),
        json!(["a/7", "holder", null, null]),
        json!(["a/7", "waiter", null, null]),
        json!(["data", "waiter", null, "data/1f"]),
        json!(["e", "holder", "first", null]),
        json!(["e", "waiter", "second", null]),
    ];
    assert_eq!(listed(&line, &[])?, json!(expected));
    assert_eq!(listed(&line, &["a"])?, json!(expected[..1]));
    assert_eq!(listed(&line, &["a", "--prefix"])?, json!(expected[..3]));
    assert_eq!(listed(&line, &["--limit", "2"])?, json!(expected[..2]));
    ensure!(line.fails(&["locks", "dat"])?.0 == 6);
    let leader = line.json(&["elect", "e", "--leader"])?;
    ensure!(line.json(&["locks", "e"])?[0]["token"] == leader["token"]);

    for command in ["lock", "elect"] {
        let (code, message) = line.fails(&[command, "e", "--timeout", "0", "--", "true"])?;
        ensure!(code == 8 && message.contains("(timeout)"), "{message}");
    }

    let holder = line.json(&["locks", "a/7"])?;
    let lease = holder[0]["lease_id"].as_str().context("no lease")?;
    line.ok(&["lease", "revoke", lease])?;
    next.expect("running")?;
    assert_eq!(listed(&line, &["a/7"])?, json!(expected[1..2]));
    Ok(())
}
