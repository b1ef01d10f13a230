//! A flood by one user or namespace leaves room in each table for the others.

use std::ops::Bound;

use quorate_proto::v1::InstanceTraffic;

use super::*;
use crate::graph::Graph;
use crate::pool::Names;
use crate::sums::MAX_SERVICES;

/// One call, with a series for its edge and for each of so many instances.
fn call(namespace: &str, name: &str, instances: usize) -> ServiceTraffic {
    let instance = |n: usize| InstanceTraffic {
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
