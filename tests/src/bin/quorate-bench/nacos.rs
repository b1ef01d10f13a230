//! Nacos's API over gRPC and HTTP, beside r-nacos.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use futures::{StreamExt as _, stream};
use prost::bytes::Bytes;
use quorate_proto::codec::Protobuf;
use quorate_tests::process::{OwnedChild, Usage};
use quorate_tests::server::Server;
use reqwest::Method;
use serde_json::{Value, json};
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Streaming};

use crate::ports::free_addresses;
use crate::registry::address;
use crate::rows::{Plan, heading_beside};
use crate::same_protocol::{CALLERS, EACH, Pair, STEADY, until_started};

const CONFIGS: u64 = 100;
const CONFIG_BYTES: usize = 1_024;
const SUBSCRIBERS: usize = 1_000;
const CHANGES: u64 = 21;
/// An hour, for the instances that are registered over HTTP.
const LASTING: &str = "preserved.heart.beat.timeout%3D3600000";

#[derive(prost::Message)]
struct Payload {
    #[prost(message, required, tag = "2")]
    metadata: Metadata,
    #[prost(message, required, tag = "3")]
    body: Any,
}

#[derive(prost::Message)]
struct Metadata {
    #[prost(string, tag = "3")]
    class: String,
}

#[derive(prost::Message)]
struct Any {
    #[prost(bytes = "bytes", tag = "2")]
    json: Bytes,
}

fn payload(class: &str, fields: &Value) -> Payload {
    Payload {
        metadata: Metadata {
            class: class.to_owned(),
        },
        body: Any {
            json: fields.to_string().into(),
        },
    }
}

/// A connection, and the stream of its pushes.
async fn connect(address: SocketAddr) -> Result<(Channel, Streaming<Payload>)> {
    let channel = Endpoint::from_shared(format!("http://{address}"))?
        .connect()
        .await?;
    let setup = payload(
        "ConnectionSetupRequest",
        &json!({"clientVersion": "Nacos-Java-Client:v3.0.0", "labels": {"module": "naming"}}),
    );
    let (requests, mut grpc) = (
        stream::iter([setup]).chain(stream::pending()),
        Grpc::new(channel.clone()),
    );
    grpc.ready().await?;
    let pushes = grpc
        .streaming(
            Request::new(requests),
            "/BiRequestStream/requestBiStream".parse()?,
            Protobuf::default(),
        )
        .await?;
    until_started("the server", async || {
        call(&channel, "HealthCheckRequest", json!({})).await
    })
    .await?;
    Ok((channel, pushes.into_inner()))
}

/// Returns the size of the response.
async fn call(channel: &Channel, class: &str, fields: Value) -> Result<usize> {
    let mut grpc = Grpc::new(channel.clone());
    grpc.ready().await?;
    let response = grpc.unary(
        Request::new(payload(class, &fields)),
        "/Request/request".parse()?,
        Protobuf::default(),
    );
    let Payload {
        body: Any { json }, ..
    } = response.await?.into_inner();
    ensure!(
        str::from_utf8(&json)?.contains("\"resultCode\":200"),
        "{class} has failed: {json:?}"
    );
    Ok(json.len())
}

async fn register(channel: &Channel, service: &str, number: u64) -> Result<()> {
    let address = address(number);
    let (ip, port) = address.split_once(':').context("no port")?;
    let instance = json!({"ip": ip, "port": port.parse::<u16>()?, "weight": 1.0, "healthy": true, "enabled": true, "ephemeral": true, "metadata": {}});
    let fields = json!({"type": "registerInstance", "serviceName": service, "groupName": "DEFAULT_GROUP", "instance": instance});
    call(channel, "InstanceRequest", fields).await.map(drop)
}

#[derive(Clone)]
struct Client {
    url: String,
    http: reqwest::Client,
    /// One for each caller.
    channels: Arc<[Channel]>,
}

impl Client {
    async fn send(&self, method: Method, path: &str) -> Result<usize> {
        Ok(self
            .http
            .request(method, format!("{}/{path}", self.url))
            .send()
            .await?
            .error_for_status()?
            .bytes()
            .await?
            .len())
    }

    async fn register(&self, number: u64) -> Result<()> {
        let address = address(number).replace(':', "&port=");
        self.send(
            Method::POST,
            &format!(
                "ns/instance?serviceName=s{}&ip={address}&metadata={LASTING}",
                number / EACH
            ),
        )
        .await
        .map(drop)
    }
}

fn at_least(bytes: usize, min: usize) -> Result<()> {
    ensure!(bytes >= min, "a response has only {bytes} bytes");
    Ok(())
}

/// For HTTP and for gRPC.
fn free_pair() -> Result<[SocketAddr; 2]> {
    loop {
        let [http] = free_addresses()?;
        let grpc = SocketAddr::new(http.ip(), http.port() + 1_000);
        if TcpListener::bind(grpc).is_ok() {
            return Ok([http, grpc]);
        }
    }
}

pub(crate) async fn beside(ours: &Path, theirs: &Path, plan: &Plan) -> Result<()> {
    let (directory, addresses) = (tempfile::tempdir()?, [free_pair()?, free_pair()?]);
    let mut command = Command::new(theirs.canonicalize()?);
    let ports = [
        ("HTTP", addresses[1][0].port()),
        ("GRPC", addresses[1][1].port()),
        ("HTTP_CONSOLE", 0),
    ];
    command.envs(ports.map(|(name, port)| (format!("RNACOS_{name}_PORT"), port.to_string())));
    command.envs(["RNACOS_SDK_HOST", "RNACOS_CONSOLE_HOST"].map(|name| (name, "127.0.0.1")));
    command.envs(
        [
            "RNACOS_NAMING_HEALTH_TIMEOUT_SECOND",
            "RNACOS_NAMING_INSTANCE_TIMEOUT_SECOND",
        ]
        .map(|name| (name, "3600")),
    );
    command
        .current_dir(&directory)
        .env("RNACOS_DATA_DIR", directory.path())
        .env("RUST_LOG", "error");
    // At its first start, r-nacos can panic in the task that applies writes.
    let first = OwnedChild::spawn(command.stdout(Stdio::null()).stderr(Stdio::null()))?;
    let (http, url) = (
        reqwest::Client::builder().no_proxy().build()?,
        format!(
            "http://{}/nacos/v1/cs/configs?dataId=a&group=G&content=a",
            addresses[1][0]
        ),
    );
    until_started("r-nacos", async || {
        Ok(http.post(&url).send().await?.error_for_status()?)
    })
    .await?;
    drop(first);
    let nacos = OwnedChild::spawn(&mut command)?;
    let server = Server::start_binary(ours, &["--listen-nacos", &addresses[0][0].to_string()])?;

    let (mut clients, mut streams) = (Vec::new(), Vec::new());
    for [http, grpc] in addresses {
        let mut client = Client {
            url: format!("http://{http}/nacos/v1"),
            http: reqwest::Client::builder().no_proxy().build()?,
            channels: Arc::new([]),
        };
        for number in 0..CONFIGS {
            let path = format!(
                "cs/configs?dataId=c{number}&group=G&content={}",
                "x".repeat(CONFIG_BYTES)
            );
            until_started("r-nacos", async || client.send(Method::POST, &path).await).await?;
        }
        for number in 0..STEADY {
            client.register(number).await?;
        }
        let (channels, pushes): (Vec<_>, Vec<_>) =
            try_join_all((0..CALLERS).map(|_| connect(grpc)))
                .await?
                .into_iter()
                .unzip();
        client.channels = channels.into();
        clients.push(client);
        streams.push(pushes);
    }
    let pair = Pair {
        clients: clients.try_into().ok().context("two sides")?,
        usage: &|side| {
            if side == 0 {
                server.usage()
            } else {
                Ok(Usage::of(nacos.id())?)
            }
        },
        plan,
        warm_up_turns: 0,
    };
    heading_beside("r-nacos", "Nacos's API, 64 callers");
    pair.print_memory("with 1,000 instances")?;
    Box::pin(rows(&pair)).await?;
    drop(streams);
    for (name, [_, grpc]) in ["Quorate", "r-nacos"].into_iter().zip(addresses) {
        let [median, longest] = Box::pin(propagation(grpc)).await?;
        println!(
            "  {name}: a change reaches {SUBSCRIBERS} subscribers in {median:.1?} (median of {CHANGES}), at most {longest:.1?}"
        );
    }
    Ok(())
}

/// Those of gRPC come first: an idle connection is closed.
async fn rows(pair: &Pair<'_, Client>) -> Result<()> {
    const LIST_BYTES: usize = 100 * EACH as usize;
    pair.row("gRPC, query 100 instances", |client, caller, number| async move {
        let fields = json!({"serviceName": format!("s{}", number % (STEADY / EACH)), "groupName": "DEFAULT_GROUP"});
        at_least(call(&client.channels[caller], "ServiceQueryRequest", fields).await?, LIST_BYTES)
    })
    .await?;
    pair.row(
        "gRPC, read 1 KiB of configuration",
        |client, caller, number| async move {
            let fields =
                json!({"dataId": format!("c{}", number % CONFIGS), "group": "G", "tenant": ""});
            at_least(
                call(&client.channels[caller], "ConfigQueryRequest", fields).await?,
                CONFIG_BYTES,
            )
        },
    )
    .await?;
    pair.row("gRPC, register", |client, caller, number| async move {
        register(
            &client.channels[caller],
            &format!("g{}", number / CALLERS as u64),
            number,
        )
        .await
    })
    .await?;
    pair.row(
        "HTTP, query 100 instances",
        |client, _, number| async move {
            at_least(
                client
                    .send(
                        Method::GET,
                        &format!("ns/instance/list?serviceName=s{}", number % (STEADY / EACH)),
                    )
                    .await?,
                LIST_BYTES,
            )
        },
    )
    .await?;
    pair.row(
        "HTTP, read 1 KiB of configuration",
        |client, _, number| async move {
            at_least(
                client
                    .send(
                        Method::GET,
                        &format!("cs/configs?dataId=c{}&group=G", number % CONFIGS),
                    )
                    .await?,
                CONFIG_BYTES,
            )
        },
    )
    .await?;
    pair.row("HTTP, register", |client, _, number| async move {
        client.register(STEADY + number).await
    })
    .await
}

/// The median and the longest time from a registration until the last subscriber has it.
async fn propagation(grpc: SocketAddr) -> Result<[Duration; 2]> {
    let (mut subscribers, mut times) = (Vec::new(), Vec::new());
    for _ in 0..SUBSCRIBERS {
        let (channel, pushes) = connect(grpc).await?;
        let fields = json!({"serviceName": "pushed", "groupName": "DEFAULT_GROUP", "subscribe": true, "clusters": ""});
        call(&channel, "SubscribeServiceRequest", fields).await?;
        subscribers.push((channel, pushes));
    }
    for number in 0..CHANGES {
        try_join_all(
            subscribers
                .iter()
                .map(|(channel, _)| call(channel, "HealthCheckRequest", json!({}))),
        )
        .await?;
        // A service that changes more often has its pushes merged.
        tokio::time::sleep(Duration::from_millis(1_100)).await;
        let (began, ip) = (
            Instant::now(),
            format!(
                "\"{}\"",
                address(number).split(':').next().unwrap_or_default()
            ),
        );
        register(&subscribers[number as usize].0, "pushed", number).await?;
        let arrivals = subscribers.iter_mut().map(|(_, pushes)| async {
            while !str::from_utf8(
                &pushes
                    .message()
                    .await?
                    .context("the stream has ended")?
                    .body
                    .json,
            )?
            .contains(&ip)
            {}
            anyhow::Ok(())
        });
        tokio::time::timeout(Duration::from_secs(10), try_join_all(arrivals)).await??;
        times.push(began.elapsed());
    }
    times.sort_unstable();
    Ok([times[times.len() / 2], times[times.len() - 1]])
}
