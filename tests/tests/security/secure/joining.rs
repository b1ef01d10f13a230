//! Join tokens.

use std::fs;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_proto::v1::EnrollRequest;
use quorate_proto::v1::certificates_client::CertificatesClient;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tonic::Code;

use super::*;

/// The part of a token that holds its secret.
fn secret(token: &str) -> &str {
    &token[26..46]
}

#[tokio::test]
async fn one_token_joins_members_which_restart_after_it_is_gone() -> Result<()> {
    let one = start(&["--secure", "--name", "one"])?;
    let token = run(&one, "token create")?;
    let directory = tempfile::tempdir()?;
    let token_file = path(directory.path(), "token");
    fs::write(
        &token_file,
        format!("\u{feff}{}\r\n{}\r\n", &token[..60], &token[60..]),
    )?;
    let mut two = start(&[
        "--name",
        "two",
        "--join",
        &token,
        "--log-level",
        "debug,openraft=info,h2=info",
    ])?;
    let mut three = start(&["--name", "three", "--join-token-file", &token_file])?;
    until_voters(&one, 3).await?;
    let audit = run(&one, "audit")?;
    assert!(audit.contains("admit server three as voter"), "{audit}");
    let listed = run(&one, "token list")?;
    for text in [audit, listed, one.log(), two.log(), three.log()] {
        assert!(!text.contains(secret(&token)), "{text}");
    }

    run(&three, &format!("token revoke {token}"))?;
    fs::remove_file(&token_file)?;
    two.restart()?;
    three.restart()?;
    drop(one);
    eventually(async || run(&two, "put key value")).await?;
    assert_eq!(run_as(&file(&two, "root.pem"), &three, "get key")?, "value");
    Ok(())
}

#[tokio::test]
async fn a_bad_token_has_a_clear_error_and_leaves_nothing() -> Result<()> {
    let (server, mut other) = (start(&["--secure"])?, start(&["--secure"])?);
    let expired = run(&server, "token create --ttl 1s")?;
    eventually(async || {
        ensure!(run(&server, "token list --output json")? == "[]");
        Ok(())
    })
    .await?;
    let mut joiner = Server::prepare_stopped(&[])?;
    let mut assert_rejected = |token: &str, more: &[&str], words: &str| -> Result<()> {
        let log = failed_start(&mut joiner, &[&["--join", token], more].concat())?;
        assert!(log.contains(words) && !log.contains(secret(token)), "{log}");
        assert!(!joiner.data_directory().exists(), "{words}");
        Ok(())
    };
    assert_rejected(&expired, &[], "the join token has expired")?;
    let revoked = run(&server, "token create")?;
    run(&server, &format!("token revoke {}", &revoked[13..25]))?;
    assert_rejected(&revoked, &[], "revoked")?;
    let foreign = run(
        &other,
        &format!("token create --address {}", server.address()),
    )?;
    assert_rejected(&foreign, &[], "does not have the token's CA")?;
    let good = run(&server, "token create")?;
    assert_rejected(&good[..good.len() - 3], &[], "mistyped")?;
    assert_rejected(&good.replacen("quorate", "quorale", 1), &[], "mistyped")?;
    assert_rejected(&good, &["--role", "learner"], "is for the role voter")?;
    assert_rejected(
        &good,
        &["--initial-cluster", "default=127.0.0.1:1"],
        "mutually exclusive",
    )?;
    assert_rejected(&good, &["--join-or-bootstrap", &good], "expected HOST:PORT")?;
    let log = failed_start(&mut joiner, &["--join", server.peer_address()])?;
    assert!(log.contains("quorate token create"), "{log}");
    assert!(failed_start(&mut other, &["--join", &good])?.contains("is for another one"));
    assert_eq!(
        server
            .command("member list")
            .await?
            .as_array()
            .map(Vec::len),
        Some(1)
    );

    let anonymous = server
        .credentials()
        .anonymous()
        .channel(server.address())
        .await?;
    let guess = EnrollRequest {
        token_id: good[13..25].to_owned(),
        role: "voter".to_owned(),
        ..EnrollRequest::default()
    };
    let rejected = CertificatesClient::new(anonymous).enroll(guess).await;
    assert_eq!(
        rejected.map(drop).map_err(|status| status.code()),
        Err(Code::Unauthenticated)
    );
    Ok(())
}

#[tokio::test]
async fn a_member_keeps_the_role_of_its_token() -> Result<()> {
    let server = start(&["--secure"])?;
    let token = run(&server, "token create --role read-only-proxy")?;
    let mut proxy = start(&["--name", "proxy", "--join", &token])?;
    run(&server, "put key value")?;
    proxy.set_flags(&["--name", "proxy"]);
    proxy.restart()?;
    assert_eq!(run(&proxy, "get key")?, "value");
    assert_fails(run(&proxy, "put key other"), "read-only");
    Ok(())
}

/// Relays to a server under the certificate in `file`. Returns its address, and what its clients have sent.
async fn relay(file: &str, server: &Server) -> Result<(String, Arc<Mutex<Vec<u8>>>)> {
    let chain = quorate_tls::read_certificates(file.as_ref())?;
    let mut config = rustls::ServerConfig::builder_with_provider(quorate_tls::provider())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, quorate_tls::read_key(file.as_ref())?)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let (address, sent) = (
        listener.local_addr()?.to_string(),
        Arc::<Mutex<Vec<u8>>>::default(),
    );
    let (credentials, target) = (
        server.credentials().anonymous(),
        server.address().to_owned(),
    );
    let seen = Arc::clone(&sent);
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let Ok(client) = acceptor.accept(socket).await else {
                continue;
            };
            let upstream = credentials.tls_stream(&target, &["h2"]).await.unwrap();
            let (mut requests, mut to_client) = tokio::io::split(client);
            let (mut responses, mut to_server) = tokio::io::split(upstream);
            tokio::spawn(async move { tokio::io::copy(&mut responses, &mut to_client).await });
            let seen = Arc::clone(&seen);
            tokio::spawn(async move {
                let mut buffer = vec![0; 4096];
                while let Ok(count @ 1..) = requests.read(&mut buffer).await {
                    seen.lock().extend(&buffer[..count]);
                    drop(to_server.write_all(&buffer[..count]).await);
                }
            });
        }
    });
    Ok((address, sent))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_secret_goes_only_to_a_member_of_the_pinned_ca() -> Result<()> {
    let (server, other) = (start(&["--secure"])?, start(&["--secure"])?);
    let directory = tempfile::tempdir()?;
    let service = path(directory.path(), "service");
    run(
        &server,
        &format!("cert issue --service shop --out {service}"),
    )?;
    let mut attempts = Vec::new();
    for (certificate, is_member) in [
        (service, false),
        (file(&other, "tls/member.pem"), false),
        (file(&server, "tls/member.pem"), true),
    ] {
        let (address, sent) = relay(&certificate, &server).await?;
        let token = run(&server, &format!("token create --address {address}"))?;
        let mut joiner = Server::prepare_stopped(&["--name", "joiner", "--join", &token])?;
        joiner.spawn()?;
        attempts.push((joiner, token, sent, is_member));
    }
    for (mut joiner, token, sent, is_member) in attempts {
        assert_eq!(
            joiner.until_serving().is_ok(),
            is_member,
            "{}",
            joiner.log()
        );
        let sent = String::from_utf8_lossy(&sent.lock()).into_owned();
        assert!(!sent.is_empty());
        // The ID and the secret are in one message.
        assert_eq!(sent.contains(&token[13..25]), is_member);
    }
    Ok(())
}
