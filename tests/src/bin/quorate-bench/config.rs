//! The cost of reading live configuration: one of 100 keys, on one thread.

use std::hint::black_box;
use std::time::Instant;

use anyhow::{Context, Result};
use quorate_proto::v1::configs_client::ConfigsClient;
use quorate_proto::v1::{ConfigPublication, PublishConfigRequest, ServiceKey};
use tonic::transport::Endpoint;

use crate::lock::connected;
use crate::programs::Programs;
use crate::side::Side;

/// The configuration's prefix, which `tests/bench/config.py` uses too.
const PREFIX: &str = "bench/config/";
const KEYS: usize = 100;
const ROUNDS: usize = 10_000;
const RUNS: usize = 5;

/// Prints the median time of a read in Rust and in Python.
pub(crate) async fn reads(side: &Side, programs: &[Programs]) -> Result<()> {
    println!("\nA configuration read, of {KEYS} keys in turn, one thread:");
    let client = connected(side).await?;
    let keys: Vec<_> = (0..KEYS).map(|n| format!("feature/{n}")).collect();
    for key in &keys {
        client.put(format!("{PREFIX}{key}"), "true").await?;
    }
    let content = String::from_iter(keys.iter().map(|key| format!("{key}: true\n")));
    let document = Some(ServiceKey {
        namespace: String::new(),
        name: "bench.yaml".to_owned(),
    });
    let documents = vec![ConfigPublication {
        document,
        content: Some(content),
        ..Default::default()
    }];
    let mut configs = ConfigsClient::new(
        Endpoint::from_shared(format!("http://{}", side.address()))?
            .connect()
            .await?,
    );
    configs
        .publish_config(PublishConfigRequest {
            documents,
            ..Default::default()
        })
        .await?;
    for (label, request) in [
        ("Rust", client.config(PREFIX)),
        ("Rust, a document", client.config("bench.yaml").document()),
    ] {
        let (config, mut runs) = (request.json().open().await?, Vec::new());
        for _ in 0..RUNS {
            let begin = Instant::now();
            for key in keys.iter().cycle().take(KEYS * ROUNDS) {
                let value = config.get(black_box(key)).context("a key is missing")?;
                black_box(value.json());
            }
            runs.push(begin.elapsed().as_nanos() as f64 / (KEYS * ROUNDS) as f64);
        }
        runs.sort_by(f64::total_cmp);
        println!("  {label:<38} {:>8.0} ns", runs[RUNS / 2]);
    }
    if let Some(program) = programs.iter().find(|one| one.language == "Python") {
        let [nanoseconds] = program.numbers("config", &[side.address()])?;
        println!("  {:<38} {nanoseconds:>8.0} ns", program.language);
    }
    client.close().await;
    Ok(())
}
