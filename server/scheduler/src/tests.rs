//! The rounds on a clock of the test's own, and real tasks whose order is observed.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::rounds::Rounds;
use crate::{Client, Lane, Scheduler, Sender};

const HOST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);
const MS: Duration = Duration::from_millis(1);

fn user(name: &str) -> Sender {
    Sender::User(name.into(), false)
}

#[test]
fn a_sender_is_heavy_only_while_it_uses_more_than_its_part() {
    let (mut rounds, mut now) = (Rounds::<()>::default(), Instant::now());
    let [light, heavy] = ["light", "heavy"].map(|name| rounds.join(user(name), now));
    for _ in 0..1_000 {
        rounds.charge(light, now, now + MS / 10);
        rounds.charge(heavy, now + MS / 10, now + MS);
        now += MS;
        assert!(!rounds.must_park((light, Lane::Calls), now));
    }
    assert!(rounds.must_park((heavy, Lane::Calls), now));
    assert!(!rounds.must_park((heavy, Lane::Calls), now + 250 * MS));
}

#[test]
fn queues_take_turns_whatever_their_lengths_and_leave_nothing_behind() {
    let (mut rounds, now) = (Rounds::default(), Instant::now());
    let [flood, other] = ["flood", "other"].map(|name| rounds.join(user(name), now));
    (0..4).for_each(|_| rounds.park((flood, Lane::Calls), "call"));
    rounds.park((flood, Lane::Streams), "heartbeat");
    (0..2).for_each(|_| rounds.park((other, Lane::Calls), "other"));
    [flood, other].into_iter().for_each(|it| rounds.leave(it));
    let order = Vec::from_iter(std::iter::from_fn(|| Some(rounds.next_turn()?.1)));
    let expected = [
        "call",
        "heartbeat",
        "other",
        "call",
        "other",
        "call",
        "call",
    ];
    assert_eq!(order, expected);
    assert_eq!(rounds.senders(), 0);
}

#[test]
fn only_a_long_wait_beside_another_sender_is_overload() {
    let (mut rounds, now) = (Rounds::default(), Instant::now());
    let [flood, quiet] = ["flood", "quiet"].map(|name| rounds.join(user(name), now));
    let work =
        |rounds: &mut Rounds<()>| (0..110).for_each(|_| rounds.charge(flood, now, now + 10 * MS));
    rounds.park((flood, Lane::Calls), ());
    work(&mut rounds);
    assert!(!rounds.is_overloaded(flood));
    rounds.charge(quiet, now, now + MS);
    assert!(rounds.is_overloaded(flood) && !rounds.is_overloaded(quiet));

    rounds.next_turn().unwrap();
    rounds.park((flood, Lane::Calls), ());
    rounds.charge(quiet, now, now + 60_000 * MS);
    assert!(!rounds.is_overloaded(flood), "the process has stalled");
}

fn client(scheduler: &Scheduler, name: &str) -> Client {
    let client = scheduler.connect(HOST);
    client.identified(name, || false);
    client
}

#[tokio::test]
async fn a_connection_belongs_to_its_user_until_it_carries_another() {
    let client = Scheduler::start().connect(HOST);
    assert_eq!(client.sender(), Sender::Address(HOST));
    client.identified("ann", || false);
    client.identified("ann", || unreachable!());
    assert_eq!(client.sender(), user("ann"));
    client.identified("bob", || false);
    client.identified("ann", || false);
    assert_eq!(client.sender(), Sender::Address(HOST));
}

#[tokio::test]
async fn another_users_call_and_a_heartbeat_pass_a_flood_even_if_tasks_are_aborted() {
    let scheduler = Scheduler::start();
    let [flood, quiet] = ["flood", "quiet"].map(|name| client(&scheduler, name));
    let order = Arc::new(Mutex::new(Vec::new()));
    let spawn = |client: &Client, lane, name| {
        let order = Arc::clone(&order);
        let work = async move {
            std::thread::sleep(MS);
            order.lock().push(name);
        };
        tokio::spawn(client.clone().schedule(lane, Box::pin(work)))
    };
    let mut calls = Vec::from_iter((0..50).map(|_| spawn(&flood, Lane::Calls, "flood")));
    let last = [
        spawn(&flood, Lane::Streams, "heartbeat"),
        spawn(&quiet, Lane::Calls, "quiet"),
    ];
    for task in last {
        task.await.unwrap();
    }
    assert!(order.lock().len() < 10, "{order:?}");
    calls.drain(20..30).for_each(|call| call.abort());
    for call in calls {
        call.await.unwrap();
    }
    assert_eq!(order.lock().len(), 42);
}

#[tokio::test]
async fn only_a_light_senders_wait_makes_the_thread_yield() {
    let scheduler = Scheduler::start();
    let [flood, quiet] = ["flood", "quiet"].map(|name| client(&scheduler, name));
    let call = |client: &Client| {
        let work = async {
            std::thread::sleep(40 * MS);
            crate::hand_off()
        };
        tokio::spawn(client.clone().schedule(Lane::Calls, Box::pin(work)))
    };
    let handoff = call(&quiet).await.unwrap();
    assert!(scheduler.has_handoffs());
    drop(handoff);
    let [first, second] = [call(&flood), call(&flood)];
    drop(first.await.unwrap());
    assert!(second.await.unwrap().is_none() && !scheduler.has_handoffs());
}
