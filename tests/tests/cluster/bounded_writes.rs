//! The bound on the responses of writes.

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{DeleteRangeRequest, RangeRequest, RequestOp, TxnRequest};
use quorate_tests::cluster::{Cluster, eventually};

use crate::cluster::{get, kv, put};

/// Writes a key, and reads all of `data/` so many times.
fn write_and_read(key: &str, times: usize) -> TxnRequest {
    let read = Request::RequestRange(RangeRequest {
        key: b"data/".to_vec(),
        range_end: b"data0".to_vec(),
        ..RangeRequest::default()
    });
    let requests = std::iter::repeat_n(read, times).chain([Request::RequestPut(put(key, "v"))]);
    let success = requests.map(|request| RequestOp {
        request: Some(request),
    });
    TxnRequest {
        success: success.collect(),
        ..TxnRequest::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_member_rejects_a_write_by_the_limit_of_the_one_that_took_it() -> Result<()> {
    let flags = ["--election-timeout", "2s", "--max-answer-size", "1MiB"];
    let mut cluster = Cluster::start_with(1, &flags)?;
    cluster.leader().await?;
    // Its own limit is the default, yet it must reject the same writes.
    cluster.join(&flags[..2])?;
    cluster.join(&flags)?;
    let first = &cluster.members()[0];
    eventually(async || {
        let members = first.command("member list").await?;
        // The third is listed as the leader.
        ensure!(members.to_string().matches("\"voter\"").count() == 2);
        Ok(())
    })
    .await?;
    for number in 0..3 {
        let value = "x".repeat(200_000);
        kv(first)
            .await?
            .put(put(&format!("data/{number}"), &value))
            .await?;
    }
    cluster.leader().await?;
    let strict = kv(&cluster.members()[2]).await?;
    let rejected = strict.clone().txn(write_and_read("after", 2)).await.err();
    ensure!(
        rejected
            .context("accepted")?
            .message()
            .contains("too large")
    );
    // Each fits alone, but no two fit one log entry.
    let concurrent = (0..8).map(|number| {
        let (mut client, request) = (strict.clone(), write_and_read(&format!("c{number}"), 1));
        async move { client.txn(request).await }
    });
    try_join_all(concurrent).await?;
    strict
        .clone()
        .put(put("data/3", &"x".repeat(600_000)))
        .await?;
    let delete = DeleteRangeRequest {
        key: b"data/".to_vec(),
        range_end: b"data0".to_vec(),
        prev_kv: true,
    };
    let rejected = strict.clone().delete_range(delete).await.err();
    ensure!(
        rejected
            .context("accepted")?
            .message()
            .contains("too large")
    );
    for member in cluster.members() {
        for (key, exists) in [("after", false), ("c7", true), ("data/0", true)] {
            ensure!(get(member, key).await?.is_some() == exists, "{key}");
        }
    }
    Ok(())
}
