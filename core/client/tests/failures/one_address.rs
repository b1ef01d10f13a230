//! A client whose only address is a load balancer, and whose first connection leads to a server that does not work.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{FutureExt, StreamExt, stream};
use quorate::Client;
use quorate_proto::etcdserverpb::{PutResponse, RangeResponse};
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tonic::{Code, Status};

use crate::balancer::balancer;
use crate::streams::{grants, renew};
use crate::stub::{Counts, Reply, Scripts, Stub, builder, soon};

async fn client(first: &Stub, later: &Stub, timeout_seconds: u64) -> Client {
    builder(&[balancer(first.address, later.address).await])
        .request_timeout(Duration::from_secs(timeout_seconds))
        .build()
        .unwrap()
}

async fn working() -> Stub {
    Stub::start(Scripts {
        put: Some(Box::new(|_, _| Reply::Answer(PutResponse::default()))),
        range: Some(Box::new(|_, _| Reply::Answer(RangeResponse::default()))),
        ..Scripts::default()
    })
    .await
}

#[tokio::test]
async fn a_member_without_a_leader_is_left() {
    let cut_off = Stub::start(Scripts {
        range: Some(Box::new(|_, _| {
            Reply::Fail(Status::unavailable("etcdserver: no leader"))
        })),
        ..Scripts::default()
    })
    .await;
    let working = working().await;
    let client = client(&cut_off, &working, 30).await;
    client.get("k").await.unwrap();
    client.put("k", "v").await.unwrap();
}

#[tokio::test]
async fn a_write_moves_on_from_an_etcd_learner() {
    for code in [Code::Unavailable, Code::FailedPrecondition] {
        let learner = Stub::start(Scripts {
            put: Some(Box::new(move |_, _| {
                Reply::Fail(Status::new(
                    code,
                    "etcdserver: rpc not supported for learner",
                ))
            })),
            ..Scripts::default()
        })
        .await;
        let working = working().await;
        let client = client(&learner, &working, 30).await;
        client.put("k", "v").await.unwrap();
        assert_eq!(Counts::of(&working.counts.put), 1);
    }
}

#[tokio::test]
async fn a_read_leaves_a_silent_connection_within_its_timeout() {
    let silent = Stub::start(Scripts {
        range: Some(Box::new(|_, _| Reply::Silence)),
        ..Scripts::default()
    })
    .await;
    let working = working().await;
    client(&silent, &working, 8).await.get("k").await.unwrap();
}

#[tokio::test]
async fn a_write_that_was_not_sent_leaves_a_silent_connection() {
    // The kernel accepts the connection, and nobody reads it.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let working = working().await;
    let address = balancer(silent.local_addr().unwrap(), working.address).await;
    let builder = builder(&[address]).request_timeout(Duration::from_secs(8));
    builder.build().unwrap().put("k", "v").await.unwrap();
    assert_eq!(Counts::of(&working.counts.put), 1);
}

#[tokio::test]
async fn connections_that_hang_do_not_multiply() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let builder = builder(&[silent.local_addr().unwrap()]);
    let client = builder.request_timeout(Duration::from_millis(1_200));
    let (client, began) = (client.build().unwrap(), Instant::now());
    for _ in 0..5 {
        client.get("k").await.unwrap_err();
    }
    silent.set_nonblocking(true).unwrap();
    let opened = silent.incoming().take_while(Result::is_ok).count() as u64;
    // Each failure replaces the connection. All searches for another server share three more, which hang for 10 s.
    let most = 1 + client.metrics().server_failures + 3 * (1 + began.elapsed().as_secs() / 10);
    assert!((5..=most).contains(&opened), "{opened} of at most {most}");
}

#[tokio::test]
async fn a_slow_read_is_not_cancelled_by_its_second_attempt() {
    let second_attempt = Arc::new(Notify::new());
    let slow = Stub::start(Scripts {
        range: Some(Box::new(move |n, _| {
            let second_attempt = second_attempt.clone();
            if n > 1 {
                second_attempt.notify_one();
                return Reply::Silence;
            }
            let response = async move {
                second_attempt.notified().await;
                RangeResponse::default()
            };
            Reply::Later(response.boxed())
        })),
        ..Scripts::default()
    })
    .await;
    client(&slow, &slow, 8).await.get("k").await.unwrap();
}

#[tokio::test]
async fn a_renewal_without_a_response_is_repeated_on_a_new_connection() {
    let silent = Stub::start(Scripts {
        keep_alive: Some(Box::new(|_, _| stream::pending().boxed())),
        ..grants()
    })
    .await;
    let reached = Arc::new(Notify::new());
    let notify = reached.clone();
    let working = Stub::start(Scripts {
        keep_alive: Some(Box::new(move |_, requests| {
            notify.notify_one();
            renew(requests, 9)
        })),
        ..grants()
    })
    .await;
    let client = client(&silent, &working, 30).await;
    let lease = client.lease(Duration::from_secs(9)).await.unwrap();
    tokio::select! {
        biased;
        () = soon(reached.notified()) => {}
        () = lease.lost() => panic!("the lease was lost on its first connection"),
    }
}
