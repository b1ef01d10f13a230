//! The quota on history, `quorate compact`, and pages of large ranges, against a real server.

use std::path::Path;
use std::process::Command;

use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{
    PutRequest, RangeRequest, RequestOp, StatusRequest, StatusResponse, TxnRequest,
};
use quorate_tests::cluster::until;
use quorate_tests::server::{Server, binary};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::transport::Channel;

/// The server under test, which is also the command line.
fn program() -> std::path::PathBuf {
    match std::env::var_os("QUORATE_BINARY") {
        Some(_) => binary().unwrap(),
        None => Path::new(env!("CARGO_BIN_EXE_quorate")).to_owned(),
    }
}

async fn start(flags: &[&str]) -> (Server, Channel) {
    let server = Server::start_binary(&program(), flags).unwrap();
    let channel = Channel::from_shared(server.url()).unwrap();
    (server, channel.connect().await.unwrap())
}

/// Runs a command, and returns its exit code, stdout and stderr.
fn quorate(server: &Server, line: &str) -> (i32, String, String) {
    let output = Command::new(program())
        .args(line.split(' '))
        .args(["--endpoints", server.address(), "--request-timeout", "60"])
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let code = output.status.code().unwrap();
    (code, text(output.stdout), text(output.stderr))
}

fn json_of(server: &Server, line: &str) -> Value {
    let (code, stdout, stderr) = quorate(server, &format!("{line} --output json"));
    assert_eq!(code, 0, "{line}: {stderr}");
    serde_json::from_str(&stdout).unwrap()
}

async fn put_all(channel: &Channel, keys: impl Iterator<Item = String>, value: &str) {
    let put = |key: String| RequestOp {
        request: Some(Request::RequestPut(PutRequest {
            key: key.into(),
            value: value.into(),
            ..PutRequest::default()
        })),
    };
    let txn = TxnRequest {
        success: keys.map(put).collect(),
        ..TxnRequest::default()
    };
    KvClient::new(channel.clone()).txn(txn).await.unwrap();
}

async fn status(channel: &Channel) -> StatusResponse {
    let mut maintenance = MaintenanceClient::new(channel.clone());
    let status = maintenance.status(StatusRequest {}).await;
    status.unwrap().into_inner()
}

async fn metric(server: &Server, name: &str) -> i64 {
    let connection = tokio::net::TcpStream::connect(server.address()).await;
    let (mut connection, mut text) = (connection.unwrap(), String::new());
    let request = b"GET /metrics HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n";
    connection.write_all(request).await.unwrap();
    connection.read_to_string(&mut text).await.unwrap();
    let prefix = format!("quorate_store_{name} ");
    let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
    value.expect(name).parse().unwrap()
}

#[tokio::test]
async fn small_keys_reach_the_warning_and_the_quota_by_their_memory_and_compact_frees_it() {
    const QUOTA: i64 = 1 << 20;
    let (server, channel) = start(&["--quota", "1MiB", "--auto-compaction-retention", "0"]).await;
    let mut written = 0;
    let mut fill_to = async |bytes| {
        while status(&channel).await.db_size_in_use < bytes {
            let keys = (written..written + 128).map(|number| format!("k/{number}"));
            put_all(&channel, keys, "").await;
            written += 128;
        }
    };
    fill_to(QUOTA / 2).await;
    assert!(metric(&server, "stored_bytes").await < QUOTA / 4);
    assert_eq!(metric(&server, "quota_warning").await, 0);
    assert_eq!(quorate(&server, "status").2, "");

    fill_to(QUOTA * 3 / 4).await;
    assert_eq!(metric(&server, "quota_warning").await, 1);
    let (code, _, warning) = quorate(&server, "status");
    assert!(
        code == 0 && warning.contains("quorate compact"),
        "{warning}"
    );
    until("a warning", async || server.log().contains("75% or more")).await;
    assert!(status(&channel).await.errors.is_empty());

    fill_to(QUOTA).await;
    let has_alarm = async || !status(&channel).await.errors.is_empty();
    until("the alarm", has_alarm).await;
    let full = status(&channel).await;
    let parts = metric(&server, "stored_bytes").await + metric(&server, "index_bytes").await;
    assert!(
        full.db_size_in_use == parts && full.db_size >= parts,
        "{full:?}"
    );
    let (code, _, error) = quorate(&server, "put a b");
    assert!(code == 1 && error.contains("'quorate compact'"), "{error}");

    // A delete at the compacted revision itself is kept for watchers, so only a later compaction frees it.
    json_of(&server, "del --prefix k/");
    json_of(&server, "compact --all");
    until("the end of the alarm", async || !has_alarm().await).await;
    json_of(&server, "put a b");
    json_of(&server, "compact --all");
    let is_freed = async || metric(&server, "index_bytes").await < 1000;
    until("an index of one key", is_freed).await;
}

#[tokio::test]
async fn compact_takes_a_revision_a_number_to_keep_or_all() {
    let (server, channel) = start(&[]).await;
    let compacts = |arguments: &str, revision: i64, current: i64, compacted: bool| {
        let expected =
            json!({ "revision": revision, "current_revision": current, "compacted": compacted });
        assert_eq!(json_of(&server, &format!("compact {arguments}")), expected);
    };
    compacts("--all", 1, 1, false);
    for value in 2..=10 {
        put_all(&channel, ["a".to_owned()].into_iter(), &value.to_string()).await;
    }
    compacts("--keep 100", 1, 10, false);
    compacts("4", 4, 10, true);
    compacts("3", 3, 10, false);
    compacts("--keep 3", 7, 10, true);
    assert_eq!(quorate(&server, "get a --revision 7").1, "7\n");
    assert!(
        quorate(&server, "get a --revision 6")
            .2
            .contains("compacted")
    );
    compacts("--all", 10, 10, true);
    compacts("--all", 10, 10, false);
    assert_eq!(quorate(&server, "get a").1, "10\n");
    for (line, named) in [
        ("compact", "--keep"),
        ("compact 11", "the current one, 10"),
        ("compact 0", "REVISION"),
        ("compact -5", "REVISION"),
        ("compact --keep -1", "--keep"),
        ("compact 5 --all", "--all"),
    ] {
        let (code, _, error) = quorate(&server, line);
        assert!(code == 2 && error.contains(named), "{line}: {error}");
    }
}

#[tokio::test]
async fn a_page_over_the_response_size_is_cut_short_and_get_reads_on() {
    let (server, channel) = start(&["--max-answer-size", "1MiB"]).await;
    let value = "v".repeat(300_000);
    for key in ["k/1", "k/2", "k/3", "k/4", "k/5", "l"] {
        put_all(&channel, [key.to_owned()].into_iter(), &value).await;
    }
    let request = RangeRequest {
        key: b"k/".to_vec(),
        range_end: b"k0".to_vec(),
        limit: 10_000,
        ..RangeRequest::default()
    };
    let page = KvClient::new(channel).range(request).await;
    let page = page.unwrap().into_inner();
    assert_eq!((page.kvs.len(), page.more, page.count), (3, true, 5));
    for (limit, keys) in [(4, 4), (100, 5)] {
        let all = json_of(&server, &format!("get --prefix k/ --limit {limit}"));
        assert_eq!(all.as_array().unwrap().len(), keys);
        assert_eq!(all[keys - 1]["key"], format!("k/{keys}"));
    }
}
