//! DNS queries over UDP, against Quorate and against Consul.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_tests::server::Server;
use tokio::net::UdpSocket;

use crate::consul_agent::{Consul, register};
use crate::load::{Load, Measure, side_by_side};
use crate::ports::free_addresses;
use crate::rows::{self, Plan, heading_beside, median};

const CALLERS: usize = 64;
const A: u16 = 1;
const SRV: u16 = 33;
/// The UDP size that queries offer. Without EDNS, Consul returns only three records.
const PAYLOAD: u16 = 4096;

pub(crate) async fn queries(ours: &Path, theirs: &Path, plan: &Plan) -> Result<()> {
    let [dns] = free_addresses()?;
    let flags: [&str; 2] = [&format!("--listen-dns={dns}"), "--dns-domain=consul"];
    let server = Server::start_binary(ours, &flags)?;
    let consul = Consul::start(theirs).await?;
    let load = Load {
        callers: CALLERS,
        duration: plan.duration,
    };
    heading_beside("Consul", "DNS over UDP, callers");
    for instances in [3, 20] {
        let service = format!("s{instances}");
        register_natively(&server, &service, instances).await?;
        register(consul.http, &service, instances.into()).await?;
        for (name, kind) in [("A", A), ("SRV", SRV)] {
            let query = encode(&format!("{service}.service.consul"), kind);
            let (mut first, mut second) = (Vec::new(), Vec::new());
            for _ in 0..plan.turns {
                second.push(run(consul.dns, &query, instances, load, || consul.cpu()).await?);
                first.push(run(dns, &query, instances, load, || Ok(server.usage()?.cpu)).await?);
            }
            let name = format!("{name}, {instances} instances, {CALLERS}");
            rows::print(&name, &median(first), &median(second));
        }
    }
    Ok(())
}

async fn register_natively(server: &Server, service: &str, instances: u16) -> Result<()> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    for host in 1..=instances {
        let url = format!(
            "{}/v1/services/{service}/instances/10.0.0.{host}:8080",
            server.url()
        );
        let response = client.put(url).body(r#"{"ttl": "1h"}"#).send().await?;
        response.error_for_status()?;
    }
    Ok(())
}

/// A query for a name, with an OPT record.
pub(crate) fn encode(name: &str, kind: u16) -> Vec<u8> {
    let mut query = vec![0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 1];
    for label in name.split('.').chain([""]) {
        query.push(label.len() as u8);
        query.extend(label.as_bytes());
    }
    query.extend(kind.to_be_bytes());
    query.extend([0, 1, 0, 0, 41]);
    query.extend(PAYLOAD.to_be_bytes());
    query.extend([0; 6]);
    query
}

/// Each caller has a socket and one query in flight. Every response must list all instances.
async fn run(
    server: SocketAddr,
    query: &[u8],
    instances: u16,
    load: Load,
    cpu: impl Fn() -> Result<Duration>,
) -> Result<Measure> {
    side_by_side(load.callers, load.duration, cpu, |_, mut record| {
        let query = query.to_vec();
        async move {
            let socket = UdpSocket::bind("127.0.0.1:0").await?;
            socket.connect(server).await?;
            let mut response = vec![0; PAYLOAD.into()];
            while !record.is_over() {
                let began = Instant::now();
                socket.send(&query).await?;
                socket.recv(&mut response).await?;
                let answers = u16::from_be_bytes([response[6], response[7]]);
                ensure!(
                    answers == instances,
                    "{server} listed {answers} of {instances} instances"
                );
                record.count(began, 1);
            }
            Ok(record)
        }
    })
    .await
}
