//! Changes while the balancer runs: policies, settings and fleet ejections.

use super::*;

impl Fixture {
    fn eject(&self, ids: &[&str], seconds: u64) {
        let ids: Vec<_> = ids.iter().map(|&id| id.to_owned()).collect();
        self.balancer
            .eject(&ids, self.now.after(Duration::from_secs(seconds)), self.now);
    }
}

#[test]
fn a_breaker_outlives_a_change_of_policy() {
    let mut fixture = Fixture::new(json!({}), &[("a", 1), ("b", 1)]);
    fixture.trip("a");
    fixture.apply(json!({"routes": [split(&[("a", 1), ("b", 1)])]}));
    fixture.expect(&[("b", 50.0), ("b empty_subset", 50.0)]);
}

#[test]
fn settings_change_live_and_return_to_the_programs_own() {
    let document = json!({"breaker": {"consecutive_failures": 1}, "retry_budget": {"ratio": 0, "per_second": 0}});
    let mut fixture = Fixture::new(document, &[("a", 9)]);
    let fail_once = |fixture: &mut Fixture| {
        let pick = fixture.try_pick(&Call::new(), None, &[]).unwrap();
        fixture.report(&pick.picked, Outcome::Fail);
        (
            fixture.shut().len(),
            fixture.balancer.may_retry(fixture.now),
        )
    };
    assert_eq!(fail_once(&mut fixture), (1, false));
    assert_eq!(fixture.balancer.config(), &BalancerConfig::default());
    fixture.apply(json!({}));
    assert_eq!(fail_once(&mut fixture), (1, true));
}

#[test]
fn a_fleet_ejection_is_renewed_lifted_and_expires() {
    let mut fixture = Fixture::new(
        json!({"routes": [split(&[("a", 1), ("b", 1)])]}),
        &[("a", 1), ("b", 3)],
    );
    let (ejected, whole) = (
        [("b", 50.0), ("b empty_subset", 50.0)],
        [("a", 50.0), ("b", 50.0)],
    );
    fixture.eject(&["gone", "a#0"], 10);
    fixture.expect(&ejected);
    fixture.advance(8);
    fixture.eject(&["a#0"], 10);
    fixture.advance(8);
    fixture.balancer.tick(fixture.now);
    fixture.expect(&ejected);
    fixture.eject(&[], 10);
    fixture.expect(&whole);

    fixture.eject(&["a#0"], 10);
    fixture.advance(10);
    fixture.expect(&whole);
    fixture.balancer.tick(fixture.now);
    assert!(fixture.shut().is_empty());
}

#[test]
fn fleet_ejections_stay_within_max_ejected() {
    let mut fixture = Fixture::new(json!({"outlier": {"max_ejected": 0.3}}), &[("a", 10)]);
    fixture.trip("a#9");
    fixture.eject(&["a#3", "a#1", "a#2", "a#0"], 10);
    assert_eq!(fixture.shut(), ["a#1", "a#3", "a#9"]);
    fixture.apply(json!({"outlier": {"max_ejected": 0.1}}));
    assert_eq!(fixture.shut(), ["a#3", "a#9"]);
    fixture.eject(&[], 10);
    assert_eq!(fixture.shut(), ["a#9"]);
}

#[test]
fn an_endpoints_counts_are_taken_once() {
    let mut fixture = Fixture::new(json!({}), &[("a", 1)]);
    let in_flight = fixture.try_pick(&Call::new(), None, &[]).unwrap();
    for number in 0..6 {
        let pick = fixture.try_pick(&Call::new(), None, &[]).unwrap();
        fixture.report(&pick.picked, Outcome::from_number(number, None).unwrap());
    }
    let take = || {
        let mut taken = Vec::new();
        (fixture.balancer).take_counts(|_, counts| {
            taken.push((counts.calls, counts.failures, counts.latency_sum_us))
        });
        taken
    };
    assert_eq!(take(), [(5, 3, 6000)]);
    assert_eq!(take(), []);
    fixture.report(&in_flight.picked, Outcome::Ok);
    assert_eq!(take(), [(1, 0, 2000)]);
    assert_eq!(fixture.balancer.endpoints(fixture.now)[0].outstanding, 0);
}
