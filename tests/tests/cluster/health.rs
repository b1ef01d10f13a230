//! Health reporting in a cluster that loses members: `status`, `doctor`, errors and readiness.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use quorate::{Client, ErrorCode, Registration};
use quorate_tests::cluster::{Cluster, PATIENCE, connect, eventually};
use quorate_tests::server::{Server, binary};
use rustix::process::Signal;
use serde_json::{Value, json};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

#[derive(Debug)]
struct Ran {
    code: i32,
    stdout: String,
    stderr: String,
}

async fn run(endpoints: &str, line: &str) -> Result<Ran> {
    let mut command = tokio::process::Command::new(binary()?);
    command
        .args(line.split(' '))
        .env("QUORATE_ENDPOINTS", endpoints)
        .env("QUORATE_REQUEST_TIMEOUT", "1.5");
    let output = tokio::time::timeout(PATIENCE, command.kill_on_drop(true).output()).await??;
    Ok(Ran {
        code: output.status.code().context("killed")?,
        stdout: String::from_utf8(output.stdout)?,
        stderr: String::from_utf8(output.stderr)?,
    })
}

/// Repeats a command until its outcome is the wanted one: a busy machine can miss a short timeout.
async fn until(endpoints: &str, line: &str, wanted: impl Fn(&Ran) -> bool) -> Result<Ran> {
    eventually(async || {
        let ran = run(endpoints, line).await?;
        ensure!(wanted(&ran), "{line}: {ran:#?}");
        Ok(ran)
    })
    .await
}

fn parsed(ran: &Ran) -> Value {
    serde_json::from_str(&ran.stdout).unwrap_or_default()
}

fn column(rows: &Value, name: &str) -> Value {
    let rows = rows.as_array().into_iter().flatten();
    rows.map(|row| row[name].clone()).collect()
}

/// Waits for exactly these findings, apart from those about this machine's disk.
async fn until_doctor(endpoints: &str, flags: &str, code: i32, wanted: &[&str]) -> Result<()> {
    let matches = |ran: &Ran| {
        let codes = column(&parsed(ran), "code");
        let codes = codes.as_array().into_iter().flatten();
        let codes = codes.filter(|code| *code != "slow_fsync" && *code != "disk_nearly_full");
        ran.code == code && codes.eq(wanted)
    };
    let line = format!("doctor --output json{flags}");
    until(endpoints, &line, matches).await.map(drop)
}

async fn http(member: &Server, path: &str) -> Result<(u16, String)> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    let response = client.get(member.url() + path).send().await?;
    Ok((response.status().as_u16(), response.text().await?))
}

/// Waits until HTTP and gRPC both report this; the body of the HTTP response.
async fn until_registry_is(member: &Server, ready: bool) -> Result<String> {
    eventually(async || {
        let service = "quorate.v1.Registry".to_owned();
        let mut health = HealthClient::new(connect(member).await?);
        let grpc = health.check(HealthCheckRequest { service }).await?;
        let (code, body) = http(member, "/readyz/registry").await?;
        let wanted = match ready {
            true => (200, ServingStatus::Serving),
            false => (503, ServingStatus::NotServing),
        };
        ensure!((code, grpc.get_ref().status()) == wanted, "{body}");
        Ok(body)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_endpoint_shows_every_member_and_the_one_that_hangs() -> Result<()> {
    let flags = [
        "--election-timeout",
        "2s",
        "--auto-compaction-retention",
        "1h",
    ];
    let cluster = Cluster::start_with(3, &flags)?;
    cluster.until_all_vote().await?;
    let leader = cluster.leader().await?;
    let (at, hung) = (cluster.members()[leader].address(), (leader + 1) % 3);
    let members = |ran: &Ran| parsed(ran)[0]["cluster"]["members"].clone();
    let all_well = |ran: &Ran| column(&members(ran), "health") == json!(["ok", "ok", "ok"]);
    let ran = until(at, "status --output json", all_well).await?;
    let version = env!("CARGO_PKG_VERSION");
    ensure!(column(&members(&ran), "quorate_version") == json!([version, version, version]));
    let commit = &parsed(&run(at, "version --output json").await?)["commit"];
    ensure!(column(&members(&ran), "commit") == json!([commit, commit, commit]));
    ensure!(column(&members(&ran), "name") == json!(["m0", "m1", "m2"]));
    ensure!(members(&ran)[leader]["role"] == "leader" && ran.stderr.is_empty());
    // Released scripts read one element per endpoint, and etcd's version.
    ensure!(column(&parsed(&ran), "address") == json!([at]));
    let own = &parsed(&ran)[0];
    ensure!(own["version"] == "3.7.0" && own["leader"] == own["member"] && own["error"].is_null());
    until_doctor(at, "", 0, &[]).await?;

    cluster.members()[hung].signal(Signal::STOP)?;
    let row = format!("{} down", cluster.members()[hung].address());
    let table = until(at, "status", |ran| {
        let words: Vec<&str> = ran.stdout.split_whitespace().collect();
        ran.code == 0 && words.join(" ").contains(&row) && ran.stderr.contains("2 of 3 voters up")
    });
    let list = until(at, "member list --output json", |ran| {
        let rows = parsed(ran);
        let mut rows = rows.as_array().into_iter().flatten();
        rows.any(|row| row["name"] == format!("m{hung}") && row["state"] == "down")
    });
    tokio::try_join!(table, list, until_doctor(at, "", 10, &["member_down"]))?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_errors_say_so_and_the_registry_is_ready() -> Result<()> {
    let mut cluster = Cluster::start_with(3, &["--election-timeout", "500ms"])?;
    cluster.until_all_vote().await?;
    let leader = cluster.leader().await?;
    cluster.member(leader).kill();
    cluster.member((leader + 1) % 3).kill();
    let survivor = &cluster.members()[(leader + 2) % 3];
    let all = cluster.addresses();
    let (at, all) = (survivor.address(), all.as_str());

    let ran = until(at, "status --output json", |ran| {
        parsed(ran)[0]["leader"] == "0" && parsed(ran)[0]["cluster"]["quorum"] == false
    })
    .await?;
    ensure!(
        ran.code == 0 && ran.stderr.contains("1 of 3 voters up"),
        "{ran:?}"
    );
    ensure!(parsed(&ran)[0]["cluster"]["leader"].is_null());

    let commands = [
        (at, "get k", 7),
        (all, "get k", 7),
        (all, "put k v", 7),
        (at, "lock l -- true", 7),
        (at, "lock l --timeout 1 -- true", 8),
        (all, "member remove m0", 7),
        (at, "member list", 7),
    ];
    let commands = try_join_all(commands.map(|(endpoints, line, code)| {
        until(endpoints, line, move |ran| {
            let advises = ran.stderr.contains("no quorum") && ran.stderr.contains("quorate status");
            ran.code == code && advises && (line != "member list" || ran.stdout.contains("down"))
        })
    }));
    let builder = Client::builder().endpoints([at]);
    let client = builder.request_timeout(Duration::from_secs(1)).build()?;
    let write = eventually(async || {
        let error = client.put("k", "v").await.err().context("written")?;
        ensure!(error.code() == ErrorCode::Unavailable, "{error}");
        ensure!(error.message().contains("no quorum"), "{error}");
        Ok(())
    });
    let findings = ["no_quorum", "member_down", "member_down", "compaction_off"];
    tokio::try_join!(commands, write, until_doctor(at, "", 10, &findings))?;

    let survivor = cluster.member((leader + 2) % 3);
    until_registry_is(survivor, true).await?;
    survivor.restart()?;
    until_registry_is(survivor, true).await?;
    ensure!(http(survivor, "/readyz").await?.0 == 503);
    ensure!(http(survivor, "/readyz?exclude=linearizable_read").await?.0 == 200);
    let register = async || Ok(client.register(Registration::new("web", "h:1")).await?);
    eventually(register).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_node_is_ready_while_it_reaches_a_data_node() -> Result<()> {
    let mut cluster = Cluster::start(1)?;
    let node = cluster.join(&["--roles", "session"])?;
    // The node gives up the slots that it held before the first slot table.
    eventually(async || {
        let (_, metrics) = http(&cluster.members()[node], "/metrics").await?;
        ensure!(metrics.contains("\nquorate_registry_slots_held 0\n"));
        Ok(())
    })
    .await?;
    until_registry_is(&cluster.members()[node], true).await?;
    cluster.member(0).kill();
    let body = until_registry_is(&cluster.members()[node], false).await?;
    ensure!(body.contains("[-]data_nodes failed"), "{body}");
    cluster.member(0).restart()?;
    until_registry_is(&cluster.members()[node], true).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_doctor_finds_mistakes_in_the_configuration() -> Result<()> {
    let mut cluster = Cluster::start(1)?;
    let stranger = Server::start()?;
    cluster.join(&["--advertise-client", &stranger.url()])?;
    let at = cluster.members()[0].address();
    let findings = [
        "even_voters",
        "compaction_off",
        "client_address_unreachable",
    ];
    until_doctor(at, "", 0, &findings).await?;
    until_doctor(at, " --strict", 10, &findings).await?;
    let both = format!("{at},{}", stranger.address());
    let names_both = |ran: &Ran| ran.stdout.contains("error [several_clusters]");
    until(&both, "doctor", names_both).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_on_the_peer_port_is_told_so() -> Result<()> {
    let server = Server::start()?;
    for line in ["get k", "member list", "status", "doctor"] {
        until(server.peer_address(), line, |ran| {
            ran.code != 0
                && (ran.stderr.clone() + &ran.stdout).contains("is the server's peer port")
        })
        .await?;
    }
    Ok(())
}
