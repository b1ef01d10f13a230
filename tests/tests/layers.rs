//! The server's layers depend one way: `listener` → `api` → `service` → `member`.
//!
//! Rust's visibility cannot say this about sibling modules, so the test reads the source. Code cannot use a module,
//! a crate or a type without naming it somewhere, however it spells the path.

use std::path::{Path, PathBuf};

/// The ways to this member's state that bypass `service`.
const STATE: &str =
    "member Member quorate_raft quorate_registry quorate_store monitoring peers serve tasks";

fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in directory.read_dir().unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().is_some_and(|stem| stem == "tests") {
            continue;
        }
        if path.is_dir() {
            files.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files
}

/// The identifiers of a line, without its comment and string literals.
fn identifiers(line: &str) -> impl Iterator<Item = &str> {
    let code = line.split("//").next().unwrap_or_default();
    let code = code.split('"').step_by(2);
    code.flat_map(|part| part.split(|letter: char| !letter.is_alphanumeric() && letter != '_'))
}

/// Where a layer uses any of these space-separated names.
fn uses(layer: &str, names: &str) -> Vec<String> {
    let server = Path::new(env!("CARGO_MANIFEST_DIR")).join("../server/src");
    let mut found = Vec::new();
    for path in sources(&server.join(layer)) {
        let source = std::fs::read_to_string(&path).unwrap();
        for (number, line) in (1..).zip(source.lines()) {
            // These enum variants are not the service layer's types.
            let code = line
                .replace("Scope::Service", "")
                .replace("Role::Caller", "");
            if identifiers(&code).any(|used| names.split(' ').any(|name| name == used)) {
                found.push(format!("{}:{number}: {line}", path.display()));
            }
        }
    }
    found
}

fn assert_unused(layer: &str, names: &str) {
    let found = uses(layer, names);
    assert!(found.is_empty(), "{layer} uses:\n{}", found.join("\n"));
}

#[test]
fn an_api_reaches_the_member_and_the_registry_only_through_the_service() {
    assert_unused("api", STATE);
    // The check can see what it forbids.
    assert!(!uses("service", "Member").is_empty());
    assert!(!uses("service", "quorate_registry").is_empty());
}

#[test]
fn no_layer_depends_on_one_before_it() {
    assert_unused("listener", "Member RegistryService quorate_registry");
    assert_unused("api", "listener");
    assert_unused("service", "api listener axum hyper Streaming");
    assert_unused("member", "api listener Caller Service tasks");
}
