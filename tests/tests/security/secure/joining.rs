//! Join tokens.

use std::fs;

use quorate_proto::v1::EnrollRequest;
use quorate_proto::v1::certificates_client::CertificatesClient;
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
