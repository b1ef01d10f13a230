//! Logging in over HTTP, and what browsers and strangers cannot do.

use prost::Message;
use quorate_proto::etcdserverpb::PutRequest;
use quorate_tests::pki::{Pki, Tls};

use super::*;

pub(super) const WEBSOCKET: [&str; 4] = [
    "connection: upgrade",
    "upgrade: websocket",
    "sec-websocket-version: 13",
    "sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==",
];
const REGISTER: &str = "PUT /v1/services/web/instances/h:1";
const HEARTBEAT: &str = "POST /v1/services/web/instances/h:1/heartbeat";
const EVENTS: &str = "GET /v1/services/web/events";
const EVIL: &str = "origin: https://evil.test";

async fn status(server: &Server, line: &str, headers: &[&str]) -> Result<u16> {
    Ok(Exchange::send(server, line, headers, b"").await?.status())
}

async fn cookie_login(server: &Server, headers: &[&str]) -> Result<Exchange> {
    let login = serde_json::json!({"user": "root", "password": ROOT_PASSWORD, "cookie": true});
    Exchange::send(
        server,
        "POST /v1/login",
        headers,
        login.to_string().as_bytes(),
    )
    .await
}

fn cookie(login: &Exchange) -> Result<String> {
    let set = login.header("set-cookie").with_context(|| login.text())?;
    Ok(format!("cookie: a=b; {}", set.split(';').next().unwrap()))
}

#[tokio::test]
async fn a_token_or_a_cookie_comes_from_a_login_and_never_from_a_url() -> Result<()> {
    let server = start(&[]).await?;
    let mut stranger = Exchange::send(&server, "GET /v1/services?nonsense", &[], b"").await?;
    ensure!(stranger.status() == 401 && stranger.json().await?["code"] == "unauthenticated");
    ensure!(
        stranger
            .header("www-authenticate")
            .is_some_and(|one| one.starts_with("Bearer"))
    );
    ensure!(stranger.header("x-content-type-options").is_some());

    for (body, expected) in [
        (r#"{"user": "root", "password": "31337"}"#, 401),
        (r#"{"user": "none", "password": "31337"}"#, 401),
        (r#"{"user": "root", "password": 31337}"#, 400),
        (r#""31337""#, 400),
        ("user=root&password=31337", 400),
    ] {
        let mut login = Exchange::send(&server, "POST /v1/login", &[], body.as_bytes()).await?;
        ensure!(login.status() == expected, "{body}: {}", login.text());
        ensure!(!login.body().await?.contains("31337"));
    }
    let basic = ["authorization: Basic YTpi"];
    let mut basic = Exchange::send(&server, "GET /v1/services", &basic, b"").await?;
    ensure!(basic.status() == 401 && basic.body().await?.contains("only POST /v1/login"));
    let header = bearer(&server, "root").await?;
    ensure!(status(&server, REGISTER, &[&header]).await? == 200);
    let token = header.rsplit(' ').next().unwrap();
    ensure!(status(&server, &format!("GET /v1/services?token={token}"), &[]).await? == 401);

    let protocols = format!("sec-websocket-protocol: Bearer, {token}");
    let socket = Exchange::send(
        &server,
        EVENTS,
        &[&WEBSOCKET[..], &[&protocols]].concat(),
        b"",
    )
    .await?;
    ensure!(socket.header("sec-websocket-protocol").as_deref() == Some("Bearer"));

    let mut login = cookie_login(&server, &[]).await?;
    ensure!(
        login
            .header("set-cookie")
            .unwrap()
            .ends_with("; HttpOnly; SameSite=Strict")
    );
    ensure!(login.json().await?.get("token").is_none());
    let cookie = cookie(&login)?;
    ensure!(status(&server, EVENTS, &[&cookie]).await? == 200);
    ensure!(status(&server, EVENTS, &[&cookie, "authorization: Bearer bad"]).await? == 401);
    let logout = Exchange::send(&server, "POST /v1/logout", &[&cookie], b"").await?;
    ensure!(logout.header("set-cookie").unwrap().contains("Max-Age=0"));
    ensure!(!server.log().contains(token) && !server.log().contains(ROOT_PASSWORD));
    Ok(())
}

#[tokio::test]
#[ignore = "needs curl: make test-tools"]
async fn under_tls_the_cookie_is_secure_and_any_origin_cannot_use_a_certificate() -> Result<()> {
    let pki = Pki::new()?;
    let flags = [&FAST_HASHES[..], &["--cors", "*"]].concat();
    let mut server = Server::start_tls(&pki, Tls::Mutual, &flags)?;
    server.enable_auth().await?;
    let curl = async |path: &str, arguments: &[&str]| {
        let mut curl = tokio::process::Command::new("curl");
        let file = &pki.root.credentials;
        curl.args([
            "-si",
            "--noproxy",
            "*",
            "--cacert",
            &pki.ca.cert,
            "--cert",
            file,
        ]);
        let output = curl.arg(server.url() + path).args(arguments).output();
        anyhow::Ok(String::from_utf8(output.await?.stdout)?)
    };
    let basic = format!("root:{ROOT_PASSWORD}");
    let login = curl("/v1/login", &["-u", &basic, "-d", r#"{"cookie": true}"#]).await?;
    ensure!(login.contains("SameSite=Strict; Secure"), "{login}");
    let path = "/v1/services/web/instances/h:1";
    ensure!(curl(path, &["-X", "PUT"]).await?.contains("revision"));
    let foreign = curl(path, &["-X", "PUT", "-H", EVIL]).await?;
    ensure!(foreign.contains("permission_denied"), "{foreign}");
    Ok(())
}

#[tokio::test]
async fn other_sites_change_nothing_unless_they_are_listed() -> Result<()> {
    let server = Server::start_with(&["--cors", "https://ui.test"])?;
    let own = format!("origin: {}", server.url());
    ensure!(status(&server, REGISTER, &[]).await? == 200);
    for (headers, is_allowed) in [
        (&[][..], true),
        (&[&*own], true),
        (
            &["origin: https://ui.test", "sec-fetch-site: cross-site"],
            true,
        ),
        // Behind a proxy that rewrites Host.
        (
            &["origin: https://proxy.test", "sec-fetch-site: same-origin"],
            true,
        ),
        (&[EVIL], false),
        (&["origin: null"], false),
        (&["origin: http://127.0.0.1:1"], false),
        (&[&*own, "sec-fetch-site: same-site"], false),
        (&["sec-fetch-site: cross-site"], false),
    ] {
        let heartbeat = status(&server, HEARTBEAT, headers).await?;
        let socket = status(&server, EVENTS, &[&WEBSOCKET[..], headers].concat()).await?;
        let expected = if is_allowed { (200, 101) } else { (403, 403) };
        ensure!((heartbeat, socket) == expected, "{headers:?}");
        ensure!(status(&server, "GET /v1/services", headers).await? == 200);
    }

    // A page can send this without a preflight.
    let put = PutRequest {
        key: "k".into(),
        ..Default::default()
    };
    let body = [
        &[0, 0, 0, 0, put.encoded_len() as u8][..],
        &put.encode_to_vec(),
    ]
    .concat();
    let (line, headers) = (
        "POST /etcdserverpb.KV/Put",
        [EVIL, "content-type: text/plain"],
    );
    ensure!(
        Exchange::send(&server, line, &headers, &body)
            .await?
            .status()
            == 403
    );
    ensure!(run(&server, "", "get k", "").await?.code == Some(6));
    Ok(())
}

#[tokio::test]
async fn any_origin_may_use_a_token_but_not_a_cookie() -> Result<()> {
    let server = start(&["--cors", "*"]).await?;
    let cookie = cookie(&cookie_login(&server, &[]).await?)?;
    let token = bearer(&server, "root").await?;
    ensure!(status(&server, REGISTER, &[EVIL, &token]).await? == 200);
    ensure!(status(&server, HEARTBEAT, &[EVIL, &cookie]).await? == 403);
    let preflight = [EVIL, "access-control-request-method: PUT"];
    let preflight = Exchange::send(&server, "OPTIONS /v1/services", &preflight, b"").await?;
    let allowed = preflight.header("access-control-allow-headers");
    ensure!(allowed.is_some_and(|names| names.contains("authorization")));
    Ok(())
}

#[tokio::test]
async fn host_is_checked_for_cookie_logins_and_everywhere_with_a_whitelist() -> Result<()> {
    let server = start(&["--advertise-client", "http://own.test:2379"]).await?;
    let token = bearer(&server, "root").await?;
    ensure!(status(&server, REGISTER, &["host: any.test", &token]).await? == 200);
    ensure!(cookie_login(&server, &["host: any.test"]).await?.status() == 421);
    ensure!(
        cookie_login(&server, &["host: own.test:80"])
            .await?
            .status()
            == 200
    );

    let server = Server::start_with(&["--host-whitelist", "a.test, https://B.test:2379/"])?;
    for line in ["GET /v1/services", "GET /metrics", "GET /version"] {
        for host in ["a.test", "b.TEST.:1", "localhost:1", "127.0.0.9", "[::1]:1"] {
            ensure!(
                status(&server, line, &[&format!("host: {host}")]).await? == 200,
                "{host}"
            );
        }
        for host in ["c.test", "a.test.c.test", "127.0.0.1.c.test", "a b"] {
            ensure!(
                status(&server, line, &[&format!("host: {host}")]).await? == 421,
                "{host}"
            );
        }
    }
    let rebound = [
        "host: c.test",
        "origin: http://c.test",
        "content-type: application/grpc",
    ];
    ensure!(status(&server, "POST /etcdserverpb.KV/Put", &rebound).await? == 421);
    Ok(())
}

#[tokio::test]
async fn metrics_name_only_the_services_that_the_scraper_may_discover() -> Result<()> {
    let server = start(&[]).await?;
    add_user(&server, "scraper", &["discover visible"]).await?;
    let (root, scraper) = (
        bearer(&server, "root").await?,
        bearer(&server, "scraper").await?,
    );
    for name in ["visible", "concealed"] {
        let line = format!("PUT /v1/services/{name}/instances/h:1");
        ensure!(status(&server, &line, &[&root]).await? == 200);
    }
    for (header, expected) in [("x-no: token", 0), (&*scraper, 1), (&*root, 2)] {
        let mut response = Exchange::send(&server, "GET /metrics", &[header], b"").await?;
        let text = response.body().await?;
        let shown = ["\"visible\"", "\"concealed\""].map(|name| text.contains(name));
        ensure!(shown == [expected > 0, expected > 1]);
        ensure!(text.contains(&format!(
            "quorate_registry_services_omitted {}",
            2 - expected
        )));
    }
    Ok(())
}
