//! Delays, `Queue::run` and `Schedule::run` on a real server.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::{Duration, Instant, SystemTime};

use quorate::queue::{Claim, ItemOptions, Queue, ReleaseOptions, UndeliveredClaim};
use quorate::schedule::ScheduledRun;
use quorate::{Client, Error, ErrorCode};
use tokio::sync::Barrier;

use crate::server::{Etcd, soon};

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
#[ignore = "needs etcd: make test-foreign"]
async fn a_delay_outlasts_its_producer_and_holds_up_no_other_item() {
    let etcd = Etcd::start().await;
    let (producer, queue) = (etcd.client(), etcd.client().queue("mail").max_deliveries(2));
    let (putter, began) = (producer.queue("mail"), Instant::now());
    let later = || after(HOUR).idempotency_key("later");
    assert_eq!(putter.put_with("later", later()).await, Ok(true));
    assert_eq!(putter.put_with("later", later()).await, Ok(false));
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
#[ignore = "needs etcd: make test-foreign"]
async fn a_worker_outlasts_errors_and_an_outage_and_finishes_its_items_at_a_stop() {
    let mut etcd = Etcd::start().await;
    let queue = etcd
        .client()
        .queue("jobs")
        .concurrency(3)
        .retry_delay(SHORT);
    for item in ["flaky", "a", "b"] {
        queue.put(item).await.unwrap();
    }
    etcd.kill().await;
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
    etcd.run().await;
    assert_eq!(soon(running).await.unwrap(), Ok(()));
    assert_eq!(counts(&queue).await, [0; 4]);
    assert!(etcd.client().get("flaky").await.unwrap().is_some());
}

/// Takes turns until the item `poison` comes, and then ends all of them as a crash does. Other items never finish,
/// unless the worker has recalled its claims for a suspect, which shows in a pause.
async fn crash(etcd: &Etcd, client: &Client, queue: &Queue) {
    let runner = queue.runner::<UndeliveredClaim>().unwrap();
    let (mut held, mut has_poison) = (Vec::new(), false);
    let mut next = Box::pin(runner.next());
    while held.len() < 4 {
        match tokio::time::timeout(3 * SHORT, &mut next).await {
            Ok(turn) => {
                let (guard, item) = turn.unwrap().unwrap().guard.into_parts();
                has_poison |= item.value == "poison";
                held.push(guard);
                next = Box::pin(runner.next());
            }
            Err(_) if has_poison => break,
            Err(_) => {
                for guard in held.drain(..) {
                    guard.finish(None).await.unwrap();
                }
            }
        }
    }
    drop(next);
    for guard in &held {
        let lease = client.get(guard.key()).await.unwrap().unwrap().lease;
        etcd.run_etcdctl(&["lease", "revoke", &format!("{lease:x}")])
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn an_item_that_crashes_its_worker_is_the_only_dead_letter() {
    let etcd = Etcd::start().await;
    let client = etcd.client();
    let queue = client.queue("jobs").concurrency(4).max_deliveries(1);
    for item in ["a", "b", "c", "poison"] {
        queue.put(item).await.unwrap();
    }
    soon(crash(&etcd, &client, &queue)).await;
    assert_eq!(counts(&queue).await, [4, 0, 0, 0]);
    soon(crash(&etcd, &client, &queue)).await;
    assert_eq!(counts(&queue).await, [0, 0, 0, 1]);
    let dead = queue.dead_letters(9).await.unwrap().remove(0);
    assert_eq!(dead.value, "poison");
    assert!(dead.last_error.unwrap().contains("died"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn replicas_run_each_time_once_and_record_a_failure() {
    let etcd = Etcd::start().await;
    let replicas = [(); 3].map(|()| etcd.client().schedule("app/tick", "200ms"));
    let times = Mutex::new(Vec::new());
    let job = async |run: &ScheduledRun| {
        assert!(run.scheduled() <= SystemTime::now());
        let mut times = times.lock().unwrap();
        times.push(run.scheduled());
        if times.len() == 6 {
            replicas.iter().for_each(quorate::schedule::Schedule::stop);
            return Err("the sixth fails");
        }
        Ok(())
    };
    let all = replicas.iter().map(|replica| replica.run(&job));
    soon(futures::future::try_join_all(all)).await.unwrap();
    let times = times.into_inner().unwrap();
    assert!(times.is_sorted_by(|a, b| a < b), "{times:?}");
    let runs = etcd.client().job_status("app/tick", 9).await.unwrap().runs;
    let sixth = runs.iter().find(|run| run.scheduled == times[5]).unwrap();
    assert_eq!(sixth.record.error.as_deref(), Some("the sixth fails"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn a_lost_run_starts_again_and_a_new_schedule_waits_for_the_old_replica() {
    let etcd = Etcd::start().await;
    let (client, starts) = (etcd.client(), AtomicU32::new(0));
    let old = client.schedule("report", "0 0 1 1 *").grace(Duration::ZERO);
    let new = client.schedule("report", "0 0 2 1 *");
    let loses_once = async |run: &ScheduledRun| {
        if starts.fetch_add(1, SeqCst) == 0 {
            client.delete(run.key()).await?;
        }
        run.put("report", "old").await.map(drop)
    };
    let fired = async || {
        let run = client.fire_schedule("report", None, None).await.unwrap();
        assert_eq!(run.record.error, None);
        client.get("report").await.unwrap().unwrap().value
    };
    let deploy = async {
        assert_eq!(fired().await, "old");
        assert_eq!(starts.load(SeqCst), 2);
        let switch = async {
            while client.job_status("report", 1).await.unwrap().replicas < 2 {}
            assert_eq!(fired().await, "old");
            old.stop();
            assert_eq!(fired().await, "new");
            new.stop();
        };
        let job = async |run: &ScheduledRun| run.put("report", "new").await.map(drop);
        tokio::join!(new.run(job), switch).0
    };
    let both = Box::pin(async { tokio::join!(old.run(loses_once), deploy) });
    assert_eq!(soon(both).await, (Ok(()), Ok(())));
}
