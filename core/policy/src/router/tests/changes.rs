//! An incremental update has the same result as a full one, and only a tiny change waits.

use fastrand::Rng;
use proptest::prelude::*;
use quorate_types::InstanceList;
use quorate_types::origin::STANDBY_METADATA;

use super::*;

fn list() -> impl Strategy<Value = Vec<Arc<Instance>>> {
    use InstanceStatus::{Down, Starting, Up};
    let status = prop::sample::select(&[Up, Up, Up, Up, Down, Starting][..]);
    let instance = |(id, (address, weight, status)): (_, (String, _, _))| {
        let metadata = [(STANDBY_METADATA.to_owned(), "1".to_owned())].into();
        Arc::new(Instance {
            id,
            weight,
            status,
            metadata,
            ..Instance::new(address)
        })
    };
    prop::collection::btree_map("h:80?(#[01x])?(@eu)?", ("h:80?", 0..3_u16, status), 0..12)
        .prop_map(move |all| all.into_iter().map(instance).collect())
}

proptest! {
    #[test]
    fn changes_add_up(lists in prop::collection::vec(list(), 1..6), has_policy: bool) {
        let [whole, stepwise] = [(); 2].map(|()| RoutedBalancer::with_routes(BalancerConfig::default(), None));
        let (service, policy) = (service(), has_policy.then(|| policy(json!({}))));
        let (mut backlog, mut now) = (Backlog::default(), Moment::default());
        for instances in &lists {
            let inputs = Inputs { service: &service, instances, policy: policy.as_ref(), origin: Origin::default() };
            now = now.after(Duration::from_secs(25));
            update(&whole, inputs, |_, _| (), now);
            backlog.add(instances.iter().cloned().collect(), &stepwise, inputs.policy);
            backlog.apply(&stepwise, &service, inputs.policy, inputs.origin, |_, _| (), now);
            let state = |of: &RoutedBalancer<()>| (of.endpoints(now), format!("{:?}", of.routed().routes()));
            prop_assert_eq!(state(&stepwise), state(&whole));
        }
    }
}

/// A service of 1,500 equal instances, as a client follows it.
struct Large {
    balancer: RoutedBalancer<()>,
    backlog: Backlog,
    policy: Option<Policy>,
    rng: Rng,
}

impl Large {
    fn new(policy: Option<Policy>) -> Self {
        let mut large = Self {
            balancer: RoutedBalancer::with_routes(BalancerConfig::default(), None),
            backlog: Backlog::default(),
            policy,
            rng: Rng::with_seed(1),
        };
        let all = (1000..2500).map(|port| Arc::new(Instance::new(format!("h:{port}"))));
        assert!(!large.follow(all.collect()));
        large
    }

    /// Returns whether the change waits.
    fn follow(&mut self, list: InstanceList) -> bool {
        let waits = self.backlog.add(list, &self.balancer, self.policy.as_ref());
        if !waits {
            self.apply();
        }
        waits
    }

    fn apply(&mut self) {
        let (policy, origin) = (self.policy.as_ref(), Origin::default());
        (self.backlog).apply(
            &self.balancer,
            &service(),
            policy,
            origin,
            |_, _| (),
            Moment::default(),
        );
    }

    fn set(&mut self, id: &str, record: Option<Instance>) -> bool {
        self.follow((self.backlog.instances()).with([(id, record.map(Arc::new).as_ref())]))
    }

    fn picked(&mut self, exclude: &[&str], count: usize) -> std::collections::BTreeSet<String> {
        let context = PickContext {
            exclude,
            ..PickContext::at(Moment::default())
        };
        let once = |_| {
            let picked = pick(&self.balancer, &Call::new(), &context, &mut self.rng);
            let Picked {
                endpoint, handle, ..
            } = picked.unwrap().picked;
            let (ok, latency) = (Outcome::Ok, Duration::from_millis(1));
            self.balancer.report(handle, ok, latency, context.now);
            endpoint.address.to_string()
        };
        (0..count).map(once).collect()
    }
}

#[test]
fn an_instance_that_takes_no_more_calls_is_not_picked_while_its_change_waits() {
    let draining = Instance {
        status: InstanceStatus::Draining,
        ..Instance::new("h:1007")
    };
    let moved = Instance {
        id: "h:1007".to_owned(),
        ..Instance::new("elsewhere:1")
    };
    for policy in [None, Some(policy(json!({})))] {
        for record in [None, Some(draining.clone()), Some(moved.clone())] {
            let mut large = Large::new(policy.clone());
            assert!(large.picked(&[], 3000).contains("h:1007"));
            assert!(large.set("h:1007", record));
            let picked = large.picked(&[], 3000);
            assert!(picked.len() == 1499 && !picked.contains("h:1007"));
            let others = Vec::from_iter(picked.iter().map(String::as_str));
            assert!(
                !large.picked(&others, 1).contains("h:1007"),
                "as the last resort"
            );

            large.set("h:1007", Some(Instance::new("h:1007")));
            large.apply();
            assert!(large.picked(&[], 3000).contains("h:1007"), "it is back");
        }
    }
}

#[test]
fn only_a_tiny_part_of_a_class_waits() {
    let new = |n: u32| (format!("new:{n}"), Instance::new(format!("new:{n}")));
    let mut large = Large::new(None);
    let waits = (0..7).map(new).map(|(id, new)| large.set(&id, Some(new)));
    assert_eq!(
        Vec::from_iter(waits),
        [true, true, true, true, true, false, true]
    );

    let (id, new) = new(1);
    let heavy = Instance {
        weight: 1000,
        ..new.clone()
    };
    assert!(!Large::new(None).set(&id, Some(heavy)));

    let canary = Instance {
        version: "a".to_owned(),
        ..new.clone()
    };
    let subsets = policy(json!({}));
    assert!(Large::new(Some(subsets.clone())).set(&id, Some(new.clone())));
    assert!(!Large::new(Some(subsets)).set(&id, Some(canary)));

    for balance in [
        json!({"algorithm": "maglev"}),
        json!({"hash": "labels.user"}),
    ] {
        let by_hash = policy(json!({ "balance": balance }));
        assert!(!Large::new(Some(by_hash)).set(&id, Some(new.clone())));
    }
}
