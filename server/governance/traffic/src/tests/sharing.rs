//! A flood by one user or namespace leaves room in each table for the others.

use std::ops::Bound;

use quorate_proto::v1::{EdgeTraffic, InstanceTraffic, TrafficSubscribers};

use super::*;
use crate::graph::Graph;
use crate::pool::Names;
use crate::sums::MAX_SERVICES;

/// One call, with a series for its edge and for each of so many instances.
fn call(namespace: &str, name: &str, instances: usize) -> ServiceTraffic {
    let instance = |n: usize| InstanceTraffic {
        untrusted: false,
        id: n.to_string(),
        counts: Some(counts(1, 0, 1)),
    };
    ServiceTraffic {
        service: Some(traffic_name(&ServiceKey::new(namespace, name).unwrap())),
        instances: (0..instances).map(instance).collect(),
        ..calls_to("any", "", counts(1, 0, 1))
    }
}

#[test]
fn a_user_who_reports_in_many_namespaces_crowds_nobody_out() {
    let collector = Collector::new(timing(), 1);
    let report = |user, client: usize, services| {
        let report = Report::check(
            TrafficReport {
                number: 1,
                services,
            },
            None,
            timing(),
            |_, _| true,
        );
        collector.report(1, Source::new(user, &client.to_string(), 0), report);
    };
    // Each is smaller than the quiet user's service, and together they fill the batch twice.
    let padding = "x".repeat(100);
    for client in 0..70 {
        let services = (0..1_000).map(|n| call(&format!("{padding}{client}-{n}"), "web", 2));
        report("flood", client, services.collect());
    }
    report("quiet", 0, vec![call("shop", "orders", 50)]);
    let batch = &collector.flush(1, NodeState::default(), &[0], |_| vec![0])[&0];
    let name = Some(traffic_name(&key("orders")));
    let traffic = batch.services.iter().find(|one| one.service == name);
    assert_eq!(traffic.unwrap().instances.len(), 50);
    let evidence = batch.evidence.iter().find(|one| one.service == name);
    assert_eq!(evidence.unwrap().instances.len(), 50);
    let totals = collector.totals().calls();
    let mut labels = totals.iter().filter_map(|(labels, _)| labels.as_ref());
    assert!(labels.any(|one| one.service == key("orders")));
}

#[test]
fn demands_are_shared() {
    let collector = Collector::new(timing(), 1);
    let demand = |user: &str, client: usize| {
        let demands = (0..250).map(|limit| Demand {
            service: key(user),
            limit: limit.to_string(),
            ratio: 0.5,
            refused_ratio: 0.0,
            per_second: 1.0,
            burst: 1,
        });
        collector.demand(1, Source::new(user, &client.to_string(), 0), demands);
    };
    (0..600).for_each(|client| demand("flood", client));
    demand("quiet", 0);
    let batch = &collector.flush(1, NodeState::default(), &[0], |_| vec![0])[&0];
    let demands = batch.demands.iter().map(|one| one.clients.len());
    assert_eq!(demands.sum::<usize>(), 100_250);
}

#[test]
fn reports_about_unregistered_names_cost_their_namespace_nothing() {
    let mut graph = Graph::new(timing(), 0);
    graph.names = Names(Box::new(|key| key.name() == "orders"));
    graph.keep(0, |_| true);
    for n in 0..MAX_SERVICES + 5_000 {
        graph.add(INTERVAL, call("shop", &format!("guess{n}"), 2));
    }
    graph.add(INTERVAL, call("shop", "orders", 50));
    graph.close(2 * INTERVAL);
    graph.trim(100_000);
    let (orders, slots) = (key("orders"), Vec::from_iter(0..1_024));
    let mut found = graph.services(&slots, Bound::Included(&orders), |key| *key == orders);
    let frame = &found.next().unwrap().1.history.frames[0];
    assert_eq!(frame.decode().instances.len(), 50);
    assert!(
        slots
            .iter()
            .all(|slot| graph.slot(*slot).unwrap().complete_since == INTERVAL)
    );
}

#[test]
fn subscriptions_to_unregistered_names_crowd_no_registered_service_out() {
    let collector = Collector::new(timing(), 1).with_registry(|key| key.namespace() == "shop");
    let subscribers = |namespace: &str, name: &str| TrafficSubscribers {
        service: Some(traffic_name(&ServiceKey::new(namespace, name).unwrap())),
        caller: None,
        sessions: 1,
    };
    let padding = "x".repeat(240);
    let registered = (0..100).map(|n| subscribers("shop", &format!("service{n}")));
    let guesses = (0..10_000).map(|n| subscribers(&format!("{padding}{n}"), &padding));
    let state = NodeState {
        subscribers: registered.chain(guesses).collect(),
        ..NodeState::default()
    };
    let batch = &collector.flush(1, state, &[0], |_| vec![0])[&0];
    let names = batch.subscribers.iter().flat_map(|one| &one.service);
    assert_eq!(names.filter(|name| name.namespace == "shop").count(), 100);
}

/// Reports one failed call on each route.
fn report_routes(
    collector: &Collector,
    user: &str,
    name: &str,
    routes: impl Iterator<Item = String>,
) {
    let edge = |route| EdgeTraffic {
        route,
        counts: Some(counts(0, 1, 1)),
        ..EdgeTraffic::default()
    };
    let services = vec![ServiceTraffic {
        edges: routes.map(edge).collect(),
        ..call("shop", name, 0)
    }];
    let has_role = |_: &ServiceKey, role| user != "reader" || role == Role::Caller;
    let report = Report::check(
        TrafficReport {
            number: 1,
            services,
        },
        None,
        timing(),
        has_role,
    );
    collector.report(1, Source::new(user, name, 0), report);
}

#[test]
fn untrusted_calls_stay_untrusted_in_the_overflow_series() {
    let collector = Collector::new(timing(), 1);
    let routes = (0..2_000).map(|n| n.to_string()).chain(["x".repeat(200)]);
    report_routes(&collector, "reader", "orders", routes);
    let batch = &collector.flush(1, NodeState::default(), &[0], |_| vec![0])[&0];
    let edges = &batch.services[0].edges;
    assert!(edges.iter().all(|edge| edge.untrusted));
    assert_eq!(
        edges
            .iter()
            .flat_map(|edge| &edge.counts)
            .map(Counts::calls)
            .sum::<u64>(),
        2_001
    );
}

#[test]
fn a_readers_series_on_metrics_do_not_count_against_the_services_own_user() {
    let collector = Collector::new(timing(), 1);
    let routes = |count| (0..count).map(|n: usize| n.to_string());
    for name in ["orders", "carts"] {
        report_routes(&collector, "shop", name, routes(1));
        report_routes(&collector, "reader", name, routes(1_400));
    }
    collector.flush(1, NodeState::default(), &[0], |_| vec![0]);
    report_routes(&collector, "shop", "new", routes(1));
    collector.flush(1, NodeState::default(), &[0], |_| vec![0]);
    let totals = collector.totals().calls();
    let mut labels = totals.iter().filter_map(|(labels, _)| labels.as_ref());
    assert!(labels.any(|one| one.service == key("new")));
}

#[test]
fn a_reader_who_swells_a_services_report_costs_it_no_evidence() {
    let collector = Collector::new(timing(), 1);
    for name in (0..40).map(|n| format!("service{n}")) {
        let services = vec![call("shop", &name, 2)];
        let report = Report::check(
            TrafficReport {
                number: 1,
                services,
            },
            None,
            timing(),
            |_, _| true,
        );
        collector.report(1, Source::new("shop", &name, 0), report);
        report_routes(
            &collector,
            "reader",
            &name,
            (0..1_500).map(|n| format!("{n:128}")),
        );
    }
    let batch = &collector.flush(1, NodeState::default(), &[0], |_| vec![0])[&0];
    assert!(
        batch.services.iter().any(|one| one.instances.len() < 2),
        "none is condensed"
    );
    assert_eq!(
        batch
            .evidence
            .iter()
            .map(|one| one.instances.len())
            .sum::<usize>(),
        80
    );
}

#[test]
fn a_readers_series_go_before_any_of_a_services_history() {
    let (mut history, own) = (crate::history::History::default(), call("shop", "web", 0));
    let mut flooded = call("shop", "web", 500);
    flooded.edges.extend((0..500).map(|route| EdgeTraffic {
        route: route.to_string(),
        counts: Some(counts(0, 1, 1)),
        untrusted: true,
        ..EdgeTraffic::default()
    }));
    (0..20).for_each(|second| history.push(second * 1_000, second * 1_000 + 1_000, &flooded));
    let max_bytes = history.bytes() / 5;
    assert_eq!(history.trim(max_bytes), None);
    assert!(history.bytes() <= max_bytes);
    let [oldest, newest] = [0, 19].map(|index| history.frames[index].decode());
    assert_eq!((oldest.edges.len(), newest.edges.len()), (2, 501));
    assert_eq!(oldest.edges[0].counts, own.edges[0].counts);
    assert_eq!(oldest.edges[1].counts.as_ref().unwrap().fail, 500);
}
