//! Delays and `Queue::run`.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use quorate::queue::{Claim, ItemOptions, Queue, ReleaseOptions};
use quorate::{Error, ErrorCode};
use quorate_tests::server::Server;
use tokio::sync::Barrier;

use super::{connect, soon};

const SHORT: Duration = Duration::from_millis(300);
const HOUR: Duration = Duration::from_secs(3600);

/// Ready, claimed, delayed and dead.
async fn counts(queue: &Queue) -> [u64; 4] {
    let status = queue.status().await.unwrap();
    [status.ready, status.claimed, status.delayed, status.dead]
}

fn after(delay: Duration) -> ItemOptions {
    ItemOptions::new().delay(delay)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delay_outlasts_its_producer_and_holds_up_no_other_item() {
    let server = Server::start().unwrap();
    let (producer, queue) = (
        connect(&server),
        connect(&server).queue("mail").max_deliveries(2),
    );
    let (putter, began) = (producer.queue("mail"), Instant::now());
    let later = || after(HOUR).idempotency_key("later");
    assert!(putter.put_with("later", later()).await.unwrap().is_some());
    assert_eq!(putter.put_with("later", later()).await, Ok(None));
    let soon_due = after(Duration::from_secs(2)).name("a/b");
    putter.put_with("soon", soon_due).await.unwrap();
    putter.put("now").await.unwrap();
    producer.close().await;

    let claim = soon(queue.claim(None)).await.unwrap();
    assert_eq!(claim.value(), b"now");
    claim.ack().await.unwrap();
    let claim = soon(queue.claim(None)).await.unwrap();
    assert!(began.elapsed() >= Duration::from_secs(2));
    assert_eq!(
        (claim.name(), claim.deliveries(), claim.last_error()),
        (Some("a/b"), 1, None)
    );
    assert_eq!(counts(&queue).await, [0, 1, 1, 0]);

    let (released, fence) = (Instant::now(), claim.fence());
    let options = ReleaseOptions::new().delay(SHORT);
    claim
        .release_with(options.clone().error("no\ndatabase"))
        .await
        .unwrap();
    assert_eq!(
        fence.put("late", "").await.unwrap_err().code(),
        ErrorCode::LockLost
    );
    let claim = soon(queue.claim(None)).await.unwrap();
    assert!(released.elapsed() >= SHORT);
    assert_eq!(
        (claim.deliveries(), claim.last_error()),
        (2, Some("no\ndatabase"))
    );
    claim
        .release_with(options.error("é".repeat(600)))
        .await
        .unwrap();
    let dead = queue.dead_letters(9).await.unwrap();
    assert_eq!(dead[0].last_error, Some("é".repeat(512)));
    assert_eq!(queue.purge().await, Ok(2));
    assert_eq!(counts(&queue).await, [0; 4]);

    let too_long = queue.put_with("", after(10_000 * HOUR)).await;
    assert_eq!(too_long.unwrap_err().code(), ErrorCode::InvalidArgument);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_outlasts_errors_and_an_outage_and_finishes_its_items_at_a_stop() {
    let mut server = Server::start().unwrap();
    let queue = connect(&server)
        .queue("jobs")
        .concurrency(3)
        .retry_delay(SHORT);
    for item in ["flaky", "a", "b"] {
        queue.put(item).await.unwrap();
    }
    server.kill();
    let (worker, together) = (queue.clone(), Barrier::new(3));
    // Spawned, so that the future must be `Send`.
    let running = tokio::spawn(async move {
        let stopper = worker.clone();
        let work = async move |claim: &Claim| {
            if claim.value() == b"flaky" && claim.deliveries() < 3 {
                return Err(Error::new(ErrorCode::Internal, "not yet"));
            }
            together.wait().await;
            stopper.stop();
            claim.put(claim.value().to_vec(), "done").await.map(drop)
        };
        worker.run(work).await
    });
    server.restart().unwrap();
    assert_eq!(soon(running).await.unwrap(), Ok(()));
    assert_eq!(counts(&queue).await, [0; 4]);
    assert!(connect(&server).get("flaky").await.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lane_takes_one_write_an_item_and_lanes_share_writes_without_prefetching() {
    let server = Server::start().unwrap();
    let client = connect(&server);
    for (lanes, most_writes) in [(1, 405), (64, 200)] {
        let queue = client.queue(format!("lanes-{lanes}")).concurrency(lanes);
        let items = (0..400).map(|_| (Vec::new(), ItemOptions::new()));
        queue.put_all(items.collect()).await.unwrap();
        let tokens = Mutex::new(Vec::new());
        let work = async |claim: &Claim| {
            let count = {
                let mut tokens = tokens.lock().unwrap();
                tokens.push(claim.token());
                tokens.len()
            };
            match count {
                300 => assert!(counts(&queue).await[1] <= lanes.into()),
                400 => queue.stop(),
                _ => {}
            }
            Ok::<_, Error>(())
        };
        soon(queue.run(work)).await.unwrap();
        // Each round is one revision.
        let tokens = tokens.into_inner().unwrap();
        assert!(tokens[399] - tokens[0] < most_writes, "{tokens:?}");
        assert_eq!(counts(&queue).await, [0; 4]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_rejects_or_postpones_its_item_and_a_stop_uses_no_delivery() {
    let server = Server::start().unwrap();
    let queue = connect(&server).queue("jobs").max_deliveries(1);
    for value in ["reject", "postpone", "stop", "left"] {
        queue.put(value).await.unwrap();
    }
    let work = async |claim: &Claim| match claim.value() {
        b"reject" => claim.reject("no such user").await,
        b"postpone" => claim.postpone(HOUR).await,
        _ => {
            queue.stop();
            Ok(())
        }
    };
    soon(queue.run(work)).await.unwrap();
    assert_eq!(counts(&queue).await, [1, 0, 1, 1]);
    assert_eq!(queue.claim(None).await.unwrap().deliveries(), 1);
}
