//! etcd's `hasleader` metadata holds for every etcd RPC, and never for discovery.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::codec::Protobuf;
use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::v1::ListServicesRequest;
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v3electionpb::election_client::ElectionClient;
use quorate_proto::v3electionpb::{CampaignRequest, LeaderRequest};
use quorate_tests::cluster::{Cluster, PATIENCE, connect};
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

const PROTOS: [&str; 3] = [
    include_str!("../../../core/proto/proto/etcd/rpc.proto"),
    include_str!("../../../core/proto/proto/etcd/lock.proto"),
    include_str!("../../../core/proto/proto/etcd/election.proto"),
];

/// The path of every RPC in etcd's protos, so that one added later is covered too.
fn etcd_rpcs() -> Vec<String> {
    let (mut package, mut service, mut paths) = ("", "", Vec::new());
    for line in PROTOS.iter().flat_map(|proto| proto.lines()) {
        let mut words = line.trim().split([' ', '(', ';']);
        match (words.next(), words.next()) {
            (Some("package"), Some(name)) => package = name,
            (Some("service"), Some(name)) => service = name,
            (Some("rpc"), Some(name)) => paths.push(format!("/{package}.{service}/{name}")),
            _ => {}
        }
    }
    paths
}

fn requiring_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    let metadata = request.metadata_mut();
    metadata.insert("hasleader", "true".parse().unwrap());
    request
}

/// Sends an empty request to any RPC, and returns the error in the response headers.
async fn rejection(channel: Channel, path: &str) -> Result<Option<Status>> {
    let mut grpc = Grpc::new(channel);
    grpc.ready().await?;
    let mut request = requiring_leader(tokio_stream::once(()));
    // A request that waits for a leader also fails with "no leader", but only after 7 s.
    request.set_timeout(Duration::from_secs(6));
    let response = grpc.streaming(request, path.parse()?, Protobuf::<(), ()>::default());
    Ok(response.await.err())
}

fn is_no_leader(status: &Status) -> bool {
    (status.code(), status.message()) == (Code::Unavailable, "etcdserver: no leader")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_leader_every_etcd_rpc_that_requires_one_fails_at_once() -> Result<()> {
    let mut cluster = Cluster::start(3)?;
    cluster.leader().await?;
    let channel = connect(&cluster.members()[0]).await?;
    let mut elections = ElectionClient::new(channel.clone());
    let campaign = CampaignRequest {
        name: b"e".into(),
        ..CampaignRequest::default()
    };
    elections.campaign(campaign).await?;
    let observe = requiring_leader(LeaderRequest { name: b"e".into() });
    let mut observed = elections.observe(observe).await?.into_inner();
    observed.message().await?.context("the first leader")?;
    cluster.member(1).kill();
    cluster.member(2).kill();
    let ended = tokio::time::timeout(PATIENCE, observed.message()).await;
    let status = ended.context("Observe outlives the leader")?.err();
    ensure!(status.as_ref().is_some_and(is_no_leader), "{status:?}");

    let rpcs = etcd_rpcs();
    ensure!(rpcs.len() >= 48, "{rpcs:?}");
    let rejections = rpcs.iter().map(|path| rejection(channel.clone(), path));
    let rejections = futures::future::try_join_all(rejections).await?;
    let mut wrong: Vec<_> = rpcs.iter().zip(rejections).collect();
    wrong.retain(|(_, status)| !status.as_ref().is_some_and(is_no_leader));
    ensure!(wrong.is_empty(), "{} RPCs: {wrong:#?}", wrong.len());

    let mut maintenance = MaintenanceClient::new(channel.clone());
    maintenance.status(StatusRequest {}).await?;
    let list = requiring_leader(ListServicesRequest::default());
    RegistryClient::new(channel).list_services(list).await?;
    Ok(())
}
