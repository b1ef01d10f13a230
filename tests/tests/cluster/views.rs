//! Every view of every member reports the same state of an instance, and no write to one is silently undone.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use quorate::{Client, ErrorCode, InstanceStatus, Registration};
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::{DeregisterRequest, ServiceKey};
use quorate_tests::cluster::{Cluster, PATIENCE, connect, eventually};
use quorate_tests::server::Server;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

fn client(member: &Server) -> Result<Client> {
    let builder = Client::builder().endpoints([member.address()]);
    Ok(builder.request_timeout(PATIENCE).build()?)
}

async fn send(
    member: &Server,
    method: Method,
    path: &str,
    body: &str,
) -> Result<reqwest::Response> {
    let url = format!("{}/v1/services{path}", member.url());
    let http = reqwest::Client::builder().no_proxy().timeout(PATIENCE);
    let request = http.build()?.request(method, url).body(body.to_owned());
    Ok(request.send().await?)
}

async fn http(member: &Server, method: Method, path: &str, body: &str) -> Result<(u16, Value)> {
    let response = send(member, method, path, body).await?;
    let status = response.status().as_u16();
    Ok((status, serde_json::from_slice(&response.bytes().await?)?))
}

/// The first server-sent event of the service "web".
async fn first_event(member: &Server) -> Result<Value> {
    let mut response = send(member, Method::GET, "/web/events", "").await?;
    let mut text = String::new();
    while !text.contains("\n\n") {
        text += str::from_utf8(&response.chunk().await?.context("the stream ended")?)?;
    }
    let data = text.lines().find_map(|line| line.strip_prefix("data: "));
    Ok(serde_json::from_str(data.context("no data")?)?)
}

fn rows(rows: &Value) -> impl Iterator<Item = &Value> {
    rows.as_array().into_iter().flatten()
}

fn text<'a>(row: &'a Value, name: &str) -> &'a str {
    row[name].as_str().unwrap_or_default()
}

/// The status of each row that has one, by instance id.
fn statuses(all: &Value) -> BTreeMap<&str, &str> {
    let found = rows(all).map(|row| (text(row, "id"), text(row, "status")));
    found.filter(|(_, status)| !status.is_empty()).collect()
}

/// Responds to every request with an error whose body is hostile and never ends.
async fn sick_target() -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            drop(socket.read(&mut [0; 1024]).await);
            let mut next: &[u8] = b"HTTP/1.1 503 Sick\r\n\r\ndisk\nfull\x1b[2J\xff";
            while socket.write_all(next).await.is_ok() {
                next = &[b'x'; 4096];
            }
        }
    });
    Ok(address)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_views_of_all_members_agree_on_every_state() -> Result<()> {
    let mut cluster = Cluster::start_with(1, &["--slot-moves", "1024"])?;
    cluster.join(&[])?;
    cluster.join(&["--roles", "session"])?;
    let [first, _, session_node] = cluster.members() else {
        unreachable!()
    };
    let (sick, hanging) = (
        sick_target().await?,
        TcpListener::bind("127.0.0.1:0").await?,
    );
    let hanging = hanging.local_addr()?;
    for command in [
        "override budget 0".to_owned(),
        "override out --instance out".to_owned(),
        "override weight 0 --instance weightless".to_owned(),
        format!("persistent add web {sick} --id sick --probe http:/ --interval 0.2 --timeout 60"),
        format!("persistent add web {hanging} --id pending --probe http:/ --timeout 60"),
    ] {
        first.command(&command).await?;
    }
    let (provider, mut registered) = (client(first)?, Vec::new());
    for (id, status) in [
        ("up", InstanceStatus::Up),
        ("starting", InstanceStatus::Starting),
        ("draining", InstanceStatus::Draining),
        ("down", InstanceStatus::Down),
        ("out", InstanceStatus::Up),
        ("weightless", InstanceStatus::Up),
    ] {
        let instance = Registration::new("web", format!("{id}:80"));
        registered.push(provider.register(instance.id(id).status(status)).await?);
    }
    // The session node can keep it only once it knows the budget.
    eventually(async || {
        let path = "/web/instances/suspect";
        let why = session_node
            .command("why suspect")
            .await
            .unwrap_or_default();
        if statuses(&why).is_empty() {
            let body = r#"{"address": "suspect:80", "ttl_ms": 1000}"#;
            http(session_node, Method::PUT, path, body).await?;
        }
        ensure!(rows(&why).any(|row| row["event"] == "suspect"), "{why}");
        Ok(())
    })
    .await?;

    let seen = BTreeMap::from([
        ("up", "up"),
        ("starting", "starting"),
        ("draining", "draining"),
        ("down", "down"),
        ("weightless", "up"),
        ("suspect", "up"),
        ("sick", "down"),
    ]);
    let agrees = async |member: &Server| {
        let whole = http(member, Method::GET, "/web?index=0", "").await?.1;
        let view = client(member)?.discover("web").await?;
        let view: Vec<_> = view.instances.iter().map(|one| json!(**one)).collect();
        for instances in [
            &whole["instances"],
            &first_event(member).await?["instances"],
            &member.command("instances web").await?,
            &json!(view),
        ] {
            ensure!(statuses(instances) == seen, "{instances}");
        }
        let listed = http(member, Method::GET, "", "").await?.1;
        for all in [&listed["services"], &member.command("services").await?] {
            let counts = ["instances", "up", "out_of_service"].map(|name| &all[0][name]);
            ensure!(counts == [8, 3, 1], "{all}");
        }
        let (code, hidden) = http(member, Method::GET, "/web/instances/out", "").await?;
        ensure!(code == 404 && text(&hidden, "message").contains("out of service"));

        let mut expected = seen.clone();
        expected.extend([("out", "out_of_service"), ("pending", "pending")]);
        let mut why = Vec::new();
        for name in ["80", &sick, "pending"] {
            why.extend(rows(&member.command(&format!("why {name}")).await?).cloned());
        }
        let why = json!(why);
        ensure!(statuses(&why) == expected, "{why}");
        let meaning = |id: &str, event: &str| {
            let found = rows(&why).find(|row| row["id"] == id && row["event"] == event);
            let found = found.with_context(|| format!("{id} is not {event}: {why}"));
            found.map(|row| text(row, "meaning"))
        };
        meaning("suspect", "suspect")?;
        ensure!(meaning("weightless", "present")?.contains("no requests"));
        let output = meaning("sick", "probe_failed")?;
        let start = "503 Service Unavailable: disk full\\u{1b}[2J\u{fffd}xxx";
        ensure!(output.contains(start) && output.len() < 400, "{output}");

        let persistent = member.command("persistent list").await?;
        expected.retain(|id, _| ["sick", "pending"].contains(id));
        ensure!(statuses(&persistent) == expected, "{persistent}");
        anyhow::Ok(())
    };
    for member in cluster.members() {
        eventually(async || agrees(member).await).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_a_persistent_instance_would_undo_is_rejected() -> Result<()> {
    let server = Server::start()?;
    server.command("persistent add db db:1 --zone a").await?;
    let path = "/db/instances/db:1";
    let before = eventually(async || {
        let (code, instance) = http(&server, Method::GET, path, "").await?;
        ensure!(code == 200);
        Ok(instance)
    })
    .await?;
    for (method, body) in [
        (Method::DELETE, ""),
        (Method::PUT, r#"{"zone": "a", "status": "draining"}"#),
        (Method::PUT, r#"{"zone": "b"}"#),
    ] {
        let (code, error) = http(&server, method, path, body).await?;
        ensure!(
            code == 409 && error["code"] == "failed_precondition",
            "{error}"
        );
        ensure!(text(&error, "message").contains("quorate persistent remove"));
    }
    let request = DeregisterRequest {
        service: Some(ServiceKey {
            name: "db".to_owned(),
            ..Default::default()
        }),
        id: "db:1".to_owned(),
        signature: None,
    };
    let mut grpc = RegistryClient::new(connect(&server).await?);
    let rejected = grpc
        .deregister(request)
        .await
        .err()
        .map(|status| status.code());
    ensure!(rejected == Some(tonic::Code::FailedPrecondition));
    let provider = client(&server)?;
    let rejected = provider.register(Registration::new("db", "db:1")).await;
    ensure!(rejected.err().map(|error| error.code()) == Some(ErrorCode::FailedPrecondition));

    // These ask for nothing that does not hold anyway.
    let same = r#"{"zone": "a", "ttl_ms": 1000}"#;
    ensure!(http(&server, Method::PUT, path, same).await?.0 == 200);
    let heartbeat = format!("{path}/heartbeat");
    ensure!(http(&server, Method::POST, &heartbeat, "").await?.0 == 200);
    ensure!(http(&server, Method::GET, path, "").await?.1 == before);

    server.command("persistent remove db db:1").await?;
    ensure!(http(&server, Method::DELETE, path, "").await?.0 == 200);
    Ok(())
}
