//! Calls that both callers and providers report.

use quorate_proto::v1::{AdmissionTraffic, ServiceStatistics, TrafficRow};

use super::*;

fn outcomes(ok: u64, fail: u64, overloaded: u64, refused: u64) -> TrafficCounts {
    TrafficCounts {
        ok,
        fail,
        overloaded,
        refused,
        ..TrafficCounts::default()
    }
}

fn figures(counts: TrafficCounts, [denied, limited, admitted]: [u64; 3]) -> view::Figures {
    let row = TrafficRow {
        counts: Some(counts),
        denied,
        limited,
        admitted,
        ..TrafficRow::default()
    };
    let service = ServiceStatistics {
        rows: vec![row],
        to_ms: 1_000,
        ..ServiceStatistics::default()
    };
    let page = TrafficResponse {
        services: vec![service],
        ..TrafficResponse::default()
    };
    view::Graph::from(page).edges.remove(0).figures
}

#[test]
fn a_call_is_in_one_share_whichever_side_has_reported_it() {
    for (counts, by_providers, expected) in [
        // A burst against a per-key limit: the provider's report, the caller's, and both.
        (
            outcomes(2, 1, 0, 0),
            [0, 97, 0],
            "3/s, 1% errors, 97% refused",
        ),
        (
            outcomes(2, 1, 0, 97),
            [0, 0, 0],
            "100/s, 1% errors, 97% refused",
        ),
        (
            outcomes(2, 1, 0, 97),
            [0, 97, 0],
            "100/s, 1% errors, 97% refused",
        ),
        // A plain limit, without and with the provider's report, and beside a per-key one.
        (
            outcomes(30, 0, 10, 0),
            [0, 0, 0],
            "40/s, 0% errors, 25% overloaded",
        ),
        (
            outcomes(30, 0, 10, 0),
            [0, 10, 0],
            "40/s, 0% errors, 25% overloaded",
        ),
        (
            outcomes(10, 0, 10, 20),
            [0, 30, 0],
            "40/s, 0% errors, 25% overloaded, 50% refused",
        ),
        // An older SDK reports a 403 as ok.
        (
            outcomes(10, 0, 0, 0),
            [10, 0, 0],
            "10/s, 0% errors, 100% refused",
        ),
        // Calls with another status are not the denied ones.
        (
            TrafficCounts {
                with_status: 10,
                ..outcomes(10, 0, 0, 0)
            },
            [10, 0, 0],
            "10/s, 0% errors, 50% refused",
        ),
        // Callers without an SDK do not dilute the errors of the admitted calls.
        (outcomes(5, 5, 0, 0), [0, 0, 100], "10/s, 50% errors"),
        (
            outcomes(5, 5, 0, 0),
            [100, 0, 100],
            "10/s, 25% errors, 50% refused",
        ),
        (outcomes(0, 0, 0, 0), [7, 0, 0], "7/s refused"),
    ] {
        assert_eq!(figures(counts, by_providers).summary(), expected);
    }
}

#[test]
fn refusals_do_not_hide_that_the_admitted_calls_fail() {
    let problem = figures(outcomes(0, 10, 0, 990), [0, 990, 10]).problem;
    assert_eq!(problem, Some(view::CallProblem::Failing));
}

#[test]
fn the_shares_of_any_counts_add_up_to_at_most_all_calls() {
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..20_000 {
        let mut any = || [0, random.u64(..4), random.u64(..1_000)][random.usize(..3)];
        let counts = TrafficCounts {
            cancelled: any(),
            ..outcomes(any(), any(), any(), any())
        };
        let by_providers = [any(), any(), any()];
        let summary = figures(counts.clone(), by_providers).summary();
        let percentages = summary.split(", ").filter_map(|part| part.split_once('%'));
        let sum: f64 = percentages
            .map(|(number, _)| number.parse::<f64>().unwrap())
            .sum();
        // Each is rounded to three digits.
        assert!(sum <= 100.15, "{summary}: {counts:?}, {by_providers:?}");
    }
}

/// A provider's report of denied calls.
fn deny(world: &mut World, caller: &str, denied: u64) {
    let traffic = ServiceTraffic {
        service: Some(traffic_name(&key("orders"))),
        admissions: vec![AdmissionTraffic {
            caller: caller.to_owned(),
            denied,
            ..AdmissionTraffic::default()
        }],
        ..ServiceTraffic::default()
    };
    world.report(1, "orders", vec![traffic]);
}

/// Each caller's refused calls: in its row, as providers count them, and in its series.
fn refused_by_caller(by_providers: &[(&str, u64)]) -> Vec<String> {
    let mut world = World::new();
    for (caller, denied) in by_providers {
        deny(&mut world, caller, *denied);
    }
    world.intervals(1);
    world.report(
        2,
        "web",
        vec![calls_to("orders", "", outcomes(0, 0, 0, 10))],
    );
    world.intervals(2);
    let page = world.query(TrafficQuery {
        by_caller: true,
        series: true,
        ..query("orders")
    });
    let line = |row: &view::Row| {
        let in_series: u64 = row.series.iter().map(|point| point.figures.refused).sum();
        format!(
            "{} {} {} {in_series}",
            row.caller_label(),
            row.figures.refused,
            row.denied
        )
    };
    view::Graph::from(page).edges.iter().map(line).collect()
}

#[test]
fn a_series_counts_a_refusal_once_when_its_reports_are_an_interval_apart() {
    assert_eq!(
        refused_by_caller(&[("shop/web", 10)]),
        ["shop/web 10 10 10"]
    );
}

#[test]
fn the_denial_of_an_unverified_caller_is_only_in_its_own_row() {
    assert_eq!(refused_by_caller(&[("", 10)]), ["shop/web 10 10 10"]);
    let with_others = ["(unnamed) 3 3 3", "shop/web 10 10 10"];
    assert_eq!(refused_by_caller(&[("", 13)]), with_others);
    assert_eq!(refused_by_caller(&[("", 3), ("shop/web", 10)]), with_others);
}
