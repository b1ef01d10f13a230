//! Several nodes that each keep everything.

use quorate_proto::v1;
use quorate_proto::v1::session_event::Body as Event;

use super::clients::*;
use super::cluster::{Cluster, Program};

fn ids(agreed: Vec<(String, u64)>) -> Vec<String> {
    agreed.into_iter().map(|(id, _)| id).collect()
}

#[test]
fn what_is_registered_at_one_is_found_at_all() {
    let mut cluster = Cluster::new(3, 1);
    cluster.talk();
    for n in 0..3 {
        assert!(
            cluster.world(n).discover("web").complete,
            "nobody can be missing"
        );
    }
    let watcher = cluster.world(2).open("watcher");
    watcher.ok(subscribe("web", None));
    watcher.take();
    let mut program = Program::new("a");
    program.connect(&cluster, 0);
    program.register("web", instance("i", 10));
    cluster.talk();
    let [(id, revision)] = &cluster.agreed("web")[..] else {
        panic!()
    };
    assert_eq!(id, "i");
    assert!(
        matches!(&watcher.take()[..], [Event::Delta(delta)] if delta.upserted[0].revision == *revision)
    );
    program.deregister("web", "i");
    cluster.talk();
    assert!(cluster.agreed("web").is_empty());
    assert!(matches!(&watcher.take()[..], [Event::Delta(delta)]
        if delta.removed[0].reason() == v1::RemovalReason::Deregistered));
}

#[test]
fn a_node_that_starts_hears_everything_in_a_few_answers() {
    let mut cluster = Cluster::new(2, 8);
    cluster.talk();
    let mut program = Program::new("a");
    program.connect(&cluster, 1);
    for service in ["web", "shop", "mail"] {
        program.register(service, instance("i", 10));
    }
    cluster.talk();
    cluster.kill(0);
    cluster.start(0, false);
    // Each takes a round trip, and the other may be far away.
    let mut questions = 0;
    while !cluster.is_whole(0) {
        assert!(cluster.say(0, 1), "it has more to ask");
        questions += 1;
    }
    assert!(questions < 10, "{questions} questions");
    assert_eq!(cluster.agreed("mail").len(), 1);
}

#[test]
fn a_client_that_comes_back_at_another_node_is_not_noticed() {
    let mut cluster = Cluster::new(3, 2);
    cluster.talk();
    let mut program = Program::new("a");
    program.connect(&cluster, 0);
    program.register("web", instance("i", 10));
    cluster.talk();
    let watcher = cluster.world(2).open("watcher");
    watcher.ok(subscribe("web", None));
    watcher.take();
    let before = cluster.agreed("web");
    program.disconnect();
    cluster.kill(0);
    cluster.pass(5_000);
    program.connect(&cluster, 1);
    for _ in 0..20 {
        cluster.pass(3_000);
        program.beat();
        watcher.beat();
    }
    assert_eq!(cluster.agreed("web"), before);
    assert!(watcher.take().is_empty());
    // It has gone from its first node for good, and its end there must not end it here.
    cluster.start(0, false);
    cluster.pass(1_000);
    assert!(cluster.world(0).discover("web").complete);
    assert_eq!(cluster.agreed("web"), before);
}

#[test]
fn a_node_that_dies_takes_nothing_with_it_before_its_ttl() {
    let mut cluster = Cluster::new(3, 3);
    cluster.talk();
    let mut program = Program::new("a");
    program.connect(&cluster, 0);
    program.register("web", instance("short", 5));
    program.register("web", instance("long", 30));
    cluster.world(0).register("web", instance("simple", 5));
    cluster.talk();
    program.disconnect();
    cluster.kill(0);
    cluster.pass(14_000);
    assert_eq!(cluster.agreed("web").len(), 3);
    cluster.pass(3_000);
    assert_eq!(ids(cluster.agreed("web")), ["long"]);
    let removed = cluster.world(1).discover("web").removed;
    let mut reasons: Vec<_> = removed.iter().map(|r| (&*r.id, r.reason())).collect();
    reasons.sort();
    assert_eq!(
        reasons,
        [
            ("short", v1::RemovalReason::SessionLost),
            ("simple", v1::RemovalReason::LeaseExpired)
        ]
    );
    // Nor does one that starts again forget it, or know less of it.
    cluster.start(0, false);
    cluster.pass(10_000);
    assert_eq!(ids(cluster.agreed("web")), ["long"]);
    cluster.pass(14_000);
    assert!(cluster.agreed("web").is_empty());
}

#[test]
fn a_simple_client_may_send_its_heartbeats_to_any_node() {
    let mut cluster = Cluster::new(3, 4);
    cluster.talk();
    cluster.world(0).register("web", instance("i", 5));
    cluster.talk();
    let before = cluster.agreed("web");
    for n in 0..20 {
        assert_eq!(cluster.world(n % 3).heartbeat("web", "i"), Ok(5_000));
        cluster.pass(3_000);
    }
    assert_eq!(cluster.agreed("web"), before);
    cluster.pass(3_000);
    assert!(cluster.agreed("web").is_empty());
    assert!(cluster.world(1).heartbeat("web", "i").is_err());
}

#[test]
fn a_client_is_told_when_its_instance_is_removed_at_another_node() {
    let mut cluster = Cluster::new(2, 5);
    cluster.talk();
    let client = cluster.world(0).open("a");
    client.ok(register("web", instance("i", 10)));
    cluster.talk();
    assert!(cluster.world(1).deregister("web", "i"));
    cluster.talk();
    assert!(cluster.agreed("web").is_empty());
    assert!(matches!(&client.take()[..], [Event::Evicted(_)]));
}

#[test]
fn a_node_that_was_cut_off_takes_nothing_from_the_others() {
    let mut cluster = Cluster::new(3, 6);
    cluster.talk();
    let mut programs: Vec<_> = (0..3).map(|n| Program::new(&n.to_string())).collect();
    for (n, program) in programs.iter_mut().enumerate() {
        program.connect(&cluster, n);
        program.register("web", instance(&n.to_string(), 5));
    }
    cluster.talk();
    let watcher = cluster.world(1).open("watcher");
    watcher.ok(subscribe("web", None));
    watcher.take();
    cluster.firewall(0);
    for _ in 0..20 {
        cluster.pass(1_000);
        programs.iter_mut().for_each(Program::beat);
        watcher.beat();
    }
    // Its clients may have gone with it, for all that the others know.
    assert_eq!(cluster.world(0).ids("web"), ["0"]);
    assert_eq!(cluster.world(1).ids("web"), ["1", "2"]);
    watcher.take();
    cluster.isolated.clear();
    cluster.pass(4_000);
    assert_eq!(ids(cluster.agreed("web")), ["0", "1", "2"]);
    let told = watcher.take();
    let removes = |event: &Event| matches!(event, Event::Delta(delta) if !delta.removed.is_empty());
    assert!(!told.iter().any(removes), "{told:?}");
}

#[test]
fn what_a_node_registered_last_goes_in_time_even_if_it_kept_nothing_before() {
    let mut cluster = Cluster::new(2, 1);
    cluster.pass(500);
    let mut program = Program::new("p");
    program.register("web", instance("i", 2));
    program.connect(&cluster, 1);
    cluster.pass(500);
    assert_eq!(cluster.agreed("web").len(), 1);
    program.lose(1);
    cluster.kill(1);
    cluster.pass(13_000);
    assert!(cluster.agreed("web").is_empty());
}

#[test]
fn a_queued_update_does_not_exempt_its_slot_from_the_first_comparison_after_a_partition() {
    let mut cluster = Cluster::placed(3, 0);
    let mut program = Program::new("a");
    program.connect(&cluster, 2);
    program.register("web", instance("old", 60));
    // Kinds of requests take turns. After this update, node 0 compares before it sends the next one.
    cluster.world(0).register("shop", instance("i", 60));
    cluster.talk();
    cluster.isolated.insert(2);
    cluster.pass(2_000);
    program.connect(&cluster, 0);
    program.deregister("web", "old");
    program.register("web", instance("missed", 60));
    cluster.isolated.clear();
    cluster.world(0).clock.advance(250);
    // Node 2 sends the old instance again, so node 0 queues the removal for it.
    while cluster.say(2, 0) {}
    cluster.talk();
    assert_eq!(ids(cluster.agreed("web")), ["missed"]);
}

#[test]
fn a_queued_update_does_not_cancel_the_repair_of_its_slot() {
    let mut cluster = Cluster::placed(3, 0);
    let mut program = Program::new("a");
    program.connect(&cluster, 0);
    let services = ["web", "shop"];
    let mut register = |id| services.map(|service| program.register(service, instance(id, 60)));
    cluster.isolated.insert(2);
    register("missed");
    cluster.talk();
    cluster.isolated.clear();
    cluster.world(0).clock.advance(250);
    // A ping, a comparison, and the repair of one slot. The next comparison is due before the other's repair.
    assert!((0..3).all(|_| cluster.say(0, 2)));
    cluster.world(0).clock.advance(3_000);
    register("new");
    cluster.talk();
    for service in services {
        assert_eq!(ids(cluster.agreed(service)), ["missed", "new"]);
    }
}
