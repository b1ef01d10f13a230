//! A user whose reads overload a thread, beside one who is quiet.

use quorate_proto::calls::{has_done_nothing, pushback_ms};
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use tonic::Code;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn only_the_floods_reads_are_shed_with_a_retry_hint_and_its_lease_is_renewed() -> Result<()> {
    let server = start(&["--client-threads", "1"]).await?;
    for user in ["flood", "quiet"] {
        let root = server.credentials();
        root.add_user(server.address(), user, &password(user), user)
            .await?;
    }
    let mut writer = KvClient::new(channel(&server, "flood")?);
    // One request at a time: thousands at once would have to finish within one request's timeout.
    for first in (0..5_000).step_by(100) {
        let put = |number| RequestOp {
            request: Some(Request::RequestPut(PutRequest {
                key: format!("flood/{number}").into(),
                ..PutRequest::default()
            })),
        };
        let success = (first..first + 100).map(put).collect();
        writer
            .txn(TxnRequest {
                success,
                ..TxnRequest::default()
            })
            .await?;
    }
    // It counts the keys on the serving thread, and has a small response.
    let count = |user: &str| RangeRequest {
        key: format!("{user}/").into(),
        range_end: format!("{user}0").into(),
        limit: 1,
        serializable: true,
        ..RangeRequest::default()
    };
    let (flood, mut quiet) = (
        channel(&server, "flood")?,
        KvClient::new(channel(&server, "quiet")?),
    );
    let mut leases = LeaseClient::new(flood.clone());
    let lease = leases.lease_grant(LeaseGrantRequest { ttl: 600, id: 0 });
    let id = lease.await?.into_inner().id;

    let caller = || async {
        let mut kv = KvClient::new(flood.clone());
        loop {
            if let Err(status) = kv.range(count("flood")).await {
                return status;
            }
        }
    };
    let mut callers = futures::stream::FuturesUnordered::from_iter((0..4_000).map(|_| caller()));
    let others = async {
        loop {
            quiet.range(count("quiet")).await?;
            let renewals = futures::stream::iter([LeaseKeepAliveRequest { id }]);
            let renewed = leases
                .lease_keep_alive(renewals)
                .await?
                .into_inner()
                .message()
                .await?;
            assert_eq!(renewed.context("no renewal")?.ttl, 600);
        }
    };
    let shed = tokio::select! {
        shed = timeout(PATIENCE, callers.next()) => shed.context("nothing is shed")?.context("no caller")?,
        failed = others => return failed,
    };
    assert_eq!(
        (shed.code(), shed.message()),
        (Code::ResourceExhausted, "etcdserver: too many requests")
    );
    assert!(pushback_ms(&shed).is_some() && has_done_nothing(&shed));
    quiet.range(count("quiet")).await?;
    Ok(())
}
