//! `lock`, `elect` and `register` end every process of their command, and leave it its terminal.

use anyhow::{Result, ensure};
use quorate_tests::server::binary;
use rustix::process::{Pid, Signal, kill_process, test_kill_process};

use crate::command_line::CommandLine;
use crate::command_line::running::Running;

/// Starts a worker that is an orphan in another session, as a daemon is.
const DAEMON: &str = r#"worker=$(setsid sh -c 'sleep 90 >&3 & echo $!')"#;
/// Starts a worker in another session that ignores SIGTERM.
const STUBBORN: &str = r#"setsid sh -c 'trap "" TERM; echo worker=$$; exec sleep 90' & wait"#;

fn with_daemon(then: &str) -> String {
    format!("exec 3>&1; {DAEMON}; echo worker=$worker; {then}")
}

/// Runs `quorate WORDS -- sh -c SCRIPT`. Whatever runs the tests may have left signals ignored.
fn start(line: &CommandLine, words: &str, script: &str) -> Result<Running> {
    let mut command = line.program("env")?;
    command.arg("--default-signal").arg(binary()?);
    Running::start(
        command
            .args(words.split(' '))
            .args(["--", "sh", "-c", script]),
    )
}

fn status_of(pid: Pid) -> Result<String> {
    Ok(std::fs::read_to_string(format!(
        "/proc/{}/status",
        pid.as_raw_pid()
    ))?)
}

fn exists(pid: Pid) -> bool {
    test_kill_process(pid).is_ok()
}

#[test]
fn a_signal_to_the_wrapper_ends_the_whole_job() -> Result<()> {
    let line = CommandLine::start()?;
    for (words, signal) in [
        ("lock l --ttl 60", Signal::TERM),
        ("lock l --ttl 60 --timeout 0", Signal::HUP),
        ("lock l --ttl 60 --timeout 0", Signal::INT),
        ("elect e --ttl 60", Signal::QUIT),
        ("elect e --ttl 60 --timeout 0", Signal::USR1),
        ("register web 127.0.0.1:1", Signal::TERM),
        ("register web 127.0.0.1:1", Signal::ALARM),
    ] {
        let mut job = start(&line, words, &with_daemon("exec cat"))?;
        let worker = job.pid("worker")?;
        // A shell can lose a signal just before `exec`.
        job.send("running\n")?;
        job.expect("running")?;
        job.child.signal(signal)?;
        let status = job.wait()?;
        ensure!(!exists(worker), "{words}: the worker outlived {signal:?}");
        ensure!(
            status.code() == Some(128 + signal.as_raw()),
            "{words}: {status}"
        );
    }
    Ok(())
}

#[test]
fn the_lock_is_held_while_a_grandchild_cleans_up() -> Result<()> {
    let line = CommandLine::start()?;
    let script = r#"trap : TERM; sh -c '
        cleanup() { "$QUORATE" lock l --timeout 0 -- true; echo contender=$?; exit; }
        trap cleanup TERM; sleep 90 & echo ready; wait'; exit 3"#;
    let mut job = start(&line, "lock l --ttl 60", script)?;
    job.expect("ready")?;
    job.child.signal(Signal::TERM)?;
    ensure!(job.expect("contender=")? == "8");
    ensure!(job.wait()?.code() == Some(3));
    Ok(())
}

#[test]
fn a_lost_lock_kills_a_worker_that_ignores_sigterm() -> Result<()> {
    let line = CommandLine::start()?;
    let mut job = start(&line, "lock l --ttl 60", STUBBORN)?;
    let worker = job.pid("worker")?;
    line.ok(&["del", "--prefix", "l/"])?;
    ensure!(job.wait()?.code() == Some(9));
    ensure!(!exists(worker));
    Ok(())
}

#[test]
fn the_job_ends_when_the_wrapper_or_the_supervisor_is_killed() -> Result<()> {
    let line = CommandLine::start()?;
    let script = with_daemon("echo supervisor=$PPID; exec sleep 90");
    for victim in ["wrapper", "group", "supervisor"] {
        let mut job = start(&line, &format!("lock {victim} --ttl 60"), &script)?;
        let supervisor = job.pid("supervisor")?;
        match victim {
            "wrapper" => job.child.signal(Signal::KILL)?,
            "group" => job.signal_group(Signal::KILL)?,
            _ => kill_process(supervisor, Signal::KILL)?,
        }
        job.until_all_ended()?;
    }
    Ok(())
}

#[test]
fn the_job_of_a_suspended_wrapper_ends_with_its_lease() -> Result<()> {
    let line = CommandLine::start()?;
    let script = "trap 'echo terminated; exit' TERM; sleep 90 & echo ready; wait";
    let mut job = start(&line, "elect e --ttl 8", script)?;
    job.expect("ready")?;
    job.child.signal(Signal::STOP)?;
    job.expect("terminated")?;
    job.child.signal(Signal::CONT)?;
    ensure!(job.wait()?.code() == Some(9));
    Ok(())
}

#[test]
fn a_command_that_exits_normally_may_leave_a_daemon_with_detach() -> Result<()> {
    let line = CommandLine::start()?;
    let mut job = start(&line, "lock l --ttl 60 --detach", &with_daemon("exit 4"))?;
    let worker = job.pid("worker")?;
    ensure!(job.wait()?.code() == Some(4));
    let state = status_of(worker)?;
    kill_process(worker, Signal::KILL)?;
    ensure!(!state.contains("zombie"));
    Ok(())
}

#[test]
fn a_script_needs_no_interpreter_line() -> Result<()> {
    let line = CommandLine::start()?;
    let script = r#"cd "$(mktemp -d)" && echo 'exit $1' >job && chmod +x job
        "$QUORATE" lock l --ttl 60 -- ./job 3; code=$?; rm -r "$PWD"; exit $code"#;
    let mut job = Running::start(line.program("sh")?.args(["-c", script]))?;
    ensure!(job.wait()?.code() == Some(3));
    Ok(())
}

#[test]
fn a_signal_that_is_ignored_stays_ignored() -> Result<()> {
    let line = CommandLine::start()?;
    let script = r#"trap '' HUP; exec "$QUORATE" lock l --ttl 60 -- sh -c 'echo ready; read code; exit $code'"#;
    let mut job = Running::start(line.program("sh")?.args(["-c", script]))?;
    job.expect("ready")?;
    job.signal_group(Signal::HUP)?;
    job.send("5\n")?;
    ensure!(job.wait()?.code() == Some(5));
    Ok(())
}

#[test]
#[ignore = "needs script: make test-tools"]
fn an_interactive_command_keeps_its_terminal() -> Result<()> {
    let line = CommandLine::start()?;
    let script = r#"echo reader=$$; while read word; do echo "got:$word"; done </dev/tty"#;
    // `script` gives the shell a pseudo-terminal, which echoes what is typed.
    let shell = "exec env --default-signal bash --norc --noediting +o history -i";
    let mut command = line.program("script")?;
    command
        .args(["-qefc", shell, "/dev/null"])
        .env("SHELL", "/bin/sh");
    let mut terminal = Running::start(command.env("JOB", with_daemon(script)))?;
    terminal.send("\"$QUORATE\" lock l --ttl 600 -- sh -c \"$JOB\"\n")?;
    let worker = terminal.pid("worker")?;
    let reader = terminal.pid("reader")?;
    terminal.send("one\n")?;
    terminal.expect("got:one")?;

    terminal.send("\x1a")?;
    terminal.expect("Stopped")?;
    // The shell waits only for the wrapper, and until the command is suspended too it could take the next line.
    while !status_of(reader)?.contains("(stopped)") {
        std::thread::yield_now();
    }
    terminal.send("fg; echo code$((0))=$?\n")?;
    terminal.expect("lock l")?;
    terminal.send("two\n")?;
    terminal.expect("got:two")?;

    terminal.send("\x03")?;
    ensure!(terminal.expect("code0=")? == "130");
    ensure!(!exists(worker));
    terminal.send("exit\n")?;
    terminal.wait()?;
    Ok(())
}

#[test]
fn a_timeout_of_zero_tries_once_to_lead() -> Result<()> {
    let line = CommandLine::start()?;
    let inside = r#""$QUORATE" elect e --timeout 0s -- true; echo $?"#;
    ensure!(line.ok(&["elect", "e", "--timeout", "0", "--", "sh", "-c", inside])? == "8\n");
    Ok(())
}
