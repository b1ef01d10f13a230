//! Registering, and how soon others see it; beside etcd used as a registry (a lease and a put
//! per instance, a watch per consumer).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::StreamExt;
use futures::future::try_join_all;
use quorate::{Client, Registration, ServiceEvent};
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::watch_client::WatchClient;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{
    LeaseGrantRequest, PutRequest, WatchCreateRequest, WatchRequest,
};
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::{Instance, ListServicesRequest, RegisterRequest, ServiceKey};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;

use crate::fleet::instance;
use crate::load::{Load, Measure, closed_loop, sequence};
use crate::side::{CONNECTIONS, Side};

const SERVICES: u64 = 100;

fn service(number: u64) -> String {
    format!("bench-{}", number % SERVICES)
}

/// An address for each number up to some 100 million; all on loopback.
pub(crate) fn address(number: u64) -> String {
    format!(
        "127.{}.{}.{}:{}",
        (number >> 16) % 250,
        (number >> 8) % 256,
        number % 256,
        1 + (number >> 24) % 60_000
    )
}

/// Registrations through the SDK. A client per caller, as each stands for a program; a session
/// takes 10,000 instances at most.
pub(crate) async fn sdk(side: &Side, load: Load) -> Result<Measure> {
    let mut clients = Vec::new();
    for _ in 0..load.callers {
        let client = Client::builder().endpoints([side.address()]).build()?;
        client.connected().await?;
        clients.push(client);
    }
    let next = Arc::new(AtomicU64::new(0));
    // Kept until the end: dropping one would deregister it in the middle of the run.
    let (keep, mut kept) = mpsc::unbounded_channel();
    let clients = Arc::new(clients);
    let measured = closed_loop(load, || side.cpu(), {
        let clients = clients.clone();
        move |caller, _| {
            let client = clients[caller].clone();
            let number = next.fetch_add(1, Ordering::Relaxed);
            let keep = keep.clone();
            async move {
                let registration = Registration::new(service(number), address(number));
                let registered = client.register(registration).await?;
                keep.send(registered).ok().context("the bench has ended")
            }
        }
    })
    .await?;
    for client in clients.iter() {
        client.close().await;
    }
    kept.close();
    Ok(measured)
}

/// Programs that register many instances at once, which the SDK sends together. Latencies are those of a batch.
pub(crate) async fn batched(side: &Side) -> Result<Measure> {
    const PROGRAMS: u64 = 16;
    const BATCHES: u64 = 32;
    const BATCH: u64 = 256;
    let (begin, cpu) = (Instant::now(), side.cpu()?);
    let mut programs = JoinSet::new();
    for program in 0..PROGRAMS {
        let client = Client::builder().endpoints([side.address()]).build()?;
        programs.spawn(async move {
            let (mut kept, mut latencies) = (Vec::new(), Vec::new());
            for batch in program * BATCHES..(program + 1) * BATCHES {
                let began = Instant::now();
                kept.push(
                    try_join_all((0..BATCH).map(|one| client.register(instance(batch, one))))
                        .await?,
                );
                latencies.push(began.elapsed());
            }
            anyhow::Ok(((client, kept), latencies))
        });
    }
    let (programs, latencies): (Vec<_>, Vec<_>) = programs
        .join_all()
        .await
        .into_iter()
        .collect::<Result<_>>()?;
    let operations = PROGRAMS * BATCHES * BATCH;
    side.until_all_have(|instances| instances >= operations)
        .await?;
    let measured = Measure {
        operations,
        elapsed: begin.elapsed(),
        ..sequence(&latencies.concat(), side.cpu()? - cpu)
    };
    for (client, _) in &programs {
        client.close().await;
    }
    side.until_all_have(|instances| instances == 0).await?;
    Ok(measured)
}

impl Side {
    /// Waits until every member has such a number of instances.
    async fn until_all_have(&self, enough: impl Fn(u64) -> bool) -> Result<()> {
        for url in self.urls() {
            let mut member = RegistryClient::connect(url.clone()).await?;
            loop {
                let listed = member
                    .list_services(ListServicesRequest::default())
                    .await?
                    .into_inner();
                if enough(
                    listed
                        .services
                        .iter()
                        .map(|one| u64::from(one.instances))
                        .sum(),
                ) {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        Ok(())
    }
}

/// Registrations by one unary call each.
pub(crate) async fn unary(side: &Side, load: Load) -> Result<Measure> {
    let clients: Vec<_> = side
        .connect(CONNECTIONS)
        .await?
        .into_iter()
        .map(RegistryClient::new)
        .collect();
    let next = Arc::new(AtomicU64::new(0));
    closed_loop(
        load,
        || side.cpu(),
        move |caller, _| {
            let mut client = clients[caller % clients.len()].clone();
            let number = next.fetch_add(1, Ordering::Relaxed);
            async move {
                let request = RegisterRequest {
                    service: Some(ServiceKey {
                        namespace: String::new(),
                        name: format!("unary-{}", number % SERVICES),
                    }),
                    instance: Some(Instance {
                        address: address(number),
                        weight: 100,
                        ..Default::default()
                    }),
                    ..Default::default()
                };
                client.register(request).await?;
                Ok(())
            }
        },
    )
    .await
}

/// Registrations in etcd: a lease, and a key that hangs on it.
pub(crate) async fn etcd(side: &Side, load: Load) -> Result<Measure> {
    let clients: Vec<_> = side
        .connect(CONNECTIONS)
        .await?
        .into_iter()
        .map(|channel| (LeaseClient::new(channel.clone()), KvClient::new(channel)))
        .collect();
    let next = Arc::new(AtomicU64::new(0));
    closed_loop(
        load,
        || side.cpu(),
        move |caller, _| {
            let (mut leases, mut kv) = clients[caller % clients.len()].clone();
            let number = next.fetch_add(1, Ordering::Relaxed);
            async move {
                let granted = leases
                    .lease_grant(LeaseGrantRequest { ttl: 60, id: 0 })
                    .await?
                    .into_inner();
                kv.put(PutRequest {
                    key: format!("services/{}/{}", service(number), address(number)).into_bytes(),
                    value: address(number).into_bytes(),
                    lease: granted.id,
                    ..Default::default()
                })
                .await?;
                Ok(())
            }
        },
    )
    .await
}

/// From the call of `register` to the instance in another client's cache.
pub(crate) async fn propagation(side: &Side, times: u64) -> Result<Measure> {
    let provider = Client::builder().endpoints([side.address()]).build()?;
    let consumer = Client::builder().endpoints([side.address()]).build()?;
    provider.connected().await?;
    // A service for each: what follows a change at once is held back for a moment, on purpose.
    let mut watches = Vec::new();
    for _ in 0..times {
        let service = format!("propagation-{}", fastrand::u64(..));
        consumer.discover(&service).await?;
        let mut events = consumer.watch_service(&service)?;
        events.next().await;
        watches.push((service, events));
    }
    let (mut kept, mut latencies) = (Vec::new(), Vec::new());
    let cpu_before = side.cpu()?;
    for (service, events) in &mut watches {
        let start = Instant::now();
        kept.push(
            provider
                .register(Registration::new(&*service, address(0)))
                .await?,
        );
        while !matches!(
            events.next().await.context("the watch has ended")?,
            ServiceEvent::Changed { .. }
        ) {}
        latencies.push(start.elapsed());
    }
    let measured = sequence(&latencies, side.cpu()? - cpu_before);
    provider.close().await;
    consumer.close().await;
    Ok(measured)
}

/// From a put to the event on another connection's watch.
pub(crate) async fn etcd_propagation(side: &Side, times: u64) -> Result<Measure> {
    let channels = side.connect(2).await?;
    let mut kv = KvClient::new(channels[0].clone());
    let (requests, receiver) = mpsc::channel(1);
    requests
        .send(WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest {
                key: b"propagation/".to_vec(),
                range_end: b"propagation0".to_vec(),
                ..Default::default()
            })),
        })
        .await?;
    let mut events = WatchClient::new(channels[1].clone())
        .watch(ReceiverStream::new(receiver))
        .await?
        .into_inner();
    let created = events.message().await?.context("the watch has ended")?;
    anyhow::ensure!(created.created, "unexpected first response {created:?}");
    let mut latencies = Vec::new();
    let cpu_before = side.cpu()?;
    for number in 0..times {
        let start = Instant::now();
        kv.put(PutRequest {
            key: format!("propagation/{number}").into_bytes(),
            value: address(number).into_bytes(),
            ..Default::default()
        })
        .await?;
        while events
            .message()
            .await?
            .context("the watch has ended")?
            .events
            .is_empty()
        {}
        latencies.push(start.elapsed());
    }
    Ok(sequence(&latencies, side.cpu()? - cpu_before))
}
