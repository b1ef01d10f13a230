//! A gateway's routes agree with a model, and a role survives its bootstrap.

use prost::Message;
use quorate_policy::{Call, Policy};
use quorate_types::{Instance, ServiceKey};
use quorate_xds::proto::core::Node;
use quorate_xds::proto::route::RouteConfiguration;
use quorate_xds::proto::route::route::Action;
use quorate_xds::proto::route::route_match::PathSpecifier;
use quorate_xds::proto::{Struct, Value, value};
use quorate_xds::proxy::bootstrap::Bootstrap;
use quorate_xds::proxy::{Identity, Inputs, Role, Settings};
use quorate_xds::{Kind, Profile, gateway, sidecar, translate};
use serde_json::json;

fn key(namespace: &str, name: &str) -> ServiceKey {
    ServiceKey::new(namespace, name).unwrap()
}

fn gateway_role() -> Role {
    let settings = Settings::Gateway(gateway::Settings {
        name: key("default", "edge"),
        http: "0.0.0.0:80".parse().unwrap(),
        https: "[::]:443".parse().unwrap(),
        directory: "/etc/edge".to_owned(),
    });
    let identity = None;
    Role { settings, identity }
}

/// Up to three segments, of which one starts with another.
fn random_path(random: &mut fastrand::Rng) -> String {
    let segments = (0..random.usize(..4)).map(|_| ["a", "ab"][random.usize(..2)]);
    format!("/{}", segments.collect::<Vec<_>>().join("/"))
}

fn is_below(path: &str, prefix: &str) -> bool {
    format!("{path}/").starts_with(&format!("{}/", prefix.trim_end_matches('/')))
}

/// The name of the first route that Envoy would take.
fn envoy_route(routes: &RouteConfiguration, path: &str) -> Option<String> {
    let found = routes.virtual_hosts[0].routes.iter().find(|route| {
        match route.r#match.clone().unwrap().path_specifier.unwrap() {
            PathSpecifier::Prefix(prefix) => path.starts_with(&prefix),
            PathSpecifier::PathSeparatedPrefix(prefix) => is_below(path, &prefix),
            exact => exact == PathSpecifier::Path(path.to_owned()),
        }
    });
    found.map(|route| route.name.clone())
}

#[test]
fn a_request_takes_the_route_that_an_sdk_takes_for_the_forwarded_path() {
    let (mut random, service) = (fastrand::Rng::with_seed(1), key("default", "web"));
    let profile = Profile::of(&Node::default()).unwrap();
    for _ in 0..500 {
        let kind = ["exact", "prefix"][random.usize(..2)];
        let policy = json!({"service": "default/web", "routes": [
            {"name": "special", "match": {"path": [{kind: random_path(&mut random)}]}},
            {"name": "rest"},
        ]});
        let policy = Policy::from_json(&policy.to_string()).unwrap();
        let instance = Instance::new("127.0.0.1:1");
        let translation = translate(&service, &policy, &[&instance], &profile);

        let outer = random_path(&mut random);
        let forms = [("exact", false), ("prefix", false), ("prefix", true)];
        let (kind, strips) = forms[random.usize(..3)];
        let route = json!({kind: outer, "service": "web", "strip_prefix": strips});
        let document = json!({"gateway": "edge", "hosts": {"names": "*", "routes": route}});
        let (resources, _) = gateway_role().resources(&Inputs {
            gateway: Some(&gateway::parse(&document.to_string(), "default").unwrap()),
            policy: &Policy::default(),
            instances: 0,
            routes: &|_| Some(&translation.routes[..]),
        });
        let routes = resources.iter().find(|one| one.kind == Kind::Routes);
        let routes = RouteConfiguration::decode(routes.unwrap().body.clone()).unwrap();

        for _ in 0..20 {
            let path = random_path(&mut random);
            let is_routed = path == outer || (kind == "prefix" && is_below(&path, &outer));
            let expected = is_routed.then(|| {
                let kept = &path[if strips { outer.len() } else { 0 }..];
                let forwarded = format!("/{}", kept.trim_start_matches('/'));
                let route = policy.route_of(&Call::new().path(&forwarded));
                route.unwrap().name.to_string()
            });
            let context = format!("{path} through {route} to {:?}", policy.routes[0].condition);
            assert_eq!(envoy_route(&routes, &path), expected, "{context}");
        }
    }
}

/// A policy with one route for so many paths, each of which repeats about `values` × 100 bytes of conditions.
fn wide_policy(paths: usize, values: usize) -> Policy {
    let paths = Vec::from_iter((0..paths).map(|n| json!({"prefix": format!("/{n}")})));
    let values = Vec::from_iter((0..values).map(|n| format!("{n:.>50}")));
    let route = json!({"name": "wide", "match": {"path": paths, "labels": {"tenant": values}}});
    let lanes = json!({"label": "lane"});
    let call = json!({"attempts": 2, "retry_on": ["fail"]});
    let policy =
        json!({"service": "default/wide", "routes": [route], "lanes": lanes, "call": call});
    Policy::from_json(&policy.to_string()).unwrap()
}

#[test]
fn a_proxy_fails_only_the_calls_of_its_costliest_services() {
    let (profile, instance) = (
        Profile::of(&Node::default()).unwrap(),
        Instance::new("127.0.0.1:1"),
    );
    let [small, wide] = [Policy::default(), wide_policy(200, 220)]
        .map(|policy| translate(&key("default", "any"), &policy, &[&instance], &profile));
    assert!(wide.omitted.is_empty(), "{:?}", wide.omitted);
    let resources = |role: Role, document: Option<&gateway::Gateway>| {
        let (resources, omitted) = role.resources(&Inputs {
            gateway: document,
            policy: &Policy::default(),
            instances: 0,
            routes: &|service| {
                Some(
                    &if service.name() == "small" {
                        &small
                    } else {
                        &wide
                    }
                    .routes[..],
                )
            },
        });
        let bytes: usize = resources.iter().map(|one| one.body.len()).sum();
        assert!(bytes < 32 << 20, "{bytes}");
        (
            resources,
            Vec::from_iter(omitted.into_iter().map(|(service, _)| service)),
        )
    };

    let routes = json!([{"prefix": "/small", "service": "small"}, {"service": "wide"}]);
    let hosts =
        Vec::from_iter((0..10).map(|n| json!({"names": format!("h{n}"), "routes": routes})));
    let document = gateway::parse(
        &json!({"gateway": "edge", "hosts": hosts}).to_string(),
        "default",
    );
    let (all, omitted) = resources(gateway_role(), Some(&document.unwrap()));
    assert_eq!(omitted, [key("default", "wide")]);
    let routes = all.iter().find(|one| one.kind == Kind::Routes).unwrap();
    for host in RouteConfiguration::decode(routes.body.clone())
        .unwrap()
        .virtual_hosts
    {
        let actions = Vec::from_iter(host.routes.into_iter().flat_map(|route| route.action));
        assert!(matches!(
            actions[..],
            [.., Action::Route(_), Action::DirectResponse(_)]
        ));
    }

    let address = "127.0.0.1:1".parse().unwrap();
    let names = ["a", "b", "c", "d", "e", "small"];
    let settings = Settings::Sidecar(sidecar::Settings {
        service: key("default", "own"),
        listen: address,
        program: address,
        http2: false,
        mtls: false,
        upstreams: names.map(|name| (key("default", name), address)).into(),
    });
    let (_, omitted) = resources(
        Role {
            settings,
            identity: None,
        },
        None,
    );
    assert_eq!(omitted, [key("default", "d"), key("default", "e")]);
}

#[test]
fn a_service_whose_routes_lanes_or_subsets_multiply_stays_small() {
    let (service, profile) = (
        key("default", "wide"),
        Profile::of(&Node::default()).unwrap(),
    );
    let cause = |policy: &Policy, instances: &[Instance]| {
        let translation = translate(&service, policy, &Vec::from_iter(instances), &profile);
        let bytes: usize = translation.routes.iter().map(Message::encoded_len).sum();
        assert!(bytes < 16 << 20, "{bytes}");
        translation.omitted.concat()
    };
    let in_lanes = |padding: usize| {
        Vec::from_iter((0..32).map(|n| Instance {
            metadata: [("lane".to_owned(), format!("{n}{}", "+".repeat(padding)))].into(),
            ..Instance::new(format!("127.0.0.1:{}", n + 1))
        }))
    };
    assert!(cause(&wide_policy(50, 256), &in_lanes(0)).starts_with("lanes: "));
    assert!(cause(&wide_policy(50, 1), &in_lanes(4_000)).starts_with("lanes: "));

    let mut policy = wide_policy(256, 256);
    policy.routes.push(policy.routes[0].clone());
    assert!(cause(&policy, &[]).contains("more than 16 MiB"));

    let subsets =
        serde_json::Map::from_iter((0..32).map(|n| (format!("s{n}"), json!("version=1"))));
    let policy = json!({"service": "default/wide", "subsets": subsets});
    let instances = Vec::from_iter((1..=16_000).map(|port| Instance {
        version: "1".to_owned(),
        ..Instance::new(format!("127.0.0.1:{port}"))
    }));
    let policy = Policy::from_json(&policy.to_string()).unwrap();
    assert!(cause(&policy, &instances).contains("more than 500000 endpoints"));
}

fn node_of(role: &Role, caller: ServiceKey) -> Node {
    let bootstrap = Bootstrap {
        id: "id".to_owned(),
        caller,
        zone: String::new(),
        role: role.clone(),
        servers: Vec::new(),
        tls: None,
        authorization: None,
        delta: false,
        admin: None,
    };
    let json = bootstrap.to_json();
    let entry = |(key, text): (&String, &serde_json::Value)| {
        let kind = Some(value::Kind::StringValue(text.as_str().unwrap().to_owned()));
        (key.clone(), Value { kind })
    };
    let fields = json["node"]["metadata"].as_object().unwrap();
    let fields = fields.iter().map(entry).collect();
    Node {
        metadata: Some(Struct { fields }),
        ..Node::default()
    }
}

#[test]
fn a_role_is_read_back_from_its_bootstrap_and_needs_its_tls_keys() {
    let (own, address) = (key("a/b", "c/d"), "[::1]:1".parse().unwrap());
    let sidecar = Role {
        settings: Settings::Sidecar(sidecar::Settings {
            service: own.clone(),
            listen: address,
            program: address,
            http2: true,
            mtls: true,
            upstreams: [(key("x/y", "z:1"), address), (key("x", "y"), address)].into(),
        }),
        identity: Some(Identity {
            certificate_file: "/a,b=c".to_owned(),
            key_file: "/key".to_owned(),
            ca_file: "/ca".to_owned(),
        }),
    };
    for role in [gateway_role(), sidecar.clone()] {
        assert_eq!(Role::of(&node_of(&role, own.clone())).unwrap(), Some(role));
    }
    // Without either, the sidecar must not fall back to a listener without TLS.
    for missing in ["quorate.mtls", "quorate.certificate_file"] {
        let mut node = node_of(&sidecar, own.clone());
        node.metadata.as_mut().unwrap().fields.remove(missing);
        assert!(Role::of(&node).unwrap_err().message().contains(missing));
    }
}
