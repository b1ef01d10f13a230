//! Command output is safe, short and useful for people, and exact for programs.

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::command_line::CommandLine;
use crate::command_line::running::Running;

const HOSTILE: &str = "a\x1b[2J\nforged\t\u{202e}z";
const ESCAPED: &str = r"a\u{1b}[2J\nforged\t\u{202e}z";

#[test]
fn stored_text_is_escaped_except_in_json_and_a_single_get() -> Result<()> {
    let line = CommandLine::start()?;
    let huge = "x".repeat(100_000);
    line.ok(&["put", HOSTILE, HOSTILE])?;
    line.ok(&["put", "b", &huge])?;
    let table = line.ok(&["get", "--prefix", ""])?;
    ensure!(
        table.lines().count() == 3 && table.matches(ESCAPED).count() == 2,
        "{table:.500}"
    );
    ensure!(table.len() < 5_000 && table.contains("98976 characters omitted"));
    let mut watch =
        Running::start(&mut line.command(&["watch", "--prefix", "a", "--revision", "1"])?)?;
    ensure!(watch.expect("PUT\t")? == format!("{ESCAPED}\t{ESCAPED}"));

    ensure!(line.ok(&["get", HOSTILE])? == format!("{HOSTILE}\n"));
    let json: Value =
        serde_json::from_str(&line.ok(&["get", "--prefix", "", "--output", "json"])?)?;
    ensure!(json[0]["value"] == HOSTILE && json[1]["value"] == huge);

    let (_, told) = line.fails(&["snapshot", "status", &format!("/{HOSTILE}{huge}")])?;
    ensure!(
        told.len() < 5_000 && !told.contains(['\x1b', '\u{202e}']),
        "{told:.500}"
    );
    Ok(())
}

#[test]
fn a_log_field_cannot_forge_a_line() -> Result<()> {
    let line = CommandLine::start()?;
    let directory = tempfile::tempdir()?;
    let mut command = line.program("sh")?;
    let serve = r#"exec "$QUORATE" serve --listen-client 127.0.0.1:0 --listen-peer 127.0.0.1:0 --data-dir "$0" 2>&1"#;
    let mut server = Running::start(
        command
            .args(["-c", serve])
            .arg(directory.path().join(HOSTILE)),
    )?;
    ensure!(server.expect("ready to serve")?.ends_with(ESCAPED));
    Ok(())
}

#[test]
fn tables_show_dates_and_only_the_instance_that_was_added() -> Result<()> {
    let line = CommandLine::start()?;
    line.ok(&["persistent", "add", "db", "first:1"])?;
    let added = line.ok(&["persistent", "add", "db", "second:1"])?;
    ensure!(
        added.matches("second:1").count() == 2 && !added.contains("first"),
        "{added}"
    );
    let all = line.ok(&["persistent", "add", "db", "third:1", "--output", "json"])?;
    ensure!(all.contains("first:1") && all.contains("third:1"), "{all}");

    line.ok(&["register", "web", "web:1", "--", "true"])?;
    for command in [&["why", "web:1"][..], &["audit"]] {
        let table = line.ok(command)?;
        let is_date =
            |cell: &str| cell.len() == "2026-01-02T03:04:05.678Z".len() && cell.ends_with('Z');
        ensure!(table.split_whitespace().any(is_date), "{table}");
    }
    Ok(())
}

#[test]
fn compacting_too_little_at_the_quota_suggests_all() -> Result<()> {
    let line = CommandLine::start_with(&["--quota", "1MiB", "--auto-compaction-retention", "0"])?;
    let compact = ["compact", "--keep", "1000"];
    let value = "x".repeat(100_000);
    line.ok(&["put", "k", &value])?;
    ensure!(line.run(&compact)?.stderr.is_empty());
    while line.run(&["put", "k", &value])?.status.success() {}
    let output = line.run(&compact)?;
    let told = String::from_utf8(output.stderr)?;
    ensure!(
        output.status.success() && told.contains("compact --all"),
        "{told}"
    );
    Ok(())
}
