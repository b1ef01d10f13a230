//! A real Consul agent to compare with.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_tests::cluster::poll;
use quorate_tests::process::{OwnedChild, Usage};
use serde_json::json;

use crate::ports::free_addresses;

const START_TIMEOUT: Duration = Duration::from_secs(30);

/// `consul agent -dev` on loopback. It is killed when this is dropped.
pub(crate) struct Consul {
    pub(crate) http: SocketAddr,
    pub(crate) dns: SocketAddr,
    process: OwnedChild,
}

impl Consul {
    /// Returns once the agent has elected itself.
    pub(crate) async fn start(binary: &Path) -> Result<Self> {
        let [http, dns, server, serf] = free_addresses()?;
        let settings = format!(
            "disable_update_check = true, connect {{ enabled = false }}, ports {{ http = {}, dns = {}, server = {}, \
             serf_lan = {}, serf_wan = -1, grpc = -1 }}",
            http.port(),
            dns.port(),
            server.port(),
            serf.port()
        );
        let mut command = Command::new(binary);
        command.args(["agent", "-dev", "-bind=127.0.0.1", "-log-level=err"]);
        command.args(["-hcl", &settings]).stdout(Stdio::null());
        let process = OwnedChild::spawn(&mut command)
            .with_context(|| format!("cannot start {}", binary.display()))?;
        until_passing(http, "consul", 1).await?;
        Ok(Self { http, dns, process })
    }

    pub(crate) fn cpu(&self) -> Result<Duration> {
        Ok(Usage::of(self.process.id())?.cpu)
    }
}

/// Registers instances without checks through the agent API of Consul or Quorate, and waits until they are listed.
pub(crate) async fn register(http: SocketAddr, service: &str, instances: u64) -> Result<()> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    for number in 0..instances {
        let body = json!({
            "Name": service,
            "ID": format!("{service}-{number}"),
            "Address": format!("10.0.{}.{}", number / 250, number % 250 + 1),
            "Port": 8080,
        });
        let request = client.put(format!("http://{http}/v1/agent/service/register"));
        let response = request.body(body.to_string()).send().await?;
        response.error_for_status()?;
    }
    until_passing(http, service, instances).await
}

async fn until_passing(http: SocketAddr, service: &str, instances: u64) -> Result<()> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    let url = format!("http://{http}/v1/health/service/{service}?passing");
    let count = async || -> Result<u64> {
        let body = client.get(&url).send().await?.bytes().await?;
        Ok(serde_json::from_slice::<Vec<serde_json::Value>>(&body)?.len() as u64)
    };
    let attempt = async || -> Result<()> {
        ensure!(count().await? == instances);
        Ok(())
    };
    poll(START_TIMEOUT, Duration::from_millis(50), attempt)
        .await
        .with_context(|| format!("{url} does not list {instances} instances"))
}
