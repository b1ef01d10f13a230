//! The values that `/metrics` reports after known requests and faults.

use std::path::Path;

use anyhow::ensure;
use quorate_proto::etcdserverpb::PutRequest;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::v1::call_request::Body as Call;
use quorate_proto::v1::calls_client::CallsClient;
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::{CallRequest, CallRequests, DiscoverRequest};
use quorate_tests::cluster::{Cluster, connect, eventually};
use quorate_tests::server::Server;
use reqwest::{Client, Method};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::{next_event, ok, start, text};

pub(super) fn cluster(size: usize) -> Cluster {
    Cluster::start_binary(Path::new(env!("CARGO_BIN_EXE_quorate")), size, &[]).unwrap()
}

pub(super) async fn scrape(server: &Server) -> String {
    text(server, "/metrics").await.1
}

/// The values of the samples that start with `prefix`.
fn values(text: &str, prefix: &str) -> Vec<f64> {
    let samples = text.lines().filter(|line| line.starts_with(prefix));
    samples
        .map(|sample| sample.rsplit_once(' ').unwrap().1.parse().unwrap())
        .collect()
}

async fn sum(server: &Server, prefix: &str) -> f64 {
    values(&scrape(server).await, prefix).iter().sum()
}

async fn until_sum(server: &Server, prefix: &str, expected: f64) {
    let reached = eventually(async || {
        let found = sum(server, prefix).await;
        ensure!(found == expected, "{prefix} is {found}, not {expected}");
        Ok(())
    });
    reached.await.unwrap();
}

fn requests(api: &str, method: &str, code: &str) -> String {
    format!(
        r#"quorate_request_duration_seconds_count{{api="{api}",method="{method}",code="{code}"}}"#
    )
}

fn put(key: &str) -> PutRequest {
    PutRequest {
        key: key.into(),
        ..PutRequest::default()
    }
}

#[tokio::test]
async fn every_sample_has_help_a_type_and_a_number() {
    let server = start(&["--name", "a\"b\\c"]);
    ok(&server, Method::PUT, "/v1/services/web/instances/h:1").await;
    let text = scrape(&server).await;
    let about = |what: &str, name: &str| text.contains(&format!("# {what} {name} "));
    let samples: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
    for sample in &samples {
        let (series, number) = sample.rsplit_once(' ').unwrap();
        let name = series.split('{').next().unwrap();
        let mut suffixes = ["_bucket", "_sum", "_count"].iter();
        let family = suffixes.find_map(|suffix| name.strip_suffix(suffix));
        let family = family.unwrap_or(name);
        assert!(number.parse::<f64>().is_ok(), "{sample}");
        assert!(about("HELP", family) && about("TYPE", family), "{sample}");
    }
    for expected in [
        "quorate_registry_instances 1",
        "quorate_registry_registrations_total{effect=\"changed\"} 1",
        "quorate_registry_removals_total{reason=\"session_lost\"} 0",
        "quorate_raft_is_leader 1",
        "quorate_raft_leader_changes_total 1",
        "quorate_store_leases 0",
        "quorate_store_alarms{alarm=\"NOSPACE\"} 0",
    ] {
        assert!(samples.contains(&expected), "{expected} is not in {text}");
    }
    let escaped = r#"quorate_member_info{name="a\"b\\c","#;
    assert_eq!(values(&text, escaped), [1.0]);
}

#[tokio::test]
async fn rpcs_are_counted_by_method_and_code_across_threads() {
    const PUT: &str = "etcdserverpb.KV/Put";
    let server = start(&["--client-threads", "2"]);
    let before = scrape(&server).await;
    // Connections go to the threads in turn.
    for key in ["a", "b", "c", ""] {
        let mut kv = KvClient::new(connect(&server).await.unwrap());
        assert_eq!(kv.put(put(key)).await.is_err(), key.is_empty());
    }
    let channel = connect(&server).await.unwrap();
    let mut registry = RegistryClient::new(channel.clone());
    let nameless = registry.discover(DiscoverRequest::default()).await;
    nameless.unwrap_err();

    let calls = [
        Call::Put(put("a")),
        Call::Put(put("b")),
        Call::Put(put("")),
        Call::Range(Default::default()),
        Call::Txn(Default::default()),
        Call::DeleteRange(Default::default()),
        Call::LeaseGrant(Default::default()),
        Call::LeaseRevoke(Default::default()),
    ];
    let calls = (0..).zip(calls).map(|(number, call)| CallRequest {
        number,
        timeout_ms: 0,
        body: Some(call),
    });
    let message = tokio_stream::once(CallRequests {
        requests: calls.collect(),
        withdrawn: Vec::new(),
    });
    let responses = CallsClient::new(channel).exchange(message).await;
    let mut responses = responses.unwrap().into_inner();
    while responses.message().await.unwrap().is_some() {}

    let after = scrape(&server).await;
    for (api, method, code, count) in [
        ("grpc", PUT, "OK", 3.0),
        ("grpc", PUT, "InvalidArgument", 1.0),
        (
            "grpc",
            "quorate.v1.Registry/Discover",
            "InvalidArgument",
            1.0,
        ),
        ("grpc", "quorate.v1.Calls/Exchange", "OK", 1.0),
        ("calls", PUT, "OK", 2.0),
        ("calls", PUT, "InvalidArgument", 1.0),
        ("calls", "etcdserverpb.KV/Range", "InvalidArgument", 1.0),
        ("calls", "etcdserverpb.KV/Txn", "OK", 1.0),
        (
            "calls",
            "etcdserverpb.KV/DeleteRange",
            "InvalidArgument",
            1.0,
        ),
        ("calls", "etcdserverpb.Lease/LeaseGrant", "OK", 1.0),
        ("calls", "etcdserverpb.Lease/LeaseRevoke", "NotFound", 1.0),
    ] {
        let series = requests(api, method, code);
        let counted: Vec<_> = after
            .lines()
            .filter(|line| line.contains("_count{"))
            .collect();
        assert_eq!(values(&after, &series), [count], "{series}: {counted:#?}");
    }
    for name in ["quorate_wal_fsync", "quorate_raft_commit"] {
        let series = format!("{name}_duration_seconds_count");
        let growth = values(&after, &series)[0] - values(&before, &series)[0];
        assert!(growth >= 3.0, "{name}");
    }
}

#[tokio::test]
async fn names_and_unknown_paths_create_no_request_series() {
    let server = start(&[]);
    let client = Client::new();
    for number in 0..5 {
        let path = format!("/v1/services/s{number}/instances/h:{number}");
        ok(&server, Method::PUT, &path).await;
        let url = format!("{}/etcdserverpb.KV/Nothing{number}", server.url());
        let verb = format!("VERB{number}").parse().unwrap();
        let grpc = client.post(&url).header("content-type", "application/grpc");
        grpc.send().await.unwrap();
        let url = format!("{}/nothing/{number}", server.url());
        client.request(verb, url).send().await.unwrap();
    }
    let text = scrape(&server).await;
    let counted = text.lines();
    let counted = counted.filter(|line| line.starts_with("quorate_request_duration_seconds_count"));
    // The launcher polls the metrics until the server is ready.
    let counted = counted.filter(|line| !line.contains("GET /metrics"));
    let register = "PUT /v1/services/{service}/instances/{instance}";
    let expected = [
        requests("grpc", "other", "Unimplemented") + " 5",
        requests("http", register, "200") + " 5",
        requests("http", "other", "404") + " 5",
    ];
    assert_eq!(counted.collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn a_request_that_its_client_abandons_is_counted() {
    let server = start(&[]);
    let before = ok(&server, Method::GET, "/v1/services/web").await;
    let index = before["index"].as_str().unwrap();
    let path = format!("/v1/services/web?index={index}&wait=5m");
    tokio::select! {
        _ = ok(&server, Method::GET, &path) => panic!("nothing has changed"),
        () = until_sum(&server, "quorate_registry_subscriptions ", 1.0) => {}
    }
    let series = requests("http", "GET /v1/services/{service}?index", "499");
    until_sum(&server, &series, 1.0).await;
}

#[tokio::test]
async fn pushes_and_the_instances_of_a_service_are_counted() {
    let server = start(&[]);
    let url = format!("{}/v1/services/web/events", server.url());
    let mut stream = Client::new().get(&url).send().await.unwrap();
    let mut read = String::new();
    next_event(&mut stream, &mut read).await;
    for (instance, body) in [("h:1", "{}"), ("h:2", r#"{"status":"draining"}"#)] {
        let url = format!("{}/v1/services/web/instances/{instance}", server.url());
        let registered = Client::new().put(url).body(body).send().await;
        registered.unwrap().error_for_status().unwrap();
        next_event(&mut stream, &mut read).await;
    }
    let text = scrape(&server).await;
    let web = r#"{service_namespace="default",service_name="web"}"#;
    for (series, expected) in [
        ("push_delay_seconds_count".to_owned(), 2.0),
        (format!("service_instances{web}"), 2.0),
        (format!("service_instances_up{web}"), 1.0),
    ] {
        let series = format!("quorate_registry_{series}");
        assert_eq!(values(&text, &series), [expected], "{series}");
    }
}

#[tokio::test]
async fn connections_are_counted_up_to_their_limit() {
    let server = start(&["--max-connections", "2"]);
    // It keeps one connection.
    let (client, url) = (Client::new(), format!("{}/metrics", server.url()));
    let counts = async || {
        let text = client.get(&url).send().await.unwrap().text().await;
        values(&text.unwrap(), "quorate_client_")
    };
    // Open, limit, accepted, rejected.
    assert_eq!(counts().await, [1.0, 2.0, 1.0, 0.0]);
    let second = TcpStream::connect(server.address()).await.unwrap();
    let mut third = TcpStream::connect(server.address()).await.unwrap();
    third.read_u8().await.unwrap_err();
    assert_eq!(counts().await, [2.0, 2.0, 2.0, 1.0]);
    drop(second);
    let closed = eventually(async || {
        ensure!(counts().await[0] == 1.0);
        Ok(())
    });
    closed.await.unwrap();
}

#[tokio::test]
async fn a_dead_leader_shows_as_a_lost_peer_and_a_leader_change() {
    const CHANGES: &str = "quorate_raft_leader_changes_total";
    let mut cluster = cluster(3);
    let leader = cluster.leader().await.unwrap();
    let other = (leader + 1) % 3;
    let follower = &cluster.members()[other];
    until_sum(follower, "quorate_peer_up", 2.0).await;
    let changes = eventually(async || {
        let text = scrape(follower).await;
        let pings = text.lines().filter(|line| {
            line.starts_with("quorate_peer_round_trip_seconds_count")
                && line.contains(r#"kind="registry""#)
                && !line.ends_with(" 0")
        });
        let changes = values(&text, CHANGES)[0];
        ensure!(pings.count() == 2 && changes > 0.0, "{text}");
        Ok(changes)
    });
    let changes = changes.await.unwrap();

    cluster.member(leader).kill();
    let follower = &cluster.members()[other];
    until_sum(follower, "quorate_peer_up", 1.0).await;
    assert!(sum(follower, "quorate_peer_disconnects_total").await >= 1.0);
    let changed = eventually(async || {
        ensure!(sum(follower, CHANGES).await > changes);
        Ok(())
    });
    changed.await.unwrap();

    cluster.member(leader).restart().unwrap();
    until_sum(&cluster.members()[other], "quorate_peer_up", 2.0).await;
}
