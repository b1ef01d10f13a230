//! The translation against the SDK's router, and its resources against the rules by which clients reject them.
//! `tests/interop/test_xds_policies.py` sends real traffic through both clients.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use prost::Message;
use quorate_policy::router::{Origin, Preview};
use quorate_policy::{Call, Document, Effective, Policy};
use quorate_types::{Instance, InstanceStatus, ServiceKey};
use quorate_xds::attribution::{MAX_ROUTE_CLUSTERS, hides_refusals, route_and_subset};
use quorate_xds::name::{ClusterName, Group, service_of};
use quorate_xds::proto::core::node::UserAgentVersionType::UserAgentVersion;
use quorate_xds::proto::core::{Node, address, socket_address};
use quorate_xds::proto::endpoint::{
    EndpointLoadMetricStats, LbEndpoint, lb_endpoint::HostIdentifier,
};
use quorate_xds::proto::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use quorate_xds::proto::route::{
    Route, RouteAction, route::Action, route_action::ClusterSpecifier,
};
use quorate_xds::proto::{Struct, Value, value};
use quorate_xds::{Dialect, MAX_LANES, Profile, Translation, gaps, node, responses, translate};

const DIALECTS: [Dialect; 2] = [Dialect::Envoy, Dialect::Grpc];
const ZONES: [&str; 4] = ["", "a", "b", "c"];

fn service() -> ServiceKey {
    ServiceKey::new("shop", "orders").unwrap()
}

fn parse(text: &str) -> Policy {
    let document = Document::parse(text, "shop").unwrap();
    let effective = Effective::new(None, Some(&document)).unwrap();
    effective.policy().clone()
}

fn policy(fields: &str) -> Policy {
    parse(&format!("service: orders\n{fields}"))
}

fn profile(dialect: Dialect) -> Profile {
    Profile {
        dialect,
        caller: None,
        zone: None,
        mtls: false,
    }
}

fn translated(policy: &Policy, instances: &[Instance], profile: &Profile) -> Translation {
    let instances: Vec<_> = instances.iter().collect();
    translate(&service(), policy, &instances, profile)
}

fn address(endpoint: &LbEndpoint) -> String {
    let HostIdentifier::Endpoint(endpoint) = endpoint.host_identifier.clone().unwrap();
    let address::Address::SocketAddress(socket) = endpoint.address.unwrap().address.unwrap();
    let socket_address::PortSpecifier::PortValue(port) = socket.port_specifier.unwrap();
    format!("{}:{port}", socket.address)
}

fn action(route: &Route) -> &RouteAction {
    let Some(Action::Route(action)) = &route.action else {
        panic!("the route does not forward");
    };
    action
}

/// A route's clusters, with their parts of 10,000.
fn targets(route: &Route) -> Vec<(String, u32)> {
    match action(route).cluster_specifier.clone().unwrap() {
        ClusterSpecifier::Cluster(name) => vec![(name, 10_000)],
        ClusterSpecifier::WeightedClusters(split) => (split.clusters.into_iter())
            .map(|it| (it.name, it.weight.unwrap()))
            .collect(),
    }
}

/// The share of each address in the calls that take the last route, as the client computes it.
fn shares(translation: &Translation, dialect: Dialect) -> BTreeMap<String, f64> {
    let mut shares = BTreeMap::new();
    for (name, buckets) in targets(translation.routes.last().unwrap()) {
        let mut assignments = translation.endpoints.iter();
        let assignment = assignments.find(|it| it.cluster_name == name).unwrap();
        let mut weights = Vec::new();
        for locality in assignment.endpoints.iter().filter(|it| it.priority == 0) {
            for endpoint in &locality.lb_endpoints {
                let weight = match dialect {
                    Dialect::Envoy => f64::from(endpoint.load_balancing_weight.unwrap()),
                    Dialect::Grpc => {
                        f64::from(locality.load_balancing_weight.unwrap())
                            / locality.lb_endpoints.len() as f64
                    }
                };
                weights.push((address(endpoint), weight));
            }
        }
        let total: f64 = weights.iter().map(|(_, weight)| weight).sum();
        for (address, weight) in weights {
            *shares.entry(address).or_default() += f64::from(buckets) / 10_000.0 * weight / total;
        }
    }
    shares
}

fn sdk_shares(policy: &Policy, instances: &[Instance], profile: &Profile) -> BTreeMap<String, f64> {
    let origin = Origin {
        caller: profile.caller.as_deref(),
        zone: profile.zone.as_deref(),
    };
    let way = Preview::new(&service(), policy, origin, instances, &[]).explain(&Call::new());
    let weight = |id: &String| f64::from(instances.iter().find(|it| it.id == *id).unwrap().weight);
    let mut shares = BTreeMap::new();
    for destination in way.destinations {
        let total: f64 = destination.instances.iter().map(weight).sum();
        for id in &destination.instances {
            *shares.entry(id.clone()).or_default() += destination.share * weight(id) / total;
        }
    }
    shares
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.usize(..choices.len())]
}

fn random_case(rng: &mut Rng) -> (Policy, Vec<Instance>) {
    use InstanceStatus::{Down, Draining, Starting, Up};
    let zones = [
        "",
        "zones: {prefer: local}",
        "zones: {prefer: local, then: [b, a], others: false}",
        "zones: {prefer: none, then: [c]}",
        "zones: {prefer: none}",
    ];
    let policy = policy(&format!(
        "subsets: {{one: version=1, two: version=2, three: version=3, near: zone=a}}
{}
{}
routes:
  - {{name: web, match: {{caller: web}}, to: [{{subset: two}}], else: near}}
  - name: main
    to: [{{subset: one, weight: {}}}, {{subset: two, weight: {}}}, {{subset: near, weight: {}}}]
    {}",
        pick(rng, &zones),
        pick(rng, &["", "lanes: {label: lane}"]),
        rng.u32(1..100),
        pick(rng, &[0, 1, 30, 1_000_000]),
        pick(rng, &[0, 0, 10]),
        pick(rng, &["", "else: three"]),
    ));
    let instance = |number| Instance {
        weight: pick(rng, &[0, 1, 100, 100, 300, 65_535]),
        zone: pick(rng, &ZONES).to_owned(),
        version: rng.u8(1..=3).to_string(),
        status: pick(rng, &[Up, Up, Up, Down, Down, Draining, Starting]),
        metadata: [("lane".into(), pick(rng, &["", "", "", "blue"]).into())].into(),
        ..Instance::new(format!("10.0.0.{number}:80"))
    };
    let all: Vec<_> = (0..30).map(instance).collect();
    (policy, all[..rng.usize(..30)].to_vec())
}

#[test]
fn each_instance_gets_the_share_that_an_sdk_gives_it() {
    let mut rng = Rng::with_seed(1);
    for case in 0..150 {
        let (policy, mut instances) = random_case(&mut rng);
        let mut profile = Profile {
            caller: pick(&mut rng, &[None, Some("shop/web"), Some("shop/x")]).map(Into::into),
            zone: pick(&mut rng, &[None, Some("a"), Some("b")]).map(Into::into),
            ..profile(Dialect::Envoy)
        };
        let expected = sdk_shares(&policy, &instances, &profile);
        for dialect in DIALECTS {
            profile.dialect = dialect;
            let translation = translated(&policy, &instances, &profile);
            assert_acceptable(&translation);
            let actual = shares(&translation, dialect);
            for address in expected.keys().chain(actual.keys()) {
                let [actual, expected] =
                    [&actual, &expected].map(|it| *it.get(address).unwrap_or(&0.0));
                assert!(
                    (actual - expected).abs() < 0.01,
                    "case {case}, {profile:?}: {address} gets {actual}, not {expected}"
                );
            }
            rng.shuffle(&mut instances);
            let again = translated(&policy, &instances, &profile.reduced(&policy));
            assert_eq!(again, translation, "case {case}");
        }
    }
}

/// No duplicate address or locality, no weight of 0, and no gap in the priorities.
fn assert_acceptable(translation: &Translation) {
    for assignment in &translation.endpoints {
        let (mut addresses, mut localities) = (BTreeSet::new(), BTreeSet::new());
        let mut next_priority = 0;
        for locality in &assignment.endpoints {
            assert!(locality.priority <= next_priority);
            next_priority = locality.priority + 1;
            assert!(localities.insert(format!("{} {:?}", locality.priority, locality.locality)));
            assert_ne!(locality.load_balancing_weight, Some(0));
            for endpoint in &locality.lb_endpoints {
                assert!(addresses.insert(address(endpoint)));
                assert_ne!(endpoint.load_balancing_weight, Some(0));
            }
        }
    }
}

#[test]
fn an_instance_changes_only_the_endpoints_of_its_clusters() {
    let policy = parse(include_str!("../../../../../core/policy/example.yaml"));
    let instance = |number: u8, version: &str| Instance {
        version: version.into(),
        ..Instance::new(format!("10.0.0.{number}:80"))
    };
    let instances = [
        instance(1, "1.4"),
        instance(2, "1.5"),
        instance(3, "1.5"),
        instance(4, "1.5"),
    ];
    for profile in DIALECTS.map(profile) {
        let [before, after] =
            [3, 4].map(|count| translated(&policy, &instances[..count], &profile));
        assert_eq!(before.routes, after.routes);
        let pairs = encoded(&before).zip(encoded(&after));
        let changed = pairs.filter(|(before, after)| before != after);
        let changed: Vec<_> = changed
            .map(|(it, _)| format!("{:?} {}", it.kind, it.name))
            .collect();
        assert_eq!(
            changed,
            [
                "Endpoints shop/orders",
                "Endpoints shop/orders|subset|canary",
                "Endpoints shop/orders|subset|canary|route|main"
            ]
        );
    }
}

#[test]
fn addresses_that_a_client_would_reject_are_merged_or_reported() {
    let addresses = [
        "[::1]:80",
        "[0:0::1]:080",
        "10.0.0.1:80",
        "[::ffff:10.0.0.1]:80",
        "10.0.0.2:80",
        "10.0.0.3:0",
        "[fe80::1%eth0]:80",
        "db.internal:80",
    ];
    let instances = addresses.map(Instance::new);
    let grpc = translated(&Policy::default(), &instances, &profile(Dialect::Grpc));
    assert_acceptable(&grpc);
    let expected = [("10.0.0.1:80", 0.4), ("10.0.0.2:80", 0.2), ("::1:80", 0.4)];
    assert_eq!(
        shares(&grpc, Dialect::Grpc),
        expected.map(|(a, s)| (a.to_owned(), s)).into()
    );
    assert!(grpc.omitted[0].starts_with("instances: 3 left out"));

    let envoy = translated(&Policy::default(), &instances, &profile(Dialect::Envoy));
    assert!(envoy.omitted[0].starts_with("instances: 2 left out"));
    assert_eq!(envoy.endpoints, []);
    let inline = envoy.clusters[0].load_assignment.as_ref().unwrap();
    assert_eq!(
        address(&inline.endpoints[0].lb_endpoints[3]),
        "db.internal:80"
    );
}

#[test]
fn only_instances_that_get_calls_decide_on_http2() {
    let instance = |number: u8, protocol: &str, status| Instance {
        metadata: [("protocol".into(), protocol.into())].into(),
        status,
        ..Instance::new(format!("10.0.0.{number}:80"))
    };
    let (up, down) = (InstanceStatus::Up, InstanceStatus::Down);
    for (instances, is_http2, is_reported) in [
        (
            [instance(1, "grpc", up), instance(2, "", down)],
            true,
            false,
        ),
        ([instance(1, "grpc", up), instance(2, "", up)], false, true),
        (
            [instance(1, "grpc", down), instance(2, "", up)],
            false,
            false,
        ),
        (
            [instance(1, "grpc", down), instance(2, "http2", down)],
            true,
            false,
        ),
    ] {
        let envoy = translated(&Policy::default(), &instances, &profile(Dialect::Envoy));
        let options = envoy.clusters[0]
            .typed_extension_protocol_options
            .values()
            .next();
        let options = HttpProtocolOptions::decode(&*options.unwrap().value).unwrap();
        let protocol = format!("{:?}", options.upstream_protocol_options);
        assert_eq!(protocol.contains("Http2"), is_http2, "{instances:?}");
        assert_eq!(envoy.omitted.concat().contains("10.0.0.2:80"), is_reported);
    }
}

#[test]
fn lanes_are_bounded() {
    let instance = |number| Instance {
        metadata: [("lane".into(), format!("l{number:03}"))].into(),
        ..Instance::new(format!("10.0.0.{number}:80"))
    };
    let instances: Vec<_> = (0..40).map(instance).collect();
    let paths: Vec<_> = (0..255).map(|it| format!("{{exact: /{it}}}")).collect();
    let many = format!(
        "routes: [{{name: r, match: {{path: [{}]}}}}]",
        paths.join(",")
    );
    for (routes, lanes) in [("", MAX_LANES), (&many, 8)] {
        let policy = policy(&format!("lanes: {{label: lane}}\n{routes}"));
        let translation = translated(&policy, &instances, &profile(Dialect::Envoy));
        assert_eq!(translation.clusters.len(), 1 + lanes);
        assert!(translation.omitted[0].starts_with(&format!("lanes: {} of 40", 40 - lanes)));
    }
}

#[test]
fn names_lead_back_to_their_service() {
    let groups = [
        Group::Base,
        Group::Subset("v1.5".into()),
        Group::RouteSubset {
            route: "main".into(),
            subset: "route".into(),
        },
        Group::Lane("a|b %2F ü".into()),
    ];
    for (namespace, name) in [("default", "a"), ("default", "a/b"), ("x/y", "a:1@+")] {
        for group in groups.clone() {
            let service = ServiceKey::new(namespace, name).unwrap();
            let name = ClusterName { service, group };
            assert_eq!(ClusterName::parse(&name.to_string()).unwrap(), name);
        }
    }
    assert_eq!(service_of("web").unwrap().namespace(), "default");
    for name in [
        "",
        "*",
        "@inbound",
        "a|b",
        "a|zone|b",
        "a|lane|b|c",
        "a|subset|b|route|c|d",
        "shop/",
    ] {
        assert!(service_of(name).is_err(), "{name}");
    }
}

#[test]
fn a_node_describes_its_caller() {
    let node = |agent: &str, key: &str, kind: value::Kind| Node {
        user_agent_name: agent.into(),
        metadata: Some(Struct {
            fields: [(key.into(), Value { kind: Some(kind) })].into(),
        }),
        ..Node::default()
    };
    let text = |text: &str| value::Kind::StringValue(text.into());
    let grpc = Profile::of(&node("gRPC Go", node::SERVICE, text(" web "))).unwrap();
    assert_eq!(grpc.dialect, Dialect::Grpc);
    assert_eq!(grpc.caller.as_deref(), Some("default/web"));
    assert_eq!(
        Profile::of(&Node::default()).unwrap(),
        profile(Dialect::Envoy)
    );
    for bad in [text("a b"), value::Kind::NumberValue(1.0)] {
        let error = Profile::of(&node("envoy", node::SERVICE, bad)).unwrap_err();
        assert!(
            error
                .message()
                .starts_with("node metadata quorate.service: ")
        );
    }
    let listed = node::services(&node(
        "envoy",
        node::SERVICES,
        text("shop/orders, shop/orders,"),
    ));
    assert_eq!(listed.unwrap(), [service()]);
    let too_many = text(&"a,".repeat(node::MAX_SERVICES + 1));
    assert!(node::services(&node("envoy", node::SERVICES, too_many)).is_err());
}

/// Guards against a setting that is added to policies, and then neither translated nor listed.
#[test]
fn every_balancer_and_call_setting_is_translated_or_listed() {
    let schema: serde_json::Value = serde_json::from_str(quorate_policy::SCHEMA).unwrap();
    let fields = |at: &str| {
        let section = at.split('.').fold(&schema, |parent, key| {
            let own = &parent["properties"][key];
            let shared = own["$ref"].as_str().and_then(|it| schema.pointer(&it[1..]));
            shared.unwrap_or(own)
        });
        let names = section["properties"].as_object().unwrap().keys();
        names.map(|name| format!("{at}.{name}")).collect::<Vec<_>>()
    };
    let sections = [
        "balance",
        "balance.slow_start",
        "breaker",
        "outlier",
        "retry_budget",
        "call",
    ];
    // The first is a section, and the server applies the second to the instances before they are translated.
    let elsewhere = ["balance.slow_start", "outlier.fleet"];
    let instances = [1, 2, 3, 4].map(|number| Instance::new(format!("10.0.0.{number}:80")));
    for field in sections.into_iter().flat_map(fields) {
        if elsewhere.contains(&field.as_str()) {
            continue;
        }
        // The value that is not the default.
        let flag = if field == "call.hedge" {
            "true"
        } else {
            "false"
        };
        let documents = [
            "3",
            "0.3",
            "77s",
            flag,
            "maglev",
            "[fail]",
            "headers.x-user",
        ]
        .map(|value| {
            let nested =
                (field.rsplit('.')).fold(value.to_owned(), |it, key| format!("{{{key}: {it}}}"));
            format!("{{service: orders, {}", &nested[1..])
        });
        let valid = documents
            .iter()
            .find(|it| Document::parse(it, "shop").is_ok());
        let policy = parse(valid.unwrap_or_else(|| panic!("no value for {field}")));
        for profile in DIALECTS.map(profile) {
            let is_listed = (gaps(&policy, profile.dialect).iter()).any(|gap| gap.field == field);
            let is_sent = translated(&policy, &instances, &profile)
                != translated(&Policy::default(), &instances, &profile);
            assert!(is_listed || is_sent, "{field} is dropped for {profile:?}");
        }
    }
}

#[test]
fn only_fields_that_a_policy_sets_are_listed() {
    let fields = |policy: &Policy, dialect| {
        let fields: Vec<_> = gaps(policy, dialect)
            .into_iter()
            .map(|it| it.field)
            .collect();
        fields.join(" ")
    };
    for dialect in DIALECTS {
        assert_eq!(fields(&policy("call: {timeout: 1s}"), dialect), "");
    }
    assert_eq!(
        fields(
            &parse(include_str!("../../../../../core/policy/example.yaml")),
            Dialect::Grpc
        ),
        "balance.algorithm balance.panic_threshold balance.slow_start.window breaker.consecutive_failures \
         breaker.failure_rate retry_budget.ratio retry_budget.per_second zones call.try_timeout call.retry_on \
         routes.testers.match.labels.group routes.testers.else routes.reports.call.try_timeout \
         routes.reports.call.retry_on routes.main.sticky callers limits rollout rollout.slow alerts.latency"
    );
}

#[test]
fn the_calls_of_each_cluster_are_attributed_to_the_route_that_uses_it() {
    let mut rng = Rng::with_seed(2);
    for _ in 0..100 {
        let (policy, instances) = random_case(&mut rng);
        let profile = Profile {
            caller: pick(&mut rng, &[None, Some("shop/web")]).map(Into::into),
            ..profile(pick(&mut rng, &DIALECTS))
        };
        for route in translated(&policy, &instances, &profile).routes {
            for (cluster, _) in targets(&route) {
                let group = ClusterName::parse(&cluster).unwrap().group;
                let (attributed, subset) = route_and_subset(&policy, &group);
                assert!(subset.is_empty() || attributed == route.name, "{cluster}");
            }
        }
    }
}

#[test]
fn the_clusters_of_single_routes_are_bounded_and_the_planned_route_gets_its_own() {
    let route = |at| format!("- {{name: r{at}, match: {{path: {{exact: /{at}}}}}, to: *split}}\n");
    let policy = policy(&format!(
        "subsets: {{a: version=1, b: version=2}}\nrollout: {{route: r40, subset: b}}\nroutes:
- {{name: first, match: {{method: POST}}, to: &split [{{subset: a, weight: 1}}, {{subset: b, weight: 1}}]}}\n{}",
        (1..=40).map(route).collect::<String>()
    ));
    let translation = translated(&policy, &[], &profile(Dialect::Grpc));
    assert_eq!(translation.clusters.len(), 3 + MAX_ROUTE_CLUSTERS);
    assert!(translation.omitted[0].starts_with("routes: "));
    let attributed = |at: usize| {
        let group = ClusterName::parse(&targets(&translation.routes[at])[1].0)
            .unwrap()
            .group;
        route_and_subset(&policy, &group).0.to_owned()
    };
    assert_eq!([1, 39, 40].map(attributed), ["r1", "", "r40"]);
}

#[test]
fn grpcs_errors_are_no_evidence_where_they_may_be_refusals() {
    for (fields, expected) in [
        ("limits: {name: a, rate: 1/s}", false),
        ("limits: {name: a, rate: 1/s, per: headers.user}", true),
        (
            "limits: {name: a, rate: 1/s, match: {caller: other}}",
            false,
        ),
        ("limits: {name: a, rate: 1/s, scope: fleet}", true),
        ("callers: {allow: web}", false),
        ("callers: {deny: web}", true),
        ("callers: {verified: true}", true),
        ("callers: {deny: web, mode: audit}", false),
    ] {
        let hides = DIALECTS.map(|it| hides_refusals(&policy(fields), it, Some("shop/web")));
        assert_eq!(hides, [false, expected], "{fields}");
    }
}

#[test]
fn envoys_metrics_separate_refusals_and_overload_from_successes() {
    let metrics = [
        ("200//", 50),
        ("404//", 7),
        ("429//l", 20),
        ("200/7/d", 3),
        ("429//", 10),
        ("500//", 5),
        ("nonsense", 9),
    ];
    let metrics = metrics.map(|(name, count)| EndpointLoadMetricStats {
        metric_name: format!("named_metrics.{name}"),
        num_requests_finished_with_metric: count,
    });
    // Envoy has retried 0, 4 or all of the ten 429s.
    for (successes, errors) in [(90, 5), (86, 9), (80, 15)] {
        let it = responses::counts(successes, errors, &metrics);
        assert_eq!([it.ok, it.refused, it.overloaded, it.fail], [57, 23, 10, 5]);
        assert_eq!(it.statuses, [(404, 7), (429, 10), (500, 5)].into());
        assert_eq!(it.with_status, 72);
    }
    let absurd = responses::counts(1, 0, &metrics);
    assert_eq!(
        [absurd.ok, absurd.refused, absurd.overloaded, absurd.fail],
        [0, 1, 0, 0]
    );
}

#[test]
fn the_rejections_that_grpc_reports_are_no_errors() {
    for prefix in ["", "named_metrics."] {
        let metrics = [
            ("quorate.refused", 20),
            ("quorate.overloaded", 3),
            ("own", 9),
        ];
        let metrics = metrics.map(|(name, count)| EndpointLoadMetricStats {
            metric_name: format!("{prefix}{name}"),
            num_requests_finished_with_metric: count,
        });
        let it = responses::counts(50, 30, &metrics);
        assert_eq!([it.ok, it.refused, it.overloaded, it.fail], [50, 20, 3, 7]);
        assert_eq!((it.unnamed_rejections, it.with_status), (23, 0));
        assert_eq!(responses::counts(0, 1, &metrics).unnamed_rejections, 1);
    }
    for (name, version, counts) in [
        (
            "gRPC C-core linux Python",
            "C-core 51.0.0 Python 1.76.0",
            true,
        ),
        ("gRPC C-core linux", "C-core 26.0.0", false),
        ("gRPC Go", "1.64.0-dev", true),
        ("gRPC Java", "1.9.1", false),
        ("gRPC Node Pure JS", "1.14.0", false),
    ] {
        let node = quorate_xds::proto::core::Node {
            user_agent_name: name.to_owned(),
            user_agent_version_type: Some(UserAgentVersion(version.to_owned())),
            ..Default::default()
        };
        assert_eq!(responses::counts_metrics(&node), counts, "{name} {version}");
    }
}

#[test]
fn envoy_gets_no_more_attempts_than_it_can_reach_instances() {
    let policy = policy("zones: {prefer: local}");
    let profile = Profile {
        zone: Some("a".into()),
        ..profile(Dialect::Envoy)
    };
    for (zones, retries) in [
        ("", 0),
        ("a", 0),
        ("aaa", 2),
        ("aaaaaaaa", 5),
        ("abbb", 1),
        ("aaab", 3),
    ] {
        let instance = |(number, zone): (usize, char)| Instance {
            zone: zone.into(),
            ..Instance::new(format!("10.0.0.{number}:80"))
        };
        let instances: Vec<_> = zones.chars().enumerate().map(instance).collect();
        for route in translated(&policy, &instances, &profile).routes {
            let policy = action(&route).retry_policy.as_ref().unwrap();
            assert_eq!(policy.num_retries, Some(retries), "{zones}");
            assert_eq!(policy.retry_priority.is_some(), zones.contains('b'));
        }
    }
}

/// gRPC's versions combine the weights of localities and endpoints in different ways.
#[test]
fn grpcs_ring_hash_gets_one_locality() {
    let instance = |(number, zone): (usize, &str)| Instance {
        zone: zone.into(),
        ..Instance::new(format!("10.0.0.{number}:80"))
    };
    let instances: Vec<_> = ZONES.into_iter().enumerate().map(instance).collect();
    let maglev = policy("balance: {algorithm: maglev}");
    let translation = translated(&maglev, &instances, &profile(Dialect::Grpc));
    assert_eq!(translation.endpoints[0].endpoints.len(), 1);
}

#[test]
fn envoy_hedges_only_reads() {
    let hedged = |call: &str, dialect| {
        let routes = translated(&policy(call), &[], &profile(dialect)).routes;
        Vec::from_iter((routes.iter()).map(|route| action(route).hedge_policy.is_some()))
    };
    let call = "call: {hedge: true, try_timeout: 50ms}";
    // The routes match reads, the other idempotent methods, and the rest.
    assert_eq!(hedged(call, Dialect::Envoy), [true, false, false]);
    assert_eq!(hedged(call, Dialect::Grpc), [false]);
    assert_eq!(hedged("call: {hedge: true}", Dialect::Envoy), [false; 2]);
}

#[test]
fn maglev_hashes_the_policys_header_after_its_own() {
    for dialect in DIALECTS {
        let policy = policy("balance: {algorithm: maglev, hash: headers.X-User}");
        let routes = translated(&policy, &[], &profile(dialect)).routes;
        let hashed = format!("{:?}", action(&routes[0]).hash_policy);
        let places = ["quorate-hash", "x-user"].map(|name| hashed.find(name).unwrap());
        assert!(places.is_sorted());
    }
}

/// The clusters and their endpoints, encoded.
fn encoded(translation: &quorate_xds::Translation) -> impl Iterator<Item = quorate_xds::Resource> {
    use quorate_xds::{Kind, Resource};
    let clusters = translation.clusters.iter();
    let clusters = clusters.map(|it| Resource::new(Kind::Cluster, &it.name, it));
    let endpoints = translation.endpoints.iter();
    clusters.chain(endpoints.map(|it| Resource::new(Kind::Endpoints, &it.cluster_name, it)))
}
