//! `quorate user`, `role` and `auth`, and what they leave in the audit log.

use quorate_tests::cluster::eventually;
use serde_json::json as document;

use super::*;

#[tokio::test]
async fn users_and_roles_are_managed_from_an_open_server_on() -> Result<()> {
    let server = &Server::start_with(&FAST_HASHES)?;
    let fails = async |user, line, code, text| {
        let ended = run(server, user, line, "").await?;
        ensure!(
            ended.code == Some(code) && ended.stderr.contains(text),
            "{line}: {}",
            ended.stderr
        );
        Ok(ended.stderr)
    };
    eventually(async || json(server, "", "role add app").await).await?;
    fails("", "auth enable", 1, "quorate user add root").await?;
    fails("", "user add root", 2, "password is empty").await?;
    ensure!(
        !fails("", "user add root:hunter2", 2, "process listings")
            .await?
            .contains("hunter2")
    );
    run(server, "", "user add root", &format!("{ROOT_PASSWORD}\r\n")).await?;
    ensure!(json(server, "", "auth whoami").await?["auth_enabled"] == false);
    json(server, "", "auth enable").await?;
    ensure!(json(server, "", "auth status").await?["enabled"] == true);
    fails("", "user list", 1, "--user").await?;

    run(
        server,
        "root",
        "user add app --interactive=false",
        &password("app"),
    )
    .await?;
    for line in [
        "user grant-role app app",
        "role grant-permission app READWRITE /app/ --prefix",
        "role grant-permission app read a b",
        "role grant-permission app write x --from-key",
        "role revoke-permission app x --from-key",
        "role grant-service app discover,register app- --prefix --all-namespaces",
    ] {
        json(server, "root", line).await?;
    }
    let role = document!({
        "role": "app",
        "keys": [
            {"rights": ["read", "write"], "key": "/app/", "range_end": "/app0"},
            {"rights": ["read"], "key": "a", "range_end": "b"},
        ],
        "services": [{"rights": ["discover", "register"], "namespace": "*", "service": "app-", "prefix": true}],
    });
    ensure!(json(server, "app", "role get app").await? == role);
    ensure!(json(server, "app", "auth whoami").await?["roles"][0] == role);
    ensure!(json(server, "root", "user get app --detail").await?["roles"][0] == role);
    ensure!(
        json(server, "root", "user list").await? == document!([{"user": "app"}, {"user": "root"}])
    );
    let table = run(server, "root", "role get app", "").await?.stdout;
    ensure!(table.contains("keys with prefix \"/app/\""), "{table}");
    fails("app", "role add mine", 1, "permission denied").await?;
    fails("root", "user get absent", 6, "quorate user list").await?;
    fails("root", "role revoke-service app other", 6, "not granted").await?;
    fails(
        "root",
        "role grant-service app admin web",
        2,
        "expected discover",
    )
    .await?;

    json(server, "root", "user revoke-role app app").await?;
    ensure!(json(server, "app", "user get app").await?["roles"] == document!([]));
    json(server, "root", "role delete app").await?;
    json(server, "root", "auth disable").await?;
    ensure!(json(server, "", "role list").await? == document!([{"role": "root"}]));
    Ok(())
}

#[tokio::test]
async fn a_service_identity_registers_its_service_and_discovers_all() -> Result<()> {
    let server = &start(&[]).await?;
    let added = run(server, "root", "user add-service shop", &password("shop")).await?;
    ensure!(added.code == Some(0), "{}", added.stderr);
    let token = bearer(server, "shop").await?;
    for (line, expected) in [
        ("PUT /v1/services/shop/instances/h:1", 200),
        ("PUT /v1/services/shop2/instances/h:1", 403),
        ("PUT /v1/services/shop/instances/h:1?namespace=b", 403),
        ("GET /v1/services/db?namespace=b", 200),
    ] {
        let found = Exchange::send(server, line, &[&token], b"").await?.status();
        ensure!(found == expected, "{line}: {found}");
    }
    ensure!(
        run(server, "shop", "persistent add shop h:2", "")
            .await?
            .code
            == Some(1)
    );
    Ok(())
}

#[tokio::test]
async fn the_audit_log_names_the_user_of_each_change_and_holds_no_secret() -> Result<()> {
    let mut server = start(&[]).await?;
    add_user(&server, "alice", &["discover web"]).await?;
    json(&server, "root", "user grant-role alice root").await?;
    json(&server, "alice", "put k v").await?;
    let mut session = Session::open(channel(&server, "root")?, None).await?;
    session.command(register("web", "h:1")).await?;
    json(&server, "alice", "deregister web h:1").await?;
    let logged = r#"user="alice" action="deregister instance h:1 of web""#;
    ensure!(server.log().contains(logged));
    for line in [
        "user delete absent",
        "compact --all",
        "defrag",
        "auth disable",
    ] {
        run(&server, "alice", line, "").await?;
    }
    server.restart()?;
    let audit = json(&server, "", "audit").await?;
    let records = audit.as_array().unwrap().iter();
    let mut records =
        records.map(|one| format!("{} {}", one["user"], one["action"]).replace('"', ""));
    for expected in [
        "null enable authentication",
        "root add user alice",
        "root grant role alice discover on service",
        "root grant role root to user alice",
        "alice delete user absent (failed: etcdserver: user name not found)",
        "alice compact",
        "alice defragment",
        "alice disable authentication",
    ] {
        ensure!(
            records.any(|one| one.starts_with(expected)),
            "{expected}: {audit}"
        );
    }
    for text in [audit.to_string(), server.log()] {
        ensure!(text.contains("add user alice"));
        ensure!(!text.contains(&password("alice")) && !text.contains("$2"));
    }
    Ok(())
}
