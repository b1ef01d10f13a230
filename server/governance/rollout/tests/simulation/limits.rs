//! A fleet limit under steady traffic that reaches its processes at random.

use fastrand::Rng;
use quorate_balance::Moment;
use quorate_policy::{Admitter, Call, Policy};
use serde_json::json;

use crate::cluster::Cluster;

/// Seconds in which the servers give out no shares yet, and the first bursts are used.
const WARM_UP: u64 = 10;

/// The calls that are offered and admitted, as parts of the limit.
fn offer(rate: &str, per_second: f64, processes: usize, load: f64) -> (f64, f64) {
    let document = json!({"service": "default/shop", "limits": [{"name": "total", "rate": rate, "scope": "fleet"}]});
    let policy = Policy::from_json(&document.to_string()).unwrap();
    let admitters = Vec::from_iter((0..processes).map(|_| Admitter::default()));
    admitters
        .iter()
        .for_each(|admitter| admitter.set_policy(&policy));
    let (mut cluster, mut random) = (Cluster::new(0), Rng::with_seed(processes as u64));
    let phases = Vec::from_iter((0..processes).map(|_| random.u64(..10)));
    let seconds = (1_500.0 / per_second).max(10.0) as u64;
    let (mut next, mut offered, mut admitted) = (0.0, 0.0, 0.0);
    for tenth in 0..10 * (WARM_UP + seconds) {
        while next < (tenth + 1) as f64 / 10.0 {
            let admitter = random.choice(&admitters).unwrap();
            let is_admitted = admitter
                .admit(&Call::new(), Moment::from_nanos((next * 1e9) as u64))
                .is_ok();
            if next >= WARM_UP as f64 {
                (offered, admitted) = (offered + 1.0, admitted + f64::from(is_admitted));
            }
            next += 1.0 / (load * per_second);
        }
        for index in (0..processes).filter(|index| phases[*index] == tenth % 10) {
            cluster.demand(index, &admitters[index], &policy);
        }
        if tenth % 10 == 9 {
            cluster.tick(&admitters);
        }
    }
    let limit = per_second * seconds as f64;
    (offered / limit, admitted / limit)
}

#[test]
fn traffic_below_a_fleet_limit_is_admitted_and_above_it_is_not() {
    let mut is_right = true;
    for (rate, per_second) in [
        ("1/s", 1.0),
        ("60/min", 1.0),
        ("10/s", 10.0),
        ("100/s", 100.0),
        ("2000/s", 2_000.0),
    ] {
        for processes in [2, 8, 20] {
            let [(offered, below), (_, near), (_, above)] =
                [0.8, 1.3, 3.0].map(|load| offer(rate, per_second, processes, load));
            let refused = 1.0 - below / offered;
            println!(
                "{rate}, {processes} processes: {:.2}% refused at 80%; {near:.2} and {above:.2} of the limit admitted at 130% and 300%",
                100.0 * refused
            );
            is_right &=
                refused <= 0.005 && [near, above].iter().all(|part| (0.7..=1.1).contains(part));
        }
    }
    assert!(is_right);
}
