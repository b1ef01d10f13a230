//! The reconciler against a plain model of the cluster, and the cases in which order or time matters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use quorate_kubernetes::{
    CLUSTER_KEY, Change, EndpointSlice, POD_TIMEOUT, Pod, Reconciler, Rules, SERVICE_LABEL, Update,
};
use quorate_types::{Instance, ServiceKey};
use serde_json::{Value, json};

fn reconciler(namespaces: &[&str]) -> Reconciler {
    let rules = Rules {
        cluster: "east".into(),
        reads_pods: true,
        version_labels: vec!["version".into()],
        ..Rules::default()
    };
    let namespaces: Vec<_> = namespaces.iter().map(|&one| Some(one.into())).collect();
    Reconciler::new(rules, &namespaces)
}

/// A reconciler that has listed the namespace `a`, and found nothing.
fn listed() -> Reconciler {
    let mut reconciler = reconciler(&["a"]);
    reconciler.update_slices(Update::Listed(Some("a".into()), Vec::new()));
    reconciler.update_pods(Update::Listed(Some("a".into()), Vec::new()));
    reconciler
}

/// Pod N has the address 10.0.0.N.
fn slice(namespace: &str, name: &str, service: &str, pods: &[(u8, bool)]) -> EndpointSlice {
    let endpoint = |&(pod, ready): &(u8, bool)| {
        json!({
            "addresses": [format!("10.0.0.{pod}")],
            "conditions": {"ready": ready},
            "targetRef": {"kind": "Pod", "name": format!("p{pod}"), "uid": "now"},
        })
    };
    let slice = json!({
        "metadata": {"namespace": namespace, "name": name, "labels": {SERVICE_LABEL: service}},
        "addressType": "IPv4",
        "ports": [{"port": 80}],
        "endpoints": pods.iter().map(endpoint).collect::<Value>(),
    });
    serde_json::from_value(slice).unwrap()
}

fn pod(namespace: &str, number: u8, version: &str, uid: &str) -> Pod {
    let (name, labels) = (format!("p{number}"), json!({ "version": version }));
    let metadata = json!({"namespace": namespace, "name": name, "uid": uid, "labels": labels});
    serde_json::from_value(json!({ "metadata": metadata })).unwrap()
}

fn marked(namespace: &str, cluster: &str) -> (ServiceKey, Instance) {
    let mut instance = Instance::new("10.9.9.9:80");
    instance.id = format!("10.9.9.9:80@{cluster}");
    instance.metadata.insert(CLUSTER_KEY.into(), cluster.into());
    (ServiceKey::new(namespace, "web").unwrap(), instance)
}

fn describe(change: &Change) -> String {
    match &change.instance {
        Some(new) => format!("{} {} {}", new.address, new.status.name(), new.version),
        None => format!("remove {}", change.id),
    }
}

/// Applies all changes that are due.
fn drain(reconciler: &mut Reconciler, now: Instant) -> Vec<String> {
    let mut all = Vec::new();
    loop {
        let changes = reconciler.next_changes(now);
        if changes.is_empty() {
            return all;
        }
        all.extend(changes.iter().map(describe));
        changes.into_iter().for_each(|one| reconciler.applied(one));
    }
}

const NOTHING: [&str; 0] = [];

#[test]
fn nothing_is_removed_before_every_list_is_whole_or_without_the_mark() {
    let (mut reconciler, now) = (reconciler(&["a", "b"]), Instant::now());
    reconciler.load([marked("a", "east"), marked("a", "west")]);
    for namespace in ["a", "b"] {
        assert_eq!(drain(&mut reconciler, now), NOTHING);
        reconciler.update_slices(Update::Listed(Some(namespace.into()), Vec::new()));
        assert_eq!(drain(&mut reconciler, now), NOTHING);
        reconciler.update_pods(Update::Listed(Some(namespace.into()), Vec::new()));
    }
    assert_eq!(drain(&mut reconciler, now), ["remove 10.9.9.9:80@east"]);
}

#[test]
fn an_endpoint_waits_for_its_pod_and_keeps_its_version_after_it() {
    let (mut reconciler, now) = (listed(), Instant::now());
    reconciler.update_pods(Update::Changed(pod("a", 1, "v1", "earlier")));
    let web = |ready| Update::Changed(slice("a", "s", "web", &[(1, ready), (2, true)]));
    reconciler.update_slices(web(true));
    assert_eq!(drain(&mut reconciler, now), NOTHING);
    reconciler.update_pods(Update::Changed(pod("a", 1, "v2", "now")));
    assert_eq!(drain(&mut reconciler, now), ["10.0.0.1:80 up v2"]);

    let later = now + POD_TIMEOUT;
    assert_eq!(reconciler.deadline(), Some(later));
    assert_eq!(drain(&mut reconciler, later), ["10.0.0.2:80 up "]);
    assert_eq!(reconciler.deadline(), None);

    reconciler.update_pods(Update::Deleted(pod("a", 1, "v2", "now")));
    reconciler.update_slices(web(false));
    assert_eq!(drain(&mut reconciler, later), ["10.0.0.1:80 starting v2"]);
}

#[test]
fn ready_instances_come_first_and_a_large_service_does_not_hold_up_others() {
    let (mut reconciler, now) = (listed(), Instant::now());
    reconciler.load([marked("a", "east")]);
    let pods: Vec<_> = (0..200).map(|number| (number, number != 0)).collect();
    for &(number, _) in &pods {
        reconciler.update_pods(Update::Changed(pod("a", number, "v", "now")));
    }
    reconciler.update_slices(Update::Changed(slice("a", "s", "web", &pods)));
    reconciler.update_slices(Update::Changed(slice("a", "t", "db", &[(0, true)])));
    let changes = drain(&mut reconciler, now);
    assert_eq!(changes[64], "10.0.0.0:80 up v");
    let last = ["10.0.0.0:80 starting v", "remove 10.9.9.9:80@east"];
    assert_eq!(changes[200..], last);
}

#[test]
fn a_rejected_change_blocks_nothing_and_returns_after_a_load() {
    let (mut reconciler, now) = (listed(), Instant::now());
    reconciler.load([marked("a", "east")]);
    reconciler.update_pods(Update::Changed(pod("a", 1, "v", "now")));
    reconciler.update_slices(Update::Changed(slice("a", "s", "web", &[(1, true)])));
    let put = reconciler.next_changes(now).remove(0);
    reconciler.rejected(put);
    assert_eq!(drain(&mut reconciler, now), ["remove 10.9.9.9:80@east"]);
    reconciler.load([]);
    assert_eq!(drain(&mut reconciler, now), ["10.0.0.1:80 up v"]);
}

/// A namespace: each slice's Service and endpoints, and the version of each of its four pods.
#[derive(Default)]
struct Namespace {
    slices: BTreeMap<String, (String, Vec<(u8, bool)>)>,
    versions: [u8; 4],
}

impl Namespace {
    fn list(&self, name: &str, reconciler: &mut Reconciler) {
        let slices = self.slices.iter();
        let slices = slices.map(|(id, (service, pods))| slice(name, id, service, pods));
        reconciler.update_slices(Update::Listed(Some(name.into()), slices.collect()));
        let pods = (0..).zip(self.versions);
        let pods = pods.map(|(number, version)| pod(name, number, &version.to_string(), "now"));
        reconciler.update_pods(Update::Listed(Some(name.into()), pods.collect()));
    }

    /// Makes a random change, and returns its event.
    fn change(&mut self, name: &str, rng: &mut fastrand::Rng) -> Box<dyn FnOnce(&mut Reconciler)> {
        let (id, service) = (format!("s{}", rng.u8(..4)), format!("v{}", rng.u8(..2)));
        let pods: Vec<_> = (0..rng.u8(..4))
            .map(|_| (rng.u8(..4), rng.bool()))
            .collect();
        let object = slice(name, &id, &service, &pods);
        match rng.u8(..4) {
            0 => {
                self.slices.remove(&id);
                Box::new(|to| to.update_slices(Update::Deleted(object)))
            }
            1 => {
                let (number, version) = (rng.u8(..4), rng.u8(..3));
                self.versions[usize::from(number)] = version;
                let object = pod(name, number, &version.to_string(), "now");
                Box::new(|to| to.update_pods(Update::Changed(object)))
            }
            _ => {
                self.slices.insert(id, (service, pods));
                Box::new(|to| to.update_slices(Update::Changed(object)))
            }
        }
    }

    fn expected(&self, name: &str) -> BTreeSet<String> {
        let mut is_ready: BTreeMap<(&str, u8), bool> = BTreeMap::new();
        for (service, pods) in self.slices.values() {
            for &(pod, ready) in pods {
                *is_ready.entry((service, pod)).or_default() |= ready;
            }
        }
        let line = |((service, pod), ready): ((&str, u8), bool)| {
            let status = if ready { "up" } else { "starting" };
            let version = self.versions[usize::from(pod)];
            format!("{name} {service} 10.0.0.{pod}:80 {status} {version}")
        };
        is_ready.into_iter().map(line).collect()
    }
}

#[test]
fn the_registry_converges_after_lost_events_restarts_and_failed_writes() {
    for seed in 0..100 {
        let (mut rng, now) = (fastrand::Rng::with_seed(seed), Instant::now());
        let mut cluster = [("a", Namespace::default()), ("b", Namespace::default())];
        let mut registry: BTreeMap<(ServiceKey, String), Change> = BTreeMap::new();
        let mut sync = Reconciler::default();
        for step in 0..40 {
            let stored = |registry: &BTreeMap<_, Change>| -> Vec<_> {
                let all = registry.values().cloned();
                all.map(|one| (one.service, one.instance.unwrap()))
                    .collect()
            };
            if step == 0 || rng.u8(..10) == 0 {
                sync = reconciler(&["a", "b"]);
                sync.load(stored(&registry));
                cluster
                    .iter()
                    .for_each(|(name, one)| one.list(name, &mut sync));
            }
            let (name, namespace) = &mut cluster[rng.usize(..2)];
            let event = namespace.change(name, &mut rng);
            match rng.u8(..5) {
                0 => namespace.list(name, &mut sync),
                _ => event(&mut sync),
            }
            if rng.bool() {
                continue;
            }
            while let Some(change) = sync.next_changes(now).into_iter().next() {
                let (is_stored, is_acknowledged) = (rng.u8(..10) > 0, rng.u8(..10) > 0);
                let key = (change.service.clone(), change.id.clone());
                assert_ne!(registry.get(&key), Some(&change), "seed {seed}: no change");
                match change.instance {
                    Some(_) if is_stored => drop(registry.insert(key, change.clone())),
                    None if is_stored => assert!(registry.remove(&key).is_some(), "seed {seed}"),
                    _ => {}
                }
                if is_stored && is_acknowledged {
                    sync.applied(change);
                } else {
                    sync.load(stored(&registry));
                }
            }
            let line = |one: &Change| {
                let (namespace, service) = (one.service.namespace(), one.service.name());
                format!("{namespace} {service} {}", describe(one))
            };
            let expected = cluster.iter().flat_map(|(name, one)| one.expected(name));
            let found: BTreeSet<_> = registry.values().map(line).collect();
            assert_eq!(found, expected.collect(), "seed {seed}, step {step}");
            assert_eq!(sync.instances(), registry.len());
        }
    }
}
