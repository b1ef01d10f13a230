//! The traces, statuses and refusals of a report, as `quorate top` shows them.

use anyhow::{Result, ensure};
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::session_command::Body;
use quorate_proto::v1::{
    AdmissionTraffic, EdgeTraffic, Instance, ServiceKey, ServiceTraffic, SessionCommand,
    SessionOpen, SessionRegister, SessionRequest, SessionSubscribe, TraceSample, TrafficCounts,
    TrafficName, TrafficReport,
};
use quorate_tests::cluster::eventually;
use serde_json::json;
use tokio_stream::StreamExt;

use super::CommandLine;

fn report() -> TrafficReport {
    let counts = TrafficCounts {
        ok: 6,
        fail: 2,
        refused: 2,
        statuses: [(503, 1), (14, 1)].into(),
        traces: vec![TraceSample {
            trace_id: vec![0x0a; 16],
            failed: true,
            latency_us: 1_500,
        }],
        ..TrafficCounts::default()
    };
    let service = ServiceTraffic {
        service: Some(TrafficName {
            namespace: String::new(),
            name: "web".to_owned(),
        }),
        edges: vec![EdgeTraffic {
            counts: Some(counts),
            ..EdgeTraffic::default()
        }],
        admissions: vec![AdmissionTraffic {
            denied: 2,
            ..AdmissionTraffic::default()
        }],
        ..ServiceTraffic::default()
    };
    TrafficReport {
        number: 1,
        services: vec![service],
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn top_links_to_traces_and_counts_a_refusal_of_both_sides_once() -> Result<()> {
    let template = "https://traces.example.com/t/{trace_id}?a=b";
    let line = CommandLine::start_with(&["--traffic-interval", "100ms", "--trace-url", template])?;
    let open = SessionOpen {
        client_id: "test".to_owned(),
        governance: true,
        ..SessionOpen::default()
    };
    // Only a subscriber may report calls, and only a provider refusals.
    let service = Some(ServiceKey {
        namespace: String::new(),
        name: "web".to_owned(),
    });
    let subscribe = SessionSubscribe {
        service: service.clone(),
        ..SessionSubscribe::default()
    };
    let instance = Some(Instance {
        address: "127.0.0.1:1".to_owned(),
        weight: 1,
        ttl_ms: 600_000,
        ..Instance::default()
    });
    let register = SessionRegister {
        service,
        instance,
        ..SessionRegister::default()
    };
    let bodies = [
        (1, Body::Open(open)),
        (2, Body::Subscribe(subscribe)),
        (3, Body::Register(register)),
        (0, Body::Traffic(report())),
    ];
    let requests = bodies.map(|(request_id, body)| SessionRequest {
        commands: vec![SessionCommand {
            request_id,
            body: Some(body),
        }],
    });
    let mut registry = RegistryClient::connect(format!("http://{}", line.server.address())).await?;
    let _session = registry
        .session(tokio_stream::iter(requests).chain(tokio_stream::pending()))
        .await?;

    let top = ["top", "web", "--window", "10m"];
    let reported = eventually(async || {
        let row = line.json(&top)?["services"][0]["rows"][0].clone();
        ensure!(row["calls"] == 10, "the report has not arrived: {row}");
        Ok(row)
    });
    let row = reported.await?;
    let (id, url) = (
        "0a".repeat(16),
        template.replace("{trace_id}", &"0a".repeat(16)),
    );
    ensure!(
        row["traces"] == json!([{"trace_id": id, "failed": true, "latency_ms": 1.5, "url": url}]),
        "{row}"
    );
    ensure!(
        row["statuses"] == json!({"503": 1, "UNAVAILABLE": 1}),
        "{row}"
    );
    ensure!(
        row["refused"] == 2 && row["refusal_ratio"] == 0.2 && row["error_ratio"] == 0.25,
        "{row}"
    );
    let by_route = line.ok(&[&top[..], &["--by", "route"]].concat())?;
    ensure!(
        by_route.contains("20%") && by_route.contains(&url),
        "{by_route}"
    );
    Ok(())
}
