//! This program in etcd's place: started by that name, with its flags, watched for what it logs.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use quorate_proto::etcdserverpb::{PutRequest, RangeRequest, kv_client::KvClient};
use quorate_tests::cluster::reserve;
use quorate_tests::process::OwnedChild;
use quorate_tests::server::environment;
use rustix::process::Signal;

const PATIENCE: Duration = Duration::from_secs(60);

/// A directory with `etcd` in it.
fn installed() -> (tempfile::TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let etcd = directory.path().join("etcd");
    symlink(env!("CARGO_BIN_EXE_quorate"), &etcd).unwrap();
    (directory, etcd)
}

#[tokio::test]
async fn who_starts_etcd_gets_a_server() {
    let (directory, etcd) = installed();
    let ports = [reserve().unwrap(), reserve().unwrap()];
    let [client, peer] = ports
        .each_ref()
        .map(|(_, address)| format!("http://{address}"));
    let manager = directory.path().join("manager");
    let told_manager = UnixDatagram::bind(&manager).unwrap();
    let mut child = OwnedChild::spawn(
        Command::new(etcd)
            .current_dir(directory.path())
            .args(["--name", "s1", "-listen-client-urls", &client])
            .args(["--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer])
            .args(["--initial-advertise-peer-urls", &peer])
            .args(["--initial-cluster", &format!("s1={peer}")])
            .arg("--unsafe-no-fsync")
            .envs(environment())
            .env("ETCD_INITIAL_CLUSTER_TOKEN", "tkn")
            .env("NOTIFY_SOCKET", &manager)
            .stdout(Stdio::null())
            .stderr(Stdio::piped()),
    )
    .unwrap();
    let log = BufReader::new(child.child().stderr.take().unwrap());
    let mut told = String::new();
    for line in log.lines() {
        told += &line.unwrap();
        if told.contains("ready to serve client requests") {
            break;
        }
    }
    // Nobody reads its log any more, which is no reason to stop.
    assert!(told.contains("--unsafe-no-fsync has no effect"), "{told}");
    let mut ready = [0; 64];
    let size = told_manager.recv(&mut ready).unwrap();
    assert!(ready[..size].starts_with(b"READY=1"));
    let mut kv = KvClient::connect(client).await.unwrap();
    let put = PutRequest {
        key: b"a".to_vec(),
        value: b"b".to_vec(),
        ..PutRequest::default()
    };
    kv.put(put).await.unwrap();
    let range = RangeRequest {
        key: b"a".to_vec(),
        ..RangeRequest::default()
    };
    let found = kv.range(range).await.unwrap().into_inner();
    assert_eq!(found.kvs[0].value, "b");
    assert!(directory.path().join("s1.etcd").is_dir());
    drop(kv);
    child.signal(Signal::TERM).unwrap();
    assert!(child.wait(PATIENCE).unwrap().success());
}

#[test]
fn programs_that_ask_for_its_version_can_read_it() {
    let (_directory, etcd) = installed();
    for mut command in [Command::new(etcd), {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.arg("etcd");
        command
    }] {
        let output = command.arg("--version").output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(text.starts_with("etcd Version: 3.7."), "{text}");
        assert!(text.contains("\nGit SHA: ") && text.contains("\nGo OS/Arch: "));
        assert!(output.status.success());
    }
}

#[test]
fn a_flag_it_does_not_know_is_a_mistake() {
    let (directory, etcd) = installed();
    let mut child = OwnedChild::spawn(
        Command::new(etcd)
            .current_dir(directory.path())
            .arg("--listen-client-url=http://localhost:0")
            .stderr(Stdio::piped()),
    )
    .unwrap();
    let status = child.wait(PATIENCE).unwrap();
    assert_eq!(status.code(), Some(2));
    let mut told = String::new();
    let mut stderr = child.child().stderr.take().unwrap();
    stderr.read_to_string(&mut told).unwrap();
    assert!(told.contains("listen-client-urls"), "{told}");
}
