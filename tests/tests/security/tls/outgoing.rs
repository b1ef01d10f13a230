//! TLS to probe targets and to a discovery service.

use anyhow::{Result, ensure};
use quorate_tests::cluster::eventually;
use quorate_tests::credentials::ROOT_PASSWORD;
use quorate_tests::pki::{Pki, Tls};
use quorate_tests::process::OwnedChild;
use quorate_tests::server::{Server, binary};

use super::{fails_with, until_logged};

async fn until_up(server: &Server, service: &str) -> Result<()> {
    eventually(async || {
        let instances = server
            .command(&format!("instances {service}"))
            .await?
            .to_string();
        ensure!(
            instances.contains("\"up\""),
            "{service}: {instances}\n{}",
            server.log()
        );
        Ok(())
    })
    .await
}

#[tokio::test]
async fn probes_verify_their_target_and_present_a_certificate() -> Result<()> {
    let pki = Pki::new()?;
    let target = Server::start_tls(&pki, Tls::Mutual, &[])?;
    let server = Server::start_with(&[
        "--client-cert-file",
        &pki.root.cert,
        "--client-key-file",
        &pki.root.key,
    ])?;
    let ca = format!("--probe-ca {}", pki.root.credentials);
    let add = async |service: &str, flags: &str| {
        let line = format!(
            "persistent add {service} {} --interval 100ms --probe {flags}",
            target.address()
        );
        server.command(&line).await
    };
    eventually(async || add("https", &format!("https:/livez {ca}")).await).await?;
    add(
        "grpcs",
        &format!("grpcs {ca} --probe-server-name localhost"),
    )
    .await?;
    add("unverified", "https:/livez --probe-skip-verify").await?;
    for service in ["https", "grpcs", "unverified"] {
        until_up(&server, service).await?;
    }
    for (flags, why) in [
        ("https:/livez".to_owned(), "is not issued by a trusted CA"),
        (
            format!("grpcs {ca} --probe-server-name db.test"),
            "not for db.test",
        ),
        ("http:/livez".to_owned(), "requires TLS"),
    ] {
        add(&format!("down{}", why.len()), &flags).await?;
        until_logged(&server, why).await?;
    }
    fails_with(
        add("plain", &format!("tcp {ca}")).await,
        "has TLS options but no TLS",
    )?;

    let mut register = std::process::Command::new(binary()?);
    register.args([
        "register",
        "local",
        target.address(),
        "--endpoints",
        server.address(),
    ]);
    register.args([
        "--probe",
        "grpcs",
        "--probe-ca",
        &pki.ca.cert,
        "--probe-cert",
        &pki.root.credentials,
    ]);
    let _register = OwnedChild::spawn(register.stdout(std::process::Stdio::null()))?;
    until_up(&server, "local").await
}

#[tokio::test]
async fn the_discovery_service_may_need_tls_and_a_login() -> Result<()> {
    let pki = Pki::new()?;
    let mut service = Server::start_tls(&pki, Tls::Server, &["--bcrypt-cost", "4"])?;
    service.enable_auth().await?;
    let password = tempfile::NamedTempFile::new()?;
    std::fs::write(&password, ROOT_PASSWORD)?;
    let password = password.path().display().to_string();
    let start = async |token: &str, more: &[&str]| {
        service
            .command(&format!("put /_etcd/registry/{token}/_config/size 1"))
            .await?;
        let flags = [
            "--discovery-endpoints",
            service.address(),
            "--discovery-token",
            token,
            "--discovery-user",
            "root",
            "--discovery-password-file",
            &password,
        ];
        Server::start_with(&[&flags, more].concat())
    };
    start("a", &["--discovery-cacert", &pki.ca.cert]).await?;
    start("b", &["--discovery-insecure-skip-tls-verify"]).await?;
    fails_with(
        start("c", &["--discovery-insecure-transport=false"]).await,
        "not issued by a trusted CA",
    )
}
