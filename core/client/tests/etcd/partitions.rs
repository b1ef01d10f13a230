//! Partitions on a real server.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use quorate::partitions::{MAX_CHECKPOINT_BYTES, MAX_NAMES, Partition, PartitionState, Partitions};
use quorate::{Error, ErrorCode};
use quorate_tests::cluster::until;
use tokio::task::JoinHandle;

use crate::auth;
use crate::server::{Etcd, soon};

const TTL: Duration = Duration::from_secs(2);

/// The worker of each partition that is worked on, and the number of starts.
#[derive(Clone, Default)]
struct Work(Arc<Mutex<(BTreeMap<String, char>, usize)>>);

impl Work {
    /// Each owner appends its name to the checkpoint when it is asked to stop.
    fn start(&self, group: &Partitions, worker: char) -> JoinHandle<Result<(), Error>> {
        let (group, work) = (group.clone(), self.0.clone());
        let job = async move |partition: &Partition| {
            let name = partition.name().to_owned();
            assert_eq!(work.lock().unwrap().0.insert(name.clone(), worker), None);
            work.lock().unwrap().1 += 1;
            partition.stopping().await;
            let before = partition.checkpoint().unwrap_or_default();
            let saved = partition.save([before, vec![worker as u8]].concat()).await;
            work.lock().unwrap().0.remove(&name);
            saved
        };
        tokio::spawn(async move { group.run(job).await })
    }

    fn starts(&self) -> usize {
        self.0.lock().unwrap().1
    }

    /// Waits until the workers `a`, `b` and `c` have these shares.
    async fn has(&self, shares: [usize; 3]) {
        let of = |worker| {
            self.0
                .lock()
                .unwrap()
                .0
                .values()
                .filter(|it| **it == worker)
                .count()
        };
        until(&format!("{shares:?}"), async || {
            ['a', 'b', 'c'].map(of) == shares
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn shares_follow_the_weights_and_checkpoints_follow_the_partitions() {
    let (etcd, client) = auth::start(false, &[]).await;
    auth::run(&etcd, "auth enable").await;
    let (group, work) = (|| client.partitions("app/logs").count(200), Work::default());
    let (a, b) = (group(), group().weight(300));
    let first = work.start(&a, 'a');
    work.has([200, 0, 0]).await;
    let second = work.start(&b, 'b');
    work.has([50, 150, 0]).await;
    assert_eq!(work.starts(), 350);

    let refused = async |group: Partitions| {
        soon(work.start(&group, 'c'))
            .await
            .unwrap()
            .unwrap_err()
            .code()
    };
    assert_eq!(refused(group().count(100)).await, ErrorCode::Conflict);
    assert_eq!(
        refused(client.partitions("app/logs")).await,
        ErrorCode::Conflict
    );
    assert_eq!(
        refused(client.partitions("other/logs").count(1)).await,
        ErrorCode::PermissionDenied
    );
    assert_eq!(
        a.delete().await.unwrap_err().code(),
        ErrorCode::FailedPrecondition
    );

    b.stop();
    assert_eq!(soon(second).await.unwrap(), Ok(()));
    work.has([200, 0, 0]).await;
    a.stop();
    assert_eq!(soon(first).await.unwrap(), Ok(()));
    assert_eq!(a.checkpoint("0").await.unwrap().unwrap(), b"a");
    assert_eq!(a.checkpoint("199").await.unwrap().unwrap(), b"aba");
    assert_eq!(a.status().await.unwrap().unowned(), 200);
    assert_eq!(a.delete().await, Ok(()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn a_restart_within_the_grace_period_and_an_outage_move_nothing() {
    let (mut etcd, work) = (Etcd::start().await, Work::default());
    let client = etcd.client();
    let group = || {
        client
            .partitions("logs")
            .count(6)
            .ttl(Duration::from_secs(4))
    };
    let stable = || group().worker("b").grace(Duration::from_secs(4));
    let (old, new) = (stable(), stable());
    work.start(&group(), 'a');
    let running = work.start(&old, 'b');
    work.has([3, 3, 0]).await;
    let (owners, starts) = work.0.lock().unwrap().clone();
    work.start(&new, 'b');
    old.stop();
    soon(running).await.unwrap().unwrap();
    until("the restart", async || work.starts() == starts + 3).await;
    assert_eq!(work.0.lock().unwrap().0, owners);

    etcd.kill().await;
    work.has([0, 0, 0]).await;
    etcd.run().await;
    work.has([3, 3, 0]).await;
    assert_eq!(work.0.lock().unwrap().0, owners);

    let stopped = Instant::now();
    new.stop();
    work.has([6, 0, 0]).await;
    assert!(stopped.elapsed() >= Duration::from_secs(4));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn work_that_ignores_a_handover_is_fenced_off_and_the_rest_goes_on() {
    let (etcd, work) = (Etcd::start().await, Work::default());
    let client = etcd.client();
    let timeout = Duration::from_millis(300);
    let group = client
        .partitions("logs")
        .count(2)
        .ttl(TTL)
        .handover_timeout(timeout);
    let (sender, mut turns) = tokio::sync::mpsc::unbounded_channel();
    let hung = group.clone();
    let job = async move |partition: &Partition| {
        sender
            .send((partition.fence(), tokio::spawn(partition.lost())))
            .unwrap();
        std::future::pending::<Result<(), Error>>().await
    };
    tokio::spawn(async move { hung.run(job).await });
    let (stays, moves) = (
        soon(turns.recv()).await.unwrap(),
        soon(turns.recv()).await.unwrap(),
    );
    let joined = Instant::now();
    work.start(&group, 'b');
    soon(moves.1).await.unwrap();
    assert_eq!(
        moves.0.put("late", "").await.unwrap_err().code(),
        ErrorCode::LockLost
    );
    work.has([0, 1, 0]).await;
    assert!(joined.elapsed() >= timeout + TTL);
    stays.0.put("still", "").await.unwrap();

    client
        .delete("__quorate/partitions/logs/owners/0")
        .await
        .unwrap();
    soon(stays.1).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn names_come_and_go_and_leave_nothing_behind() {
    let (etcd, work) = (Etcd::start().await, Work::default());
    let group = etcd.client().partitions("tenants");
    work.start(&group, 'a');
    group.add(["x", "y/z", "x"]).await.unwrap();
    work.has([2, 0, 0]).await;
    assert_eq!(
        group.add(["w", "a\nb"]).await.unwrap_err().code(),
        ErrorCode::InvalidArgument
    );

    let wait = Duration::from_secs(20);
    assert_eq!(group.take("x", wait).await.unwrap().unwrap(), b"a");
    assert_eq!(
        group.status().await.unwrap().partitions[0].state,
        PartitionState::Paused
    );
    let too_large = Some(vec![0; MAX_CHECKPOINT_BYTES + 1]);
    assert_eq!(
        group.give("x", too_large, wait).await.unwrap_err().code(),
        ErrorCode::InvalidArgument
    );
    group.give("x", Some(b"7".to_vec()), wait).await.unwrap();
    work.has([2, 0, 0]).await;

    group.remove(["x", "unknown"]).await.unwrap();
    work.has([1, 0, 0]).await;
    group.add(["x"]).await.unwrap();
    assert_eq!(group.checkpoint("x").await, Ok(None));

    let (many, names) = (etcd.client().partitions("many"), || {
        (0..MAX_NAMES).map(|n| n.to_string())
    });
    many.add(names()).await.unwrap();
    many.add(["1"]).await.unwrap();
    assert_eq!(
        many.add(["one more"]).await.unwrap_err().code(),
        ErrorCode::ResourceExhausted
    );
    many.remove(names().take(2000)).await.unwrap();
    assert_eq!(
        many.status().await.unwrap().partitions.len(),
        MAX_NAMES - 2000
    );
}
