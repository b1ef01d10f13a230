//! The C programs of `programs/`, built against the installed library as anybody would, and run
//! against a real server: as they are, under AddressSanitizer with its search for leaks, and under
//! Valgrind.
//!
//! A test that needs more than gcc is ignored, and `make test-tools` runs it.
//! Run `cargo build -p quorate-c -p quorate-server` first.

mod built;

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use built::{Build, build_with, builds, compile, here, output_of, prefix, require, run};
use quorate_tests::pki::{Pki, Tls};
use quorate_tests::process::OwnedChild;
use quorate_tests::server::{Server, binary};
use rustix::process::Signal;

/// Longer than any program takes on a slow machine.
const PATIENCE: Duration = Duration::from_secs(300);

/// A server that has `programs/policy.yaml`.
fn governed_server() -> Server {
    let server = Server::start().expect("a server starts");
    let mut apply = Command::new(binary().expect("the server is built"));
    apply.args(["policy", "apply", &here("tests/programs/policy.yaml")]);
    apply.args(["--endpoints", server.address(), "--request-timeout", "60"]);
    run(apply.stdout(Stdio::null()), PATIENCE);
    server
}

/// One program, on a small stack and under the sanitizers, against a server of its own.
fn passes(name: &str) {
    for &build in builds() {
        let server = Server::start().expect("a server starts");
        let mut command = Command::new(compile(name, build));
        command.arg(server.address());
        run(&mut command, PATIENCE);
    }
}

/// The same without the sanitizers, which have threads of their own and do not follow a cancellation.
fn passes_plainly(name: &str) {
    let server = Server::start().expect("a server starts");
    let mut command = Command::new(compile(name, Build::Plain));
    run(command.arg(server.address()), PATIENCE);
}

#[test]
fn keys() {
    passes("keys");
}

#[test]
fn locks() {
    passes("locks");
}

#[test]
fn recipes() {
    passes("recipes");
}

#[test]
fn operations() {
    passes("operations");
}

#[test]
fn closing() {
    passes("closing");
}

#[test]
fn holders() {
    passes("holders");
}

#[test]
fn workers() {
    passes("workers");
}

#[test]
fn partitions() {
    passes("partitions");
}

#[test]
fn discovery() {
    passes("discovery");
}

#[test]
fn serving() {
    passes("serving");
}

#[test]
fn policy() {
    for &build in builds() {
        let server = governed_server();
        let mut command = Command::new(compile("policy", build));
        run(command.arg(server.address()), PATIENCE);
    }
}

#[test]
fn served_requests_count_for_the_service() {
    let server = Server::start_with(&["--traffic-interval", "100ms"]).expect("a server starts");
    let mut command = Command::new(compile("served", Build::Plain));
    command.arg(server.address()).stdin(Stdio::piped());
    let mut child = OwnedChild::spawn(&mut command).expect("it starts");
    let (started, mut traffic) = (Instant::now(), String::new());
    while !traffic.contains(r#""success_ratio":0.25"#) {
        assert!(started.elapsed() < PATIENCE, "{traffic}");
        std::thread::sleep(Duration::from_millis(50));
        let mut stream = TcpStream::connect(server.address()).expect("a connection");
        let request = "GET /v1/traffic/shop?window=10m HTTP/1.0\r\nHost: localhost\r\n\r\n";
        stream.write_all(request.as_bytes()).expect("a request");
        traffic = std::io::read_to_string(stream).expect("a response");
    }
    drop(child.child().stdin.take());
    assert!(child.wait(PATIENCE).expect("it ends").success());
}

#[test]
fn misuse() {
    passes("misuse");
}

#[test]
fn callbacks() {
    passes("callbacks");
}

#[test]
fn cancelled() {
    passes_plainly("cancelled");
}

#[test]
fn last_client() {
    passes_plainly("last_client");
}

#[test]
fn no_server() {
    let mut command = Command::new(compile("no_server", Build::Plain));
    run(&mut command, PATIENCE);
}

#[test]
fn a_plugin_can_be_unloaded() {
    let source = here("tests/programs/plugin.c");
    let shared = ["-shared", "-fPIC"];
    let plugin = build_with("gcc", &source, "plugin", Build::Static, &shared);
    let host = build_with("gcc", &source, "host", Build::Plain, &["-DHOST", "-ldl"]);
    let server = Server::start().expect("a server starts");
    run(
        Command::new(host).arg(server.address()).arg(plugin),
        PATIENCE,
    );
}

#[test]
fn fork() {
    let server = Server::start().expect("a server starts");
    // `valgrind` checks its memory: GCC 12's AddressSanitizer can leave its allocator locked in the child.
    let mut command = Command::new(compile("fork", Build::Plain));
    run(command.arg(server.address()), PATIENCE);
}

#[test]
fn daemon() {
    let server = Server::start().expect("a server starts");
    let program = compile("daemon", Build::Plain);
    for reuse in ["none", "files", "sockets"] {
        run(
            Command::new(&program).args([server.address(), reuse]),
            PATIENCE,
        );
    }
}

#[test]
fn tls_on_a_small_stack() {
    let pki = Pki::new().expect("certificates");
    let server = Server::start_tls(&pki, Tls::Mutual, &[]).expect("a server starts");
    let mut command = Command::new(compile("closing", Build::SmallStack));
    command.env("QUORATE_CREDENTIALS", &pki.root.credentials);
    run(command.arg(server.url()), PATIENCE);
}

#[test]
fn notices() {
    let server = Server::start().expect("a server starts");
    let mut command = Command::new(compile("notices", Build::Plain));
    run(command.arg(server.address()), PATIENCE);
}

/// Leaves with everything open under this name.
fn leave(program: &Path, server: &Server, how: &str, name: &str) {
    let mut command = Command::new(program);
    command.args([server.address(), how, name]);
    command.env("QUORATE_TEST_CLOSE_TIMEOUT_SECONDS", "600");
    let mut child = OwnedChild::spawn(command.stdout(Stdio::piped())).expect("it starts");
    let output = child.child().stdout.take().expect("a pipe");
    let line = BufReader::new(output).lines().next();
    assert!(matches!(line, Some(Ok(line)) if line == "ending"), "{how}");
    let status = child.wait(PATIENCE).expect("it ends");
    assert!(status.success(), "{how}: {status}");
}

/// Whoever leaves with everything open has given it up when the process is gone, though all of it
/// has ten minutes to live. Only the locks of a thread that runs beside the exiting one are left to expire.
#[test]
fn exit() {
    let server = Server::start().expect("a server starts");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let program = compile("exit", Build::Plain);
    for how in [
        "return", "thread", "callback", "waiting", "late", "early", "freed", "sigwait", "join",
    ] {
        let name = how.to_owned();
        leave(&program, &server, how, &name);
        runtime.block_on(async {
            let client = quorate::Client::builder()
                .endpoints([server.address()])
                .build()
                .expect("a client");
            let view = client.discover(&name).await.expect("a view");
            assert!(view.instances.is_empty(), "{how}: {view:?}");
            let lock = client.lock(name.as_str()).try_acquire().await;
            if how == "thread" {
                assert_eq!(lock.unwrap_err().code(), quorate::ErrorCode::Conflict);
                return;
            }
            let lock = lock.unwrap_or_else(|error| panic!("{how}: {error}"));
            lock.unlock().await.expect("it is released");
            let leader = client.election(format!("{name}-chief")).leader().await;
            assert_eq!(leader, Ok(None), "{how}");
            client.close().await;
        });
    }
}

/// The program is linked statically, where the linker could leave out the library's destructor.
#[test]
fn locks_outlast_exit_handlers() {
    let server = Server::start().expect("a server starts");
    let mut command = Command::new(compile("exit", Build::Static));
    command.args([server.address(), "linger", "ledger"]);
    command.env("QUORATE_TEST_CLOSE_TIMEOUT_SECONDS", "600");
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = OwnedChild::spawn(&mut command).expect("it starts");
    let output = child.child().stdout.take().expect("a pipe");
    let line = BufReader::new(output).lines().nth(1);
    assert!(matches!(line, Some(Ok(line)) if line == "lingering"));
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let client = quorate::Client::builder().endpoints([server.address()]);
        let client = client.build().expect("a client");
        let busy = client.lock("ledger").try_acquire().await.unwrap_err();
        assert_eq!(busy.code(), quorate::ErrorCode::Conflict);
        drop(child.child().stdin.take());
        assert!(child.wait(PATIENCE).expect("it ends").success());
        assert!(client.lock("ledger").try_acquire().await.is_ok());
    });
}

#[test]
fn exit_is_bounded_when_no_server_answers() {
    let started = Instant::now();
    let mut command = Command::new(compile("exit", Build::Plain));
    // A free port of this moment, on which nobody listens.
    run(command.args(["127.0.0.1:1", "dead", "exit"]), PATIENCE);
    assert!(started.elapsed() < Duration::from_secs(60));
}

#[test]
#[ignore = "it takes minutes: make verify-valgrind"]
fn valgrind() {
    require("valgrind");
    let server = Server::start().expect("a server starts");
    for name in ["keys", "locks", "discovery", "misuse", "callbacks", "fork"] {
        // A child cannot free the memory of its parent's threads.
        let leaks = if name == "fork" { "no" } else { "full" };
        let mut command = Command::new("valgrind");
        command
            .args(["--quiet", "--error-exitcode=99"])
            .arg(format!("--leak-check={leaks}"))
            .args([
                "--show-leak-kinds=definite,indirect,possible",
                "--fair-sched=yes",
            ])
            .args(["--errors-for-leak-kinds=definite,indirect,possible"])
            .arg(suppressions("--suppressions", "valgrind"))
            .arg(compile(name, Build::Plain))
            .arg(server.address());
        run(&mut command, PATIENCE * 3);
    }
}

/// Its name makes `make verify-valgrind` run it.
#[test]
#[ignore = "needs ThreadSanitizer: make verify-valgrind"]
fn thread_sanitizer_beside_valgrind() {
    for name in [
        "keys",
        "locks",
        "discovery",
        "callbacks",
        "operations",
        "workers",
    ] {
        let server = Server::start().expect("a server starts");
        let source = here(&format!("tests/programs/{name}.c"));
        let flags = ["-std=c11", "-fsanitize=thread"];
        let mut command = Command::new(build_with("gcc", &source, name, Build::Plain, &flags));
        command.env("TSAN_OPTIONS", suppressions("suppressions", "tsan"));
        run(command.arg(server.address()), PATIENCE);
    }
}

/// The option that names a tool's installed suppressions.
fn suppressions(option: &str, tool: &str) -> String {
    format!("{option}={}/share/quorate/{tool}.supp", prefix().display())
}

/// Both libraries export what the header declares, and nothing else.
#[test]
fn symbols() {
    for (library, table) in [("libquorate.so", "-D"), ("libquorate.a", "-g")] {
        let path = format!("{}/lib/{library}", prefix().display());
        let text = output_of("nm", &[table, "--defined-only", &path]).expect("nm comes with gcc");
        let mut names: Vec<&str> = text
            .lines()
            .filter_map(|line| line.split(' ').nth(2))
            .collect();
        names.sort_unstable();
        let listed: Vec<&str> = include_str!("../quorate.symbols").lines().collect();
        assert!(
            names == listed,
            "{library} exports {:?}",
            &names[..names.len().min(500)]
        );
    }
}

/// Builds an example, with what else it wants.
fn example(name: &str, flags: &[&str]) -> PathBuf {
    let source = here(&format!("examples/{name}.c"));
    let flags = [&["-std=c11"], flags].concat();
    build_with(
        "gcc",
        &source,
        &format!("example-{name}"),
        Build::Plain,
        &flags,
    )
}

/// Starts an example that follows a service, waits for its first line that begins so, ends it with
/// SIGTERM, and expects it to leave cleanly.
fn ends_on_sigterm(command: &mut Command, first: &str) {
    let mut child = OwnedChild::spawn(command.stdout(Stdio::piped())).expect("it starts");
    let output = child.child().stdout.take().expect("a pipe");
    let mut lines = BufReader::new(output).lines();
    let found = lines.find(|line| line.as_ref().is_ok_and(|line| line.starts_with(first)));
    assert!(found.is_some(), "{command:?} did not print {first}");
    child.signal(Signal::TERM).expect("it runs");
    let status = child.wait(PATIENCE).expect("it ends");
    assert!(status.success(), "{command:?}: {status}");
}

/// Also: SIGTERM deregisters, at once and not after its ten seconds to live.
#[test]
fn example_poll() {
    let server = Server::start().expect("a server starts");
    let program = example("poll", &[]);
    let rejected = Command::new(&program).args([server.address(), ""]).output();
    assert_eq!(rejected.expect("it runs").status.code(), Some(1));
    let mut command = Command::new(program);
    ends_on_sigterm(
        command.args([server.address(), "10.0.0.1:80"]),
        "1 instances: 10.0.0.1:80",
    );
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let client = quorate::Client::builder().endpoints([server.address()]);
        let client = client.build().expect("a client");
        let view = client.discover("shop").await.expect("a view");
        assert!(view.instances.is_empty(), "{view:?}");
        client.close().await;
    });
}

#[test]
#[ignore = "needs libuv: make verify-suite-libuv"]
fn example_libuv() {
    let flags =
        output_of("pkg-config", &["--cflags", "--libs", "libuv"]).expect("libuv is installed");
    let flags: Vec<&str> = flags.split_whitespace().collect();
    let server = Server::start().expect("a server starts");
    let mut command = Command::new(example("libuv", &flags));
    ends_on_sigterm(command.arg(server.address()), "0 instances");
}

#[test]
#[ignore = "needs g++: make test-tools"]
fn wrapper_for_cpp() {
    require("g++");
    for (source, name) in [
        ("tests/programs/wrapper.cpp", "wrapper"),
        ("examples/raii.cpp", "raii"),
    ] {
        for &build in builds() {
            let program = build_with("g++", &here(source), name, build, &["-std=c++17"]);
            let server = governed_server();
            run(Command::new(program).arg(server.address()), PATIENCE);
        }
    }
}

#[test]
#[ignore = "needs g++: make test-tools"]
fn cpp_warns_of_discarded_guards() {
    let mut command = Command::new("g++");
    command.args([
        "-std=c++17",
        "-Wall",
        "-Wextra",
        "-fsyntax-only",
        "-isystem",
        &here("include"),
    ]);
    let source = here("tests/programs/warnings.cpp");
    let output = command.arg(&source).output().expect("g++ is installed");
    let messages = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{messages}");
    let text = std::fs::read_to_string(&source).expect("the source");
    for (line, number) in text.lines().zip(1..) {
        let warns = messages.contains(&format!("\n{source}:{number}:"));
        assert_eq!(warns, line.ends_with("// warns"), "{line}\n{messages}");
    }
}

/// The packages for pkg-config lead to both libraries.
#[test]
#[ignore = "needs pkg-config: make test-tools"]
fn pkg_config() {
    require("pkg-config");
    let library = prefix().join("lib");
    let told = |arguments: &[&str]| {
        let output = Command::new("pkg-config")
            .env("PKG_CONFIG_PATH", library.join("pkgconfig"))
            .args(arguments)
            .output()
            .expect("it runs");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("flags are text")
    };
    assert_eq!(
        told(&["--modversion", "quorate"]).trim(),
        env!("CARGO_PKG_VERSION")
    );
    let flags = told(&["--cflags", "--libs", "quorate"]);
    let prefix = prefix().display();
    assert_eq!(
        flags.trim(),
        format!("-I{prefix}/include -L{prefix}/lib -Wl,-rpath,{prefix}/lib -lquorate")
    );
    assert!(told(&["--static", "--libs", "quorate"]).contains("-lpthread"));

    let directory = tempfile::tempdir().expect("a directory");
    let program = directory.path().join("keys");
    let mut link = Command::new("gcc");
    link.args(["-static-pie", &here("tests/programs/keys.c"), "-o"]);
    link.arg(&program);
    link.args(told(&["--cflags", "--libs", "quorate-static"]).split_whitespace());
    run(&mut link, PATIENCE);
    let server = Server::start().expect("a server starts");
    run(Command::new(program).arg(server.address()), PATIENCE);
}

/// The CMake package leads to both libraries, also in a project that searches only for static ones.
#[test]
#[ignore = "needs CMake: make test-tools"]
fn cmake() {
    require("cmake");
    let directory = tempfile::tempdir().expect("a directory");
    let project = format!(
        "cmake_minimum_required(VERSION 3.16)\n\
         project(found C)\n\
         set(CMAKE_FIND_LIBRARY_SUFFIXES .a)\n\
         find_package(quorate {version} REQUIRED)\n\
         find_package(quorate 0.1 REQUIRED)\n\
         add_executable(shared {here}/keys.c)\n\
         target_link_libraries(shared quorate::quorate)\n\
         add_executable(static {here}/keys.c)\n\
         target_link_libraries(static quorate::quorate-static)\n",
        version = env!("CARGO_PKG_VERSION"),
        here = here("tests/programs"),
    );
    std::fs::write(directory.path().join("CMakeLists.txt"), project).expect("a file");
    let build = directory.path().join("build");
    let mut configure = Command::new("cmake");
    configure
        .arg("-S")
        .arg(directory.path())
        .arg("-B")
        .arg(&build);
    configure.arg(format!("-DCMAKE_PREFIX_PATH={}", prefix().display()));
    run(configure.stdout(Stdio::null()), PATIENCE);
    run(
        Command::new("cmake")
            .arg("--build")
            .arg(&build)
            .stdout(Stdio::null()),
        PATIENCE,
    );
    for program in ["shared", "static"] {
        let server = Server::start().expect("a server starts");
        run(
            Command::new(build.join(program)).arg(server.address()),
            PATIENCE,
        );
    }
}

/// A program can have the whole library inside.
#[test]
fn statically_linked() {
    let server = Server::start().expect("a server starts");
    let mut command = Command::new(compile("keys", Build::Static));
    run(command.arg(server.address()), PATIENCE);
}
