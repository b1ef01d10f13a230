//! An instance is listed while it can be called, at an address that can be called, and is found by that address.

use std::io::{Read, Write};
use std::net::TcpStream;

use anyhow::{Result, ensure};
use rustix::process::Signal;
use serde_json::Value;

use crate::command_line::CommandLine;
use crate::command_line::running::Running;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn register_leaves_the_registry_before_it_signals_its_command() -> Result<()> {
    let line = CommandLine::start()?;
    let script = r#"cleanup() { "$QUORATE" instances web; echo listing=$?; exit; }
        trap cleanup TERM; sleep 90 & echo id=$QUORATE_INSTANCE_ID; wait"#;
    let mut job = Running::start(
        line.command(&words("register web 127.0.0.1:1 -- sh -c"))?
            .arg(script),
    )?;
    ensure!(job.expect("id=")? == "127.0.0.1:1");
    job.child.signal(Signal::TERM)?;
    ensure!(job.expect("listing=")? == "6");
    Ok(())
}

#[test]
fn an_instance_is_up_only_while_its_probe_passes() -> Result<()> {
    let line = CommandLine::start()?;
    let mut target = quorate_tests::server::Server::start()?;
    target.kill();
    let port = target.address().trim_start_matches("127.0.0.1:").to_owned();
    let mut watch = Running::start(&mut line.command(&words("instances web --watch"))?)?;
    let register =
        format!("register web {port} --probe TCP --interval 100ms --timeout 1m --ttl 1m");
    let _register = Running::start(&mut line.command(&words(&register))?)?;
    let instance = format!("{}\tweight 100\t", target.address());
    ensure!(watch.expect(&instance)? == "starting");
    target.restart()?;
    ensure!(watch.expect(&instance)? == "up");
    target.kill();
    ensure!(watch.expect(&instance)? == "down");
    target.restart()?;
    ensure!(watch.expect(&instance)? == "up");
    Ok(())
}

#[test]
fn no_wait_starts_the_command_while_the_server_is_down() -> Result<()> {
    let mut line = CommandLine::start()?;
    line.server.kill();
    let (code, told) = line.fails(&words("register web nowhere --no-wait -- true"))?;
    ensure!(code == 2 && told.contains("host:port"), "{told}");
    let register = words("register web 127.0.0.1:1 --no-wait -- sh -c");
    let mut job = Running::start(
        line.command(&register)?
            .arg("echo id=$QUORATE_INSTANCE_ID; read code; exit $code"),
    )?;
    ensure!(job.expect("id=")? == "127.0.0.1:1");
    line.server.restart()?;
    Running::start(&mut line.command(&words("instances web --watch"))?)?.expect("127.0.0.1:1")?;
    job.send("3\n")?;
    ensure!(job.wait()?.code() == Some(3));
    Ok(())
}

#[test]
fn why_and_override_find_an_instance_by_its_address() -> Result<()> {
    let line = CommandLine::start()?;
    let register = words("register web 127.0.0.1:1 --id one --ttl 60");
    let mut job = Running::start(&mut line.command(&register)?)?;
    job.expect("registered")?;
    let mistyped = line.run(&words("override out --instance 127.0.0.1:2"))?;
    ensure!(String::from_utf8(mistyped.stderr)?.contains("no instance"));
    let mut watch = Running::start(&mut line.command(&words("instances web --watch"))?)?;
    watch.expect("\tone\t")?;
    let exact = line.run(&words("override out --instance 127.0.0.1:1"))?;
    ensure!(
        exact.status.success() && exact.stderr.is_empty(),
        "{exact:?}"
    );
    watch.expect("REMOVED\tone")?;
    ensure!(
        line.ok(&words("why 127.0.0.1:1"))?
            .contains("out of service")
    );
    job.child.signal(Signal::TERM)?;
    job.wait()?;
    ensure!(line.ok(&words("why 127.0.0.1:1"))?.contains("deregistered"));
    Ok(())
}

#[test]
fn an_address_may_be_a_url_and_covers_every_instance_at_it() -> Result<()> {
    let line = CommandLine::start()?;
    let worker = |id: &str| -> Result<Running> {
        let register = format!("register web 127.0.0.1:1 --id {id} --ttl 60");
        let mut job = Running::start(&mut line.command(&words(&register))?)?;
        job.expect("registered")?;
        Ok(job)
    };
    let (mut old, _new) = (worker("old")?, worker("new")?);
    old.child.signal(Signal::TERM)?;
    old.wait()?;
    line.ok(&words("override out --instance http://127.0.0.1:1/"))?;
    let history = line.ok(&words("why http://127.0.0.1:1/"))?;
    for event in ["deregistered", "present", "out of service"] {
        ensure!(history.contains(event), "{history}");
    }
    Ok(())
}

#[test]
fn a_wildcard_host_given_over_http_becomes_the_callers() -> Result<()> {
    let line = CommandLine::start()?;
    for (id, header, expected) in [
        ("direct", "", "127.0.0.1:80"),
        ("proxied", "X-Forwarded-For: 10.0.0.5\r\n", "0.0.0.0:80"),
    ] {
        let body = r#"{"address": "0.0.0.0:80", "ttl_ms": 600000}"#;
        let mut socket = TcpStream::connect(line.server.address())?;
        write!(
            socket,
            "PUT /v1/services/{id}/instances/i HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n{header}\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            line.server.address(),
            body.len()
        )?;
        let mut response = String::new();
        socket.read_to_string(&mut response)?;
        ensure!(response.starts_with("HTTP/1.1 200"), "{response}");
        let listed: Value =
            serde_json::from_str(&line.ok(&["instances", id, "--output", "json"])?)?;
        ensure!(listed[0]["address"] == expected, "{listed}");
    }
    ensure!(
        line.server
            .log()
            .contains("0.0.0.0:80 is a wildcard address")
    );
    Ok(())
}

#[test]
fn doubtful_instances_are_accepted_with_a_warning() -> Result<()> {
    let line = CommandLine::start()?;
    for (command, warning) in [
        ("persistent add db 0.0.0.0:1", "wildcard"),
        ("persistent add db db:0", "port 0"),
        (
            "persistent add db db:1 --metadata a=1,b=2",
            "repeat the flag",
        ),
        ("register web web:0 -- true", "port 0"),
    ] {
        let output = line.run(&words(command))?;
        let told = String::from_utf8(output.stderr)?;
        ensure!(
            output.status.success() && told.contains(warning),
            "{command}: {told}"
        );
    }
    Ok(())
}

#[test]
fn a_member_completes_its_addresses_or_warns() -> Result<()> {
    let flags = "--advertise-client http://0.0.0.0:0 --advertise-peer 0.0.0.0:1";
    let line = CommandLine::start_with(&words(flags))?;
    let log = line.server.log();
    for fix in ["--advertise-client", "--advertise-peer"] {
        let warns = |line: &str| line.contains("wildcard") && line.contains(fix);
        ensure!(log.lines().any(warns), "{log}");
    }
    let url = line.server.url().replace("127.0.0.1", "0.0.0.0");
    let listed = line.run(&words("member list"))?;
    ensure!(String::from_utf8(listed.stdout)?.contains(&url));
    ensure!(String::from_utf8(listed.stderr)?.contains("quorate member update"));
    Ok(())
}
