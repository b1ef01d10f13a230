//! An incremental update has the same result as a full one.

use proptest::prelude::*;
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
        let (mut before, mut now) = (&[][..], Moment::default());
        for instances in &lists {
            let inputs = Inputs { service: &service, instances, policy: policy.as_ref(), origin: Origin::default() };
            now = now.after(Duration::from_secs(25));
            update(&whole, inputs, |_, _| (), now);
            update_from(before, &stepwise, inputs, |_, _| (), now);
            let state = |of: &RoutedBalancer<()>| (of.endpoints(now), format!("{:?}", of.routed().routes()));
            prop_assert_eq!(state(&stepwise), state(&whole));
            before = instances;
        }
    }
}
