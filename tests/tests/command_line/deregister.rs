//! `quorate deregister` removes what it names, or says what to do instead.

use anyhow::{Result, ensure};

use crate::command_line::CommandLine;
use crate::command_line::running::Running;

fn register(line: &CommandLine, arguments: &str) -> Result<Running> {
    let script = format!(r#"exec "$QUORATE" register web {arguments} 2>&1"#);
    let mut job = Running::start(line.program("sh")?.args(["-c", &script]))?;
    job.expect("registered")?;
    Ok(job)
}

#[test]
fn an_id_removes_one_instance_and_an_address_all_at_it() -> Result<()> {
    let line = CommandLine::start()?;
    let mut jobs = Vec::new();
    for id in ["one", "two", "hidden"] {
        jobs.push(register(&line, &format!("a:80 --id {id} --ttl 60"))?);
    }
    let _other = register(&line, "b:80 --ttl 60")?;
    line.ok(&["override", "out", "--instance", "hidden"])?;
    let (code, told) = line.fails(&["deregister", "web", "80"])?;
    ensure!(code == 2 && told.contains("only a port"), "{told}");
    ensure!(line.fails(&["deregister", "not ok", "one"])?.0 == 2);

    let removed = line.ok(&["deregister", "web", "one", "--output", "json"])?;
    ensure!(removed.matches("a:80").count() == 1 && removed.contains("one"));
    let removed = line.ok(&["deregister", "web", "http://a:80/"])?;
    ensure!(removed.matches("a:80").count() == 2, "{removed}");
    for job in &mut jobs {
        ensure!(job.expect("no longer registered in web:")? == "deregistered");
    }
    ensure!(line.fails(&["deregister", "web", "a:80"])?.0 == 6);
    let left = line.ok(&["instances", "web"])?;
    ensure!(left.contains("b:80") && !left.contains("a:80"), "{left}");
    Ok(())
}

#[test]
fn nothing_is_removed_from_an_address_with_a_persistent_instance() -> Result<()> {
    let line = CommandLine::start()?;
    line.ok(&["persistent", "add", "web", "a:80", "--id", "fixed"])?;
    let mut watch = Running::start(&mut line.command(&["instances", "web", "--watch"])?)?;
    watch.expect("fixed")?;
    let _job = register(&line, "a:80 --id worker --ttl 60")?;
    for name in ["fixed", "a:80"] {
        let (code, told) = line.fails(&["deregister", "web", name])?;
        ensure!(code == 1 && told.contains("persistent remove"), "{told}");
    }
    ensure!(line.ok(&["instances", "web"])?.lines().count() == 3);
    Ok(())
}
