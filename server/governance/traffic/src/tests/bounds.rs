//! Reports that are too many, too large, absurd or without the right.

use quorate_proto::v1::{AdmissionTraffic, InstanceTraffic};

use super::*;
use crate::graph::Graph;
use crate::sums::MAX_EDGES;

#[test]
fn series_over_the_limit_share_one_and_do_not_displace_active_ones() {
    let mut world = World::new();
    let regular = || vec![calls_to("orders", "main", counts(10, 0, 1))];
    world.report(0, "web", regular());
    world.intervals(1);
    let routes = (0..3_000).map(|route| calls_to("orders", &format!("r{route}"), counts(1, 0, 1)));
    world.report(0, "flood", routes.collect());
    world.tick();
    world.report(1, "web", regular());
    world.intervals(1);
    let page = world.query(TrafficQuery {
        by_route: true,
        ..query("orders")
    });
    let rows = &page.services[0].rows;
    assert_eq!((rows.len(), total(&page).calls()), (MAX_EDGES + 1, 3_020));
    assert_eq!(rows[0].route, "main");
    assert_eq!(rows[0].counts.as_ref().unwrap().calls(), 20);
    assert!(rows[MAX_EDGES].overflow);
    let totals = world.nodes[0].collector.totals().calls();
    let counted: u64 = totals.iter().map(|(_, counts)| counts.calls()).sum();
    assert_eq!((totals.len(), counted), (2_001, 3_010));
}

#[test]
fn an_untrusted_client_can_neither_add_to_the_evidence_nor_crowd_it_out() {
    let mut world = World::new();
    world.first_untrusted = 1;
    let canary = |ok, fail| vec![calls_to("orders", "canary", counts(ok, fail, 1))];
    world.report(3, "web", canary(0, 1_000));
    let routes = (0..3_000).map(|route| calls_to("orders", &format!("r{route}"), counts(1, 0, 1)));
    world.report(6, "web", routes.collect());
    world.report(0, "web", canary(10, 0));
    world.intervals(1);
    let page = world.query(TrafficQuery {
        by_route: true,
        trusted_only: true,
        ..query("orders")
    });
    let service = &page.services[0];
    assert_eq!(service.rows[0].route, "canary");
    assert_eq!(service.rows[0].counts, Some(counts(10, 0, 1)));
    assert!(service.untrusted_calls > 1_000);
    assert_eq!(total(&world.query(query("orders"))).calls(), 4_010);
}

#[test]
fn an_idle_node_sends_batches_only_while_they_are_awaited() {
    let world = World::new();
    let collector = Collector::new(timing(), world.now);
    let mut ticks = (world.now..).step_by(1_000);
    let mut batches_in_a_minute = |has_sessions| {
        let batches = ticks.by_ref().take(60).flat_map(|now| {
            let state = NodeState {
                has_sessions,
                ..NodeState::default()
            };
            collector.flush(now, state, &[0], |_| vec![0])
        });
        batches.count()
    };
    assert_eq!(batches_in_a_minute(false), 0);
    assert_eq!(batches_in_a_minute(true), 15);
}

#[test]
fn keepalives_and_unchanged_ejections_do_not_grow_with_the_cluster() {
    let per_second = |size: u64| {
        let (nodes, start) = (Vec::from_iter(0..size), World::new().now);
        let collector = Collector::new(timing(), start);
        let flush = |now| collector.flush(now, large(size, &["a"]), &nodes, |_| vec![0]);
        assert_eq!(flush(start).len(), nodes.len());
        let ticks = (1..=600).map(|tick| flush(start + tick * 1_000).len());
        ticks.sum::<usize>() / 600
    };
    assert_eq!([20, 50, 100].map(per_second), [4, 3, 3]);
}

/// The state of a node of a large cluster that has sessions, and has ejected these instances.
fn large(size: u64, ejected: &[&str]) -> NodeState {
    let ejection = |id: &&str| quorate_proto::v1::FleetEjection {
        id: (*id).to_owned(),
        ..Default::default()
    };
    NodeState {
        has_sessions: true,
        ejections: vec![quorate_proto::v1::FleetEjections {
            service: Some(traffic_name(&key("orders"))),
            instances: ejected.iter().map(ejection).collect(),
        }],
        slowdown: Some((size - 1) as f64 / 15.0),
        ..NodeState::default()
    }
}

#[test]
fn in_a_large_cluster_a_change_or_a_failure_ends_the_pause() {
    let mut ticks = (World::new().now..).step_by(1_000);
    let collector = Collector::new(timing(), 1);
    let mut receivers = |ejected| {
        let (now, state) = (ticks.next().unwrap(), large(100, ejected));
        Vec::from_iter(
            collector
                .flush(now, state, &[0, 1], |_| vec![0])
                .into_keys(),
        )
    };
    assert_eq!(receivers(&["a"]), [0, 1]);
    assert!(receivers(&["a"]).is_empty());
    assert_eq!(receivers(&[]), [0, 1]);
    collector.failed(1);
    assert_eq!(receivers(&[]), [1]);
    assert!(receivers(&[]).is_empty());
}

#[test]
fn a_replica_waits_as_long_as_the_last_batch_has_announced() {
    let mut world = World::new();
    let collector = Collector::new(timing(), world.now);
    let is_complete_after = |world: &mut World, seconds, arrives: bool| {
        for _ in 0..seconds {
            world.now += 1_000;
            let replica = world.nodes[0].replica.at(world.now);
            replica.await_batches(&[7]);
            let batches = collector.flush(world.now, large(100, &[]), &[0], |_| vec![0]);
            for batch in batches.into_values().filter(|_| arrives) {
                replica.receive(7, batch, |_| true, true);
            }
        }
        let query = Query::new(query("orders")).unwrap();
        let mut gather = Gather::new(&query);
        let slots: Vec<_> = gather.incomplete().collect();
        let selected = world.nodes[0].replica.select(&query, &slots, world.now);
        gather.add(&slots, selected.answer());
        gather.finish().unwrap().partial.is_empty()
    };
    assert!(is_complete_after(&mut world, 200, true));
    assert!(!is_complete_after(&mut world, 70, false));
    assert!(is_complete_after(&mut world, 200, true));

    // A link that carries statistics is watched as closely as in a small cluster.
    let services = vec![calls_to("orders", "", counts(1, 0, 1))];
    let report = TrafficReport {
        number: 1,
        services,
    };
    let report = Report::check(report, None, timing(), |_: &ServiceKey, _| true);
    collector.report(world.now, source(0), report);
    assert!(is_complete_after(&mut world, 30, true));
    assert!(!is_complete_after(&mut world, 11, false));
}

#[test]
fn absurd_numbers_and_names_do_no_harm() {
    let mut random = fastrand::Rng::with_seed(1);
    let mut world = World::new();
    for client in 0..2_000 {
        let mut number = || random.choice([0, 0, 1, 1_000, 1 << 63, u64::MAX]).unwrap();
        let counts = TrafficCounts {
            ok: number(),
            fail: number(),
            cancelled: number(),
            retries: number(),
            latency_sum_us: number(),
            first_bucket: number() as u32,
            latency: vec![number(); 300],
            ..TrafficCounts::default()
        };
        let denied = number();
        let name = random
            .choice(["", "a", "\x1b[2J", &"x".repeat(600)])
            .unwrap()
            .to_owned();
        let mut traffic = calls_to("orders", &name, counts.clone());
        traffic.instances.push(InstanceTraffic {
            untrusted: false,
            id: name.clone(),
            counts: Some(counts),
        });
        traffic.admissions.push(AdmissionTraffic {
            caller: name,
            denied,
            ..AdmissionTraffic::default()
        });
        world.report(client, "web", vec![traffic, ServiceTraffic::default()]);
    }
    world.intervals(1);
    for (by_route, by_instance) in [(true, false), (false, true)] {
        let page = world.query(TrafficQuery {
            by_route,
            by_instance,
            series: true,
            ..query("orders")
        });
        assert!((1..=2_000 * 3_000).contains(&total(&page).calls()));
        assert!(total(&page).mean().unwrap() < Duration::from_secs(86_400));
        let shown = format!("{:?}", view::Traffic::from(page));
        for unwanted in ["xxx", "[2J", "NaN", "inf"] {
            assert!(!shown.contains(unwanted), "{shown}");
        }
    }
}

#[test]
fn a_client_cannot_multiply_its_calls_by_repetition() {
    let mut world = World::new();
    let most = || calls_to("orders", "", counts(10_000_000, 0, 1));
    world.report(0, "web", vec![most(), most()]);
    world.reports -= 1;
    world.report(0, "web", vec![most()]);
    for _ in 0..1_000 {
        world.report(1, "web", vec![calls_to("orders", "", counts(1, 0, 1))]);
    }
    world.intervals(1);
    assert_eq!(total(&world.query(query("orders"))).calls(), 10_000_032);
    assert_eq!(world.nodes[1].collector.totals().reports(), [32, 968]);
}

#[test]
fn a_report_keeps_only_what_its_roles_allow() {
    let mut traffic = calls_to("orders", "", counts(1, 0, 1));
    traffic.edges[0].caller = Some(traffic_name(&key("forged")));
    traffic.admissions.push(AdmissionTraffic::default());
    for (role, expected) in [(Role::Caller, (1, 0)), (Role::Provider, (0, 1))] {
        let report = TrafficReport {
            number: 1,
            services: vec![traffic.clone()],
        };
        let report = Report::check(report, None, timing(), |_, has| has == role);
        let kept = &report.services[0].1;
        assert_eq!((kept.edges.len(), kept.admissions.len()), expected);
        assert!(report.is_cut && kept.edges.iter().all(|edge| edge.caller.is_none()));
    }
}

#[test]
fn the_largest_history_is_shortened_first_and_becomes_incomplete() {
    let mut graph = Graph::new(timing(), 0);
    graph.keep(0, |_| true);
    for now in (0..20).map(|interval| interval * INTERVAL) {
        graph.add(now, calls_to("small", "", counts(1, 0, 1)));
        for route in 0..100 {
            graph.add(now, calls_to("large", &route.to_string(), counts(1, 0, 1)));
        }
        graph.close(now + INTERVAL);
    }
    let limit = graph.bytes / 2;
    graph.trim(limit);
    assert!((limit / 2..=limit).contains(&graph.bytes));
    let since = |name| graph.slot_of(&key(name)).unwrap().complete_since;
    assert_eq!(since("small"), INTERVAL);
    assert!(since("large") >= 10 * INTERVAL);
}

#[test]
fn a_flood_neither_swells_the_batch_nor_hides_a_small_service() {
    let mut world = World::new();
    for service in 0..52 {
        let service = format!("flood{service}");
        let routes =
            (0..2_000).map(|route| calls_to(&service, &format!("{route:128}"), counts(1, 0, 1)));
        world.report(3 * world.reports, "flood", routes.collect());
    }
    world.report(
        0,
        "web",
        vec![calls_to("orders", "canary", counts(1, 0, 1))],
    );
    let collector = &world.nodes[0].collector;
    let batch = &collector.flush(world.now, NodeState::default(), &[0], |_| vec![0])[&0];
    assert!(prost::Message::encoded_len(batch) < 2 * crate::collector::MAX_BYTES);
    let edges = || batch.services.iter().flat_map(|one| &one.edges);
    let calls = edges().map(|edge| edge.counts.as_ref().unwrap().calls());
    assert_eq!(calls.sum::<u64>(), 104_001);
    assert!(edges().any(|edge| edge.route == "canary"));
}
