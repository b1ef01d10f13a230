//! `quorate lease`, `put --lease` and `get --keys-only`.

use anyhow::{Result, ensure};
use quorate::kv::{Op, Txn};
use quorate_proto::etcdserverpb::LeaseGrantRequest;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use rustix::process::Signal;
use serde_json::json;

use crate::command_line::CommandLine;
use crate::command_line::running::Running;

#[test]
fn a_lease_outlives_its_grant_and_takes_its_keys_with_it() -> Result<()> {
    let line = CommandLine::start()?;
    let granted = line.ok(&["lease", "grant", "1h"])?;
    let id = granted.trim();
    line.ok(&["put", "a\nb", "v", "--lease", id])?;
    ensure!(line.ok(&["get", "--prefix", "a"])?.contains(id));
    let decimal = line.json(&["get", "a\nb"])?[0]["lease"].to_string();
    for spelling in [id, &decimal, &format!("0X{}", id.to_uppercase())] {
        let shown = line.json(&["lease", "show", spelling])?;
        ensure!(shown["id"] == id && shown["ttl_seconds"] == 3600, "{shown}");
        ensure!(shown["keys"] == json!(["a\nb"]), "{shown}");
    }
    let shown = line.ok(&["lease", "show", id])?;
    ensure!(
        shown.contains(" 1h ") && shown.ends_with("\na\\nb\n"),
        "{shown}"
    );

    line.ok(&["lease", "grant", "600"])?;
    let listed = line.run(&["lease", "list", "--limit", "1"])?;
    ensure!(String::from_utf8(listed.stdout)?.lines().count() == 2);
    ensure!(String::from_utf8(listed.stderr)?.contains("1 of 2 leases"));

    line.ok(&["lease", "revoke", id])?;
    ensure!(line.fails(&["get", "a\nb"])?.0 == 6);
    ensure!(line.json(&["lease"])?[0]["ttl_seconds"] == 600);
    for command in [
        &["lease", "show", id][..],
        &["lease", "revoke", id],
        &["lease", "keep-alive", id],
        &["put", "k", "v", "--lease", id],
    ] {
        let (code, message) = line.fails(command)?;
        ensure!(code == 6 && message.contains(id), "{command:?}: {message}");
    }
    ensure!(line.fails(&["lease", "grant", "1e12"])?.0 == 2);
    Ok(())
}

#[tokio::test]
async fn an_id_of_digits_is_read_in_the_base_that_names_a_lease() -> Result<()> {
    let line = CommandLine::start()?;
    let mut leases = LeaseClient::connect(line.server.url()).await?;
    let text = "1234567890123456";
    for id in [1_234_567_890_123_456, 0x1234_5678_9012_3456] {
        leases
            .lease_grant(LeaseGrantRequest { id, ttl: 600 })
            .await?;
    }
    let (code, message) = line.fails(&["lease", "revoke", text])?;
    ensure!(code == 2 && message.contains("ambiguous"), "{message}");
    let (_, message) = line.fails(&["put", "k", "v", "--lease", "60"])?;
    ensure!(message.contains("quorate lease grant 60"), "{message}");
    line.ok(&["lease", "revoke", "0x1234567890123456"])?;
    ensure!(line.json(&["lease", "show", text])?["id"] == "000462d53c8abac0");
    Ok(())
}

#[test]
fn keep_alive_outlasts_a_restart_and_ends_with_the_lease() -> Result<()> {
    let mut line = CommandLine::start()?;
    let granted = line.ok(&["lease", "grant", "600"])?;
    let keep_alive = ["lease", "keep-alive", granted.trim()];
    line.ok(&[&keep_alive[..], &["--once"]].concat())?;
    let mut renewing = Running::start(&mut line.command(&keep_alive)?)?;
    renewing.expect("for 10m")?;
    renewing.signal_group(Signal::INT)?;
    ensure!(renewing.wait()?.success());
    line.ok(&["lease", "show", granted.trim()])?;

    let script =
        r#"id=$("$QUORATE" lease grant 6); echo id=$id; exec "$QUORATE" lease keep-alive $id 2>&1"#;
    let mut renewing = Running::start(line.program("sh")?.args(["-c", script]))?;
    let id = renewing.expect("id=")?;
    renewing.expect("renewed")?;
    line.server.kill();
    renewing.expect("still trying")?;
    line.server.restart()?;
    renewing.expect("renewed")?;
    line.ok(&["lease", "revoke", &id])?;
    ensure!(renewing.wait()?.code() == Some(9));
    Ok(())
}

#[tokio::test]
async fn keys_are_listed_across_pages_up_to_the_end_of_the_prefix() -> Result<()> {
    let line = CommandLine::start()?;
    let client = quorate::Client::builder().endpoints([line.server.address()]);
    let client = client
        .request_timeout(std::time::Duration::from_secs(60))
        .build()?;
    let keys: Vec<String> = (0..10_100).map(|number| format!("k/{number:05}")).collect();
    let puts = keys
        .chunks(100)
        .map(|keys| client.txn(Txn::new().then(keys.iter().map(|key| Op::put(key.as_str(), "v")))));
    futures::future::try_join_all(puts).await?;
    line.ok(&["put", "l", "after the prefix"])?;
    let list = ["get", "k/", "--prefix", "--keys-only"];
    ensure!(line.ok(&list)?.lines().eq(&keys));
    let pipeline = r#""$QUORATE" get k/ --prefix --keys-only | head -c 1"#;
    let head = line.program("sh")?.args(["-c", pipeline]).output()?;
    ensure!(head.stderr.is_empty(), "{head:?}");
    let limited = line.ok(&[&list[..], &["--limit", "10_001"]].concat())?;
    ensure!(limited.lines().eq(&keys[..10_001]));
    ensure!(line.ok(&["get", "l", "--keys-only"])? == "l\n");
    let json = line.json(&["get", "l", "--keys-only"])?;
    ensure!(
        json[0]["version"] == 1 && json[0].get("value").is_none(),
        "{json}"
    );
    ensure!(line.fails(&["get", "m", "--prefix", "--keys-only"])?.0 == 6);

    // The lock's key is on the second page.
    let _held = client
        .lock("z")
        .ttl(std::time::Duration::from_secs(600))
        .acquire()
        .await?;
    ensure!(line.json(&["locks"])?[0]["name"] == "z");
    let (code, message) = line.fails(&["locks", "--max-keys", "10101"])?;
    ensure!(code == 1 && message.contains("10102 keys"), "{message}");
    line.ok(&["locks", "z", "--max-keys", "1"])?;
    Ok(())
}
