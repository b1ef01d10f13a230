//! The runner that limits the time of every Rust test, against scripts that print what libtest prints.

use std::path::Path;
use std::process::Command;

/// The exit code, standard output and standard error of a script under the runner.
fn run(timeout: &str, script: &str) -> (Option<i32>, String, String) {
    let output = Command::new("python3")
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/time_limit.py"))
        .args(["sh", "-c", script])
        .env("TEST_TIMEOUT", timeout)
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (
        output.status.code(),
        text(output.stdout),
        text(output.stderr),
    )
}

#[test]
fn a_hung_test_is_named_and_leaves_no_process() {
    let (code, stdout, stderr) = run(
        "60",
        "setsid sleep 600 & echo $!
         echo 'test slow has been running for over 1 seconds'
         echo 'test slow ... ok'
         echo 'test hung has been running for over 60 seconds'
         sleep 600",
    );
    assert_eq!(code, Some(124));
    assert!(stderr.contains("TIMED OUT: test hung "), "{stderr}");
    assert!(!stderr.contains("slow"), "{stderr}");
    let server = stdout.lines().next().unwrap();
    assert!(!Path::new("/proc").join(server).exists());
}

#[test]
fn a_single_thread_and_a_silent_program_have_the_limit_too() {
    let (code, _, stderr) = run("5", "printf 'test one ... ok\\ntest two ... '; sleep 600");
    assert_eq!(code, Some(124));
    assert!(stderr.contains("TIMED OUT: test two "), "{stderr}");
    assert_eq!(run("0.1", "sleep 600").0, Some(124));
}

#[test]
fn the_result_and_the_output_are_passed_on() {
    let expected = (Some(101), "out\n".to_owned(), "error\n".to_owned());
    assert_eq!(run("60", "echo out; echo error >&2; exit 101"), expected);
    assert_eq!(run("60", "kill -KILL $$").0, Some(137));
    assert_eq!(run("60", "sleep 600 &").0, Some(0));
}
