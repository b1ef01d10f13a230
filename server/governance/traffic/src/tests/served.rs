//! The calls that instances report, and the share of calls that succeed.

use quorate_proto::v1::InstanceTraffic;

use super::*;

/// 100 responses, so many of them with a status.
fn responses(status: u32, count: u64) -> TrafficCounts {
    TrafficCounts {
        statuses: [(status, count)].into(),
        ..counts(100, 0, 1)
    }
}

fn served(id: &str, counts: TrafficCounts) -> ServiceTraffic {
    ServiceTraffic {
        service: Some(traffic_name(&key("orders"))),
        served: vec![InstanceTraffic {
            id: id.to_owned(),
            counts: Some(counts),
            untrusted: false,
        }],
        ..ServiceTraffic::default()
    }
}

#[test]
fn every_error_status_counts_once() {
    let measured = success::of(&TrafficCounts {
        statuses: [401, 404, 501, 16, 500, 14, 429, 503]
            .map(|status| (status, 1))
            .into(),
        overloaded: 2,
        cancelled: 5,
        overdue: 1,
        refused: 50,
        ..counts(10, 2, 1)
    });
    assert_eq!((measured.calls, measured.unsuccessful), (15, 9));
}

#[test]
fn a_call_that_both_ends_report_counts_once() {
    let mut world = World::new();
    world.report(0, "web", vec![calls_to("orders", "", responses(401, 10))]);
    world.report(1, "orders", vec![served("a:80#1", responses(401, 10))]);
    world.report(2, "orders", vec![served("a:80#2", responses(401, 20))]);
    world.intervals(2);
    let page = world.query(query("orders"));
    let measured = success::of_row(&page.services[0].rows[0]);
    assert_eq!(
        (total(&page).calls(), measured.calls, measured.unsuccessful),
        (100, 200, 30)
    );
    let page = world.query(TrafficQuery {
        served: true,
        ..query("orders")
    });
    let rows = page.services[0].served.iter();
    assert_eq!(
        Vec::from_iter(rows.map(|row| (&*row.instance, success::of_row(row).calls))),
        [("a:80", 200)]
    );
}

#[test]
fn only_a_provider_reports_served_calls_and_only_plausible_ones() {
    let is_kept = |calls, own: Role| {
        let services = vec![served("a", counts(calls, 0, 1))];
        let report = Report::check(
            TrafficReport {
                number: 1,
                services,
            },
            None,
            timing(),
            |_, role| role == own,
        );
        !report.services.is_empty()
    };
    assert!(is_kept(1, Role::Provider));
    assert!(!is_kept(1, Role::Caller) && !is_kept(1 << 40, Role::Provider));
}

#[test]
fn a_steady_share_of_404_is_healthy_and_a_drop_is_not() {
    let mut world = World::new();
    for (status, count, has_dropped) in [(404, 40, false), (404, 42, false), (401, 100, true)] {
        for _ in 0..7 {
            world.report(1, "orders", vec![served("a", responses(status, count))]);
            world.intervals(1);
        }
        let traffic = view::Traffic::from(world.query(query("orders")));
        let figures = &traffic.services[0].rows[0].figures;
        assert_eq!(figures.success_dropped_from.is_some(), has_dropped);
    }
}

/// The problems of the total and of the first instance, after an earlier and a later kind of report.
fn problems(reports: [ServiceTraffic; 2]) -> [Option<view::CallProblem>; 2] {
    let mut world = World::new();
    for report in reports {
        for _ in 0..7 {
            world.report(1, "orders", vec![report.clone()]);
            world.intervals(1);
        }
    }
    ["", "instance"].map(|by| {
        let mut query = query("orders");
        crate::group_by(&mut query, by).unwrap();
        view::Traffic::from(world.query(query)).services[0].rows[0]
            .figures
            .problem
    })
}

#[test]
fn a_service_whose_calls_never_succeed_has_a_problem_and_a_block_list_has_none() {
    use view::CallProblem::Unsuccessful;
    let steady = |counts: TrafficCounts| problems([(); 2].map(|()| served("a", counts.clone())));
    assert_eq!(steady(responses(401, 100)), [Some(Unsuccessful); 2]);
    assert_eq!(steady(responses(404, 100))[0], Some(Unsuccessful));
    assert_eq!(steady(responses(401, 98)), [None; 2]);
    let rare_hit = [99, 100].map(|misses| served("a", responses(404, misses)));
    assert_eq!(problems(rare_hit), [None; 2]);
    let quiet = TrafficCounts {
        statuses: [(401, 2)].into(),
        ..counts(2, 0, 1)
    };
    assert_eq!(steady(quiet), [None; 2]);
}
