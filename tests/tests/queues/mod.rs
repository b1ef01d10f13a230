//! Work queues on a real server: order, redelivery, conditions, cancellation, and lost responses.

mod workers;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use quorate::kv::RangeOptions;
use quorate::queue::{Claim, ItemOptions, MAX_ITEM_BYTES, Queue};
use quorate::watch::{EventKind, WatchOptions};
use quorate::{Client, ErrorCode};
use quorate_proto::etcdserverpb::LeaseRevokeRequest;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_tests::proxy::Proxy;
use quorate_tests::server::Server;

const AT_ONCE: Option<Duration> = Some(Duration::ZERO);

fn connect(server: &Server) -> Client {
    Client::builder()
        .endpoints([server.address()])
        .build()
        .unwrap()
}

/// Waits for what must come, but not forever.
async fn soon<F: Future>(future: F) -> F::Output {
    tokio::time::timeout(Duration::from_secs(60), future)
        .await
        .unwrap()
}

async fn revoke(server: &Server, id: i64) {
    let mut leases = LeaseClient::connect(server.url()).await.unwrap();
    leases
        .lease_revoke(LeaseRevokeRequest { id })
        .await
        .unwrap();
}

async fn claim(queue: &Queue) -> Claim {
    soon(queue.claim(None)).await.unwrap()
}

/// Acknowledges all available items, and returns their values.
async fn drain(queue: &Queue) -> Vec<String> {
    let mut values = Vec::new();
    loop {
        match queue.claim(AT_ONCE).await {
            Ok(claim) => {
                values.push(String::from_utf8(claim.value().to_vec()).unwrap());
                claim.ack().await.unwrap();
            }
            Err(error) => {
                assert_eq!(error.code(), ErrorCode::Timeout, "{error}");
                return values;
            }
        }
    }
}

/// Ready, claimed, dead and waiting.
async fn counts(queue: &Queue) -> [u64; 4] {
    let status = queue.status().await.unwrap();
    [status.ready, status.claimed, status.dead, status.waiting]
}

async fn await_counts(queue: &Queue, expected: [u64; 4]) {
    soon(async { while counts(queue).await != expected {} }).await;
}

/// Ends a claim's lease on the server, as its consumer's death does.
async fn expire(server: &Server, client: &Client, claim: &Claim) {
    let lease = client.get(claim.key()).await.unwrap().unwrap().lease;
    revoke(server, lease).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queues_deliver_in_order_until_an_ack_or_the_last_delivery() {
    let server = Server::start().unwrap();
    let client = connect(&server);
    Box::pin(fifo_order(&client)).await;
    Box::pin(priority_order(&client)).await;
    Box::pin(redelivery(&server, &client)).await;
    Box::pin(conditions(&client)).await;
    Box::pin(reset_keeps_items_held_and_ordered(&client)).await;
    Box::pin(only_a_condition_is_released(&client)).await;
    Box::pin(purge_leaves_a_queue_open(&client)).await;
    Box::pin(each_ready_item_of_the_name_opens(&client)).await;
    Box::pin(settings_and_limits(&client)).await;
    Box::pin(many_consumers(&server)).await;
}

async fn fifo_order(client: &Client) {
    let queue = client.queue("jobs");
    let _lock = client.lock("jobs").acquire().await.unwrap();
    for other in ["jobs2", "jobs/urgent", "jobs/42"] {
        client.queue(other).put("other").await.unwrap();
    }
    queue.put("a").await.unwrap();
    // A Go producer whose clock is behind.
    client.put("jobs/1000000000000000000", "b").await.unwrap();
    queue.put("").await.unwrap();
    assert_eq!(counts(&queue).await, [3, 0, 0, 0]);
    assert_eq!(drain(&queue).await, ["a", "b", ""]);

    let once = || queue.put_with("c", ItemOptions::new().idempotency_key("order 1"));
    assert!(once().await.unwrap().is_some());
    assert_eq!(drain(&queue).await, ["c"]);
    assert_eq!(once().await, Ok(None));
    queue.put("d").await.unwrap();
    assert_eq!(queue.purge().await.unwrap(), 1);
    assert_eq!(drain(&client.queue("jobs/42")).await, ["other"]);
}

async fn priority_order(client: &Client) {
    let queue = client.queue("ranked").priority();
    let put = |value, priority| queue.put_with(value, ItemOptions::new().priority(priority));
    put("last", u16::MAX).await.unwrap();
    put("a", 2).await.unwrap();
    let go = client.put("ranked/00002/0000000000000001", "b");
    go.await.unwrap();
    put("c", 2).await.unwrap();
    let released = claim(&queue).await;
    assert_eq!((released.value(), released.priority()), (&b"a"[..], 2));
    put("first", 1).await.unwrap();
    released.release().await.unwrap();
    queue.reset().await.unwrap();
    let order = drain(&client.queue("ranked")).await;
    assert_eq!(order, ["first", "a", "b", "c", "last"]);
}

async fn redelivery(server: &Server, client: &Client) {
    let queue = client.queue("flaky").max_deliveries(3);
    let named = ItemOptions::new().name("a/b");
    queue.put_with("x", named).await.unwrap();
    let first = claim(&queue).await;
    let (second, ()) = tokio::join!(claim(&queue), async {
        await_counts(&queue, [0, 1, 0, 1]).await;
        expire(server, client, &first).await;
    });
    assert_eq!((second.deliveries(), second.name()), (2, Some("a/b")));
    assert!(second.token() > first.token());
    soon(first.lost()).await;
    assert_eq!(first.ack().await.unwrap_err().code(), ErrorCode::LockLost);
    drop(second);
    claim(&queue).await.release().await.unwrap();
    assert_eq!(counts(&queue).await, [0, 0, 1, 0]);
    let dead = queue.dead_letters(10).await.unwrap();
    assert_eq!((&dead[0].value[..], dead[0].deliveries), (&b"x"[..], 3));
    assert_eq!(queue.requeue_dead_letters().await.unwrap(), 1);

    let closing = connect(server);
    let held = claim(&closing.queue("flaky")).await;
    assert_eq!(held.deliveries(), 1);
    closing.close().await;
    assert_eq!(counts(&queue).await, [0, 1, 0, 0]);
    assert_eq!(held.ack().await.unwrap_err().code(), ErrorCode::LockLost);
    assert_eq!(claim(&queue).await.deliveries(), 2);
}

async fn conditions(client: &Client) {
    for name in ["size", "item", "release"] {
        // The producer does not know of the condition, and comes first.
        let producer = client.queue(name);
        producer.put("a").await.unwrap();
        let queue = match name {
            "size" => client.queue(name).opens_at_size(2),
            "item" => client.queue(name).opens_on_item("go"),
            _ => client.queue(name).opens_on_release(),
        };
        let (first, ()) = tokio::join!(claim(&queue), async {
            await_counts(&producer, [1, 0, 0, 1]).await;
            assert!(!producer.status().await.unwrap().open);
            let named = ItemOptions::new().name("go");
            producer.put_with("b", named).await.unwrap();
            if name == "release" {
                assert!(!producer.status().await.unwrap().open);
                producer.release().await.unwrap();
            }
        });
        assert_eq!(first.value(), b"a");
        assert_eq!(drain(&producer).await, ["b"]);
        assert!(queue.status().await.unwrap().open);
        queue.reset().await.unwrap();
        queue.put("c").await.unwrap();
        assert_eq!(drain(&queue).await, [""; 0]);
    }
}

async fn reset_keeps_items_held_and_ordered(client: &Client) {
    let plain = || client.queue("held");
    let first = plain().priority().max_deliveries(2).opens_at_size(9);
    assert_eq!(drain(&first).await, [""; 0]);
    plain().reset().await.unwrap();
    plain().max_deliveries(3).put("a").await.unwrap();
    let last = ItemOptions::new().priority(9);
    plain().put_with("c", last).await.unwrap();
    plain().reset().await.unwrap();
    plain().put("b").await.unwrap();
    assert_eq!(drain(&plain()).await, [""; 0]);

    // Other conditions replace the kept ones, once.
    assert_eq!(drain(&plain().opens_on_release()).await, [""; 0]);
    let error = plain().opens_at_size(1).put("x").await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::Conflict);
    plain().release().await.unwrap();
    plain().reset().await.unwrap();
    assert_eq!(drain(&plain()).await, ["a", "b", "c"]);
}

async fn only_a_condition_is_released(client: &Client) {
    let error = client.queue("typo").release().await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::FailedPrecondition);
    let held = client.queue("typo").opens_on_release();
    held.put("a").await.unwrap();
    assert!(!held.status().await.unwrap().open);

    let early = client.queue("early").opens_on_release();
    early.release().await.unwrap();
    early.put("a").await.unwrap();
    assert_eq!(drain(&early).await, ["a"]);
}

async fn purge_leaves_a_queue_open(client: &Client) {
    for queue in [
        client.queue("purged-item").opens_on_item("go"),
        client.queue("purged-size").opens_at_size(2),
    ] {
        queue.put("a").await.unwrap();
        queue.purge().await.unwrap();
        queue.put("b").await.unwrap();
        assert!(!queue.status().await.unwrap().open);
        let named = ItemOptions::new().name("go");
        queue.put_with("c", named).await.unwrap();
        assert_eq!(queue.purge().await.unwrap(), 2);
        queue.put("d").await.unwrap();
        assert_eq!(drain(&queue).await, ["d"]);
    }
}

async fn each_ready_item_of_the_name_opens(client: &Client) {
    let queue = client.queue("batches").opens_on_item("go");
    let put = |value, name| queue.put_with(value, ItemOptions::new().name(name));
    put("a", "go").await.unwrap();
    put("b", "go").await.unwrap();
    claim(&queue).await.ack().await.unwrap();
    queue.reset().await.unwrap();
    claim(&queue).await.release().await.unwrap();
    queue.reset().await.unwrap();
    assert_eq!(drain(&queue).await, ["b"]);
    queue.reset().await.unwrap();
    put("c", "go/on").await.unwrap();
    assert_eq!(drain(&queue).await, [""; 0]);
}

async fn settings_and_limits(client: &Client) {
    let queue = || client.queue("set");
    queue().max_deliveries(2).put("a").await.unwrap();
    for error in [
        queue().put(vec![0; MAX_ITEM_BYTES + 1]).await.err(),
        queue().max_deliveries(0).put("b").await.err(),
        queue().opens_at_size(0).put("b").await.err(),
        queue().dead_letters(0).await.err(),
        client.queue("").status().await.err(),
    ] {
        assert_eq!(error.unwrap().code(), ErrorCode::InvalidArgument);
    }
    queue().put(vec![b'x'; MAX_ITEM_BYTES]).await.unwrap();
    assert_eq!(drain(&queue()).await[1].len(), MAX_ITEM_BYTES);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_cancelled_at_any_point_is_no_delivery() {
    let server = Server::start().unwrap();
    let client = connect(&server);
    let queue = client.queue("cancel/q").max_deliveries(1);
    let brief = Some(Duration::from_millis(50));
    let error = queue.claim(brief).await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::Timeout);
    await_counts(&queue, [0; 4]).await;

    queue.put("a").await.unwrap();
    drop(claim(&queue).await.undelivered());
    // Drops a claim at its first wake-up, then at its second, and so on.
    for polls in 1.. {
        let mut claiming = Box::pin(queue.claim(None));
        let mut left = polls;
        let polled = std::future::poll_fn(|context| match claiming.as_mut().poll(context) {
            std::task::Poll::Pending if left > 1 => {
                left -= 1;
                std::task::Poll::Pending
            }
            poll => std::task::Poll::Ready(poll),
        });
        if let std::task::Poll::Ready(claim) = soon(polled).await {
            assert_eq!(claim.unwrap().deliveries(), 1);
            assert!(polls > 1);
            break;
        }
    }
}

async fn many_consumers(server: &Server) {
    let (clients, total) = ([connect(server), connect(server)], 160);
    let queues = clients.each_ref().map(|client| client.queue("many"));
    let consumers = (0..80).map(|n| {
        let queue = &queues[n % 2];
        async move {
            let (first, second) = (claim(queue).await, claim(queue).await);
            let values = [first.value().to_vec(), second.value().to_vec()];
            first.ack().await.unwrap();
            second.ack().await.unwrap();
            values
        }
    });
    let producers = async {
        await_counts(&queues[0], [0, 0, 0, 80]).await;
        let puts = (0..total).map(|n| queues[n % 2].put(n.to_string()));
        assert!(join_all(puts).await.iter().all(Result::is_ok));
    };
    let (values, ()) = tokio::join!(join_all(consumers), producers);
    assert_eq!(BTreeSet::from_iter(values.concat()).len(), total);
    assert_eq!(counts(&queues[0]).await, [0; 4]);
}

/// Runs `call`, whose response is lost after `meanwhile` has ended.
///
/// The call needs an open connection, because the handshake of a new one would be held back too. So a client
/// can lose only one response: after a cut, each of its broken streams may replace the connection at any time.
async fn losing<T>(proxy: &Proxy, call: impl Future<Output = T>, meanwhile: impl Future) -> T {
    proxy.hold_answers_after(0);
    let lose = async {
        soon(meanwhile).await;
        proxy.cut();
        proxy.release();
    };
    tokio::join!(soon(call), lose).0
}

/// A client behind a proxy, which has put one item into the queue `jobs`.
async fn behind_proxy(server: &Server) -> (Proxy, Client, Queue) {
    let proxy = Proxy::to(server.address()).await.unwrap();
    let address = proxy.address();
    let client = Client::builder().endpoints([address]).build().unwrap();
    let queue = client.queue("jobs");
    queue.put("a").await.unwrap();
    (proxy, client, queue)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_response_does_not_double_a_put() {
    let server = Server::start().unwrap();
    let (proxy, _proxied, queue) = behind_proxy(&server).await;
    let client = connect(&server);
    let direct = client.queue("jobs");
    claim(&direct).await.ack().await.unwrap();

    let consumed = async { claim(&direct).await.ack().await.unwrap() };
    Box::pin(losing(&proxy, queue.put("b"), consumed))
        .await
        .unwrap();
    assert_eq!(counts(&direct).await, [0; 4]);
    let keys = client.range(RangeOptions::prefix("")).await.unwrap();
    let is_item = |key: &[u8]| key.windows(6).any(|part| part == b"00000-");
    assert!(!keys.kvs.iter().any(|kv| is_item(&kv.key)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_response_does_not_fail_an_ack() {
    let server = Server::start().unwrap();
    let (proxy, _proxied, queue) = behind_proxy(&server).await;
    let client = connect(&server);
    let direct = client.queue("jobs");
    let first = claim(&queue).await;

    // The history is compacted before the ack is repeated.
    let from = WatchOptions::new().start_revision(first.token() + 1);
    let mut watch = client.watch(first.key(), from).await.unwrap();
    let acked = async {
        let batch = watch.next().await.unwrap().unwrap();
        assert_eq!(batch.events[0].kind, EventKind::Delete);
        client.compact(batch.revision).await.unwrap();
    };
    Box::pin(losing(&proxy, first.ack(), acked)).await.unwrap();
    assert_eq!(counts(&direct).await, [0; 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiter_keeps_waiting_on_a_new_connection() {
    let server = Server::start().unwrap();
    let (proxy, _proxied, queue) = behind_proxy(&server).await;
    let direct = connect(&server).queue("jobs");
    claim(&queue).await.ack().await.unwrap();
    let mut claiming = Box::pin(claim(&queue));
    tokio::select! {
        _ = &mut claiming => panic!("there is no item"),
        () = await_counts(&direct, [0, 0, 0, 1]) => {}
    }
    direct.put("b").await.unwrap();
    proxy.cut();
    let second = claiming.await;
    assert_eq!((second.value(), second.deliveries()), (&b"b"[..], 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_whose_lease_has_ended_is_acknowledged_if_nobody_has_had_its_item() {
    let server = Server::start().unwrap();
    let client = connect(&server);
    let queue = client.queue("jobs").max_deliveries(1);
    queue.put("a").await.unwrap();
    let first = claim(&queue).await;
    expire(&server, &client, &first).await;
    soon(first.lost()).await;
    assert_eq!(counts(&queue).await, [0, 0, 1, 0]);
    first.ack().await.unwrap();
    assert_eq!(counts(&queue).await, [0; 4]);
}
