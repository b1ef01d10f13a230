//! The files that name metrics agree with a running server: the reference page, the dashboard, the alert rules and
//! their runbook.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::ensure;
use quorate_proto::etcdserverpb::PutRequest;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_tests::cluster::{Cluster, connect, eventually};
use quorate_tests::pki::Pki;
use reqwest::Method;

use super::metrics::scrape;
use super::ok;

const INTRODUCTION: &str = "\
<!-- Generated from a running server's /metrics by server/tests/http/metrics_files.rs. Run `make docs` to update it. -->

# Metrics

Each member serves these metrics at `/metrics` on its client port and on `--listen-metrics-urls`, in the Prometheus text
format. Counters start at 0 when the process starts. [Monitoring](../operations/monitoring.md) describes the labels, the histograms' buckets, the
dashboard and the alerts.
";

/// The sections of the reference page: a name prefix and a heading.
const SECTIONS: &[(&str, &str)] = &[
    ("quorate_build_", "Identity"),
    ("quorate_member_", "Identity"),
    ("quorate_request_", "Clients"),
    ("quorate_client_", "Clients"),
    ("quorate_tls_", "TLS"),
    ("quorate_registry_", "Service registry"),
    ("quorate_traffic_", "Traffic"),
    ("quorate_xds_", "xDS"),
    ("quorate_consul_", "Consul API"),
    ("quorate_dns_", "DNS"),
    ("quorate_nacos_", "Nacos API"),
    ("quorate_eureka_", "Eureka API"),
    ("quorate_cluster_", "Raft"),
    ("quorate_raft_", "Raft"),
    ("quorate_wal_", "Raft"),
    ("quorate_peer_", "Peers"),
    ("quorate_store_", "Key-value store"),
    ("quorate_standby", "Standby"),
    ("quorate_quota_", "Quotas"),
    ("quorate_job_", "Jobs"),
    ("quorate_queue_", "Jobs"),
    ("quorate_schedule_", "Jobs"),
    ("quorate_partition_", "Jobs"),
    ("quorate_backup", "Backups"),
    ("quorate_edge", "Edge nodes"),
    ("quorate_log_lines_", "Process"),
    ("process_", "Process"),
    ("etcd_", "etcd's names"),
    ("os_fd_", "etcd's names"),
    ("grpc_", "etcd's names"),
];

/// The labels of which one scrape shows every value.
const ENUMERATED: [&str; 6] = ["alarm", "effect", "event", "kind", "outcome", "reason"];

fn read(path: &str) -> String {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    std::fs::read_to_string(repository.join(path)).unwrap()
}

/// A scrape in which every metric has samples.
async fn full_scrape() -> String {
    let pki = Pki::new().unwrap();
    let binary = Path::new(env!("CARGO_BIN_EXE_quorate"));
    let cluster = Cluster::start_binary(binary, 2, &pki.peer_flags()).unwrap();
    let server = &cluster.members()[cluster.leader().await.unwrap()];
    let mut kv = KvClient::new(connect(server).await.unwrap());
    for (key, value) in [
        ("partitions/collectors/set", r#"{"count":1}"#),
        ("partitions/collectors/workers/w", "{}"),
        ("queue/mails/dead/1", ""),
        ("once/backup/done/1", ""),
    ] {
        let put = PutRequest {
            key: format!("__quorate/{key}").into(),
            value: value.into(),
            ..PutRequest::default()
        };
        kv.put(put).await.unwrap();
    }
    ok(server, Method::PUT, "/v1/services/web/instances/h:1").await;
    let quota = reqwest::Client::new().post(format!("{}/v1/quotas", server.url()));
    let set = quota
        .body(r#"{"namespace": "default", "instances": 10}"#)
        .send();
    set.await.unwrap().error_for_status().unwrap();
    let scraped = eventually(async || {
        let text = scrape(server).await;
        for name in [
            "quorate_peer_up",
            "quorate_registry_service_instances",
            "quorate_partition_worker_owned_partitions",
            "quorate_schedule_replicas",
        ] {
            ensure!(text.contains(&format!("{name}{{")), "no {name}");
        }
        Ok(text)
    });
    scraped.await.unwrap() + &edge_scrape(binary, &server.url()).await
}

/// Kills a process when it is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// The lines of the metrics that only an edge node has.
async fn edge_scrape(binary: &Path, member: &str) -> String {
    let directory = tempfile::tempdir().unwrap();
    let ready_file = directory.path().join("ready.json");
    let mut command = Command::new(binary);
    command.args([
        "edge",
        "--listen-client",
        "127.0.0.1:0",
        "--join",
        member,
        "--ready-file",
    ]);
    let _edge = Running(
        command
            .arg(&ready_file)
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );
    let text = eventually(async || {
        let ready: serde_json::Value = serde_json::from_slice(&std::fs::read(&ready_file)?)?;
        let url = format!("http://{}/metrics", ready["client"][0].as_str().unwrap());
        Ok(reqwest::get(url).await?.text().await?)
    });
    let text = text.await.unwrap();
    let lines = text.split_inclusive('\n');
    lines
        .filter(|line| line.contains("quorate_edge_"))
        .collect()
}

fn after(text: &str, prefix: String) -> impl Iterator<Item = &str> {
    let lines = text.lines();
    lines.filter_map(move |line| line.trim_start().strip_prefix(&prefix))
}

/// The cell that describes a metric's labels.
fn labels(text: &str, name: &str) -> String {
    let mut labels: Vec<(&str, Vec<String>)> = Vec::new();
    for sample in after(text, format!("{name}{{")).chain(after(text, format!("{name}_count{{"))) {
        let pairs = sample.rsplit_once('}').unwrap().0.split(',');
        for (position, pair) in pairs.enumerate() {
            let (label, value) = pair.split_once('=').unwrap();
            if position == labels.len() {
                labels.push((label, Vec::new()));
            }
            let (values, value) = (&mut labels[position].1, value.replace('"', "`"));
            if ENUMERATED.contains(&label) && !values.contains(&value) {
                values.push(value);
            }
        }
    }
    let labels = labels.iter().map(|(label, values)| match &values[..] {
        [] => format!("`{label}`"),
        values => format!("`{label}`: {}", values.join(", ")),
    });
    labels.collect::<Vec<_>>().join("<br>")
}

/// Generates and checks `docs/reference/metrics.md`.
#[tokio::test]
async fn metrics_reference_page_is_current() {
    let text = full_scrape().await;
    let mut page = INTRODUCTION.to_owned();
    let mut current = None;
    for line in after(&text, "# HELP ".to_owned()) {
        let (name, help) = line.split_once(' ').unwrap();
        let section = SECTIONS.iter().find(|(prefix, _)| name.starts_with(prefix));
        let (_, heading) = section.unwrap_or_else(|| panic!("no section for {name}"));
        if current.replace(heading) != Some(heading) {
            page += &format!(
                "\n## {heading}\n\n| Name | Type | Labels | Description |\n|---|---|---|---|\n"
            );
        }
        let kind = after(&text, format!("# TYPE {name} ")).next().unwrap();
        let labels = labels(&text, name);
        let help = help
            .replace('|', "\\|")
            .replace('<', "\\<")
            .replace('*', "\\*");
        page += &format!("| `{name}` | {kind} | {labels} | {help}. |\n");
    }
    expect_test::expect_file!["../../../docs/reference/metrics.md"].assert_eq(&page);
}

#[tokio::test]
async fn every_metric_that_a_file_names_is_exported() {
    let text = full_scrape().await;
    let lines = text.lines().map(|line| line.trim_start_matches("# TYPE "));
    let exported: BTreeSet<_> = lines
        .filter_map(|line| line.split(['{', ' ']).next())
        .collect();
    for path in [
        "deploy/monitoring/alerts.yml",
        "deploy/monitoring/dashboard.json",
        "docs/operations/monitoring.md",
        "docs/operations/runbook.md",
    ] {
        let file = read(path);
        let words = file.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        let is_metric = |word: &&str| {
            let is_log_target = *word == "quorate_raft";
            // Only an edge node has it; tests/edge checks its metrics.
            let is_elsewhere = is_log_target || *word == "quorate_edge_connected";
            (word.starts_with("quorate_") || word.starts_with("process_")) && !is_elsewhere
        };
        // A histogram without samples has only its family's name.
        let named = words.filter(is_metric);
        let named: BTreeSet<_> = named.map(|word| word.trim_end_matches("_bucket")).collect();
        let missing: Vec<_> = named.difference(&exported).collect();
        assert!(
            !named.is_empty() && missing.is_empty(),
            "{path}: {missing:?}"
        );
    }
}

#[test]
fn every_alert_has_a_runbook_entry_and_a_test() {
    let rules = read("deploy/monitoring/alerts.yml");
    let alerts: Vec<_> = after(&rules, "- alert: ".to_owned()).collect();
    assert!(!alerts.is_empty());

    let runbook = read("docs/operations/runbook.md");
    let entries: Vec<_> = after(&runbook, "## ".to_owned()).collect();
    assert_eq!(entries, alerts);
    for entry in runbook.split("\n## ").skip(1) {
        assert!(
            entry.contains("**Confirm:**") && entry.contains("**Fix:**"),
            "{entry}"
        );
    }
    let links = after(&rules, "runbook: docs/operations/runbook.md#".to_owned());
    let anchors = alerts.iter().map(|alert| alert.to_lowercase());
    assert_eq!(links.collect::<Vec<_>>(), anchors.collect::<Vec<_>>());

    let tests = read("deploy/monitoring/alerts.test.yml");
    let tested: Vec<_> = after(&tests, "- name: ".to_owned()).collect();
    assert_eq!(tested, alerts);
}
