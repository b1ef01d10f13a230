//! Consul's health query, against Quorate and against Consul.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_tests::server::Server;

use crate::consul_agent::{Consul, register};
use crate::load::{Load, Measure, closed_loop};
use crate::ports::free_addresses;
use crate::rows::{self, Plan, heading_beside, median};

const CALLERS: usize = 64;
/// No entry of a health query is smaller.
const MIN_ENTRY_BYTES: u64 = 400;

pub(crate) async fn health_queries(ours: &Path, theirs: &Path, plan: &Plan) -> Result<()> {
    let [address] = free_addresses()?;
    let server = Server::start_binary(ours, &["--listen-consul", &address.to_string()])?;
    let consul = Consul::start(theirs).await?;
    let load = Load {
        callers: CALLERS,
        duration: plan.duration,
    };
    heading_beside("Consul", "Consul's health query, callers");
    for instances in [3, 10, 100] {
        let service = format!("s{instances}");
        register(address, &service, instances).await?;
        register(consul.http, &service, instances).await?;
        let (mut first, mut second) = (Vec::new(), Vec::new());
        for _ in 0..plan.turns {
            second.push(query(consul.http, instances, load, || consul.cpu()).await?);
            first.push(query(address, instances, load, || Ok(server.usage()?.cpu)).await?);
        }
        let name = format!("{instances} instances, {CALLERS}");
        rows::print(&name, &median(first), &median(second));
    }
    Ok(())
}

async fn query(
    address: SocketAddr,
    instances: u64,
    load: Load,
    cpu: impl Fn() -> Result<Duration>,
) -> Result<Measure> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    // `stale` is Consul's fastest read, and the only kind that Quorate has.
    let url = format!("http://{address}/v1/health/service/s{instances}?passing&stale");
    let url: reqwest::Url = url.parse()?;
    closed_loop(load, cpu, move |_, _| {
        let request = client.get(url.clone());
        async move {
            let body = request.send().await?.error_for_status()?.bytes().await?;
            let is_whole = body.len() as u64 >= instances * MIN_ENTRY_BYTES;
            ensure!(is_whole, "instances are missing");
            Ok(())
        }
    })
    .await
}
