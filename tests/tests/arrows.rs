//! The arrows between the crates point one way: asserted on what cargo resolves.

use std::process::Command;

/// The names of all crates that `package` is built from, build scripts left out.
fn dependencies(package: &str) -> Vec<String> {
    dependencies_with(package, &[])
}

/// The same, with more arguments for `cargo tree`.
fn dependencies_with(package: &str, arguments: &[&str]) -> Vec<String> {
    let output = Command::new(env!("CARGO"))
        .args([
            "tree",
            "--locked",
            "--edges",
            "normal",
            "--prefix",
            "none",
            "--package",
            package,
        ])
        .args(arguments)
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .output()
        .expect("cargo runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let tree = String::from_utf8(output.stdout).expect("names are UTF-8");
    let names: Vec<String> = tree
        .lines()
        .filter_map(|line| line.split_whitespace().next())
        .map(str::to_owned)
        .collect();
    assert_eq!(names.first().map(String::as_str), Some(package));
    names
}

fn assert_not_reached(package: &str, forbidden: &[&str]) {
    let names = dependencies(package);
    for name in forbidden {
        assert!(
            !names.iter().any(|found| found == name),
            "{package} reaches {name}"
        );
    }
}

#[test]
fn the_client_side_does_not_reach_the_server_side() {
    for package in [
        "quorate",
        "quorate-bridge",
        "quorate-c",
        "quorate-jvm",
        "quorate-node",
        "quorate-python",
    ] {
        assert_not_reached(
            package,
            &[
                "flate2",
                "openraft",
                "redb",
                "quorate-wal",
                "quorate-store",
                "quorate-raft",
                "quorate-registry",
                "quorate-server-base",
                "quorate-console",
                "quorate-traffic",
                "quorate-xds",
                "granit-parser",
                "yaml-rust2",
            ],
        );
    }
}

#[test]
fn the_client_brings_no_http_library_unless_asked() {
    for package in ["quorate", "quorate-bridge", "quorate-python"] {
        assert_not_reached(package, &["reqwest", "url", "tower-http"]);
    }
    // The check itself can see what it forbids.
    let with = dependencies_with("quorate", &["--features", "reqwest"]);
    assert!(with.iter().any(|name| name == "reqwest"));
}

#[test]
fn only_the_raft_room_knows_openraft_and_only_the_store_knows_redb() {
    for package in [
        "quorate-types",
        "quorate-proto",
        "quorate-wal",
        "quorate-balance",
        "quorate-registry",
    ] {
        assert_not_reached(package, &["openraft", "redb"]);
    }
    assert_not_reached(
        "quorate-store",
        &["openraft", "tonic-health", "quorate-wal", "quorate-raft"],
    );
    // The check itself can see what it forbids.
    assert!(
        dependencies("quorate-raft")
            .iter()
            .any(|name| name == "openraft")
    );
}

#[test]
fn the_pure_rooms_have_no_runtime() {
    for package in [
        "quorate-types",
        "quorate-wal",
        "quorate-balance",
        "quorate-policy",
        "quorate-timetable",
        "quorate-partition",
        "quorate-yaml",
        "quorate-dns",
        "quorate-kubernetes",
        "quorate-share",
    ] {
        assert_not_reached(package, &["tokio", "tonic"]);
    }
}

/// A forked child inherits parking_lot's table of waiting threads, whose entries point into stacks that its own
/// threads then reuse.
#[test]
fn no_sdk_links_parking_lot_in_its_own_build_or_in_the_shared_one() {
    for package in ["quorate-c", "quorate-jvm", "quorate-node", "quorate-python"] {
        assert_not_reached(package, &["parking_lot_core"]);
    }
    let output = Command::new(env!("CARGO"))
        .args("tree --locked --workspace --no-default-features --invert parking_lot --depth 1 --prefix none".split(' '))
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .output()
        .expect("cargo runs");
    let users = String::from_utf8_lossy(&output.stdout);
    assert!(users.contains("quorate-server-node "), "{output:?}");
    assert!(!users.contains("tokio "), "{users}");
}

#[test]
fn commands_and_agents_do_not_link_the_member() {
    for package in [
        "quorate-server-admin",
        "quorate-server-cli",
        "quorate-server-agents",
    ] {
        assert_not_reached(package, &["quorate-server-node", "quorate-server-service"]);
    }
    assert_not_reached("quorate-server-cli", &["quorate-server-agents"]);
}

/// Without these crates, a front end cannot name anything that would let it pass the service's checks.
#[test]
fn a_front_end_knows_neither_the_member_nor_another_front_end() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../server/frontends");
    let entries = std::fs::read_dir(directory).expect("the front ends have a directory");
    let names = entries.map(|entry| entry.expect("an entry").file_name());
    let front_ends: Vec<_> = names
        .map(|name| format!("quorate-server-{}", name.display()))
        .collect();
    assert!(front_ends.len() > 1);
    let member = [
        "quorate-server-node",
        "quorate-raft",
        "quorate-store",
        "quorate-registry",
    ];
    for package in &front_ends {
        let direct = dependencies_with(package, &["--depth", "1"]);
        assert!(direct.iter().any(|name| name == "quorate-server-api"));
        for name in &direct[1..] {
            let is_forbidden = member.contains(&name.as_str()) || front_ends.contains(name);
            assert!(!is_forbidden, "{package} depends on {name}");
        }
    }
    let front_ends: Vec<_> = front_ends.iter().map(String::as_str).collect();
    assert_not_reached("quorate-server-serve", &front_ends);
}

#[test]
fn the_service_knows_no_protocol() {
    let direct = dependencies_with("quorate-server-service", &["--depth", "1"]);
    for name in ["tonic", "axum", "http", "hyper"] {
        assert!(!direct.iter().any(|found| found == name), "{name}");
    }
}
