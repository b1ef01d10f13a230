//! The command line's connection options, and how often the SDK logs in. The conformance scenarios cover the rest of
//! the SDK.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use quorate::{Client, ErrorCode};
use quorate_tests::cluster::{Cluster, eventually};
use quorate_tests::credentials::{Credentials, ROOT_PASSWORD};
use quorate_tests::pki::{Leaf, Pki, Tls};
use quorate_tests::server::{Server, binary};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

const CHEAP: [&str; 2] = ["--bcrypt-cost", "4"];

/// One command for each way in which the command line reaches a server.
const COMMANDS: [&str; 16] = [
    "put k v",
    "services",
    "status",
    "doctor",
    "wait",
    "member list",
    "cluster-version",
    "slots",
    "audit",
    "override",
    "lease list",
    "compact --all --wait",
    "defrag",
    "resize m=9",
    "snapshot save backup.db",
    "lock l -- true",
];

/// The exit code, and stdout followed by stderr.
async fn quorate(
    server: &Server,
    line: &str,
    variables: &[(&str, &str)],
    stdin: &str,
) -> Result<(i32, String)> {
    let directory = tempfile::tempdir()?;
    let mut child = Command::new(binary()?)
        .args(line.split(' '))
        .current_dir(&directory)
        .env("QUORATE_ENDPOINTS", server.address())
        .env("QUORATE_REQUEST_TIMEOUT", "30")
        .envs(variables.iter().copied())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut input = child.stdin.take().expect("it is piped");
    input.write_all(stdin.as_bytes()).await?;
    drop(input);
    let output = child.wait_with_output().await?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    Ok((output.status.code().unwrap_or(-1), text))
}

async fn secured_server(pki: &Pki, tls: Tls) -> Result<Server> {
    let mut server = Server::start_tls(pki, tls, &CHEAP)?;
    server.enable_auth().await?;
    Ok(server)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_logs_in_or_explains_why_it_cannot() -> Result<()> {
    let (pki, other) = (Pki::new()?, Pki::new()?);
    let mut server = Server::start_tls(
        &pki,
        Tls::Server,
        &[&CHEAP[..], &["--name", "m-0"]].concat(),
    )?;
    server.enable_auth().await?;
    let ca = ("QUORATE_TLS_CA", &*pki.ca.cert);
    let user = ("QUORATE_USER", "root");
    for line in COMMANDS {
        let root = [ca, user, ("QUORATE_PASSWORD", ROOT_PASSWORD)];
        let (code, text) = quorate(&server, line, &root, "").await?;
        ensure!(code == 0 && !text.contains("ignoring"), "{line}: {text}");
        for (variables, cause) in [
            (&[][..], "requires TLS"),
            (&[("QUORATE_TLS_CA", &*other.ca.cert)], "CA"),
            (&[ca], "client certificate"),
        ] {
            let (code, text) = quorate(&server, line, variables, "").await?;
            ensure!(code == 1 && text.contains(cause), "{line}: {code} {text}");
        }
    }
    for line in ["get k", "member list"] {
        let wrong = [ca, user, ("QUORATE_PASSWORD", "s3cret")];
        let (code, text) = quorate(&server, line, &wrong, "").await?;
        ensure!(
            code == 1 && text.contains("cannot log in as \"root\""),
            "{text}"
        );
        ensure!(!text.contains("s3cret"), "{text}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denial_is_not_reported_as_an_outage() -> Result<()> {
    let pki = Pki::new()?;
    let server = secured_server(&pki, Tls::Mutual).await?;
    let root = server.credentials();
    root.add_user(server.address(), "app", "p", "app/").await?;
    let app = pki.ca.issue(&Leaf::client("app"))?;
    for line in [
        "get k",
        "watch k",
        "lock l -- true",
        "register web h:1 -- true",
        "instances web",
        "instances web --watch",
        "deregister web h:1",
        "override out --host h",
        "member add 127.0.0.1:1",
        "snapshot save backup.db",
    ] {
        let variables = [("QUORATE_CREDENTIALS", &*app.credentials)];
        let (code, text) = quorate(&server, line, &variables, "").await?;
        ensure!(
            code == 1 && text.contains("(permission_denied)"),
            "{line}: {code} {text}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn flags_win_over_variables_and_a_child_gets_no_new_secret() -> Result<()> {
    let pki = Pki::new()?;
    let server = secured_server(&pki, Tls::Mutual).await?;
    let nobody = pki.ca.issue(&Leaf::client("nobody"))?;
    let variables = [
        ("QUORATE_TLS_CA", &*pki.ca.cert),
        ("QUORATE_TLS_CERT", &*nobody.cert),
        ("QUORATE_TLS_KEY", &*nobody.key),
    ];
    let line = format!("--credentials {} put k v", pki.root.credentials);
    let (code, text) = quorate(&server, &line, &variables, "").await?;
    ensure!(code == 0, "{text}");

    let line = "get k --tls-cert= --tls-key=";
    let (code, text) = quorate(&server, line, &variables, "").await?;
    ensure!(code == 1 && text.contains("--credentials"), "{text}");

    let login = "--user root --password-file - lock l --";
    let stdin = format!("{ROOT_PASSWORD}\nfor the child\n");
    let (code, text) = quorate(&server, &format!("{login} cat"), &variables, &stdin).await?;
    ensure!(code == 0 && text == "for the child\n", "{text}");
    let (code, text) = quorate(&server, &format!("{login} env"), &variables, &stdin).await?;
    ensure!(code == 0 && text.contains("QUORATE_TLS_CA="), "{code}");
    ensure!(!text.contains(ROOT_PASSWORD));

    let (code, text) = quorate(&server, "get k --user root:s3cret", &variables, "").await?;
    ensure!(code == 2 && !text.contains("s3cret"), "{text}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn advertised_addresses_get_the_same_credentials() -> Result<()> {
    let pki = Pki::new()?;
    let mut cluster = Cluster::start_tls(3, &pki, Tls::Mutual, &CHEAP)?;
    cluster.enable_auth().await?;
    let findings = cluster.members()[0].command("doctor").await?.to_string();
    ensure!(!findings.contains("client_address"), "{findings}");
    let members = cluster.members()[0].command("member list").await?;
    let last = members[2]["id"].as_str().unwrap_or_default();
    let left = cluster.members()[0]
        .command(&format!("member remove {last}"))
        .await?;
    ensure!(left.as_array().map(Vec::len) == Some(2), "{left}");
    Ok(())
}

/// How many logins a plaintext server has handled.
async fn logins(server: &Server) -> Result<f64> {
    let page = reqwest::get(format!("{}/metrics", server.url())).await?;
    let page = page.text().await?;
    let counts = page.lines().filter(|line| {
        line.starts_with("quorate_request_duration_seconds_count") && line.contains("Authenticate")
    });
    Ok(counts
        .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .sum())
}

fn root(server: &Server, password: &str) -> Result<Client> {
    let builder = Client::builder().endpoints([server.address()]);
    Ok(builder.user("root").password(password).build()?)
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_calls_share_a_login_and_a_wrong_password_backs_off() -> Result<()> {
    let mut server = Server::start_with(&CHEAP)?;
    server.enable_auth().await?;
    let before = logins(&server).await?;
    let client = root(&server, ROOT_PASSWORD)?;
    let (puts, view) = tokio::join!(
        join_all((0..100).map(|size| client.put("k", vec![0; size * 200]))),
        client.discover("web"),
    );
    view?;
    ensure!(puts.iter().all(Result::is_ok));
    assert_eq!(logins(&server).await? - before, 1.0);

    let (client, started) = (root(&server, "wrong")?, std::time::Instant::now());
    for _ in 0..200 {
        let error = client.get("k").await.unwrap_err();
        assert_eq!(error.code(), ErrorCode::Unauthenticated, "{error}");
    }
    let allowed = 1.0 + started.elapsed().as_secs_f64() * 2.0;
    ensure!(logins(&server).await? - before - 1.0 <= allowed);
    Ok(())
}

/// A lock, a watch and a registration, which must all survive whatever happens to the client's identity.
struct Running {
    client: Client,
    lock: quorate::lock::LockGuard,
    watch: quorate::watch::KeyWatch,
    registered: quorate::Registered,
    weight: u16,
}

impl Running {
    async fn start(client: Client) -> Result<Self> {
        let registration = quorate::Registration::new("web", "h:1");
        let mut running = Self {
            registered: client.register(registration).await?,
            lock: client.lock("l").acquire().await?,
            watch: client
                .watch("k", quorate::watch::WatchOptions::new())
                .await?,
            client,
            weight: 0,
        };
        running.check().await?;
        Ok(running)
    }

    async fn check(&mut self) -> Result<()> {
        let revision = eventually(async || Ok(self.client.put("k", "v").await?.revision)).await?;
        while self
            .watch
            .next()
            .await
            .context("the watch ended")??
            .revision
            < revision
        {}
        self.weight += 1;
        let update = quorate::InstanceUpdate {
            weight: Some(self.weight),
            ..Default::default()
        };
        self.registered.update(update).await?;
        ensure!(!self.lock.is_lost());
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_with_credentials_survives_switching_auth_on_and_off() -> Result<()> {
    let pki = Pki::new()?;
    // Until the client logs in, a server with mutual TLS takes it for this user.
    let nobody = pki.ca.issue(&Leaf::client("nobody"))?;
    for tls in [Tls::Server, Tls::Mutual] {
        let mut server = Server::start_tls(&pki, tls, &CHEAP)?;
        let builder = Client::builder().endpoints([server.address()]);
        let builder = builder.credentials(&nobody.credentials).user("root");
        let mut running = Running::start(builder.password(ROOT_PASSWORD).build()?).await?;
        server.enable_auth().await?;
        running.check().await?;
        server.command("auth disable").await?;
        running.check().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn revoking_a_certificate_that_was_renewed_ends_nothing() -> Result<()> {
    let mut server = Server::start_with(&["--secure"])?;
    let root = server.data_directory().join("root.pem");
    server.set_credentials(Credentials::from_file(&root.to_string_lossy()));
    let directory = tempfile::tempdir()?;
    let (file, old) = (
        directory.path().join("me.pem"),
        directory.path().join("old.pem"),
    );
    let issue = format!("cert issue --for-user root --out {}", file.display());
    server.command(&issue).await?;
    let builder = Client::builder().endpoints([server.address()]);
    let mut running = Running::start(builder.credentials(&file).build()?).await?;
    std::fs::copy(&file, &old)?;
    server.command(&issue).await?;
    server
        .command(&format!("cert revoke --file {}", old.display()))
        .await?;
    running.check().await?;

    // In the other order, only the registration waits for the new file.
    server
        .command(&format!("cert revoke --file {}", file.display()))
        .await?;
    let update = async || {
        let weight = Some(running.weight + 1);
        let update = quorate::InstanceUpdate {
            weight,
            ..Default::default()
        };
        running.registered.update(update).await
    };
    eventually(async || {
        let error = running.client.discover("web").await.err();
        error.context("still accepted")
    })
    .await?;
    server.command(&issue).await?;
    eventually(async || Ok(update().await?)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leaderless_member_that_does_not_know_the_user_is_passed_over() -> Result<()> {
    let mut cut_off = Cluster::start_with(2, &CHEAP)?;
    cut_off.enable_auth().await?;
    cut_off.members()[0].command("put k v").await?;
    cut_off.member(1).kill();
    // It stands for the majority that has added the user since.
    let mut healthy = Server::start_with(&CHEAP)?;
    healthy.enable_auth().await?;
    let root = healthy.credentials();
    root.add_user(healthy.address(), "app", "p", "app/").await?;
    let (stale, healthy) = (cut_off.members()[0].address(), healthy.address());
    let connect = async |endpoints: &[&str]| {
        let builder = Client::builder().endpoints(endpoints.iter().copied());
        let builder = builder.request_timeout(std::time::Duration::from_secs(60));
        builder.user("app").password("p").build()?.connected().await
    };
    eventually(async || {
        let error = connect(&[stale]).await.err().context("logged in")?;
        ensure!(error.code() == ErrorCode::Unauthenticated, "{error}");
        ensure!(error.message().contains("no leader"), "{error}");
        Ok(())
    })
    .await?;
    // Each client shuffles its endpoints.
    for _ in 0..6 {
        connect(&[stale, healthy]).await?;
    }
    Ok(())
}
