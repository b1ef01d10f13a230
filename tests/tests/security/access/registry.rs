//! Rights on services: what each allows, what a listing shows, and what losing one ends.

use quorate_proto::v1::registry_admin_client::RegistryAdminClient;
use quorate_tests::cluster::{Cluster, eventually};
use quorate_tests::pki::{Leaf, Pki, Tls};
use quorate_types::ErrorCode;
use tonic::Code;

use super::*;

const DENIED: u32 = ErrorCode::PermissionDenied.number() as u32;

async fn put(server: &Server, user: &str, name: &str, address: &str) -> Result<(), Status> {
    let request = v1::RegisterRequest {
        service: service(name),
        instance: instance(address),
        majority: false,
    };
    let mut registry = RegistryClient::new(channel(server, user).unwrap());
    registry.register(request).await.map(drop)
}

async fn discover(server: &Server, user: &str, name: &str) -> Result<v1::ServiceSnapshot, Status> {
    let request = v1::DiscoverRequest {
        service: service(name),
        ..Default::default()
    };
    let mut registry = RegistryClient::new(channel(server, user).unwrap());
    Ok(registry
        .discover(request)
        .await?
        .into_inner()
        .snapshot
        .unwrap())
}

async fn until_empty(server: &Server, name: &str) -> Result<v1::ServiceSnapshot> {
    eventually(async || {
        let snapshot = discover(server, "root", name).await?;
        ensure!(snapshot.instances.is_empty(), "{snapshot:?}");
        Ok(snapshot)
    })
    .await
}

fn is_denied<T>(result: Result<T, Status>) -> bool {
    result.is_err_and(|status| status.code() == Code::PermissionDenied)
}

#[tokio::test]
async fn a_right_covers_only_its_namespace_and_names() -> Result<()> {
    let server = start(&[]).await?;
    let grants = [
        "register shop-*",
        "discover web",
        "discover db --namespace b",
    ];
    add_user(&server, "app", &grants).await?;
    put(&server, "app", "shop-cart", "h:1").await?;
    put(&server, "app", "default/shop-", "h:1").await?;
    for name in ["shop", "web", "b/shop-cart", "Shop-cart"] {
        ensure!(is_denied(put(&server, "app", name, "h:1").await), "{name}");
    }
    discover(&server, "app", "default/web").await?;
    discover(&server, "app", "b/db").await?;
    for name in ["shop-cart", "web2", "db", "b/web"] {
        ensure!(is_denied(discover(&server, "app", name).await), "{name}");
    }
    let why = discover(&server, "app", "b/web").await.unwrap_err();
    ensure!(
        why.message()
            .ends_with("user \"app\" lacks the discover right on service b/web")
    );
    Ok(())
}

#[tokio::test]
async fn listings_and_explanations_are_filtered_and_say_so() -> Result<()> {
    let server = start(&[]).await?;
    add_user(&server, "app", &["discover z*"]).await?;
    // More hidden services than one page holds come first.
    let mut session = Session::open(channel(&server, "root")?, None).await?;
    let hidden = (0..1_100).map(|number| v1::SessionCommand {
        request_id: 0,
        body: Some(register(&format!("hidden-{number}"), "h:1")),
    });
    let commands = hidden.collect();
    session.commands.send(v1::SessionRequest { commands })?;
    for name in ["z1", "z2", "b/z3"] {
        ensure!(session.command(register(name, "h:2")).await?.code == 0);
    }
    session.command(register("hidden-0", "h:2")).await?;

    let list = async |user, namespace: &str, after| {
        let request = v1::ListServicesRequest {
            namespace: namespace.to_owned(),
            limit: 1,
            after,
            matching: None,
        };
        let mut registry = RegistryClient::new(channel(&server, user).unwrap());
        let page = registry.list_services(request).await?.into_inner();
        Ok::<_, Status>((page.services[0].service.clone(), page.more, page.filtered))
    };
    ensure!(list("app", "*", None).await? == (service("default/z1"), true, true));
    ensure!(list("app", "", service("z1")).await? == (service("default/z2"), false, true));
    ensure!(list("root", "", None).await? == (service("default/hidden-0"), true, false));
    ensure!(is_denied(list("app", "b", None).await));

    json(&server, "root", "override out --service hidden-0 --host h").await?;
    json(&server, "root", "override weight 7 --service z1 --host h").await?;
    json(&server, "root", "persistent add hidden-db h:3").await?;
    json(&server, "root", "persistent add zdb h:3").await?;
    for line in ["services", "why h:2", "override", "persistent"] {
        let Ended { stdout, stderr, .. } = run(&server, "app", line, "").await?;
        ensure!(
            stdout.contains('z') && !stdout.contains("hidden"),
            "{line}: {stdout}{stderr}"
        );
        ensure!(
            stderr.contains("only services that this user may discover"),
            "{line}"
        );
        let Ended { stdout, stderr, .. } = run(&server, "root", line, "").await?;
        ensure!(
            stdout.contains("hidden") && stderr.is_empty(),
            "{line}: {stderr}"
        );
    }
    // More instances of hidden services match than a response holds.
    session.command(register("z2", "h:1")).await?;
    ensure!(json(&server, "app", "why h:1").await?[0]["service"] == "z2");
    let why = run(&server, "app", "why h:2 --service hidden-0", "").await?;
    ensure!(why.code == Some(1) && why.stderr.contains("lacks the discover right"));
    Ok(())
}

#[tokio::test]
async fn an_operator_changes_only_its_services_and_cannot_pose_as_another() -> Result<()> {
    let server = start(&[]).await?;
    add_user(&server, "ops", &["operate web", "register db"]).await?;
    json(&server, "ops", "persistent add web h:1").await?;
    for line in [
        "persistent add db h:1",
        "override out --service db --host h",
        "override out --host h",
        "override budget 0",
        "override out --service web --host h --namespace b",
        "slots replicas 2",
        "audit",
    ] {
        let Ended { code, stderr, .. } = run(&server, "ops", line, "").await?;
        ensure!(
            code == Some(1) && stderr.contains("permission denied"),
            "{line}: {stderr}"
        );
    }

    let decide = async |namespace: &str| {
        let target = v1::OverrideTarget {
            namespace: namespace.to_owned(),
            service: "web".to_owned(),
            host: "h".to_owned(),
            ..Default::default()
        };
        let forged = Some(v1::Signature {
            user: "root".to_owned(),
            ..Default::default()
        });
        let what = Some(v1::decision::What::SetOverride(v1::Override {
            target: Some(target),
            effect: Some(v1::r#override::Effect::Weight(3)),
            signature: forged.clone(),
        }));
        let mut admin = RegistryAdminClient::new(channel(&server, "ops").unwrap());
        let signature = forged;
        admin.decide(v1::Decision { what, signature }).await
    };
    // Without a namespace, a target matches the service in all of them.
    ensure!(is_denied(decide("").await));
    decide("default").await?;
    ensure!(json(&server, "root", "override").await?[0]["user"] == "ops");
    let audit = json(&server, "root", "audit").await?;
    ensure!(audit.as_array().unwrap().last().unwrap()["user"] == "ops");
    let mut admin = RegistryAdminClient::new(channel(&server, "ops")?);
    let seen = admin.decisions(v1::DecisionsRequest {}).await?.into_inner();
    ensure!(seen.audit_withheld && seen.audit.is_empty());
    Ok(())
}

#[tokio::test]
async fn losing_the_register_right_removes_those_instances_only() -> Result<()> {
    let server = start(&[]).await?;
    add_user(&server, "app", &["register web", "register db"]).await?;
    let mut session = Session::open(channel(&server, "app")?, None).await?;
    let mut detached = Session::open(channel(&server, "app")?, None).await?;
    ensure!(session.command(register("web", "h:1")).await?.code == 0);
    ensure!(session.command(register("db", "h:1")).await?.code == 0);
    ensure!(detached.command(register("web", "h:2")).await?.code == 0);
    drop(detached);

    json(&server, "root", "role revoke-service app web").await?;
    ensure!(session.end().await?.0.code() == Code::PermissionDenied);
    let removed = until_empty(&server, "web").await?.removed;
    ensure!(
        removed
            .iter()
            .all(|one| one.reason() == v1::RemovalReason::Operator)
    );
    ensure!(discover(&server, "root", "db").await?.instances.len() == 1);
    let why = run(&server, "root", "why h:1 --service web", "")
        .await?
        .stdout;
    ensure!(why.contains("lost the right"), "{why}");

    let mut session = Session::open(channel(&server, "app")?, Some(&session.opened)).await?;
    ensure!(!session.opened.resumed);
    ensure!(session.command(register("web", "h:1")).await?.code == DENIED);
    ensure!(session.command(register("db", "h:1")).await?.code == 0);
    json(&server, "root", "user delete app").await?;
    ensure!(session.end().await?.0.code() == Code::Unauthenticated);
    until_empty(&server, "db").await.map(drop)
}

#[tokio::test]
async fn losing_the_discover_right_ends_every_kind_of_subscription() -> Result<()> {
    let server = start(&[]).await?;
    add_user(&server, "app", &["discover web", "discover db"]).await?;
    let mut session = Session::open(channel(&server, "app")?, None).await?;
    let mut unaffected = Session::open(channel(&server, "app")?, None).await?;
    ensure!(session.command(subscribe("web")).await?.code == 0);
    ensure!(unaffected.command(subscribe("db")).await?.code == 0);
    let request = v1::WatchServiceRequest {
        service: service("web"),
        ..Default::default()
    };
    let mut registry = RegistryClient::new(channel(&server, "app")?);
    let mut watch = registry.watch_service(request).await?.into_inner();
    watch.message().await?;
    let token = bearer(&server, "app").await?;
    let path = "GET /v1/services/web/events";
    let mut events = Exchange::send(&server, path, &[&token], b"").await?;
    let upgrade = [&http::WEBSOCKET[..], &[&token]].concat();
    let mut socket = Exchange::send(&server, path, &upgrade, b"").await?;
    ensure!((events.status(), socket.status()) == (200, 101));

    json(&server, "root", "role revoke-service app web").await?;
    put(&server, "root", "web", "late:1").await?;
    let (status, before) = session.end().await?;
    ensure!(status.code() == Code::PermissionDenied && !before.contains("late:1"));
    ensure!(is_denied(timeout(PATIENCE, watch.message()).await?));
    for stream in [&mut events, &mut socket] {
        stream.until("permission_denied").await?;
        ensure!(!stream.text().contains("late:1"));
    }
    ensure!(unaffected.command(subscribe("web")).await?.code == DENIED);
    Ok(())
}

#[tokio::test]
async fn only_the_same_user_resumes_a_session() -> Result<()> {
    let server = start(&[]).await?;
    add_user(&server, "app", &["register web"]).await?;
    let mut first = Session::open(channel(&server, "app")?, None).await?;
    first.command(register("web", "h:1")).await?;
    let mut other = Session::open(channel(&server, "root")?, Some(&first.opened)).await?;
    ensure!(!other.opened.resumed && other.opened.session_id != first.opened.session_id);
    let own = v1::SessionDeregister {
        service: service("web"),
        id: "h:1".to_owned(),
    };
    other.command(Command::Deregister(own)).await?;
    other.command(Command::Close(Default::default())).await?;
    ensure!(discover(&server, "root", "web").await?.instances.len() == 1);
    let same = Session::open(channel(&server, "app")?, Some(&first.opened)).await?;
    ensure!(same.opened.resumed);
    Ok(())
}

#[tokio::test]
async fn enabling_auth_or_a_new_password_ends_connections_but_empties_no_service() -> Result<()> {
    let mut server = Server::start_with(&FAST_HASHES)?;
    let mut anonymous = Session::open(channel(&server, "")?, None).await?;
    anonymous.command(register("web", "h:1")).await?;
    server.enable_auth().await?;
    ensure!(anonymous.end().await?.0.code() == Code::Unauthenticated);

    add_user(&server, "app", &["register web"]).await?;
    let mut session = Session::open(channel(&server, "app")?, None).await?;
    session.command(register("web", "h:2")).await?;
    let changed = run(&server, "root", "user passwd app", &password("app")).await?;
    ensure!(changed.code == Some(0), "{}", changed.stderr);
    ensure!(session.end().await?.0.code() == Code::Unauthenticated);
    let session = Session::open(channel(&server, "app")?, Some(&session.opened)).await?;
    ensure!(session.opened.resumed);
    ensure!(discover(&server, "root", "web").await?.instances.len() == 2);
    Ok(())
}

#[tokio::test]
async fn enabling_auth_keeps_the_instances_of_a_certificate_that_names_no_user() -> Result<()> {
    let pki = Pki::new()?;
    let mut server = Server::start_tls(&pki, Tls::Mutual, &FAST_HASHES)?;
    let machine = pki.ca.issue(&Leaf::client("machine"))?;
    let machine = pki.credentials(Tls::Server).with_identity(&machine);
    let mut session = Session::open(machine.authorized(server.address())?, None).await?;
    ensure!(session.command(register("web", "h:1")).await?.code == 0);
    server.enable_auth().await?;
    ensure!(session.end().await?.0.code() == Code::Unauthenticated);
    ensure!(server.command("instances web").await?[0]["id"] == "h:1");
    Ok(())
}

#[tokio::test]
async fn logins_rights_and_denials_need_no_quorum() -> Result<()> {
    let mut cluster = Cluster::start_with(3, &FAST_HASHES)?;
    cluster.enable_auth().await?;
    add_user(&cluster.members()[0], "app", &["discover,register web"]).await?;
    cluster.member(1).kill();
    cluster.member(2).kill();
    let server = &cluster.members()[0];
    eventually(async || {
        let health = Exchange::send(server, "GET /readyz", &[], b"").await?;
        ensure!(health.status() == 503, "it still has a leader");
        Ok(())
    })
    .await?;

    let token = bearer(server, "app").await?;
    let status = async |line, headers: &[&str]| {
        anyhow::Ok(Exchange::send(server, line, headers, b"").await?.status())
    };
    ensure!(status("PUT /v1/services/web/instances/h:1", &[&token]).await? == 200);
    ensure!(status("GET /v1/services/web/instances/h:1", &[&token]).await? == 200);
    ensure!(status("GET /v1/services/db", &[&token]).await? == 403);
    ensure!(status("GET /v1/services/web", &[]).await? == 401);
    ensure!(json(server, "app", "instances web").await?[0]["id"] == "h:1");
    ensure!(json(server, "app", "auth whoami").await?["user"] == "app");

    // The others may know of a newer user or grant, so these rejections are not final.
    let mut session = Session::open(channel(server, "app")?, None).await?;
    for (resumes, expected) in [(0, DENIED), (1, ErrorCode::Unavailable.number().into())] {
        let command = Command::Register(v1::SessionRegister {
            service: service("db"),
            instance: instance("h:1"),
            resumes,
            majority: false,
        });
        ensure!(session.command(command).await?.code == expected);
    }
    let plain = credentials("").channel(server.address()).await?;
    let rejected = Session::open(Authorized::with_token(plain, "unknown")?, None).await;
    let rejected: Status = rejected.err().context("admitted")?.downcast()?;
    ensure!(rejected.metadata().contains_key("quorate-stale"));
    Ok(())
}
