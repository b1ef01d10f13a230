//! The client port and the metrics port.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_tests::cluster::{PATIENCE, eventually};
use quorate_tests::credentials::Credentials;
use quorate_tests::pki::{Authority, Leaf, Pki, Tls, rewrite};
use quorate_tests::server::Server;
use quorate_tls::{ClientOptions, Connector, read_certificates};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{connect, connector, curl, fails_with, until_logged};

#[tokio::test]
#[ignore = "needs curl: make test-tools"]
async fn one_port_serves_grpc_http_and_websockets() -> Result<()> {
    let pki = Pki::new()?;
    let server = Server::start_tls(&pki, Tls::Mutual, &[])?;
    // Larger than TLS's buffers.
    let value = vec![7; 1 << 20];
    let client = server.credentials().client(server.address()).build()?;
    client.put("k", value.clone()).await?;
    ensure!(client.get("k").await?.context("no key")?.value == value);

    let (file, url) = (&pki.root.credentials, format!("{}/version", server.url()));
    for (flag, version) in [("--http1.1", "1.1"), ("--http2", "2")] {
        let text = curl(&[
            flag,
            "--cacert",
            file,
            "--cert",
            file,
            "-w",
            " %{http_version}",
            &url,
        ])
        .await?;
        ensure!(
            text.contains("etcdserver") && text.ends_with(&format!(" {version}")),
            "{text}"
        );
    }

    let mut socket = server
        .credentials()
        .tls_stream(server.address(), &["http/1.1"])
        .await?;
    let upgrade = "GET /v1/services/web/events HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
                   Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
    socket.write_all(upgrade.as_bytes()).await?;
    let mut received = Vec::new();
    while !String::from_utf8_lossy(&received).contains("instances") {
        let read = timeout(PATIENCE, socket.read_buf(&mut received)).await??;
        ensure!(
            read > 0 && received.starts_with(b"HTTP/1.1 101"),
            "{}",
            received.escape_ascii()
        );
    }
    ensure!(
        server
            .command("member list")
            .await?
            .to_string()
            .contains(&server.url())
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs curl: make test-tools"]
async fn the_wrong_protocol_is_named() -> Result<()> {
    let pki = Pki::new()?;
    let server = Server::start_tls(&pki, Tls::Server, &[])?;
    let text = curl(&[
        "-w",
        "%{http_code}",
        &format!("http://{}/version", server.address()),
    ])
    .await?;
    ensure!(
        text.contains("requires TLS") && text.ends_with("400"),
        "{text}"
    );
    let mut kv = KvClient::new(Credentials::default().channel(server.address()).await?);
    fails_with(
        kv.range(RangeRequest::default()).await.map_err(Into::into),
        "requires TLS",
    )?;
    until_logged(&server, "sent plaintext").await?;

    let plain = Server::start()?;
    for address in [plain.address(), plain.peer_address()] {
        fails_with(
            connect(&connector(&pki, None)?, address).await,
            "does not use TLS",
        )?;
    }
    Ok(())
}

#[tokio::test]
async fn both_sides_learn_why_a_certificate_is_rejected() -> Result<()> {
    let (pki, other) = (Pki::new()?, Authority::new("other")?);
    let allowed = pki.ca.issue(&Leaf::client("app").named(&["*.apps.test"]))?;
    let revoked = pki
        .ca
        .issue(&Leaf::client("old").named(&["web.apps.test"]))?;
    let (foreign, crl) = (
        other.issue(&Leaf::client("foreign"))?,
        pki.ca.crl(&[&revoked])?,
    );
    for version in ["TLS1.2", "TLS1.3"] {
        let flags = [
            "--client-crl-file",
            &crl,
            "--client-cert-allowed-hostname",
            "web.apps.test",
            "--tls-max-version",
            version,
        ];
        let server = Server::start_tls(&pki, Tls::Mutual, &flags)?;
        connect(&connector(&pki, Some(&allowed))?, server.address()).await?;
        for (identity, client_learns, server_logs) in [
            (None, "requires a client certificate", "sent no certificate"),
            (
                Some(&foreign),
                "does not trust the issuer",
                "CN=foreign' is not issued by a trusted CA",
            ),
            (
                Some(&revoked),
                "has been revoked",
                "CN=old' has been revoked",
            ),
            (
                Some(&pki.root),
                "names are not allowed",
                "--client-cert-allowed-hostname",
            ),
        ] {
            fails_with(
                connect(&connector(&pki, identity)?, server.address()).await,
                client_learns,
            )?;
            until_logged(&server, server_logs).await?;
        }
        let expired = pki
            .ca
            .issue(&Leaf::client("late").named(&["web.apps.test"]).expired())?;
        let credentials = pki.credentials(Tls::Server).with_identity(&expired);
        drop(credentials.tls_stream(server.address(), &["h2"]).await);
        until_logged(&server, "CN=late' expired 60 minutes ago").await?;

        let misnamed = connector(&pki, Some(&allowed))?.with_server_name("db.test")?;
        fails_with(
            connect(&misnamed, server.address()).await,
            "is for localhost, 127.0.0.1, ",
        )?;
        let distrustful =
            connector(&pki, Some(&allowed))?.with_ca_pem(&std::fs::read(&other.cert)?)?;
        fails_with(
            connect(&distrustful, server.address()).await,
            "is not issued by a trusted CA",
        )?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs curl: make test-tools"]
async fn certificates_and_cas_reload_and_a_bad_file_changes_nothing() -> Result<()> {
    let (pki, next) = (Pki::new()?, Pki::new()?);
    let port = Server::prepare_stopped(&[])?;
    let server = Server::start_tls(
        &pki,
        Tls::Mutual,
        &["--listen-metrics-urls", port.address()],
    )?;
    let metrics = async || curl(&[&format!("http://{}/metrics", port.address())]).await;
    let client = connector(&pki, Some(&pki.root))?;
    let presented = async || {
        anyhow::Ok(
            connect(&client, server.address())
                .await?
                .peer_certificates()
                .to_vec(),
        )
    };
    let first = presented().await?;

    // Half of a renewal: the key is still the old one.
    let renewed = pki.ca.issue(&Leaf::server())?;
    rewrite(&pki.server.cert, &[&renewed.cert])?;
    ensure!(presented().await? == first);
    until_logged(&server, "does not match the first certificate").await?;
    ensure!(
        metrics()
            .await?
            .contains("quorate_tls_reload_failing{certificate=\"client\"} 1")
    );

    rewrite(&pki.server.key, &[&renewed.key])?;
    ensure!(presented().await? == read_certificates(renewed.cert.as_ref())?);
    let text = metrics().await?;
    ensure!(text.contains("quorate_tls_reload_failing{certificate=\"client\"} 0"));
    let (_, expiry) = text
        .split_once("expiry_timestamp_seconds{certificate=\"client\"} ")
        .context("no expiry")?;
    let expiry: i64 = expiry.lines().next().unwrap_or_default().parse()?;
    let hours = (expiry - time::OffsetDateTime::now_utc().unix_timestamp()) / 3600;
    ensure!((23..=24).contains(&hours), "{hours}");

    // The server and the client share the CA file, and both follow it.
    let newcomer = connector(&pki, Some(&next.root))?;
    fails_with(
        connect(&newcomer, server.address()).await,
        "does not trust the issuer",
    )?;
    pki.server.replace_with(&next.server)?;
    rewrite(&pki.ca.cert, &[&next.ca.cert])?;
    connect(&newcomer, server.address()).await?;
    fails_with(presented().await, "does not trust the issuer")?;
    pki.root.replace_with(&next.root)?;
    presented().await.map(drop)
}

#[tokio::test]
async fn a_revocation_holds_on_open_connections_and_on_every_listener() -> Result<()> {
    let pki = Pki::new()?;
    let (port, crl) = (Server::prepare_stopped(&[])?, pki.ca.crl(&[])?);
    let metrics = format!("https://{}", port.address());
    let server = Server::start_tls(
        &pki,
        Tls::Mutual,
        &["--client-crl-file", &crl, "--listen-metrics-urls", &metrics],
    )?;
    let (bystander, client) = (
        pki.ca.issue(&Leaf::client("other"))?,
        connector(&pki, Some(&pki.root))?,
    );
    let http1 = Arc::new(connector(&pki, Some(&bystander))?.for_http1()?);
    let socket = TcpStream::connect(server.address()).await?;
    let mut kept = tokio_rustls::TlsConnector::from(http1)
        .connect("127.0.0.1".try_into()?, socket)
        .await?;
    let mut open = connect(&client, server.address()).await?;
    connect(&client, port.address()).await?;
    // An HTTP/2 connection may stay idle for longer than the test waits.
    open.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0")
        .await?;

    pki.ca.crl(&[&pki.root])?;
    until_logged(
        &server,
        "closing a connection whose certificate has been revoked",
    )
    .await?;
    drop(timeout(PATIENCE / 2, open.read_to_end(&mut Vec::new())).await?);
    kept.write_all(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
        .await?;
    ensure!(kept.read_u8().await? == b'H');

    // A list that does not load leaves the last one in force.
    std::fs::write(&crl, "")?;
    for address in [server.address(), port.address()] {
        fails_with(connect(&client, address).await, "has been revoked")?;
    }
    Ok(())
}

#[tokio::test]
async fn a_certificate_without_its_key_is_rejected_on_both_sides() -> Result<()> {
    let (pki, provider) = (Pki::new()?, quorate_tls::provider());
    let other_key = quorate_tls::read_key(pki.peer.key.as_ref())?;
    let other_key = provider.key_provider.load_private_key(other_key)?;
    let copy_of = |path: &str| -> Result<Arc<SingleCertAndKey>> {
        let copy = CertifiedKey::new(read_certificates(path.as_ref())?, Arc::clone(&other_key));
        Ok(Arc::new(copy.into()))
    };
    for version in rustls::ALL_VERSIONS {
        let server = Server::start_tls(&pki, Tls::Mutual, &[])?;
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(read_certificates(pki.ca.cert.as_ref())?);
        let config = rustls::ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[version])?
            .with_root_certificates(roots)
            .with_client_cert_resolver(copy_of(&pki.root.cert)?);
        let socket = TcpStream::connect(server.address()).await?;
        let client = tokio_rustls::TlsConnector::from(Arc::new(config));
        let _open = client.connect("localhost".try_into()?, socket).await;
        until_logged(&server, "BadSignature").await?;

        let config = rustls::ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[version])?
            .with_no_client_auth()
            .with_cert_resolver(copy_of(&pki.server.cert)?);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let (address, client) = (listener.local_addr()?.to_string(), connector(&pki, None)?);
        let serve = async {
            let (socket, _) = listener.accept().await?;
            tokio_rustls::TlsAcceptor::from(Arc::new(config))
                .accept(socket)
                .await
        };
        let (connected, _) = tokio::join!(connect(&client, &address), serve);
        fails_with(connected, "the server's certificate")?;
    }
    Ok(())
}

#[tokio::test]
async fn a_session_is_never_resumed() -> Result<()> {
    let pki = Pki::new()?;
    for version in ["TLS1.2", "TLS1.3"] {
        let server = Server::start_tls(&pki, Tls::Server, &["--tls-max-version", version])?;
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(read_certificates(pki.ca.cert.as_ref())?);
        let config = rustls::ClientConfig::builder_with_provider(quorate_tls::provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
        for _ in 0..2 {
            let socket = TcpStream::connect(server.address()).await?;
            let mut stream = connector.connect("localhost".try_into()?, socket).await?;
            stream
                .write_all(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
                .await?;
            stream.read_u8().await?;
            ensure!(stream.get_ref().1.handshake_kind() == Some(rustls::HandshakeKind::Full));
        }
    }
    Ok(())
}

#[tokio::test]
async fn versions_and_cipher_suites_take_effect() -> Result<()> {
    let pki = Pki::new()?;
    let suites = "TLS_RSA_WITH_AES_128_CBC_SHA, TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305";
    let server = Server::start_tls(
        &pki,
        Tls::Server,
        &["--tls-max-version", "1.2", "--cipher-suites", suites],
    )?;
    let stream = server
        .credentials()
        .tls_stream(server.address(), &[])
        .await?;
    let suite = stream
        .get_ref()
        .1
        .negotiated_cipher_suite()
        .context("no suite")?
        .suite();
    ensure!(
        suite == rustls::CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
        "{suite:?}"
    );
    until_logged(&server, "ignoring TLS_RSA_WITH_AES_128_CBC_SHA").await?;

    static OLD: &[&rustls::SupportedProtocolVersion] = &[&rustls::version::TLS12];
    let server = Server::start_tls(&pki, Tls::Server, &["--tls-min-version", "TLS1.3"])?;
    let old = connector(&pki, None)?.with_protocol(quorate_tls::provider(), OLD);
    fails_with(connect(&old, server.address()).await, "--tls-min-version")
}

#[tokio::test]
async fn stalled_handshakes_make_way() -> Result<()> {
    let pki = Pki::new()?;
    let server = Server::start_tls(&pki, Tls::Server, &["--max-connections", "4"])?;
    let mut stalled = Vec::new();
    for opening in [&b""[..], b"", b"\x16", b"\x16\x03\x01"] {
        let mut socket = TcpStream::connect(server.address()).await?;
        socket.write_all(opening).await?;
        stalled.push(socket);
    }
    let client = connector(&pki, None)?;
    eventually(async || connect(&client, server.address()).await).await?;
    for mut socket in stalled {
        drop(timeout(PATIENCE, socket.read_to_end(&mut Vec::new())).await?);
    }
    until_logged(&server, "the TLS handshake timed out").await
}

#[tokio::test]
#[ignore = "needs curl: make test-tools"]
async fn the_metrics_port_serves_nothing_else() -> Result<()> {
    let port = Server::prepare_stopped(&[])?;
    let _server = Server::start_with(&["--listen-metrics-urls", port.address()])?;
    for (path, status) in [("metrics", "200"), ("livez", "200"), ("v1/services", "404")] {
        let url = format!("http://{}/{path}", port.address());
        ensure!(
            curl(&["-w", "%{http_code}", &url]).await?.ends_with(status),
            "{path}"
        );
    }
    let mut kv = KvClient::new(Credentials::default().channel(port.address()).await?);
    let status = kv
        .range(RangeRequest::default())
        .await
        .err()
        .context("it was served")?;
    ensure!(status.code() != tonic::Code::InvalidArgument, "{status}");
    Ok(())
}

#[tokio::test]
async fn a_credentials_file_does_not_make_its_holder_a_ca() -> Result<()> {
    let pki = Pki::new()?;
    let (_, trusted) = quorate_tls::read_roots(pki.root.credentials.as_ref())?;
    ensure!(trusted == read_certificates(pki.ca.cert.as_ref())?);
    let contents = std::fs::read_to_string(&pki.root.key)?;
    let error = Connector::new(&ClientOptions {
        ca: Some(contents.into()),
        ..ClientOptions::default()
    });
    ensure!(
        !error
            .err()
            .context("no error")?
            .message()
            .contains("PRIVATE")
    );
    Ok(())
}
