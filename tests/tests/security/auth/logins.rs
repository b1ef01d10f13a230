//! Passwords, simple tokens and JWTs.

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use quorate_proto::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest,
    AuthenticateRequest,
};
use quorate_tests::cluster::{PATIENCE, connect, eventually};

use super::*;

const FAILED: &str = "etcdserver: authentication failed, invalid user ID or password";

fn login(name: &str, password: &str) -> AuthenticateRequest {
    let (name, password) = (name.into(), password.into());
    AuthenticateRequest { name, password }
}

async fn put_with(
    server: &Server,
    header: &'static str,
    value: &str,
) -> Result<Result<(), Status>> {
    let mut request = tonic::Request::new(put("a/1"));
    request.metadata_mut().insert(header, value.parse()?);
    Ok(KvClient::new(connect(server).await?)
        .put(request)
        .await
        .map(drop))
}

#[tokio::test]
async fn a_token_survives_a_restart_but_no_new_password_and_reaches_no_log() -> Result<()> {
    let mut server = start(&["--log-level", "debug"]).await?;
    let token = log_in(&server, "secret").await?;
    server.kill();
    server.restart()?;
    put_with(&server, "token", &token).await??;
    put_with(&server, "authorization", &token).await??;
    put_with(&server, "authorization", &format!("Bearer {token}")).await??;
    put_with(
        &server,
        "sec-websocket-protocol",
        &format!("Bearer, {token}"),
    )
    .await??;
    // "cm9vdA" is root.
    let as_root = token.replacen("YWxpY2U", "cm9vdA", 1);
    let later = token.replacen('.', ".9", 1);
    for bad in [
        &as_root,
        &later,
        &token[..token.len() - 1],
        "x",
        "..",
        "Bearer",
        "a.b.c",
    ] {
        assert_eq!(
            rejection(put_with(&server, "token", bad).await?),
            INVALID_TOKEN,
            "{bad}"
        );
    }

    let mut auth = AuthClient::new(authorized(&server)?);
    auth.auth_disable(AuthDisableRequest {}).await?;
    put_with(&server, "token", "ignored").await??;
    auth.auth_enable(AuthEnableRequest {}).await?;
    assert_eq!(
        rejection(put_with(&server, "token", &token).await?),
        INVALID_TOKEN
    );
    let token = log_in(&server, "secret").await?;
    put_with(&server, "token", &token).await??;
    change_alices_password(&server).await?;
    assert_eq!(
        rejection(put_with(&server, "token", &token).await?),
        INVALID_TOKEN
    );
    let mut stranger = AuthClient::new(connect(&server).await?);
    for request in [
        login("alice", "secret"),
        login("nobody", "secret"),
        login("", ""),
    ] {
        assert_eq!(rejection(stranger.authenticate(request).await), FAILED);
    }
    log_in(&server, "new").await?;
    ensure!(!server.log().contains("secret") && !server.log().contains(&token));
    Ok(())
}

#[tokio::test]
async fn a_hash_from_etcd_is_imported_and_bad_passwords_are_rejected() -> Result<()> {
    let server = start(&[]).await?;
    let mut auth = AuthClient::new(authorized(&server)?);
    let user = |password: &str, hashed_password: &str| AuthUserAddRequest {
        name: "bob".into(),
        password: password.into(),
        hashed_password: hashed_password.into(),
        options: None,
    };
    ensure!(rejection(auth.user_add(user(&"x".repeat(73), "")).await).contains("72 bytes"));
    ensure!(rejection(auth.user_add(user("", "c2VjcmV0")).await).contains("bcrypt"));
    // etcd's hash of "imported".
    auth.user_add(user(
        "",
        "JDJhJDA0JEpoeUF0cGJjakRqZ0F2NHNYUUhPcXVwNzRBM1djQjl1VUhMVGxzbTduejkuTTNOLm41cm5P",
    ))
    .await?;
    auth.authenticate(login("bob", "imported")).await?;
    Ok(())
}

#[tokio::test]
async fn a_thousand_clients_log_in_during_a_flood_of_guesses_at_their_password() -> Result<()> {
    let server = start(&[]).await?;
    // Taken in order, they would need much longer than the test waits.
    let guesser = AuthClient::new(connect(&server).await?);
    let mut guesses = tokio::task::JoinSet::new();
    for number in 0..1_500 {
        let mut guesser = guesser.clone();
        guesses.spawn(async move {
            rejection(
                guesser
                    .authenticate(login("alice", &number.to_string()))
                    .await,
            )
        });
    }
    while guesses.join_next().await.transpose()?.as_deref() != Some("etcdserver: too many requests")
    {
    }
    let logins = try_join_all((0..20).map(|_| async {
        let mut client = AuthClient::new(connect(&server).await?);
        for _ in 0..2 {
            let logins = (0..25).map(|_| {
                let mut client = client.clone();
                async move { client.authenticate(login("alice", "secret")).await }
            });
            try_join_all(logins).await?;
        }
        assert_eq!(
            rejection(client.authenticate(login("alice", "wrong")).await),
            FAILED
        );
        anyhow::Ok(())
    }));
    tokio::time::timeout(PATIENCE, logins).await??;
    Ok(())
}

#[tokio::test]
async fn attempts_that_were_abandoned_delay_no_login() -> Result<()> {
    let server = start(&[]).await?;
    let guesser = AuthClient::new(connect(&server).await?);
    let mut guesses = tokio::task::JoinSet::new();
    // At 20 a second, they would need longer than the test waits.
    for number in 0..2_000 {
        let mut guesser = guesser.clone();
        guesses.spawn(async move { guesser.authenticate(login(&number.to_string(), "")).await });
    }
    for _ in 0..40 {
        guesses.join_next().await;
    }
    guesses.shutdown().await;
    drop(guesser);
    tokio::time::timeout(PATIENCE, log_in(&server, "secret")).await??;
    Ok(())
}

/// Writes a new key pair, and returns the value of `--auth-token` for each of its files.
fn jwt_keys(directory: &std::path::Path, method: &str) -> Result<[String; 2]> {
    let pair = rcgen::KeyPair::generate_for(match method {
        "ES256" => &rcgen::PKCS_ECDSA_P256_SHA256,
        "ES384" => &rcgen::PKCS_ECDSA_P384_SHA384,
        _ => &rcgen::PKCS_ED25519,
    })?;
    let write = |option: &str, pem: String| {
        let path = directory.join(format!("{method}-{option}"));
        std::fs::write(&path, pem)
            .map(|()| format!("jwt,sign-method={method},{option}={}", path.display()))
    };
    Ok([
        write("priv-key", pair.serialize_pem())?,
        write("pub-key", pair.public_key_pem())?,
    ])
}

#[tokio::test]
async fn a_jwt_ends_with_the_auth_revision_and_can_come_from_elsewhere() -> Result<()> {
    let directory = tempfile::tempdir()?;
    for method in ["ES256", "ES384", "EdDSA", "HS256"] {
        let [private, public] = jwt_keys(directory.path(), method)?;
        let mut server = start(&["--auth-token", &private]).await?;
        let old = log_in(&server, "secret").await?;
        put_with(&server, "token", &old).await??;
        AuthClient::new(authorized(&server)?)
            .role_add(AuthRoleAddRequest { name: "r".into() })
            .await?;
        let stale = rejection(put_with(&server, "token", &old).await?);
        assert_eq!(stale, "etcdserver: revision of auth store is old");
        let token = log_in(&server, "secret").await?;
        let parts: Vec<_> = token.split('.').collect();
        // The header says {"alg":"none"}.
        let unsigned = format!("eyJhbGciOiJub25lIn0.{}.", parts[1]);
        let other_signature = format!(
            "{}.{}.{}",
            parts[0],
            parts[1],
            old.rsplit('.').next().unwrap()
        );
        for bad in [unsigned, other_signature] {
            assert_eq!(
                rejection(put_with(&server, "token", &bad).await?),
                INVALID_TOKEN
            );
        }
        if method != "HS256" {
            server.kill();
            server.set_flags(&["--auth-token", &public]);
            server.restart()?;
            put_with(&server, "token", &token).await??;
            ensure!(
                format!("{:#}", log_in(&server, "secret").await.unwrap_err())
                    .contains("verify-only")
            );
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_jwt_expires_although_it_is_in_use() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let [private, _] = jwt_keys(directory.path(), "EdDSA")?;
    let server = start(&["--auth-token", &format!("{private},ttl=2s")]).await?;
    let token = log_in(&server, "secret").await?;
    eventually(async || {
        let error = put_with(&server, "token", &token).await?.err();
        ensure!(error.is_some_and(|error| error.message() == INVALID_TOKEN));
        Ok(())
    })
    .await
}

#[test]
fn keys_that_cannot_work_stop_the_start() -> Result<()> {
    let (one, other) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let ([private, _], [_, public]) = (
        jwt_keys(one.path(), "ES256")?,
        jwt_keys(other.path(), "ES256")?,
    );
    let mismatched = format!("{private},{}", public.rsplit(',').next().unwrap());
    for (value, cause) in [
        (&*mismatched, "does not belong"),
        (&private.replacen("ES256", "RS256", 1), "an RSA key"),
        (&public.replacen("ES256", "ES384", 1), "a P-384 key"),
        ("jwt,sign-method=none", "sign-method must be one of"),
        ("jwt,sign-method=HS256", "priv-key"),
    ] {
        let mut server = Server::prepare_stopped(&["--auth-token", value])?;
        server.spawn()?;
        assert_eq!(server.until_ended()?.code(), Some(2));
        ensure!(server.log().contains(cause), "{}", server.log());
    }
    Ok(())
}
