//! The time until one instance change has reached 1,000 xDS streams, with few and with many other services.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Client, Registration};
use quorate_proto::codec::Protobuf;
use quorate_tests::cluster::connect;
use quorate_tests::server::Server;
use quorate_xds::Kind;
use quorate_xds::proto::core::Node;
use quorate_xds::proto::discovery::{DiscoveryRequest, DiscoveryResponse};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::UnboundedReceiverStream;

use crate::fleet::{PATIENCE, allow_connections};
use crate::generator::Method as _;
use crate::load::sequence;
use crate::registry::address;
use crate::rows::percentiles;

const STREAMS: u64 = 1_000;
/// The number of instances of the service that changes.
const INSTANCES: u64 = 20;
/// Each stream subscribes to this many of the other services as well.
const OTHERS_PER_STREAM: u64 = 10;
const CHANGES: u64 = 20;
/// Longer than the registry's push interval, so that no change is held back to be merged with the next.
const PAUSE: Duration = Duration::from_millis(500);

pub(crate) async fn propagation(binary: &Path) -> Result<()> {
    allow_connections(STREAMS)?;
    println!(
        "\nFrom registering an instance until each of {STREAMS} xDS streams has it, p50/p99/p99.9, and server CPU per change:"
    );
    for others in [OTHERS_PER_STREAM, 5_000] {
        let (latencies, cpu) = measure(binary, others).await?;
        let name = format!("{others} other services in use");
        let cpu_ms = cpu.as_secs_f64() * 1e3 / CHANGES as f64;
        println!(
            "  {name:<38} {} ms {cpu_ms:>8.1} ms",
            percentiles(&sequence(&latencies, cpu))
        );
    }
    Ok(())
}

async fn measure(binary: &Path, others: u64) -> Result<(Vec<Duration>, Duration)> {
    let server = Server::start_binary(binary, &[])?;
    let provider = Client::builder()
        .endpoints([server.address()])
        .request_timeout(PATIENCE)
        .build()?;
    let register =
        |service: String, number| provider.register(Registration::new(service, address(number)));
    let own = (0..INSTANCES).map(|number| ("orders".to_owned(), number));
    let all = own.chain((0..others).map(|number| (format!("other-{number}"), number)));
    let registering = stream::iter(all).map(|(service, number)| register(service, number));
    let mut registered: Vec<_> = registering.buffered(256).try_collect().await?;

    let (arrivals, mut arrived) = mpsc::unbounded_channel();
    let mut streams = JoinSet::new();
    for number in 0..STREAMS {
        let own = (0..OTHERS_PER_STREAM).map(|index| (number * OTHERS_PER_STREAM + index) % others);
        let names = own.map(|other| format!("default/other-{other}"));
        let names = names.chain(["default/orders".to_owned()]).collect();
        streams.spawn(subscribe(connect(&server).await?, names, arrivals.clone()));
    }
    let mut latencies_since = async |begin: Instant| {
        let mut latencies = Vec::new();
        for _ in 0..STREAMS {
            let arrival: Instant = tokio::select! {
                Some(ended) = streams.join_next() => ended?.and(Err(anyhow::anyhow!("a stream has ended")))?,
                arrival = timeout(PATIENCE, arrived.recv()) => arrival?.context("no stream is left")?,
            };
            latencies.push(arrival.duration_since(begin));
        }
        // The ACKs arrive meanwhile, and are part of the cost.
        sleep(PAUSE).await;
        anyhow::Ok(latencies)
    };
    latencies_since(Instant::now()).await?;

    let (mut latencies, before) = (Vec::new(), server.usage()?.cpu);
    for number in INSTANCES..INSTANCES + CHANGES {
        let begin = Instant::now();
        registered.push(register("orders".to_owned(), number).await?);
        latencies.extend(latencies_since(begin).await?);
    }
    Ok((latencies, server.usage()?.cpu - before))
}

/// Acknowledges every response, and reports the time of each that has the endpoints of `orders`.
async fn subscribe(
    channel: tonic::transport::Channel,
    resource_names: Vec<String>,
    arrivals: mpsc::UnboundedSender<Instant>,
) -> Result<()> {
    const CLUSTER: &[u8] = b"default/orders";
    let request = DiscoveryRequest {
        type_url: Kind::Endpoints.type_url().to_owned(),
        resource_names,
        ..DiscoveryRequest::default()
    };
    let (requests, outgoing) = mpsc::unbounded_channel();
    requests.send(DiscoveryRequest {
        node: Some(Node::default()),
        ..request.clone()
    })?;
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await?;
    let outgoing = tonic::Request::new(UnboundedReceiverStream::new(outgoing));
    let codec = Protobuf::<DiscoveryRequest, DiscoveryResponse>::default();
    let mut responses = client
        .streaming(outgoing, DiscoveryRequest::PATH.parse()?, codec)
        .await?
        .into_inner();
    while let Some(response) = responses.message().await? {
        // The name is the first field, after its tag and its length.
        let mut resources = response.resources.iter();
        if resources.any(|one| {
            one.value
                .get(2..)
                .is_some_and(|rest| rest.starts_with(CLUSTER))
        }) {
            arrivals.send(Instant::now())?;
        }
        requests.send(DiscoveryRequest {
            version_info: response.version_info,
            response_nonce: response.nonce,
            ..request.clone()
        })?;
    }
    Ok(())
}
