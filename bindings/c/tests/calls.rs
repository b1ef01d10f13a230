//! Calls by name from C: a program's own retry loop, and `quorate_curl.h` against real HTTP servers.

#[allow(dead_code, reason = "programs.rs uses the rest")]
mod built;

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use built::{Build, build_with, builds, compile, here, output_of, run};
use quorate::Registration;
use quorate_tests::process::OwnedChild;
use quorate_tests::server::{Server, binary};

/// Longer than any program takes on a slow machine.
const PATIENCE: Duration = Duration::from_secs(300);

/// Starts `http_instances.py`, and returns its ports.
fn http_instances() -> (OwnedChild, Vec<String>) {
    let mut command = Command::new("python3");
    command.arg(here("tests/programs/http_instances.py"));
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = OwnedChild::spawn(&mut command).expect("it starts");
    let output = child.child().stdout.take().expect("a pipe");
    let line = BufReader::new(output).lines().next();
    let ports = line.expect("a line").expect("the ports");
    (child, ports.split(' ').map(str::to_owned).collect())
}

fn with_libcurl(compiler: &str, standard: &str, source: &str, build: Build) -> PathBuf {
    let libcurl = output_of("pkg-config", &["--cflags", "--libs", "libcurl"]);
    let libcurl = libcurl.expect("libcurl's headers are installed");
    let mut flags = vec![standard];
    flags.extend(libcurl.split_whitespace());
    build_with(compiler, &here(source), "calls-curl", build, &flags)
}

fn passes_with_libcurl(compiler: &str, standard: &str, build: Build) {
    let program = with_libcurl(compiler, standard, "tests/programs/curl.c", build);
    let server = Server::start().expect("a server starts");
    let mut apply = Command::new(binary().expect("the server is built"));
    apply.args(["policy", "apply", &here("tests/programs/curl.yaml")]);
    apply.args(["--endpoints", server.address(), "--request-timeout", "60"]);
    run(apply.stdout(Stdio::null()), PATIENCE);
    let (_instances, ports) = http_instances();
    let mut command = Command::new(program);
    run(command.arg(server.address()).args(ports), PATIENCE);
}

#[test]
fn the_prescribed_retry_loop_tries_each_instance_once() {
    let server = Server::start().expect("a server starts");
    let mut command = Command::new(compile("retry_loop", Build::Plain));
    run(command.arg(server.address()), PATIENCE);
}

#[test]
#[ignore = "needs libcurl: make verify-suite-libcurl"]
fn libcurl_in_c99() {
    let strictest = *builds().last().expect("a build");
    passes_with_libcurl("gcc", "-std=c99", strictest);
}

#[test]
#[ignore = "needs libcurl: make verify-suite-libcurl"]
fn libcurl_in_cpp17() {
    passes_with_libcurl("g++", "-std=c++17", Build::Plain);
}

#[test]
#[ignore = "needs libcurl: make verify-suite-libcurl"]
fn libcurl_example() {
    let program = with_libcurl("gcc", "-std=c99", "examples/curl.c", Build::Plain);
    let server = Server::start().expect("a server starts");
    let (_instances, ports) = http_instances();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let _registration = runtime.block_on(async {
        let client = quorate::Client::builder().endpoints([server.address()]);
        let client = client.build().expect("a client");
        let address = format!("127.0.0.1:{}", ports[0]);
        let registration = client.register(Registration::new("shop", address)).await;
        (client, registration.expect("it is registered"))
    });
    let mut command = Command::new(program);
    command.env("QUORATE_ENDPOINTS", server.address());
    command.env("BAGGAGE", "user=7").env("no_proxy", "*");
    let output = command.arg("http://shop/items").output().expect("it runs");
    let body = String::from_utf8_lossy(&output.stdout);
    assert!(body.contains("[baggage=user=7]"), "{output:?}");
}
