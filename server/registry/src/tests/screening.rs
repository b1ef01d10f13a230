//! An edge that sends what it must not, or asks for what it must not see.

use prost::Message;
use quorate_proto::v1;
use quorate_proto::v1::registry_answer::Body as Answer;
use quorate_proto::v1::registry_request::Body;
use quorate_types::{Error, ErrorCode, Instance, ServiceKey};

use super::clients::*;
use super::cluster::{Cluster, id};
use crate::record::Draft;
use crate::{EdgeRights, Users, screen};

/// The prefixes of the services that the user `shop` may register and discover, if authentication is on.
#[derive(Default)]
pub(super) struct Grants(Option<[&'static str; 2]>);

impl EdgeRights for Grants {
    fn is_enforced(&self) -> bool {
        self.0.is_some()
    }

    fn revision(&self) -> u32 {
        1
    }

    fn users(&self) -> v1::RegistryEdgeUsers {
        // A user without any right stands for one whose proof has ended.
        let is_proven = self.0.unwrap()[0] != "none";
        v1::RegistryEdgeUsers {
            names: Vec::from_iter(is_proven.then(|| "shop".into())),
        }
    }

    fn may_register(&self, user: Option<&str>, service: &ServiceKey) -> bool {
        user.is_none_or(|user| user == "shop") && service.name().starts_with(self.0.unwrap()[0])
    }

    fn may_discover(&self, service: &ServiceKey) -> bool {
        service.name().starts_with(self.0.unwrap()[1])
    }
}

const NOW: u64 = EPOCH * 1_000;
const EDGE: usize = 1;

/// One member, and an edge whose user may register `web` and discover `api`.
fn cluster() -> Cluster {
    let mut cluster = Cluster::placed(1, 1);

    cluster.grants = Grants(Some(["web", "api"]));
    cluster.add_edge(0, |_| ());
    cluster.talk();
    cluster
}

fn request_of(body: Body) -> v1::RegistryRequest {
    v1::RegistryRequest {
        epoch: 1,
        body: Some(body),
        ..Default::default()
    }
}

pub(super) fn changes(
    owner: u64,
    service: &str,
    id: &str,
    user: Option<&str>,
) -> v1::RegistryRequest {
    let record = Draft::new(Instance::new(format!("{id}:80"))).into_record(NOW);
    let record = Draft::new(Instance {
        id: id.into(),
        ..record.to_instance()
    })
    .into_record(NOW);
    let instances = vec![v1::RegistryInstance {
        claim: NOW,
        user: user.iter().len() as u32,
        ..record.to_peer()
    }];
    request_of(Body::Changes(v1::RegistryFacts {
        runs: vec![v1::RegistryRun {
            member_id: owner,
            epoch: 1,
            silent_ms: 0,
        }],
        services: vec![v1::RegistryServiceFacts {
            service: key(service),
            instances,
            removals: Vec::new(),
        }],
        users: user.into_iter().map(Into::into).collect(),
    }))
}

fn removal(service: &str, name: &str, claim: u64) -> v1::RegistryRequest {
    let removal = v1::Removal {
        id: name.into(),
        reason: v1::RemovalReason::Operator.into(),
        revision: claim,
        removed_at_ms: EPOCH,
    };
    let removals = vec![v1::RegistryRemoval {
        removal: Some(removal),
        claim,
        member_id: id(EDGE),
        ..Default::default()
    }];
    let services = vec![v1::RegistryServiceFacts {
        service: key(service),
        instances: Vec::new(),
        removals,
    }];
    request_of(Body::Changes(v1::RegistryFacts {
        services,
        ..Default::default()
    }))
}

#[test]
fn an_instance_needs_its_edge_its_user_valid_content_and_a_sane_revision() {
    let mut cluster = cluster();
    let good = || changes(id(EDGE), "web", "i", Some("shop"));
    let spoiled = |spoil: fn(&mut v1::RegistryInstance)| {
        let mut request = v1::RegistryRequest {
            clock: NOW * 2,
            ..good()
        };
        if let Some(Body::Changes(facts)) = &mut request.body {
            spoil(&mut facts.services[0].instances[0]);
        }
        request
    };
    for request in [
        changes(77, "web", "i", Some("shop")),
        changes(id(EDGE), "web", "i", Some("bank")),
        changes(id(EDGE), "web", "i", None),
        changes(id(EDGE), "api", "i", Some("shop")),
        spoiled(|one| one.claim *= 2),
        spoiled(|one| one.hash ^= 1),
        spoiled(|one| one.packed.truncate(3)),
    ] {
        let answer = cluster.deliver(EDGE, 0, request).unwrap();
        assert!(answer.clock < NOW + 100_000_000);
        assert!(matches!(answer.body, Some(Answer::Objections(all)) if all.rejected.len() == 1));
        assert_eq!(cluster.world(0).registry.metrics().instances, 0);
    }
    cluster.deliver(EDGE, 0, good());
    assert_eq!(cluster.world(0).ids("web"), ["i"]);
}

#[test]
fn a_replica_applies_its_limits_to_an_edge() {
    let world = World::with(|options| {
        options.limits.instances_per_service = 1;
        options.limits.services_per_namespace = 1;
    });
    for (service, name) in [("web", "i"), ("web", "j"), ("api", "i")] {
        let mut request = changes(5, service, name, None);
        screen(5, &mut request, &Grants(None)).unwrap();
        drop(world.registry.answer(5, request));
    }
    assert_eq!(world.ids("web"), ["i"]);
    assert!(world.ids("api").is_empty());
}

/// Operators whose rights have all gone since revision 1.
struct Revoked;

impl Users for Revoked {
    fn bind(&self, _: &str, _: &ServiceKey) -> Result<u32, Error> {
        Ok(0)
    }

    fn has_lapsed(&self, _: &str, _: &ServiceKey, bound_at: u32) -> bool {
        bound_at == 1
    }
}

#[test]
fn a_replica_removes_an_edges_instances_when_their_user_loses_the_right() {
    let mut cluster = cluster();
    cluster.deliver(EDGE, 0, changes(id(EDGE), "web", "i", Some("shop")));
    assert_eq!(cluster.world(0).ids("web"), ["i"]);
    cluster.world(0).registry.set_users(Revoked);
    cluster.world(0).registry.enforce_rights();
    // From an upstream that is behind.
    cluster.deliver(EDGE, 0, changes(id(EDGE), "web", "j", Some("shop")));
    assert!(cluster.world(0).ids("web").is_empty());
}

#[test]
fn heartbeats_that_move_to_an_edge_keep_the_instance_in_their_users_name() {
    let mut cluster = cluster();
    let (bank, shop) = ["bank", "shop"]
        .map(|name| cluster.world(0).registry.plane.pools.user(name))
        .into();
    let request = v1::RegisterRequest {
        service: key("web"),
        instance: Some(instance("i", 3)),
        majority: false,
    };
    cluster
        .call(0, async |registry| {
            registry.register_as(&*bank, request).await
        })
        .unwrap();
    let beat = v1::HeartbeatRequest {
        service: key("web"),
        id: "i".into(),
    };
    for _ in 0..6 {
        cluster
            .call(EDGE, async |registry| {
                registry.heartbeat_as(&*shop, &beat).await
            })
            .unwrap();
        cluster.pass(1_000);
    }
    assert_eq!(cluster.world(0).ids("web"), ["i"]);
}

#[test]
fn a_rejected_registration_is_not_acknowledged() {
    let mut cluster = cluster();
    let request = v1::RegisterRequest {
        service: key("api"),
        instance: Some(instance("i", 10)),
        majority: false,
    };
    let outcome = cluster.call(EDGE, async |registry| registry.register(request).await);
    assert_eq!(outcome.unwrap_err().code(), ErrorCode::Unavailable);
}

#[test]
fn without_the_right_an_edge_removes_only_its_own_instances() {
    let mut cluster = cluster();
    cluster.world(0).register("web", instance("other", 60));
    cluster.deliver(EDGE, 0, changes(id(EDGE), "web", "own", Some("shop")));
    cluster.grants = Grants(Some(["none", "none"]));
    for name in ["other", "own"] {
        cluster.deliver(EDGE, 0, removal("web", name, NOW + 30_000_000));
    }
    assert_eq!(cluster.world(0).ids("web"), ["other"]);
    cluster.grants = Grants(Some(["web", "none"]));
    cluster.deliver(EDGE, 0, removal("web", "other", NOW + 30_000_000));
    assert!(cluster.world(0).ids("web").is_empty());
}

#[test]
fn an_edge_cannot_keep_another_nodes_instances_alive() {
    let mut cluster = cluster();
    drop(
        cluster
            .world(0)
            .registry
            .answer(77, changes(77, "web", "i", None)),
    );
    let heard = vec![v1::RegistryRun {
        member_id: 77,
        epoch: 1,
        silent_ms: 0,
    }];
    for _ in 0..10 {
        cluster.deliver(EDGE, 0, changes(77, "web", "i", Some("shop")));
        cluster.deliver(
            EDGE,
            0,
            request_of(Body::Digests(v1::RegistryDigests {
                heard: heard.clone(),
                ..Default::default()
            })),
        );
        cluster.pass(5_000);
    }
    assert!(cluster.world(0).ids("web").is_empty());
}

#[test]
fn nothing_of_a_forbidden_service_reaches_an_edge() {
    let mut cluster = cluster();
    cluster.world(0).register("api", instance("public", 60));
    cluster.world(0).register("bank", instance("secret", 60));
    let answer = cluster
        .deliver(EDGE, 0, removal("bank", "secret", 1))
        .unwrap();
    assert!(
        !answer
            .encode_to_vec()
            .windows(6)
            .any(|text| text == b"secret")
    );
    for body in [
        Body::Fetch(Default::default()),
        Body::Explain(Default::default()),
        Body::Inspect(Default::default()),
        Body::Preview(Default::default()),
    ] {
        assert!(cluster.deliver(EDGE, 0, request_of(body)).is_none());
    }

    let watcher = cluster.world(EDGE).open("watcher");
    watcher.ok(subscribe("bank", None));
    watcher.ok(subscribe("api", None));
    cluster.talk();
    let bank = cluster.discover(EDGE, "bank");
    assert!(!bank.complete && bank.instances.is_empty());
    assert_eq!(cluster.world(EDGE).ids("api"), ["public"]);

    cluster.grants = Grants(Some(["none", "none"]));
    cluster.world(0).register("api", instance("later", 60));
    cluster.measure();
    cluster.pass(6_000);
    assert_eq!(cluster.world(EDGE).ids("api"), ["public"]);
    assert!(cluster.traffic.unwrap()[EDGE].own.messages < 40);
}

#[test]
fn a_listing_continues_past_pages_of_hidden_services() {
    let mut cluster = cluster();
    let hidden = (0..1_100).map(|n| format!("a{n}"));
    for name in hidden.chain(["api-1", "api-2", "api-3", "bank"].map(String::from)) {
        cluster.world(0).register(&name, instance("i", 60));
    }
    let mut request = v1::ListServicesRequest {
        limit: 2,
        ..Default::default()
    };
    for (names, more) in [(&["api-1", "api-2"][..], true), (&["api-3"], false)] {
        let page = cluster
            .call(EDGE, async |registry| {
                registry.list_services(&request).await
            })
            .unwrap();
        let found: Vec<_> = page
            .services
            .iter()
            .filter_map(|one| one.service.clone())
            .collect();
        assert_eq!(Vec::from_iter(found.iter().map(|key| &*key.name)), names);
        assert_eq!(page.more, more);
        request.after = found.last().cloned();
    }
}

#[test]
fn heartbeats_keep_only_the_instances_of_proven_users_alive() {
    let mut cluster = cluster();

    let survives = |cluster: &mut Cluster, heartbeat: Body| {
        for _ in 0..60 {
            cluster.deliver(EDGE, 0, request_of(heartbeat.clone()));
            cluster.pass(1_000);
        }
        cluster.world(0).ids("web") == ["i"]
    };
    let digests = Body::Digests(Default::default());
    cluster.deliver(EDGE, 0, changes(id(EDGE), "web", "i", Some("shop")));
    assert!(survives(&mut cluster, digests.clone()));

    // The user logs in again before the TTL has passed.
    let nobody = v1::RegistryEdgeUsers::default();
    cluster.world(0).registry.set_edge_users(id(EDGE), &nobody);
    assert!(survives(&mut cluster, digests.clone()));

    cluster.grants = Grants(Some(["none", "none"]));
    assert!(!survives(&mut cluster, digests));
}

#[test]
fn an_edge_that_sends_no_digests_loses_an_unproven_users_instances_too() {
    let mut cluster = cluster();
    cluster.deliver(EDGE, 0, changes(id(EDGE), "web", "i", Some("shop")));
    cluster.kill(EDGE);
    cluster
        .world(0)
        .registry
        .set_edge_users(id(EDGE), &Default::default());
    for _ in 0..60 {
        drop(
            cluster
                .world(0)
                .registry
                .answer(id(EDGE), request_of(Body::Pulse(Default::default()))),
        );
        cluster.pass(1_000);
    }
    assert!(cluster.world(0).ids("web").is_empty());
}
