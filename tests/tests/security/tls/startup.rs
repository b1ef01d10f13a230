//! Command lines that must start, and those that must not.

use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use quorate_tests::cluster::eventually;
use quorate_tests::credentials::{Credentials, ROOT_PASSWORD};
use quorate_tests::pki::{Leaf, Pki, Tls};
use quorate_tests::process::OwnedChild;
use quorate_tests::server::{Server, binary};

use super::{curl, fails_with, peer_flags, until_logged};

#[test]
fn a_mistake_is_named_before_the_data_directory_exists() -> Result<()> {
    let pki = Pki::new()?;
    let directory = tempfile::tempdir()?;
    let encrypted = directory.path().join("key").display().to_string();
    std::fs::write(
        &encrypted,
        std::fs::read_to_string(&pki.server.key)?.replace("PRIVATE", "ENCRYPTED PRIVATE"),
    )?;
    let expired = pki.ca.issue(&Leaf::server().expired())?;
    let early = pki.ca.issue(&Leaf {
        valid: 36_100..40_000,
        ..Leaf::server()
    })?;
    let (cert, key, ca) = (&*pki.server.cert, &*pki.server.key, &*pki.ca.cert);
    let serving = |cert, key| vec!["--cert-file", cert, "--key-file", key];
    let with = |more: &[&'static str]| [&serving(cert, key), more].concat();
    let mutual = pki.client_flags(Tls::Mutual);
    for (flags, words) in [
        (
            serving("/nowhere/cert.pem", key),
            "/nowhere/cert.pem cannot be read",
        ),
        (serving(key, cert), "the two files are swapped"),
        (serving(cert, cert), "has no private key"),
        (serving(cert, &encrypted), "is encrypted"),
        (serving(cert, &pki.peer.key), "does not match"),
        (
            serving(&pki.root.cert, &pki.root.key),
            "lacks the extended key usage serverAuth",
        ),
        (
            serving(&expired.cert, &expired.key),
            "expired 60 minutes ago",
        ),
        (
            serving(&early.cert, &early.key),
            "becomes valid only in 10 hours",
        ),
        (
            peer_flags(&pki, &pki.server),
            "lacks the extended key usage clientAuth",
        ),
        (vec!["--cert-file", cert], "must be set together"),
        (vec!["--trusted-ca-file", ca], "--trusted-ca-file needs TLS"),
        (
            vec!["--peer-cert-allowed-cn", "a"],
            "--peer-cert-allowed-cn needs TLS",
        ),
        (
            vec!["--peer-auto-tls", "--peer-trusted-ca-file", ca],
            "cannot verify",
        ),
        (
            vec!["--listen-metrics-urls", "https://127.0.0.1:0"],
            "needs a certificate",
        ),
        (with(&["--client-cert-auth"]), "set --trusted-ca-file"),
        (
            with(&["--tls-min-version", "TLS1.3", "--tls-max-version", "TLS1.2"]),
            "is above",
        ),
        (
            with(&["--cipher-suites", "TLS_FAST"]),
            "expected one of TLS_ECDHE",
        ),
        (
            [&mutual[..], &["--client-crl-file", ca]].concat(),
            "is not a revocation list",
        ),
    ] {
        let mut server = Server::prepare_stopped(&flags)?;
        server.spawn()?;
        let (status, log) = (server.until_ended()?, server.log());
        ensure!(
            status.code() == Some(2) && log.contains(words),
            "{words}: {status}: {log}"
        );
        ensure!(!server.data_directory().exists(), "{words}");
    }
    Ok(())
}

/// `quorate etcd`, with free ports in the place of CLIENT, PEER and METRICS.
struct Etcd {
    _process: OwnedChild,
    ports: [Server; 2],
    directory: tempfile::TempDir,
}

impl Etcd {
    /// With `as_file`, `text` is YAML.
    fn start(text: &str, as_file: bool) -> Result<Self> {
        let ports = [Server::prepare_stopped(&[])?, Server::prepare_stopped(&[])?];
        let directory = tempfile::tempdir()?;
        let mut text = text
            .replace("CLIENT", ports[0].address())
            .replace("PEER", ports[0].peer_address())
            .replace("METRICS", ports[1].address());
        if as_file {
            std::fs::write(directory.path().join("etcd.yml"), text)?;
            text = "--config-file etcd.yml".to_owned();
        }
        let mut command = Command::new(binary()?);
        command
            .arg("etcd")
            .args(text.split_whitespace())
            .current_dir(&directory);
        command
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(directory.path().join("log"))?);
        Ok(Self {
            _process: OwnedChild::spawn(&mut command)?,
            ports,
            directory,
        })
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("log")).unwrap_or_default()
    }

    async fn put(&self, credentials: &Credentials) -> Result<()> {
        let client = credentials.client(self.ports[0].address()).build()?;
        eventually(async || Ok(client.put("k", "v").await?))
            .await
            .with_context(|| self.log())?;
        Ok(())
    }
}

#[tokio::test]
#[ignore = "needs curl: make test-tools"]
async fn the_command_line_of_kubeadm_starts() -> Result<()> {
    let pki = Pki::new()?;
    let line = format!(
        "--advertise-client-urls=https://CLIENT --cert-file={} --client-cert-auth=true --data-dir=data \
         --feature-gates=InitialCorruptCheck=true --initial-advertise-peer-urls=https://PEER \
         --initial-cluster=node=https://PEER --key-file={} --listen-client-urls=https://CLIENT \
         --listen-metrics-urls=http://METRICS --listen-peer-urls=https://PEER --name=node --peer-cert-file={} \
         --peer-client-cert-auth=true --peer-key-file={} --peer-trusted-ca-file={ca} --snapshot-count=10000 \
         --trusted-ca-file={ca} --watch-progress-notify-interval=5s",
        pki.server.cert,
        pki.server.key,
        pki.peer.cert,
        pki.peer.key,
        ca = pki.ca.cert
    );
    let etcd = Etcd::start(&line, false)?;
    etcd.put(&pki.credentials(Tls::Mutual)).await?;
    for probe in [
        "livez",
        "readyz",
        "health?exclude=NOSPACE&serializable=true",
    ] {
        curl(&[
            "--fail",
            &format!("http://{}/{probe}", etcd.ports[1].address()),
        ])
        .await?;
    }
    ensure!(
        etcd.log()
            .contains("one CA signs the certificates of clients and of members")
    );
    Ok(())
}

#[tokio::test]
async fn etcds_file_sets_tls_and_a_port_may_have_both_schemes() -> Result<()> {
    let pki = Pki::new()?;
    let file = format!(
        "listen-client-urls: http://CLIENT,https://CLIENT\nlisten-peer-urls: https://PEER\n\
         client-transport-security:\n  cert-file: {}\n  key-file: {}\n  trusted-ca-file: {}\n  allowed-cn: [root]\n\
         peer-transport-security:\n  cert-file:\n  auto-tls: true\n",
        pki.server.cert, pki.server.key, pki.ca.cert
    );
    let etcd = Etcd::start(&file, true)?;
    etcd.put(&pki.credentials(Tls::Mutual)).await?;
    etcd.put(&Credentials::default()).await?;
    let other = super::connector(&pki, Some(&pki.peer))?;
    fails_with(
        super::connect(&other, etcd.ports[0].address()).await,
        "not allowed",
    )
}

#[tokio::test]
async fn etcds_file_names_a_discovery_service() -> Result<()> {
    let pki = Pki::new()?;
    let mut service = Server::start_tls(&pki, Tls::Server, &["--bcrypt-cost", "4"])?;
    service.enable_auth().await?;
    service
        .command("put /_etcd/registry/t/_config/size 1")
        .await?;
    let file = format!(
        "listen-client-urls: http://CLIENT\nlisten-peer-urls: http://PEER\ndiscovery-config:\n  token: t\n  client:\n    \
         endpoints: [{}]\n    secure: {{cacert: {}}}\n    auth: {{username: root, password: {ROOT_PASSWORD}}}\n",
        service.url(),
        pki.ca.cert
    );
    let etcd = Etcd::start(&file, true)?;
    etcd.put(&Credentials::default()).await?;
    let members = service
        .command("get /_etcd/registry/t/members/ --prefix")
        .await?
        .to_string();
    ensure!(members.contains(etcd.ports[0].peer_address()), "{members}");
    ensure!(!etcd.log().contains(ROOT_PASSWORD));
    Ok(())
}

#[tokio::test]
async fn a_self_signed_certificate_is_kept_and_can_be_pinned() -> Result<()> {
    let mut server = Server::start_with(&["--auto-tls"])?;
    let directory = server.data_directory().join("fixtures/client");
    ensure!(directory.join("key.pem").metadata()?.permissions().mode() & 0o777 == 0o600);
    let pinned = tempfile::NamedTempFile::new()?;
    std::fs::copy(directory.join("cert.pem"), &pinned)?;
    server.set_credentials(Credentials::trusting(&pinned.path().display().to_string()));
    server.command("put k v").await?;
    server.restart()?;
    server.command("get k").await.map(drop)
}

#[tokio::test]
async fn an_exposed_port_gets_a_warning_even_with_insecure() -> Result<()> {
    let pki = Pki::new()?;
    let exposed = ["--listen-client", "0.0.0.0:0", "--listen-peer", "0.0.0.0:0"];
    let start = |flags: &[&str]| Server::start_with(&[&exposed, flags].concat());
    let plain = start(&["--insecure"])?;
    until_logged(&plain, "without TLS or authentication").await?;
    until_logged(
        &plain,
        "without TLS, so anyone who reaches it can act as a member",
    )
    .await?;
    let encrypted = start(&["--insecure", "--auto-tls", "--peer-auto-tls"])?;
    until_logged(&encrypted, "without authentication").await?;
    until_logged(&encrypted, "without checking certificates").await?;
    for quiet in [
        start(&[pki.client_flags(Tls::Mutual), pki.peer_flags()].concat())?,
        Server::start()?,
    ] {
        ensure!(
            !quiet.log().contains("from other machines"),
            "{}",
            quiet.log()
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_certificate_for_none_of_the_advertised_hosts_gets_a_warning() -> Result<()> {
    let pki = Pki::new()?;
    let start = |urls| {
        let advertise = vec!["--advertise-client", urls];
        Server::start_with(&[pki.client_flags(Tls::Server), advertise].concat())
    };
    let warning = "is for none of the advertised hosts";
    until_logged(&start("https://db.example:2379")?, warning).await?;
    let quiet = start("https://db.example:2379,https://[::1]:2379")?;
    ensure!(!quiet.log().contains(warning), "{}", quiet.log());
    Ok(())
}
