//! The budget without sockets: a response is unsent for as long as the test keeps it.

use std::cell::Cell;
use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};

use bytes::{Buf, Bytes};
use futures::FutureExt;
use proptest::prelude::*;
use tokio::task::JoinHandle;

use super::body::Chunk;
use super::*;

const UNIT: usize = 4 << 20;
const SHARE: usize = UNIT / 4;

fn within<T>(account: &Arc<Account>, work: impl FnOnce() -> T) -> T {
    Scope::new(Some(Arc::clone(account))).enter(work)
}

/// A message that encodes to a little less than `size`.
fn response(size: usize) -> Vec<u8> {
    vec![1; size - 8]
}

fn start_read<'a>(
    account: &Arc<Account>,
    size: usize,
    builds: &'a Cell<usize>,
) -> impl Future<Output = Chunk> + Unpin + use<'a> {
    let handler = move || {
        builds.set(builds.get() + 1);
        std::future::ready(Ok::<_, Infallible>(response(size)))
    };
    let sending = async move {
        let Ok(held) = read(handler).await;
        Scope::meter(held.send().into())
    };
    Box::pin(Scope::new(Some(Arc::clone(account))).run(Box::pin(sending)))
}

fn unsent_read(account: &Arc<Account>, size: usize) -> Option<Chunk> {
    start_read(account, size, &Cell::new(0)).now_or_never()
}

fn unsent_event(account: &Arc<Account>, size: usize) -> Chunk {
    within(account, || Scope::meter(Bytes::from(vec![0; size])))
}

fn poll_room(pacer: &mut Pacer) -> Poll<()> {
    pacer.poll_room(&mut Context::from_waker(Waker::noop()))
}

/// An account, and the task that stands for its connection.
fn connection(budget: &Arc<Budget>) -> (Arc<Account>, JoinHandle<()>) {
    let (account, task) = (budget.open(), tokio::spawn(std::future::pending()));
    account.served_by(task.abort_handle());
    (account, task)
}

#[test]
fn a_read_without_room_is_built_again_when_there_is_some() {
    let budget = Budget::with_unit(UNIT);
    let (full, other) = (budget.open(), budget.open());
    let unread = unsent_read(&full, UNIT).unwrap();

    let builds = Cell::new(0);
    let mut waiting = start_read(&full, SHARE, &builds);
    assert!((&mut waiting).now_or_never().is_none());
    assert!(
        unsent_read(&full, 100 << 10).is_some(),
        "a small read waits"
    );
    assert!(unsent_read(&other, SHARE).is_some(), "another client waits");

    drop(unread);
    assert!(waiting.now_or_never().is_some());
    assert_eq!(builds.get(), 2);
}

#[tokio::test]
async fn streams_pause_at_the_limit_of_their_connection_and_of_the_server() {
    let budget = Budget::with_unit(UNIT);
    let (full, other) = (budget.open(), budget.open());
    let pacer = |account, kind| within(account, || Pacer::new(kind));
    let mut own = pacer(&full, StreamKind::Subscription);
    let mut subscription = pacer(&other, StreamKind::Subscription);
    let mut session = pacer(&other, StreamKind::Session);

    let unread = unsent_event(&full, SHARE);
    assert!(poll_room(&mut own).is_pending());
    assert!(poll_room(&mut subscription).is_ready());

    let more = unsent_event(&budget.open(), UNIT + SHARE / 2);
    assert!(poll_room(&mut subscription).is_pending());
    assert!(poll_room(&mut session).is_ready());
    assert!(
        unsent_read(&other, UNIT).is_some(),
        "a read waits for streams"
    );

    drop(more);
    assert!(poll_room(&mut subscription).is_ready());
    assert!(poll_room(&mut own).is_pending());
    drop(unread);
    assert!(poll_room(&mut own).is_ready());
}

#[test]
fn only_large_responses_of_writes_are_dropped() {
    let budget = Budget::with_unit(UNIT);
    let write = |account: &Arc<Account>, size| within(account, || written(response(size)));
    let (first, second) = (budget.open(), budget.open());
    let _unread = write(&first, UNIT + SHARE).unwrap();
    let error = write(&first, SHARE).err().unwrap();
    assert!(error.message().contains("was applied"), "{error}");

    let _unread = write(&second, UNIT).unwrap();
    assert!(write(&budget.open(), SHARE).is_err());
    assert!(write(&first, 10 << 10).is_ok());
}

#[tokio::test]
async fn a_slow_reader_is_closed_only_while_it_delays_others() {
    let budget = Budget::with_unit(UNIT);
    let (slow, slow_task) = connection(&budget);
    let (fast, _fast_task) = connection(&budget);
    let (idle, _idle_task) = connection(&budget);
    let mut trickling = unsent_event(&slow, UNIT);
    let _small = unsent_event(&idle, 100);
    for _ in 0..100 {
        assert_eq!(budget.check_readers(), 0);
    }

    trickling.advance(100);
    let mut draining = unsent_event(&fast, UNIT);
    assert_eq!(budget.check_readers(), 1);
    assert!(slow_task.await.unwrap_err().is_cancelled());
    draining.advance(UNIT / 10);
    assert_eq!(budget.check_readers(), 0);
    assert_eq!(budget.check_readers(), 1);
}

#[tokio::test]
async fn a_large_read_that_stalls_is_closed_in_the_end() {
    let budget = Budget::with_unit(UNIT);
    let (account, task) = connection(&budget);
    let mut unread = unsent_read(&account, SHARE).unwrap();
    for _ in 0..100 {
        unread.advance(1);
        assert_eq!(budget.check_readers(), 0);
    }
    let intervals = (1..100).find(|_| budget.check_readers() == 1);
    assert_eq!(intervals, Some(15));
    assert!(task.await.unwrap_err().is_cancelled());
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 32,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn unsent_bytes_stay_bounded_and_all_room_comes_back(
        steps in prop::collection::vec((0..8usize, 0..4u8, 16..SHARE), 0..80),
    ) {
        let budget = Budget::with_unit(UNIT);
        let accounts: Vec<_> = (0..8).map(|_| budget.open()).collect();
        let mut unsent = Vec::new();
        for (account, step, size) in steps {
            let account = &accounts[account];
            match step {
                0 => unsent.extend(unsent_read(account, size)),
                1 if account.has_room(StreamKind::Session) => unsent.push(unsent_event(account, size)),
                2 => unsent.extend(within(account, || {
                    written(response(size)).map(|held| Scope::meter(held.send().into()))
                })),
                3 if !unsent.is_empty() => drop(unsent.swap_remove(size % unsent.len())),
                _ => {}
            }
            // Both pools, one response over the limit, and the allowances.
            let bytes: usize = unsent.iter().map(Buf::remaining).sum();
            prop_assert!(bytes <= (UNIT + SHARE) + 2 * UNIT + SHARE + SHARE);
        }
        drop(unsent);
        prop_assert_eq!(budget.buffered.load(Ordering::SeqCst), 0);
        prop_assert_eq!(budget.reads.available_permits(), UNIT + SHARE);
        prop_assert!(accounts.iter().all(|account| !account.has_reservations()));
    }
}

/// A connection of this user.
fn connection_of(budget: &Arc<Budget>, user: &str) -> (Arc<Account>, JoinHandle<()>) {
    let client = quorate_scheduler::Scheduler::start().connect([127, 0, 0, 1].into());
    client.identified(user, || false);
    let (account, task) = connection(budget);
    account.client.get_or_init(|| client);
    (account, task)
}

#[tokio::test]
async fn a_user_who_fills_the_pools_from_many_connections_leaves_room_for_another() {
    let budget = Budget::with_unit(UNIT);
    let flood = Vec::from_iter((0..20).map(|_| connection_of(&budget, "flood")));
    let mut unread = Vec::new();
    for (account, _) in &flood {
        unread.extend(unsent_read(account, SHARE));
        if account.has_room(StreamKind::Subscription) {
            unread.push(unsent_event(account, SHARE));
        }
    }
    let (last, _) = &flood[19];
    assert!(!last.has_room(StreamKind::Subscription));
    let builds = Cell::new(0);
    let mut waiting = start_read(last, SHARE, &builds);
    assert!((&mut waiting).now_or_never().is_none());

    let (quiet, task) = connection_of(&budget, "quiet");
    assert!(quiet.has_room(StreamKind::Subscription));
    unread.push(unsent_read(&quiet, SHARE / 2).unwrap());
    unread.push(unsent_event(&quiet, 100 << 10));
    assert!(unsent_read(&quiet, SHARE / 2).is_none(), "beyond its part");

    // Nobody reads.
    assert_eq!(budget.check_readers(), 0);
    assert!(budget.check_readers() >= 5);
    tokio::task::yield_now().await;
    assert!(flood[0].1.is_finished() && !task.is_finished());
    drop((unread, waiting));
    assert_eq!(*budget.reads_in_headroom.lock(), 0);
    assert_eq!(budget.shares.lock().means(), [0, 0]);
}
