//! A service of a thousand instances is restarted under the eyes of a thousand subscribers: what is pushed.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use prost::Message;
use quorate::Client;
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::watch_service_response::Body;
use quorate_proto::v1::{ServiceKey, WatchServiceRequest};
use quorate_tests::cluster::connect;
use quorate_tests::server::Server;
use tokio::task::JoinSet;

use crate::fleet::{allow_connections, instance};
use crate::registry::address;

const SIZE: u64 = 1_000;
const APART: Duration = Duration::from_millis(10);

pub(crate) async fn of_a_thousand(binary: &Path) -> Result<()> {
    allow_connections(SIZE)?;
    let server = Server::start_binary(binary, &[])?;
    let program = Client::builder().endpoints([server.address()]).build()?;
    let old = try_join_all((0..SIZE).map(|number| program.register(instance(0, number)))).await?;
    let service = Some(ServiceKey::from(old[0].service()));
    let (mut subscribers, mut whole) = (JoinSet::new(), 0);
    for _ in 0..SIZE {
        let request = WatchServiceRequest {
            service: service.clone(),
            ..Default::default()
        };
        let mut pushes = RegistryClient::new(connect(&server).await?)
            .watch_service(request)
            .await?
            .into_inner();
        whole = pushes
            .message()
            .await?
            .context("no snapshot")?
            .encoded_len() as u64;
        subscribers.spawn(async move {
            let (last, mut messages, mut bytes) = (address(2 * SIZE - 1), 0, 0);
            loop {
                let push = pushes.message().await?.context("the watch has ended")?;
                messages += 1;
                bytes += push.encoded_len() as u64;
                let instances = match push.body.context("an empty push")? {
                    Body::Delta(delta) => delta.upserted,
                    Body::Snapshot(snapshot) => snapshot.instances,
                };
                if instances.iter().any(|one| one.id == last) {
                    return anyhow::Ok((messages, bytes));
                }
            }
        });
    }
    let (mut pace, mut new) = (tokio::time::interval(APART), Vec::new());
    for (number, old) in (SIZE..).zip(old) {
        pace.tick().await;
        old.deregister().await?;
        new.push(program.register(instance(0, number)).await?);
    }
    let (messages, bytes): (Vec<u64>, Vec<u64>) = subscribers
        .join_all()
        .await
        .into_iter()
        .collect::<Result<_>>()?;
    println!("\n1,000 instances are replaced, one every {APART:?}, with 1,000 subscribers:");
    let naive = 2 * SIZE * SIZE;
    println!(
        "  {} messages, {} MiB; pushing the full list on every change would take {naive} messages, {} MiB",
        messages.iter().sum::<u64>(),
        bytes.iter().sum::<u64>() >> 20,
        (naive * whole) >> 20
    );
    program.close().await;
    Ok(())
}
