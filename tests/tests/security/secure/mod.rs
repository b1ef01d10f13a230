//! `quorate serve --secure`, `quorate token` and `quorate cert`, as an operator uses them.

mod backup_endpoints;
mod certificates;
mod joining;
mod renewal;
mod start;

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use quorate_tests::cluster::eventually;
use quorate_tests::credentials::Credentials;
use quorate_tests::server::{Server, binary};

/// A secure server, to which the harness connects as root.
fn start(flags: &[&str]) -> Result<Server> {
    let mut server = Server::start_with(flags)?;
    as_root(&mut server);
    Ok(server)
}

fn as_root(server: &mut Server) {
    server.set_credentials(Credentials::from_file(&file(server, "root.pem")));
}

/// A path in the server's data directory.
fn file(server: &Server, name: &str) -> String {
    path(&server.data_directory(), name)
}

fn path(directory: &Path, name: &str) -> String {
    directory.join(name).display().to_string()
}

/// Runs a program. The result is its stdout, or an error with its stderr.
fn output(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}: {stderr}", output.status);
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// Runs `quorate` with these words.
fn quorate(line: &str) -> Result<String> {
    output(Command::new(binary()?).args(line.split(' ')))
}

/// Runs a client command with a credentials file.
fn run_as(credentials: &str, server: &Server, line: &str) -> Result<String> {
    let mut command = Command::new(binary()?);
    command.env("QUORATE_CREDENTIALS", credentials);
    command.env("QUORATE_ENDPOINTS", server.address());
    command.env("QUORATE_REQUEST_TIMEOUT", "20");
    output(command.args(line.split(' ')))
}

/// Runs a client command as root.
fn run(server: &Server, line: &str) -> Result<String> {
    run_as(&file(server, "root.pem"), server, line)
}

#[track_caller]
fn assert_fails<T>(result: Result<T>, words: &str) {
    let Err(error) = result else {
        panic!("succeeded, but should fail with {words:?}");
    };
    assert!(format!("{error:#}").contains(words), "{error:#}");
}

/// The log of a start that fails.
fn failed_start(server: &mut Server, flags: &[&str]) -> Result<String> {
    server.set_flags(flags);
    server.clear_log()?;
    server.spawn()?;
    ensure!(!server.until_ended()?.success());
    Ok(server.log())
}

/// A new member that has joined with a token.
fn join(founder: &Server, name: &str, flags: &[&str]) -> Result<Server> {
    let token = run(founder, "token create")?;
    start(&[&["--name", name, "--join", &token], flags].concat())
}

async fn until_voters(server: &Server, count: usize) -> Result<()> {
    eventually(async || {
        let status = server.command("status").await?;
        let members = status[0]["cluster"]["members"].as_array().cloned();
        let members = members.unwrap_or_default().into_iter();
        let works = |health: &str| health == "ok" || health.starts_with("registry incomplete");
        let voters = members
            .filter(|one| one["role"] != "learner" && one["health"].as_str().is_some_and(works));
        ensure!(voters.count() == count, "{status}");
        Ok(())
    })
    .await
}
