//! Barriers, double barriers and run once, against a real etcd.

use std::time::{Duration, SystemTime};

use futures::future::{join_all, try_join_all};
use quorate::barrier::Participant;
use quorate::kv::{Op, RangeOptions, Txn};
use quorate::lock::{DEFAULT_TTL, LockGuard};
use quorate::once::KEPT_RUNS;
use quorate::watch::WatchOptions;
use quorate::{Client, Error, ErrorCode};
use tokio::task::JoinHandle;

use crate::server::{Etcd, soon};

const NOW: Option<Duration> = Some(Duration::ZERO);
/// Long enough for the first requests of a wait on a busy machine, because cancelling one can crash etcd 3.5.1.
const BRIEFLY: Duration = Duration::from_secs(1);

fn code<T: std::fmt::Debug>(result: Result<T, Error>) -> ErrorCode {
    result.unwrap_err().code()
}

fn at(seconds: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
}

/// Waits until there are exactly `count` keys with the prefix.
async fn until_keys(client: &Client, prefix: &str, count: u64) {
    let mut watch = client
        .watch(prefix, WatchOptions::new().prefix())
        .await
        .unwrap();
    soon(watch.started()).await.unwrap();
    let keys = || client.range(RangeOptions::prefix(prefix).count_only());
    while keys().await.unwrap().count != count {
        soon(watch.next()).await.unwrap().unwrap();
    }
}

/// Deletes a guard's key, as the end of its lease does.
async fn take_away(client: &Client, guard: &LockGuard) {
    client.delete(guard.key()).await.unwrap();
    soon(guard.lost()).await;
}

fn enter(client: &Client, name: &str, count: u32) -> JoinHandle<Participant> {
    let barrier = client.double_barrier(name, count);
    tokio::spawn(async move { barrier.enter().await.unwrap() })
}

async fn pair(client: &Client, name: &str) -> (Participant, Participant) {
    let (one, two) = (enter(client, name, 2), enter(client, name, 2));
    (soon(one).await.unwrap(), soon(two).await.unwrap())
}

/// The cases share a server and use names of their own. The user's role grants only their prefix.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn barriers_and_run_once_for_a_user_with_one_prefix() {
    let (etcd, client) = crate::auth::start(false, &[]).await;
    etcd.run_etcdctl(&["auth", "enable"]).await;
    // Logs in before the first watch.
    client.get("app/").await.unwrap();
    tokio::join!(
        Box::pin(a_barrier_blocks_while_it_is_set_or_held(&client)),
        Box::pin(a_barrier_never_touches_data(&client)),
        Box::pin(rounds_follow_each_other(&client)),
        Box::pin(leaving_waits_for_the_living(&client)),
        Box::pin(a_failed_entry_leaves_no_key(&client)),
        Box::pin(one_replica_runs_the_job(&client)),
        Box::pin(a_lost_or_failed_run_is_taken_over(&client)),
        Box::pin(a_forgotten_time_is_an_error(&client)),
    );
}

async fn a_barrier_blocks_while_it_is_set_or_held(client: &Client) {
    let barrier = client.barrier("app/gate");
    client.barrier("app/gate2").set().await.unwrap();
    barrier.wait(NOW).await.unwrap();
    barrier.set().await.unwrap();
    barrier.set().await.unwrap();
    assert_eq!(code(barrier.wait(NOW).await), ErrorCode::Timeout);
    assert_eq!(code(barrier.wait(Some(BRIEFLY)).await), ErrorCode::Timeout);
    assert_eq!(code(barrier.hold(DEFAULT_TTL).await), ErrorCode::Conflict);
    let (passed, removed) = tokio::join!(soon(barrier.wait(None)), barrier.remove());
    assert_eq!((passed, removed), (Ok(()), Ok(true)));
    assert_eq!(barrier.remove().await, Ok(false));

    let held = barrier.hold(DEFAULT_TTL).await.unwrap();
    assert_eq!(code(barrier.set().await), ErrorCode::Conflict);
    assert_eq!(code(barrier.wait(NOW).await), ErrorCode::Timeout);
    drop(held);
    soon(barrier.wait(None)).await.unwrap();

    let held = barrier.hold(DEFAULT_TTL).await.unwrap();
    assert_eq!(barrier.remove().await, Ok(true));
    soon(held.lost()).await;
    assert_eq!(code(held.unlock().await), ErrorCode::LockLost);
}

async fn a_barrier_never_touches_data(client: &Client) {
    client.put("app/data", "precious").await.unwrap();
    let barrier = client.barrier("app/data");
    assert_eq!(code(barrier.set().await), ErrorCode::Conflict);
    assert_eq!(code(barrier.hold(DEFAULT_TTL).await), ErrorCode::Conflict);
    assert_eq!(code(barrier.remove().await), ErrorCode::Conflict);
    assert_eq!(code(barrier.wait(NOW).await), ErrorCode::Conflict);
    assert_eq!(
        client.get("app/data").await.unwrap().unwrap().value,
        "precious"
    );
}

async fn rounds_follow_each_other(client: &Client) {
    let barrier = client.double_barrier("app/rounds", 3);
    let log = std::sync::Mutex::new(Vec::new());
    let participants = (0..3).map(|_| async {
        for round in 0..5 {
            let participant = barrier.enter().await.unwrap();
            log.lock().unwrap().push(round);
            participant.leave(None).await.unwrap();
        }
    });
    soon(join_all(participants)).await;
    assert!(log.lock().unwrap().is_sorted());
    let left = client.range(RangeOptions::prefix("app/rounds/")).await;
    assert_eq!(left.unwrap().kvs, []);
}

async fn leaving_waits_for_the_living(client: &Client) {
    let (one, two) = pair(client, "app/leave").await;
    let next = [(); 2].map(|()| enter(client, "app/leave", 2));
    until_keys(client, "app/leave/waiters/", 4).await;
    assert_eq!(code(one.leave(Some(BRIEFLY)).await), ErrorCode::Timeout);
    until_keys(client, "app/leave/waiters/", 3).await;
    assert!(!next.iter().any(JoinHandle::is_finished));
    two.leave(NOW).await.unwrap();

    let [one, two] = next;
    let (one, two) = (soon(one).await.unwrap(), soon(two).await.unwrap());
    let (left, ()) = tokio::join!(soon(one.leave(None)), take_away(client, &two));
    left.unwrap();
    assert_eq!(code(two.leave(None).await), ErrorCode::LockLost);

    let (one, two) = pair(client, "app/leave").await;
    one.into_guard().unlock().await.unwrap();
    drop(two);
    until_keys(client, "app/leave/", 0).await;
}

async fn a_failed_entry_leaves_no_key(client: &Client) {
    let barrier = |count| client.double_barrier("app/failed", count);
    assert_eq!(code(barrier(0).enter().await), ErrorCode::InvalidArgument);
    let waiter = enter(client, "app/failed", 30);
    until_keys(client, "app/failed/", 1).await;
    assert_eq!(code(barrier(2).enter().await), ErrorCode::Conflict);
    for timeout in [Duration::ZERO, BRIEFLY] {
        let entered = barrier(30).timeout(timeout).enter().await;
        assert_eq!(code(entered), ErrorCode::Timeout);
    }
    waiter.abort();
    until_keys(client, "app/failed/", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn a_participant_cancelled_at_any_point_leaves_no_key() {
    let etcd = crate::server::Etcd::start().await;
    let client = &etcd.client();
    let barrier = client.double_barrier("app/cancelled", 1);
    for polls in 1.. {
        let mut round = Box::pin(async { barrier.enter().await?.leave(None).await });
        let mut remaining = polls;
        let outcome = soon(std::future::poll_fn(|context| {
            remaining -= 1;
            match round.as_mut().poll(context) {
                std::task::Poll::Pending if remaining == 0 => None.into(),
                poll => poll.map(Some),
            }
        }));
        let outcome = outcome.await;
        drop(round);
        until_keys(client, "app/cancelled/", 0).await;
        if let Some(outcome) = outcome {
            return outcome.unwrap();
        }
    }
}

async fn one_replica_runs_the_job(client: &Client) {
    for time in [20, 10] {
        let replicas = (0..8).map(|_| {
            let client = client.clone();
            tokio::spawn(async move {
                let job = async |run: &LockGuard| run.put("app/report", "").await.map(drop);
                client.run_once("app/daily", at(time), job).await.unwrap()
            })
        });
        let ran = soon(try_join_all(replicas)).await.unwrap();
        assert_eq!(ran.into_iter().filter(|&ran| ran).count(), 1);
    }
    assert_eq!(client.get("app/report").await.unwrap().unwrap().version, 2);
    for other in ["app/daily2", "app/daily/done"] {
        assert!(
            client
                .once(other, at(10))
                .acquire()
                .await
                .unwrap()
                .is_some()
        );
    }
}

async fn a_lost_or_failed_run_is_taken_over(client: &Client) {
    let once = client.once("app/takeover", at(1));
    let failed = once.run(async |_| Err(Error::new(ErrorCode::Internal, "failed")));
    assert_eq!(code(failed.await), ErrorCode::Internal);

    let old = soon(once.acquire()).await.unwrap().unwrap();
    for timeout in [Duration::ZERO, BRIEFLY] {
        let busy = once.clone().timeout(timeout).acquire().await;
        assert_eq!(code(busy), ErrorCode::Timeout);
    }
    let (new, ()) = tokio::join!(soon(once.acquire()), take_away(client, &old));
    let new = new.unwrap().unwrap();
    assert!(new.token() > old.token());
    assert_eq!(code(old.done().await), ErrorCode::LockLost);
    let (waiter, done) = tokio::join!(soon(once.acquire()), new.done());
    assert!(waiter.unwrap().is_none() && done.is_ok());
}

async fn a_forgotten_time_is_an_error(client: &Client) {
    let records = "app/__quorate/once/often/done/";
    let record = |second| Op::put(format!("{records}{:015}", second * 1000), r#"{"token":1}"#);
    let seconds: Vec<u32> = (1..=KEPT_RUNS + 2).collect();
    for some in seconds.chunks(100) {
        let puts = Txn::new().then(some.iter().map(record));
        client.txn(puts).await.unwrap();
    }
    let run = |second| client.run_once("app/often", at(second), async |_| Ok::<_, Error>(()));
    assert_eq!(run(5000).await, Ok(true));
    until_keys(client, records, u64::from(KEPT_RUNS) + 1).await;
    assert_eq!(code(run(2).await), ErrorCode::OutOfRange);
    assert_eq!(run(3).await, Ok(false));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn waits_outlast_a_restart_of_the_server() {
    let mut etcd = Etcd::start().await;
    let client = etcd.client();
    let ttl = Duration::from_secs(60);
    let run = client.once("job", at(1)).ttl(ttl).acquire().await.unwrap();
    let barrier = client.double_barrier("pair", 2).ttl(ttl);
    let (one, two) = tokio::join!(barrier.enter(), barrier.enter());
    let leaving = tokio::spawn(one.unwrap().leave(None));
    until_keys(&client, "pair/waiters/", 1).await;

    etcd.kill().await;
    let done = tokio::spawn(run.unwrap().done());
    let also_leaving = tokio::spawn(two.unwrap().leave(None));
    etcd.run().await;
    for task in [done, leaving, also_leaving] {
        soon(task).await.unwrap().unwrap();
    }
    assert!(client.once("job", at(1)).acquire().await.unwrap().is_none());
}
