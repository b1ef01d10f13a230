//! The first start, restarts, given CAs and restored snapshots.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use quorate_tests::cluster::Cluster;

use super::*;

fn assert_closed(server: &Server) {
    let (address, ca) = (server.address(), file(server, "tls/ca.pem"));
    let plaintext = quorate(&format!(
        "get key --request-timeout 1 --endpoints {address}"
    ));
    assert_fails(plaintext, "TLS");
    let anonymous = quorate(&format!("get key --tls-ca {ca} --endpoints {address}"));
    assert_fails(anonymous, "unauthenticated");
}

#[test]
fn a_new_server_is_closed_and_stays_so_without_the_flag() -> Result<()> {
    // As a volume is mounted.
    let mut server = Server::prepare_stopped(&["--secure"])?;
    fs::create_dir(server.data_directory())?;
    fs::set_permissions(server.data_directory(), fs::Permissions::from_mode(0o755))?;
    server.restart()?;
    assert_closed(&server);
    for name in [
        "root.pem",
        "tls/member.pem",
        "tls/AUTHORITY",
        "wal",
        "store",
    ] {
        let mode = fs::metadata(file(&server, name))?.permissions().mode();
        assert_eq!(mode & 0o077, 0, "{name}");
    }
    run(&server, "put key value")?;
    assert_fails(run(&server, "auth disable"), "--secure");
    let member = file(&server, "tls/member.pem");
    let (address, ca) = (server.address(), file(&server, "tls/ca.pem"));
    let line = format!(
        "get key --endpoints {address} --tls-ca {ca} --tls-cert {member} --tls-key {member}"
    );
    assert_fails(quorate(&line), "unauthenticated");

    let saved = fs::read(file(&server, "root.pem"))?;
    server.set_flags(&[]);
    server.restart()?;
    assert_closed(&server);
    assert_eq!(fs::read(file(&server, "root.pem"))?, saved);

    server.terminate()?;
    fs::remove_dir_all(file(&server, "tls"))?;
    server.restart()?;
    assert_closed(&server);
    assert_eq!(fs::read(file(&server, "root.pem"))?, saved);
    assert_eq!(run(&server, "get key")?, "value");
    Ok(())
}

#[test]
fn a_first_start_that_is_killed_is_completed_by_the_next() -> Result<()> {
    for (number, step) in ["SECURE", "tls/AUTHORITY", "root.pem", "IDENTITY", "wal"]
        .iter()
        .enumerate()
    {
        let mut server = Server::prepare_stopped(&["--secure"])?;
        server.spawn()?;
        while !Path::new(&file(&server, step)).exists() {
            ensure!(server.has_ended()?.is_none(), "{}", server.log());
            std::thread::sleep(Duration::from_micros(200));
        }
        server.kill();
        server.set_flags(&[]);
        server.restart()?;
        run(&server, "put key value")?;
        if number % 2 == 0 {
            assert_closed(&server);
        }
    }
    Ok(())
}

#[test]
fn contradicting_flags_fail_and_leave_nothing() -> Result<()> {
    let mut server = Server::prepare_stopped(&[])?;
    for (flags, words) in [
        ("--secure --join 127.0.0.1:1", "quorate token create"),
        ("--secure --join-or-bootstrap 127.0.0.1:1", "--ca-cert-file"),
        ("--secure --cert-file a --key-file b", "cert-file"),
        ("--secure --allow-plaintext client", "allow-plaintext"),
        ("--secure --advertise-client http://a:1", "http://a:1"),
        ("--secure --cert-lifetime 1s", "3s"),
        ("--secure --tls-san a:1", "without a port"),
        ("--tls-san a", "--secure"),
        ("--ca-cert-file a", "together"),
        ("--ca-cert-file /missing --ca-key-file b", "/missing"),
    ] {
        let log = failed_start(&mut server, &flags.split(' ').collect::<Vec<_>>())?;
        assert!(log.contains(words), "{flags}: {log}");
        assert!(!server.data_directory().exists(), "{flags}");
    }
    Ok(())
}

#[tokio::test]
async fn plaintext_data_becomes_secure_only_through_a_snapshot() -> Result<()> {
    let mut old = Server::start()?;
    old.command("put key value").await?;
    let directory = tempfile::tempdir()?;
    let snapshot = path(directory.path(), "snapshot");
    old.command(&format!("snapshot save {snapshot}")).await?;
    assert_fails(old.command("token create").await, "--secure");
    assert!(failed_start(&mut old, &["--secure"])?.contains("restore it into a new directory"));
    old.set_flags(&[]);
    old.restart()?;
    old.command("get key").await?;

    let mut new = Server::prepare_stopped(&["--secure"])?;
    quorate(&format!(
        "snapshot restore {snapshot} --data-dir {}",
        file(&new, "")
    ))?;
    new.restart()?;
    assert_closed(&new);
    assert_eq!(run(&new, "get key")?, "value");
    Ok(())
}

#[tokio::test]
async fn a_restored_cluster_is_secure_with_the_same_credentials() -> Result<()> {
    let old = start(&["--secure"])?;
    let directory = tempfile::tempdir()?;
    let [snapshot, kept, revoked] =
        ["snapshot", "kept", "revoked"].map(|name| path(directory.path(), name));
    run(&old, "put key value")?;
    run(&old, "token create")?;
    run(&old, &format!("cert issue --service shop --out {kept}"))?;
    run(&old, &format!("cert issue --service shop --out {revoked}"))?;
    run(&old, &format!("cert revoke --file {revoked}"))?;
    run(&old, &format!("snapshot save {snapshot}"))?;

    let mut cluster = Cluster::prepare_stopped(3, &[])?;
    let initial = cluster.initial();
    for (member, pair) in cluster.members().iter().zip(initial.split(',')) {
        let (name, data) = (pair.split('=').next().unwrap_or_default(), file(member, ""));
        quorate(&format!(
            "snapshot restore {snapshot} --data-dir {data} --name {name} --initial-cluster {initial}"
        ))?;
    }
    cluster.start_all()?;
    let new = &cluster.members()[1];
    assert_closed(new);
    assert_eq!(run_as(&file(&old, "root.pem"), new, "get key")?, "value");
    run_as(&kept, new, "services")?;
    assert_fails(run_as(&revoked, new, "services"), "unauthenticated");
    assert_eq!(run(new, "token list --output json")?, "[]");
    Ok(())
}

#[tokio::test]
#[ignore = "needs openssl: make test-tools"]
async fn members_with_a_given_ca_need_no_token_and_follow_its_files() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let [ca, key, next_ca, next_key, root] =
        ["ca", "key", "next-ca", "next-key", "root"].map(|name| path(directory.path(), name));
    // RSA in PKCS#1, as Helm writes it.
    let openssl = |line: String| output(Command::new("openssl").args(line.split(' ')));
    openssl(format!("genrsa -traditional -out {key} 2048"))?;
    openssl(format!(
        "req -x509 -key {key} -subj /O=Example/CN=ca -out {ca}"
    ))?;
    quorate(&format!(
        "cert root --ca-cert-file {ca} --ca-key-file {key} --out {root}"
    ))?;
    let flags = [
        "--ca-cert-file",
        &ca,
        "--ca-key-file",
        &key,
        "--cert-lifetime",
        "20s",
    ];
    let mut cluster = Cluster::prepare_stopped(3, &flags)?;
    // A majority is enough to enable authentication.
    cluster.member(0).spawn()?;
    cluster.member(1).restart()?;
    run_as(&root, cluster.member(1), "put key value")?;
    cluster.member(2).restart()?;
    assert_closed(cluster.member(2));
    assert_fails(run(cluster.member(2), "cert ca add"), "--ca-cert-file");
    let joined = join(&cluster.members()[2], "joined", &[])?;

    quorate(&format!(
        "cert create-ca --cert-file {next_ca} --key-file {next_key}"
    ))?;
    let unrelated = ["--ca-cert-file", &next_ca, "--ca-key-file", &next_key];
    let mut alone = start(&["--secure"])?;
    assert!(failed_start(&mut alone, &unrelated)?.contains("none of the CAs"));

    quorate_tests::pki::rewrite(&ca, &[&ca, &next_ca])?;
    let members: Vec<_> = cluster.members().iter().chain([&joined]).collect();
    for member in &members {
        eventually(async || {
            let trusted = fs::read_to_string(file(member, "tls/ca.pem"))?;
            ensure!(trusted.contains(&fs::read_to_string(&next_ca)?));
            Ok(())
        })
        .await?;
    }
    quorate_tests::pki::rewrite(&key, &[&next_key])?;
    quorate(&format!(
        "cert root --ca-cert-file {next_ca} --ca-key-file {next_key} --out {root}"
    ))?;
    for member in members {
        eventually(async || run_as(&root, member, "get key")).await?;
    }
    Ok(())
}
