//! The limits on counts, against a real server.

use std::path::Path;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use quorate::{Client, ErrorCode, Registration};
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use quorate_proto::v3lockpb::lock_client::LockClient;
use quorate_proto::v3lockpb::{LockRequest, UnlockRequest};
use quorate_tests::server::Server;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Code, Status};

const TIMEOUT: Duration = Duration::from_secs(60);

fn start(flags: &[&str]) -> Server {
    Server::start_binary(Path::new(env!("CARGO_BIN_EXE_quorate")), flags).unwrap()
}

async fn connect(server: &Server) -> Channel {
    let channel = Channel::from_shared(server.url()).unwrap();
    channel.connect().await.unwrap()
}

async fn grant(channel: &Channel, id: i64) -> Result<i64, Status> {
    let request = LeaseGrantRequest { id, ttl: 600 };
    let granted = LeaseClient::new(channel.clone())
        .lease_grant(request)
        .await?;
    Ok(granted.into_inner().id)
}

async fn lock(channel: &Channel, name: &str, lease: i64) -> Result<Vec<u8>, Status> {
    let name = name.into();
    let mut locks = LockClient::new(channel.clone());
    Ok(locks
        .lock(LockRequest { name, lease })
        .await?
        .into_inner()
        .key)
}

fn assert_limit(status: &Status, flag: &str) {
    assert_eq!(status.code(), Code::ResourceExhausted, "{status}");
    assert!(status.message().contains(flag), "{status}");
}

#[tokio::test]
async fn a_burst_of_grants_stops_at_the_limit_and_a_lower_limit_revokes_nothing() {
    let mut server = start(&["--max-leases", "10"]);
    let channel = connect(&server).await;
    grant(&channel, 7).await.unwrap();
    let burst = join_all((0..100).map(|_| grant(&channel, 0))).await;
    let mut granted = 1 + burst.iter().flatten().count();
    // A grant in flight can count twice, so the burst may stop short.
    while granted <= 10 && grant(&channel, 0).await.is_ok() {
        granted += 1;
    }
    assert_eq!(granted, 10);
    assert_limit(&grant(&channel, 0).await.unwrap_err(), "--max-leases");
    assert_limit(&lock(&channel, "job", 0).await.unwrap_err(), "--max-leases");
    let repeated = grant(&channel, 7).await.unwrap_err();
    assert_eq!(repeated.message(), "etcdserver: lease already exists");
    let mut leases = LeaseClient::new(channel.clone());
    leases
        .lease_revoke(LeaseRevokeRequest { id: 7 })
        .await
        .unwrap();
    grant(&channel, 8).await.unwrap();

    server.set_flags(&["--max-leases", "1"]);
    server.restart().unwrap();
    let channel = connect(&server).await;
    lock(&channel, "job", 8).await.unwrap();
    assert_limit(&grant(&channel, 0).await.unwrap_err(), "--max-leases");
}

#[tokio::test]
async fn a_full_wait_queue_rejects_only_newcomers() {
    let server = start(&["--max-waiters", "2"]);
    let channel = connect(&server).await;
    for id in 1..=3 {
        grant(&channel, id).await.unwrap();
    }
    let key = lock(&channel, "job", 1).await.unwrap();
    let mut both: FuturesUnordered<_> = [2, 3]
        .map(|lease| lock(&channel, "job", lease))
        .into_iter()
        .collect();
    let rejected = timeout(TIMEOUT, both.next()).await.unwrap().unwrap();
    assert_limit(&rejected.unwrap_err(), "--max-waiters");
    let builder = Client::builder().endpoints([server.address()]);
    let client = builder.request_timeout(TIMEOUT).build().unwrap();
    let error = client.lock("job").acquire().await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::ResourceExhausted, "{error}");

    assert_eq!(lock(&channel, "job", 1).await.unwrap(), key);
    lock(&channel, "other", 1).await.unwrap();
    let mut locks = LockClient::new(channel.clone());
    locks.unlock(UnlockRequest { key }).await.unwrap();
    timeout(TIMEOUT, both.next())
        .await
        .unwrap()
        .unwrap()
        .unwrap();
}

#[tokio::test]
async fn each_limit_of_the_registry_names_its_flag() {
    for (flag, namespace, service) in [
        ("--max-instances", "a", "api"),
        ("--max-instances-per-service", "a", "web"),
        ("--max-services-per-namespace", "a", "api"),
        ("--max-namespaces", "b", "web"),
    ] {
        let server = start(&[flag, "1"]);
        let client = |namespace| {
            let builder = Client::builder().endpoints([server.address()]);
            builder
                .namespace(namespace)
                .request_timeout(TIMEOUT)
                .build()
                .unwrap()
        };
        let (first, second) = (client("a"), client(namespace));
        let _registered = first
            .register(Registration::new("web", "h:1"))
            .await
            .unwrap();
        let error = second
            .register(Registration::new(service, "h:2"))
            .await
            .unwrap_err();
        assert_eq!(error.code(), ErrorCode::ResourceExhausted);
        assert!(error.to_string().contains(&format!("{flag} ")), "{error}");
    }
}

#[tokio::test]
async fn a_persistent_instance_can_be_updated_at_the_limit() {
    let server = start(&["--max-persistent-instances", "1"]);
    server.command("persistent add db h:1").await.unwrap();
    let error = server.command("persistent add db h:2").await.unwrap_err();
    assert!(
        error.to_string().contains("--max-persistent-instances"),
        "{error}"
    );
    for change in ["add db h:1 --zone larger", "remove db h:1", "add db h:2"] {
        server
            .command(&format!("persistent {change}"))
            .await
            .unwrap();
    }
}
