//! The commands that describe the program itself, and need no server.

use std::process::Command;

use anyhow::{Result, ensure};
use quorate_tests::server::binary;
use serde_json::Value;

fn stdout(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    ensure!(
        output.status.success() && output.stderr.is_empty(),
        "{command:?}: {output:?}"
    );
    Ok(String::from_utf8(output.stdout)?)
}

fn quorate(arguments: &[&str]) -> Result<String> {
    stdout(Command::new(binary()?).args(arguments))
}

#[test]
fn the_version_is_shown_as_text_and_json() -> Result<()> {
    ensure!(quorate(&["version"])?.starts_with(&quorate(&["--version"])?));
    let json: Value = serde_json::from_str(&quorate(&["--output", "JSON", "version"])?)?;
    ensure!(json["version"] == env!("CARGO_PKG_VERSION"), "{json}");
    // A build from an archive knows no commit.
    let git = |arguments: &[&str]| stdout(Command::new("git").args(arguments));
    if git(&["ls-files", "--error-unmatch", "Cargo.toml"]).is_ok() {
        let commit = json["commit"].as_str().unwrap_or_default();
        ensure!(git(&["cat-file", "-t", commit])? == "commit\n", "{json}");
        ensure!(quorate(&["version"])?.contains(&format!("commit: {commit}")));
    }
    Ok(())
}

#[test]
fn bash_completes_commands_flags_and_values() -> Result<()> {
    let script = r#"source <("$0" completion Bash)
        COMP_WORDS=(quorate "$@") COMP_CWORD=$#
        _quorate quorate "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"
        echo "${COMPREPLY[*]}""#;
    for (words, expected) in [
        (&["me"][..], "member\n"),
        (&["snapshot", "res"], "restore\n"),
        (&["cluster-version", "--end"], "--endpoints\n"),
        (&["get", "--output", "j"], "json\n"),
    ] {
        let mut bash = Command::new("bash");
        let offered = stdout(bash.args(["-c", script]).arg(binary()?).args(words))?;
        ensure!(offered == expected, "{words:?}: {offered}");
    }
    Ok(())
}

#[test]
fn every_command_is_in_a_group_of_the_help_and_has_a_manual_page() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let pages = directory.path().join("man1");
    stdout(Command::new(binary()?).args(["man", "--out"]).arg(&pages))?;
    let help = quorate(&["--help"])?;
    let list = help.split("Options:").next().unwrap_or_default();
    let commands = list.lines().filter_map(|line| line.strip_prefix("  "));
    let commands: Vec<_> = commands.filter_map(|line| line.split(' ').next()).collect();
    ensure!(
        commands.ends_with(&["defrag", "version", "completion"]),
        "{help}"
    );
    let index = std::fs::read_to_string(pages.join("quorate.1"))?;
    ensure!(index.matches("(1)").count() == commands.len(), "{index}");
    for command in commands {
        ensure!(
            pages.join(format!("quorate-{command}.1")).exists(),
            "{command}"
        );
    }
    let restore = std::fs::read_to_string(pages.join("quorate-snapshot-restore.1"))?;
    ensure!(restore.contains(r"\-\-bump\-revision"), "{restore}");
    Ok(())
}

#[test]
fn the_short_help_of_etcd_has_the_usual_flags() -> Result<()> {
    let short = quorate(&["etcd", "-h"])?;
    ensure!(short.lines().count() <= 60, "{short}");
    ensure!(short.contains("--listen-client-urls"), "{short}");
    ensure!(quorate(&["etcd", "--help"])?.contains("--election-timeout"));
    Ok(())
}

#[test]
fn a_client_command_warns_of_a_misspelt_variable() -> Result<()> {
    let mut command = Command::new(binary()?);
    command.args(["snapshot", "status", "/dev/null"]);
    let output = command.env("QUORATE_ENDPOINT", "x").output()?;
    let stderr = String::from_utf8(output.stderr)?;
    let warning = "QUORATE_ENDPOINT; did you mean QUORATE_ENDPOINTS?";
    ensure!(stderr.contains(warning), "{stderr}");
    Ok(())
}
