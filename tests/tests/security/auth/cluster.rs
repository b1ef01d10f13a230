//! Users and roles in a cluster: versions, restarts, the loss of a quorum, and new members.

use anyhow::{Context, Result, ensure};
use quorate_proto::etcdserverpb::{AuthRoleAddRequest, AuthenticateRequest};
use quorate_tests::cluster::{Cluster, connect, eventually};
use quorate_tests::pki::{Pki, Tls};

use super::*;

fn local(key: &str) -> RangeRequest {
    RangeRequest {
        serializable: true,
        ..range(key, "")
    }
}

async fn log_in_locally(server: &Server, password: &str) -> Result<Result<String, Status>> {
    let (name, password) = ("alice".into(), password.into());
    let mut request = tonic::Request::new(AuthenticateRequest { name, password });
    request
        .metadata_mut()
        .insert("quorate-login", "local".parse()?);
    let response = AuthClient::new(connect(server).await?)
        .authenticate(request)
        .await;
    Ok(response.map(|response| response.into_inner().token))
}

#[tokio::test]
async fn a_member_that_restarts_alone_logs_users_in_and_remembers_a_revocation() -> Result<()> {
    let mut cluster = Cluster::start_with(2, &CHEAP)?;
    cluster.enable_auth().await?;
    let first = &cluster.members()[0];
    add_alice(first).await?;
    let token = log_in(first, "secret").await?;
    // Enough that replaying the log takes a while.
    let large = PutRequest {
        value: vec![1; 1 << 20],
        ..put("b")
    };
    for _ in 0..6 {
        KvClient::new(authorized(first)?).put(large.clone()).await?;
    }
    revoke_alices_keys(first).await?;
    cluster.member(0).kill();
    cluster.member(1).kill();
    cluster.member(0).restart()?;
    let first = &cluster.members()[0];
    for token in [token, log_in_locally(first, "secret").await??] {
        let mut alice = KvClient::new(with_token(first, &token).await?);
        assert_eq!(rejection(alice.range(local("a/1")).await), DENIED);
    }
    let failed = log_in_locally(first, "wrong").await?.unwrap_err();
    ensure!(failed.metadata().contains_key("quorate-stale"));
    Ok(())
}

#[tokio::test]
async fn a_member_that_missed_the_enabling_serves_no_stranger() -> Result<()> {
    let mut cluster = Cluster::start_with(3, &CHEAP)?;
    // A role gives the member reason to expect users.
    let role = AuthRoleAddRequest { name: "r".into() };
    AuthClient::new(connect(&cluster.members()[0]).await?)
        .role_add(role)
        .await?;
    KvClient::new(connect(&cluster.members()[2]).await?)
        .range(range("a", ""))
        .await?;
    cluster.member(2).kill();
    cluster.leader().await?;
    cluster.member(0).enable_auth().await?;
    cluster.member(0).kill();
    cluster.member(1).kill();
    cluster.member(2).restart()?;
    let mut stranger = KvClient::new(connect(&cluster.members()[2]).await?);
    ensure!(rejection(stranger.range(local("a")).await).contains("has not received"));
    let url = format!("{}/readyz/registry", cluster.members()[2].url());
    let client = reqwest::Client::builder().no_proxy().build()?;
    let health = client.get(url).send().await?;
    ensure!(health.text().await?.contains("needs a quorum"));
    cluster.member(0).restart()?;
    eventually(async || {
        ensure!(rejection(stranger.range(local("a")).await) == ANONYMOUS);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn a_tls_member_that_lost_its_directory_serves_no_stranger() -> Result<()> {
    let pki = Pki::new()?;
    stays_closed_when_wiped(Cluster::start_tls(3, &pki, Tls::Server, &CHEAP)?).await
}

#[tokio::test]
async fn a_plaintext_member_that_expects_auth_serves_nobody_from_an_empty_directory() -> Result<()>
{
    let flags = [&CHEAP[..], &["--expect-auth"]].concat();
    stays_closed_when_wiped(Cluster::start_with(3, &flags)?).await
}

async fn stays_closed_when_wiped(mut cluster: Cluster) -> Result<()> {
    cluster.enable_auth().await?;
    for number in 0..3 {
        cluster.member(number).kill();
    }
    std::fs::remove_dir_all(cluster.members()[2].data_directory())?;
    cluster.member(2).restart()?;
    let mut stranger = KvClient::new(connect(&cluster.members()[2]).await?);
    ensure!(rejection(stranger.range(local("a")).await).contains("has not received"));
    Ok(())
}

#[tokio::test]
async fn only_root_adds_a_member_and_that_serves_nobody_before_it_has_the_users() -> Result<()> {
    let mut cluster = Cluster::start_with(1, &CHEAP)?;
    cluster.enable_auth().await?;
    let error = cluster.join(&[]).err().context("a stranger has joined")?;
    ensure!(
        format!("{error:#}").contains("quorate member add"),
        "{error:#}"
    );

    let added = cluster.prepare_existing()?;
    let url = format!("http://{}", cluster.members()[added].peer_address());
    cluster.members()[0]
        .command(&format!("member add {url}"))
        .await?;
    let peer = cluster.members()[0].peer_address().to_owned();
    cluster.member(added).set_flags(&["--join", &peer]);
    cluster.member(added).spawn()?;
    eventually(async || {
        let mut stranger = KvClient::new(connect(&cluster.members()[added]).await?);
        // Unavailable at first, and never served.
        ensure!(rejection(stranger.range(local("a")).await) == ANONYMOUS);
        Ok(())
    })
    .await
}
