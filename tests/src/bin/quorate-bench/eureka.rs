//! Eureka's API, beside Spring's Eureka server with its default caches.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use quorate_tests::process::{OwnedChild, Usage};
use quorate_tests::server::Server;
use reqwest::Method;
use serde_json::json;

use crate::ports::free_addresses;
use crate::registry::address;
use crate::rows::{Plan, heading_beside};
use crate::same_protocol::{EACH, Pair, STEADY, until_started};

#[derive(Clone)]
struct Client {
    url: String,
    http: reqwest::Client,
}

impl Client {
    /// Returns the size of the response, which is compressed as for Java's client.
    async fn send(&self, method: Method, path: &str, body: String) -> Result<usize> {
        let request = self
            .http
            .request(method, format!("{}/{path}", self.url))
            .body(body);
        let request = request
            .header("accept", "application/json")
            .header("content-type", "application/json");
        Ok(request
            .header("accept-encoding", "gzip")
            .send()
            .await?
            .error_for_status()?
            .bytes()
            .await?
            .len())
    }

    async fn register(&self, number: u64) -> Result<()> {
        let (app, address) = (format!("S{}", number / EACH), address(number));
        let (ip, port) = address.split_once(':').context("no port")?;
        let instance = json!({
            "instanceId": address, "app": app, "hostName": ip, "ipAddr": ip, "status": "UP", "vipAddress": app,
            "port": {"$": port.parse::<u16>()?, "@enabled": "true"},
            "dataCenterInfo": {"@class": "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo", "name": "MyOwn"},
            "leaseInfo": {"durationInSecs": 3_600},
            "homePageUrl": format!("http://{address}/"),
            "healthCheckUrl": format!("http://{address}/actuator/health"),
            "metadata": {"management.port": port},
        });
        self.send(
            Method::POST,
            &format!("apps/{app}"),
            json!({"instance": instance}).to_string(),
        )
        .await
        .map(drop)
    }

    async fn read(&self, path: &str, min_bytes: u64) -> Result<()> {
        ensure!(
            self.send(Method::GET, path, String::new()).await? as u64 > min_bytes,
            "instances are missing"
        );
        Ok(())
    }
}

/// `theirs` has the classes and jars of tests/interop/spring/EurekaServer.java.
pub(crate) async fn beside(ours: &Path, theirs: &Path, plan: &Plan) -> Result<()> {
    let addresses @ [our_address, their_address] = free_addresses()?;
    let mut command = Command::new("java");
    command
        .arg("-cp")
        .arg(format!("{0}/classes:{0}/lib/*", theirs.display()))
        .arg("registry.EurekaServer");
    command.args([
        "--server.address=127.0.0.1",
        &format!("--server.port={}", their_address.port()),
        "--logging.level.root=warn",
        // With this name, it takes its only peer for itself.
        "--eureka.instance.hostname=localhost",
    ]);
    command.args(
        [
            "register-with-eureka=false",
            "fetch-registry=false",
            &format!(
                "service-url.defaultZone=http://localhost:{}/eureka/",
                their_address.port()
            ),
        ]
        .map(|flag| format!("--eureka.client.{flag}")),
    );
    let eureka = OwnedChild::spawn(command.stdout(Stdio::null()).stderr(Stdio::null()))?;
    let server = Server::start_binary(ours, &["--listen-eureka", &our_address.to_string()])?;
    let http = reqwest::Client::builder().no_proxy().build()?;
    let pair = Pair {
        clients: addresses.map(|address| Client {
            url: format!("http://{address}/eureka"),
            http: http.clone(),
        }),
        usage: &|side| {
            if side == 0 {
                server.usage()
            } else {
                Ok(Usage::of(eureka.id())?)
            }
        },
        plan,
        warm_up_turns: 4,
    };
    for client in &pair.clients {
        until_started("Eureka", async || client.register(0).await).await?;
        for number in 0..STEADY {
            client.register(number).await?;
        }
        until_started("Eureka", async || client.read("apps", 5 * STEADY).await).await?;
    }
    heading_beside("Eureka", "Eureka's API, 64 callers");
    pair.print_memory("with 1,000 instances")?;
    pair.row("heartbeat", |client, _, number| async move {
        let path = format!(
            "apps/S{}/{}",
            number % STEADY / EACH,
            address(number % STEADY)
        );
        client
            .send(Method::PUT, &path, String::new())
            .await
            .map(drop)
    })
    .await?;
    pair.row(
        "an application of 100 instances",
        |client, _, number| async move {
            client
                .read(&format!("apps/S{}", number % (STEADY / EACH)), 5 * EACH)
                .await
        },
    )
    .await?;
    pair.row("all 1,000 instances", |client, _, _| async move {
        client.read("apps", 5 * STEADY).await
    })
    .await?;
    pair.print_memory("after these")?;
    pair.row("register", |client, _, number| async move {
        client.register(STEADY + number).await
    })
    .await
}
