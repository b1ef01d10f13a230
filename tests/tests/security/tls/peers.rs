//! TLS between members, and who counts as one.

use anyhow::{Result, ensure};
use quorate_proto::v1::IdentifyRequest;
use quorate_proto::v1::peer_client::PeerClient;
use quorate_tests::cluster::{Cluster, eventually};
use quorate_tests::credentials::Credentials;
use quorate_tests::pki::{Identity, Leaf, Pki, Tls};
use quorate_tests::server::Server;
use tokio::net::{TcpSocket, TcpStream};

use super::{connect, connector, fails_with, peer_flags, until_logged};

/// Calls the peer port with a certificate.
async fn identify(server: &Server, pki: &Pki, identity: &Identity) -> Result<()> {
    // This one explains a failed handshake.
    connect(&connector(pki, Some(identity))?, server.peer_address()).await?;
    let credentials = Credentials::trusting(&pki.ca.cert).with_identity(identity);
    let mut peer = PeerClient::new(credentials.channel(server.peer_address()).await?);
    peer.identify(IdentifyRequest::default()).await?;
    Ok(())
}

async fn replicates(cluster: &Cluster) -> Result<()> {
    cluster.until_all_vote().await?;
    cluster.members()[0].command("put k replicated").await?;
    for member in cluster.members() {
        ensure!(
            member
                .command("get k")
                .await?
                .to_string()
                .contains("replicated")
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_clients_certificate_is_not_a_members() -> Result<()> {
    let pki = Pki::new()?;
    let without_host = pki.ca.issue(&Leaf::peer().named(&[]))?;
    let without_server_auth = pki.ca.issue(&Leaf::client("app").named(&["127.0.0.1"]))?;
    let mut server = Server::start_tls(&pki, Tls::Mutual, &pki.peer_flags())?;
    identify(&server, &pki, &pki.peer).await?;
    for client in [&pki.root, &without_host, &without_server_auth] {
        fails_with(
            identify(&server, &pki, client).await,
            "not allowed on this port",
        )?;
    }
    fails_with(
        connect(&connector(&pki, None)?, server.peer_address()).await,
        "requires a client certificate",
    )?;
    let mut plain = PeerClient::new(
        Credentials::default()
            .channel(server.peer_address())
            .await?,
    );
    fails_with(
        plain
            .identify(IdentifyRequest::default())
            .await
            .map_err(Into::into),
        "requires TLS",
    )?;

    // Only a list tells a member from another server of the same CA, and the start says so.
    let service = pki.ca.issue(&Leaf {
        common_name: Some("shop".to_owned()),
        ..Leaf::peer()
    })?;
    identify(&server, &pki, &service).await?;
    until_logged(&server, "set --peer-cert-allowed-cn").await?;
    server.add_flags(&["--peer-cert-allowed-cn", "other,peer"]);
    server.clear_log()?;
    server.restart()?;
    ensure!(!server.log().contains("one CA signs"));
    identify(&server, &pki, &pki.peer).await?;
    fails_with(
        identify(&server, &pki, &service).await,
        "not allowed on this port",
    )
}

#[tokio::test]
async fn a_member_must_connect_from_a_host_of_its_certificate() -> Result<()> {
    let pki = Pki::new()?;
    let by_name = pki.ca.issue(&Leaf::peer().named(&["localhost"]))?;
    let elsewhere = pki.ca.issue(&Leaf::peer().named(&["127.0.0.9"]))?;
    let mut server = Server::start_with(&pki.peer_flags())?;
    identify(&server, &pki, &by_name).await?;
    fails_with(
        identify(&server, &pki, &elsewhere).await,
        "connects from 127.0.0.1, but its certificate is for 127.0.0.9",
    )?;
    server.add_flags(&["--peer-skip-client-san-verification"]);
    server.restart()?;
    identify(&server, &pki, &elsewhere).await
}

#[tokio::test]
async fn members_dial_with_a_separate_certificate_and_others_join() -> Result<()> {
    let pki = Pki::new()?;
    let dialling = pki.ca.issue(&Leaf::client("member"))?;
    let mut flags = peer_flags(&pki, &pki.server);
    flags.extend([
        "--peer-client-cert-file",
        &dialling.cert,
        "--peer-client-key-file",
        &dialling.key,
    ]);
    let mut cluster = Cluster::start_with(2, &flags)?;
    cluster.join(&flags)?;
    replicates(&cluster).await
}

#[tokio::test]
async fn members_with_self_signed_certificates_form_a_cluster() -> Result<()> {
    let cluster = Cluster::start_with(2, &["--peer-auto-tls"])?;
    replicates(&cluster).await?;
    let members = cluster.members()[0]
        .command("member list")
        .await?
        .to_string();
    ensure!(members.contains(&format!("https://{}", cluster.members()[1].peer_address())));
    Ok(())
}

#[tokio::test]
async fn empty_servers_bootstrap_over_tls() -> Result<()> {
    let pki = Pki::new()?;
    let mut cluster = Cluster::prepare_finding(3, |addresses| {
        let list: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        let flags = pki.peer_flags().into_iter().map(str::to_owned);
        flags
            .chain(["--join-or-bootstrap".to_owned(), list.join(",")])
            .collect()
    })?;
    // A waiting server checks certificates too.
    cluster.member(1).spawn()?;
    let waiting = &cluster.members()[1];
    eventually(async || fails_with(identify(waiting, &pki, &pki.peer).await, "waiting to join"))
        .await?;
    fails_with(
        identify(waiting, &pki, &pki.root).await,
        "not allowed on this port",
    )?;
    cluster.start_all()?;
    replicates(&cluster).await
}

#[tokio::test]
async fn a_revoked_member_is_cut_off_until_it_has_a_new_certificate() -> Result<()> {
    let pki = Pki::new()?;
    let (own, crl) = (pki.ca.issue(&Leaf::peer())?, pki.ca.crl(&[])?);
    let flags = [&pki.peer_flags()[..], &["--peer-crl-file", &crl]].concat();
    let mut cluster = Cluster::start_with(2, &flags)?;
    // It has no list, so only the others can end its connections.
    let third = cluster.join(&peer_flags(&pki, &own))?;
    replicates(&cluster).await?;

    pki.ca.crl(&[&own])?;
    let (first, third) = (&cluster.members()[0], &cluster.members()[third]);
    until_logged(third, "it has been revoked").await?;
    for member in &cluster.members()[..2] {
        until_logged(member, "the server's certificate has been revoked").await?;
    }
    eventually(async || first.command("put k secret").await).await?;
    let mut kv = quorate_proto::etcdserverpb::kv_client::KvClient::new(
        quorate_tests::cluster::connect(third).await?,
    );
    let request = quorate_proto::etcdserverpb::RangeRequest {
        key: "k".into(),
        serializable: true,
        ..Default::default()
    };
    ensure!(kv.range(request).await?.get_ref().kvs[0].value == "replicated");

    own.replace_with(&pki.ca.issue(&Leaf::peer())?)?;
    ensure!(
        eventually(async || third.command("get k").await)
            .await?
            .to_string()
            .contains("secret")
    );
    Ok(())
}

#[tokio::test]
async fn idle_connections_do_not_keep_a_member_out() -> Result<()> {
    let pki = Pki::new()?;
    let server = Server::start_with(&pki.peer_flags())?;
    // From another address, and older than all of them.
    let member = TcpSocket::new_v4()?;
    member.bind("127.0.0.2:0".parse()?)?;
    let member = member.connect(server.peer_address().parse()?).await?;
    let mut idle = Vec::new();
    for _ in 0..150 {
        idle.push(TcpStream::connect(server.peer_address()).await?);
    }
    identify(&server, &pki, &pki.peer).await?;
    connector(&pki, Some(&pki.peer))?
        .connect("127.0.0.1", member)
        .await?;
    until_logged(
        &server,
        "too many connections are waiting for their handshake",
    )
    .await
}

#[tokio::test]
async fn a_wrong_source_address_costs_no_quorum_while_plaintext_is_allowed() -> Result<()> {
    let pki = Pki::new()?;
    let behind_nat = pki.ca.issue(&Leaf::peer().named(&["127.0.0.9"]))?;
    let server =
        Server::start_with(&[&pki.peer_flags()[..], &["--allow-plaintext", "peer"]].concat())?;
    identify(&server, &pki, &behind_nat).await?;
    until_logged(&server, "plaintext is still allowed").await?;
    until_logged(&server, "but its certificate is for 127.0.0.9").await
}
