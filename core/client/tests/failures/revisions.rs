//! Where a watch starts and resumes: after the client's own write, on a member that lags, on a restored cluster.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use quorate::ErrorCode;
use quorate::watch::WatchOptions;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{PutResponse, RangeResponse, ResponseHeader, WatchResponse};
use tokio::sync::Notify;
use tonic::Status;

use crate::streams::{after_create, created, events};
use crate::stub::{Reply, Scripts, Stub, builder, soon};

fn header(cluster_id: u64, revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        cluster_id,
        revision,
        ..ResponseHeader::default()
    })
}

fn range_at(cluster_id: u64, revision: i64) -> Reply<RangeResponse> {
    Reply::Answer(RangeResponse {
        header: header(cluster_id, revision),
        ..RangeResponse::default()
    })
}

/// Cluster 1 confirms a watch at revision 50. After a reconnect, a member of `cluster_id` is at `local` and its
/// cluster at `committed`, and revision 51 follows. Returns the watch's first item.
async fn resume_on(cluster_id: u64, local: i64, committed: i64) -> Result<i64, quorate::Error> {
    let stub = Stub::start(Scripts {
        range: Some(Box::new(move |_, _| range_at(cluster_id, committed))),
        watch: Some(Box::new(move |n, requests| {
            after_create(requests, move |create| {
                let created = |header| WatchResponse {
                    header,
                    ..created(create.watch_id, 0)
                };
                match n {
                    1 => vec![Ok(created(header(1, 50))), Err(Status::unavailable("down"))],
                    _ => vec![
                        Ok(created(header(cluster_id, local))),
                        Ok(events(create.watch_id, &[51])),
                    ],
                }
            })
        })),
        ..Scripts::default()
    })
    .await;
    let client = builder(&[stub.address]).build().unwrap();
    let mut watch = client.start_watch("k", WatchOptions::new()).unwrap();
    Ok(soon(watch.next()).await.unwrap()?.revision)
}

#[tokio::test]
async fn a_watch_ends_on_a_restored_cluster_and_resumes_on_a_lagging_member() {
    assert_eq!(resume_on(1, 10, 50).await, Ok(51));
    for (cluster_id, revision) in [(1, 10), (2, 10), (2, 50)] {
        let error = resume_on(cluster_id, revision, revision).await.unwrap_err();
        assert_eq!(error.code(), ErrorCode::OutOfRange, "{error}");
        assert!(error.message().contains("restored or replaced"), "{error}");
    }
}

#[tokio::test]
async fn a_watch_that_is_confirmed_late_sees_the_put_that_followed_it() {
    let written = Arc::new(Notify::new());
    let notify = written.clone();
    let stub = Stub::start(Scripts {
        range: Some(Box::new(|_, _| range_at(1, 4))),
        put: Some(Box::new(move |_, _| {
            notify.notify_one();
            Reply::Answer(PutResponse::default())
        })),
        // The put is revision 5, and the server reads the watch stream only after it.
        watch: Some(Box::new(move |_, requests| {
            let written = written.clone();
            let responses = requests.flat_map(|request| {
                let mut responses = Vec::new();
                if let Some(RequestUnion::CreateRequest(create)) =
                    request.ok().and_then(|request| request.request_union)
                {
                    let revisions: &[i64] = if create.start_revision == 5 {
                        &[5, 6]
                    } else {
                        &[6]
                    };
                    responses.push(Ok(created(create.watch_id, 5)));
                    responses.push(Ok(events(create.watch_id, revisions)));
                }
                stream::iter(responses)
            });
            let late = async move {
                written.notified().await;
                written.notify_one();
                responses
            };
            stream::once(late).flatten().boxed()
        })),
        ..Scripts::default()
    })
    .await;
    let client = builder(&[stub.address])
        .request_timeout(Duration::from_secs(30))
        .build()
        .unwrap();
    let mut watch = client.start_watch("k", WatchOptions::new()).unwrap();
    client.put("k", "v").await.unwrap();
    let batch = soon(watch.next()).await.unwrap().unwrap();
    assert_eq!(batch.events[0].kv.mod_revision, 5);
    assert_eq!(watch.started().await, Ok(5));
}
