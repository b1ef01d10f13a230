//! The router with a real balancer, and a clock and random numbers that the test controls.

mod capacity;
mod changes;
mod empty;
mod live;
mod preview;
mod routes;
mod rules;
mod workers;
mod zones;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_balance::{BalancerConfig, EndpointState, Outcome, Why};
use serde_json::{Value, json};

use super::*;

const PICKS: u32 = 10_000;

type Shares = BTreeMap<String, f64>;

struct Fixture {
    balancer: RoutedBalancer<()>,
    policy: Policy,
    origin: Origin<'static>,
    instances: Vec<Arc<Instance>>,
    now: Moment,
    rng: Rng,
}

fn service() -> ServiceKey {
    ServiceKey::new("shop", "orders").unwrap()
}

/// A policy with the subsets `a`, `b` and `c`, which select the versions of those names.
fn policy(mut document: Value) -> Policy {
    document["subsets"] = json!({"a": "version=a", "b": "version=b", "c": "version=c"});
    Policy::from_json(&document.to_string()).unwrap()
}

/// A route that splits by these weights.
fn split(weights: &[(&str, u32)]) -> Value {
    let to = weights
        .iter()
        .map(|(subset, weight)| json!({"subset": subset, "weight": weight}));
    json!({"name": "main", "to": to.collect::<Vec<_>>()})
}

/// For each `(version/zone/lane, count)`, instances with the ids `version/zone/lane#0`, `#1`, ...
fn instances(kinds: &[(&str, usize)]) -> Vec<Instance> {
    let instance = |kind: &str, number| {
        let mut parts = kind.split('/').map(str::to_owned);
        let mut instance = Instance::new("host:1");
        instance.id = format!("{kind}#{number}");
        instance.version = parts.next().unwrap();
        instance.zone = parts.next().unwrap_or_default();
        instance
            .metadata
            .extend(parts.map(|lane| ("lane".to_owned(), lane)));
        instance
    };
    let all = kinds
        .iter()
        .flat_map(|&(kind, count)| (0..count).map(move |n| instance(kind, n)));
    all.collect()
}

fn kind(pick: &RoutedPick<()>) -> &str {
    pick.picked.endpoint.id.split('#').next().unwrap()
}

fn facts(pick: &RoutedPick<()>) -> &RouteFacts {
    &pick.route.as_ref().unwrap().0
}

#[track_caller]
fn assert_shares(actual: &Shares, expected: &[(&str, f64)]) {
    let is_near = |&(kind, percent): &(&str, f64)| {
        actual.get(kind).is_some_and(|p| (p - percent).abs() <= 2.0)
    };
    assert!(
        actual.len() == expected.len() && expected.iter().all(is_near),
        "{actual:?} is not {expected:?}"
    );
}

impl Fixture {
    fn new(document: Value, kinds: &[(&str, usize)]) -> Self {
        let mut fixture = Self {
            balancer: RoutedBalancer::with_routes(BalancerConfig::default(), None),
            policy: policy(document),
            origin: Origin {
                caller: Some("shop/web"),
                zone: Some("z1"),
            },
            instances: instances(kinds).into_iter().map(Arc::new).collect(),
            now: Moment::from_millis(1000),
            rng: Rng::with_seed(42),
        };
        fixture.update();
        fixture
    }

    fn inputs<'a>(&'a self, service: &'a ServiceKey) -> Inputs<'a> {
        Inputs {
            service,
            instances: &self.instances,
            policy: Some(&self.policy),
            origin: self.origin,
        }
    }

    fn update(&mut self) {
        update(&self.balancer, self.inputs(&service()), |_, _| (), self.now);
    }

    fn apply(&mut self, document: Value) {
        self.policy = policy(document);
        self.update();
    }

    fn advance(&mut self, seconds: u64) {
        self.now = self.now.after(Duration::from_secs(seconds));
    }

    fn try_pick(
        &mut self,
        call: &Call<'_>,
        hash: Option<u64>,
        exclude: &[&str],
    ) -> Result<RoutedPick<()>, Unrouted<()>> {
        let context = PickContext {
            now: self.now,
            hash,
            exclude,
        };
        pick(&self.balancer, call, &context, &mut self.rng)
    }

    /// A pick that is cancelled at once.
    fn pick(&mut self, call: &Call<'_>, exclude: &[&str]) -> RoutedPick<()> {
        let pick = self.try_pick(call, None, exclude).unwrap();
        self.report(&pick.picked, Outcome::Cancelled);
        pick
    }

    fn error(&mut self, call: &Call<'_>) -> String {
        self.try_pick(call, None, &[]).unwrap_err().route.unwrap().1
    }

    fn report(&self, picked: &Picked<Arc<Instance>>, outcome: Outcome) {
        self.balancer
            .report(picked.handle, outcome, Duration::from_millis(2), self.now);
    }

    /// Percentages by kind of instance, followed by the fallback if there is one.
    fn shares(&mut self, call: &Call<'_>, exclude: &[&str]) -> Shares {
        let mut shares = Shares::new();
        for _ in 0..PICKS {
            let pick = self.pick(call, exclude);
            let key = match pick.fallback {
                Some(fallback) => format!("{} {fallback}", kind(&pick)),
                None => kind(&pick).to_owned(),
            };
            *shares.entry(key).or_default() += 100.0 / f64::from(PICKS);
        }
        shares
    }

    #[track_caller]
    fn expect(&mut self, expected: &[(&str, f64)]) {
        assert_shares(&self.shares(&Call::new(), &[]), expected);
    }

    /// The ids of the instances that are unavailable.
    fn shut(&self) -> Vec<String> {
        let views = self.balancer.endpoints(self.now).into_iter();
        let shut = views.filter(|view| view.state != EndpointState::Serving);
        shut.map(|view| view.id.to_string()).collect()
    }

    /// Opens the breakers of the instances whose ids start with `prefix`, by picks that bypass the routes.
    fn trip(&mut self, prefix: &str) {
        let ids = self.instances.iter().map(|instance| instance.id.as_str());
        let (targets, others): (Vec<_>, Vec<_>) = ids.partition(|id| id.starts_with(prefix));
        let context = PickContext {
            exclude: &others,
            ..PickContext::at(self.now)
        };
        while targets
            .iter()
            .any(|id| !self.shut().iter().any(|shut| shut == id))
        {
            let picked = self.balancer.pick(&context, &mut self.rng).unwrap();
            self.report(&picked, Outcome::Fail);
        }
    }

    /// Picks until one is a probe, which is left in flight.
    fn probe(&mut self, call: &Call<'_>) -> RoutedPick<()> {
        let probe = (0..PICKS).find_map(|_| {
            let pick = self.try_pick(call, None, &[]).unwrap();
            if pick.picked.why == Why::Probe {
                return Some(pick);
            }
            self.report(&pick.picked, Outcome::Cancelled);
            None
        });
        probe.expect("no probe was sent")
    }
}
