//! Client certificates: what they allow, what they can never be, and their revocation.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use quorate_proto::v1::certificate_subject::Kind;
use quorate_proto::v1::certificates_client::CertificatesClient;
use quorate_proto::v1::peer_client::PeerClient;
use quorate_proto::v1::{CertificateSubject, IdentifyRequest, IssueCertificateRequest, ServiceKey};
use quorate_tests::cluster::PATIENCE;
use quorate_tests::process::OwnedChild;

use super::*;

/// Serves one TLS connection with the first file, connects with the second, and prints the client's SPIFFE ID.
const MUTUAL_TLS: &str = r#"
import socket, ssl, sys, threading
def context(protocol, file):
    context = ssl.SSLContext(protocol)
    context.load_cert_chain(file)
    context.load_verify_locations(file)
    context.verify_mode = ssl.CERT_REQUIRED
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context
one, other = socket.socketpair()
def serve():
    with context(ssl.PROTOCOL_TLS_SERVER, sys.argv[1]).wrap_socket(one, server_side=True) as tls:
        tls.send(dict(tls.getpeercert()["subjectAltName"])["URI"].encode())
threading.Thread(target=serve, daemon=True).start()
print(context(ssl.PROTOCOL_TLS_CLIENT, sys.argv[2]).wrap_socket(other, server_hostname=sys.argv[3]).recv(999).decode())
"#;

fn mutual_tls(server: &str, client: &str, host: &str) -> Result<String> {
    output(Command::new("python3").args(["-c", MUTUAL_TLS, server, client, host]))
}

fn issue(server: &Server, directory: &Path, name: &str, holder: &str) -> Result<String> {
    let out = path(directory, name);
    run(server, &format!("cert issue {holder} --out {out}"))?;
    Ok(out)
}

#[test]
fn a_service_registers_as_itself_discovers_all_and_talks_to_others() -> Result<()> {
    let (server, directory) = (start(&["--secure"])?, tempfile::tempdir()?);
    let shop = issue(&server, directory.path(), "shop", "--service shop")?;
    let cart = issue(
        &server,
        directory.path(),
        "cart",
        "--service cart --namespace prod",
    )?;
    run_as(&shop, &server, "register shop 127.0.0.1:1 -- true")?;
    run_as(
        &cart,
        &server,
        "register cart 127.0.0.1:1 --namespace prod -- true",
    )?;
    run_as(&cart, &server, "services")?;
    for line in [
        "register cart 127.0.0.1:1 -- true",
        "put key value",
        "token create",
        "cert list",
        "cert ca add",
    ] {
        assert_fails(run_as(&shop, &server, line), "denied");
    }
    let again = run_as(&shop, &server, "cert issue --service shop --out -");
    assert_fails(again, "denied");
    assert_fails(
        run(&server, &format!("cert issue --service cart --out {shop}")),
        "it exists",
    );

    let id = mutual_tls(&shop, &cart, "shop.default.service.quorate.internal")?;
    assert_eq!(id, "spiffe://quorate/ns/prod/service/cart");
    assert_fails(
        mutual_tls(&shop, &cart, "cart.prod.service.quorate.internal"),
        "mismatch",
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs openssl: make test-tools"]
async fn a_client_certificate_is_never_a_members_a_servers_or_roots() -> Result<()> {
    let (server, directory) = (start(&["--secure"])?, tempfile::tempdir()?);
    let root = file(&server, "root.pem");
    assert_fails(run(&server, "cert issue --service root --out -"), "root");
    assert_fails(
        run(&server, "cert issue --for-user nobody --out -"),
        "no user",
    );
    let service = issue(&server, directory.path(), "service", "--service localhost")?;
    assert_fails(mutual_tls(&service, &root, "localhost"), "mismatch");
    let user = issue(&server, directory.path(), "user", "--for-user localhost")?;
    assert_fails(mutual_tls(&user, &root, "localhost"), "purpose");

    let identify = async |credentials: &str| -> Result<()> {
        let channel = Credentials::from_file(credentials)
            .channel(server.peer_address())
            .await?;
        PeerClient::new(channel)
            .identify(IdentifyRequest::default())
            .await?;
        Ok(())
    };
    let member = path(directory.path(), "member");
    quorate_tests::pki::rewrite(
        &member,
        &[
            &file(&server, "tls/member.pem"),
            &file(&server, "tls/ca.pem"),
        ],
    )?;
    identify(&member).await?;
    for credentials in [&service, &user, &root] {
        assert!(identify(credentials).await.is_err(), "{credentials}");
    }

    // A request that asks for all of it gets none of it.
    let names = ["localhost".to_owned()];
    let mut params = rcgen::CertificateParams::new(names)?;
    params
        .distinguished_name
        .push(rcgen::DnType::CommonName, "root");
    params
        .subject_alt_names
        .push(rcgen::SanType::URI("spiffe://quorate/member/1".try_into()?));
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let shop = ServiceKey {
        namespace: "default".to_owned(),
        name: "shop".to_owned(),
    };
    let mut request = IssueCertificateRequest {
        subject: Some(CertificateSubject {
            kind: Some(Kind::Service(shop)),
        }),
        csr: params
            .serialize_request(&rcgen::KeyPair::generate()?)?
            .der()
            .to_vec(),
        ttl_seconds: 60,
    };
    let mut client = CertificatesClient::new(server.credentials().channel(server.address()).await?);
    let der = path(directory.path(), "der");
    fs::write(
        &der,
        client
            .issue_certificate(request.clone())
            .await?
            .into_inner()
            .certificate,
    )?;
    let text = output(
        Command::new("openssl").args(["x509", "-inform", "der", "-noout", "-text", "-in", &der]),
    )?;
    assert!(
        text.contains("CA:FALSE") && text.contains("/service/shop"),
        "{text}"
    );
    assert!(
        ["root", "localhost", "member"]
            .iter()
            .all(|word| !text.contains(word)),
        "{text}"
    );
    request
        .csr
        .last_mut()
        .into_iter()
        .for_each(|byte| *byte ^= 1);
    let forged = client.issue_certificate(request).await;
    assert_fails(
        forged.map_err(Into::into),
        "invalid certificate signing request",
    );
    Ok(())
}

#[tokio::test]
async fn a_revoked_certificate_loses_its_streams_and_never_returns() -> Result<()> {
    let (mut server, directory) = (start(&["--secure"])?, tempfile::tempdir()?);
    let old = issue(&server, directory.path(), "old", "--service shop")?;
    let new = issue(&server, directory.path(), "new", "--service shop")?;
    let admin = issue(&server, directory.path(), "admin", "--for-user root")?;
    let spawn = |credentials: &str, line: &str| -> Result<OwnedChild> {
        let mut command = Command::new(binary()?);
        command.args(line.split(' ')).args([
            "--endpoints",
            server.address(),
            "--credentials",
            credentials,
        ]);
        Ok(OwnedChild::spawn(
            command.stdout(Stdio::piped()).stderr(Stdio::null()),
        )?)
    };
    let instances = async |count: usize| {
        eventually(async || {
            let listed = server.command("instances shop").await?;
            ensure!(listed.as_array().map(Vec::len) == Some(count), "{listed}");
            Ok(())
        })
        .await
    };
    let _old = spawn(&old, "register shop 127.0.0.1:1 --ttl 3s")?;
    let _new = spawn(&new, "register shop 127.0.0.1:2 --ttl 3s")?;
    instances(2).await?;
    let serial = server.command("cert list").await?[0]["serial"].clone();
    run(
        &server,
        &format!(
            "cert revoke {}",
            serial.as_str().unwrap_or_default().to_uppercase()
        ),
    )?;
    instances(1).await?;
    assert_fails(run_as(&old, &server, "services"), "unauthenticated");
    run_as(&new, &server, "services")?;
    // The running process takes up a replaced file.
    quorate_tests::pki::rewrite(&old, &[&new])?;
    instances(2).await?;

    run(&server, "put key value")?;
    let mut watch = spawn(&admin, "watch key --revision 1")?;
    let mut events = BufReader::new(watch.child().stdout.take().unwrap());
    assert!(events.read_line(&mut String::new())? > 0);
    run(&server, &format!("cert revoke --file {admin}"))?;
    assert!(!watch.wait(PATIENCE)?.success());

    run(&server, "user delete shop")?;
    assert_fails(run_as(&new, &server, "services"), "revoked");
    run(&server, "user add bob --no-password")?;
    assert_fails(
        run(&server, "cert issue --service bob --out -"),
        "--for-user",
    );
    assert_fails(
        run(
            &server,
            "cert issue --service shop --out=~/missing/shop.pem",
        ),
        "for your home",
    );
    let newest = issue(&server, directory.path(), "newest", "--service shop")?;
    server.restart()?;
    run_as(&newest, &server, "services")?;
    for credentials in [&new, &admin] {
        assert_fails(run_as(credentials, &server, "services"), "unauthenticated");
    }
    run(&server, "cert revoke --service shop")?;
    assert_fails(run_as(&newest, &server, "services"), "unauthenticated");
    Ok(())
}

#[tokio::test]
async fn an_open_connection_ends_when_its_certificate_expires() -> Result<()> {
    let (server, directory) = (start(&["--secure"])?, tempfile::tempdir()?);
    run(&server, "put key value")?;
    let admin = issue(
        &server,
        directory.path(),
        "admin",
        "--for-user root --ttl 8s",
    )?;
    let mut command = Command::new(binary()?);
    command.args([
        "watch",
        "key",
        "--revision",
        "1",
        "--endpoints",
        server.address(),
        "--credentials",
        &admin,
    ]);
    let mut watch = OwnedChild::spawn(command.stdout(Stdio::piped()).stderr(Stdio::null()))?;
    let mut events = BufReader::new(watch.child().stdout.take().unwrap());
    assert!(events.read_line(&mut String::new())? > 0);
    // The watch reconnects, and that handshake fails. tls/expiry.rs covers how the watch ends.
    eventually(async || {
        ensure!(server.log().contains("expired"), "{}", server.log());
        Ok(())
    })
    .await
}

#[tokio::test]
async fn a_lost_root_credential_is_replaced_and_revoked() -> Result<()> {
    let (server, directory) = (start(&["--secure"])?, tempfile::tempdir()?);
    let (data, lost) = (file(&server, ""), path(directory.path(), "lost"));
    quorate(&format!("cert root --data-dir {data} --out {lost}"))?;
    run_as(&lost, &server, "put key value")?;
    fs::write(file(&server, "root.pem"), "damaged")?;
    quorate(&format!("cert root --data-dir {data}"))?;
    run(&server, "cert revoke --for-user root")?;
    assert_fails(run_as(&lost, &server, "get key"), "unauthenticated");
    assert_eq!(eventually(async || run(&server, "get key")).await?, "value");
    Ok(())
}
