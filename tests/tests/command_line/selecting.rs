//! Commands that select instances: `instances --select`, and the targets of overrides.

use anyhow::{Result, ensure};

use crate::command_line::CommandLine;
use crate::command_line::running::Running;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// A server with the instances a:1 in zone x and b:1 in zone y.
fn start() -> Result<CommandLine> {
    let line = CommandLine::start()?;
    let mut watch = Running::start(&mut line.command(&words("instances web --watch"))?)?;
    for (address, zone) in [("a:1", "x"), ("b:1", "y")] {
        let add = format!("persistent add web {address} --zone {zone} --metadata tier=gold");
        line.ok(&words(&add))?;
        watch.expect(address)?;
    }
    Ok(line)
}

#[test]
fn a_selector_filters_the_list_and_the_watch() -> Result<()> {
    let line = start()?;
    let select = |selector: &str| format!("instances web --select {selector}");
    let listed = line.ok(&words(&select("zone=y --select metadata.tier==gold")))?;
    ensure!(
        listed.contains("b:1") && !listed.contains("a:1"),
        "{listed}"
    );
    ensure!(line.ok(&words(&select("subset=1")))?.lines().count() == 2);
    let (code, told) = line.fails(&words(&select("zone=z")))?;
    ensure!(code == 6 && told.contains("zone=z"), "{told}");
    let (code, told) = line.fails(&words(&select("zones=x")))?;
    ensure!(code == 2 && told.contains("expected zone="), "{told}");

    let mut watch = Running::start(&mut line.command(&words(&select("zone=y --watch")))?)?;
    ensure!(watch.expect("PRESENT\t")?.starts_with("b:1"));
    line.ok(&words("persistent add web b:1 --zone x"))?;
    ensure!(watch.expect("REMOVED\tb:1")?.ends_with("unselected"));
    Ok(())
}

#[test]
fn an_override_warns_exactly_if_it_matches_nothing() -> Result<()> {
    let line = start()?;
    let mut watch = Running::start(&mut line.command(&words("instances web --watch"))?)?;
    watch.expect("b:1")?;
    for (arguments, warns) in [
        ("out --host c", true),
        ("out --instance 1", true),
        ("out --instance a:1 --zone y", true),
        ("out --zone x --namespace other", true),
        ("weight 1 --zone x --service wbe", true),
        ("budget 0 --service wbe", true),
        ("budget 0 --service web", false),
        ("out --host a", false),
        ("out --zone y --service web", false),
    ] {
        let output = line.run(&words(&format!("override {arguments}")))?;
        let told = String::from_utf8(output.stderr)?;
        ensure!(output.status.success(), "{arguments}: {told}");
        ensure!(told.contains("no instance") == warns, "{arguments}: {told}");
    }
    watch.expect("REMOVED\tb:1")?;
    let (code, told) = line.fails(&words("instances web"))?;
    ensure!(code == 6 && told.contains("2 out of service"), "{told}");
    Ok(())
}
