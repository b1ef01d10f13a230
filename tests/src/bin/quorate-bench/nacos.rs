//! Beside r-nacos, by what both have in common: simple clients over HTTP/1.1.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_tests::process::{OwnedChild, Usage};
use quorate_tests::server::Server;
use reqwest::Method;

use crate::load::{Load, closed_loop};
use crate::ports::free_url;
use crate::registry::address;
use crate::rows::{self, Plan, heading_beside, median};

/// Instances of a service.
const EACH: u64 = 100;
/// Those that are there from the start, and are read and kept alive.
const STEADY: u64 = 10 * EACH;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Call {
    Register,
    Heartbeat,
    Discover,
}

#[derive(Clone)]
struct Target {
    is_ours: bool,
    url: String,
    http: reqwest::Client,
    registered: Arc<AtomicU64>,
}

impl Target {
    fn new(is_ours: bool, url: String) -> Result<Self> {
        Ok(Self {
            is_ours,
            url,
            http: reqwest::Client::builder().no_proxy().build()?,
            registered: Arc::new(STEADY.into()),
        })
    }

    /// A call about the instance with this number.
    async fn call(&self, call: Call, number: u64) -> Result<()> {
        let (service, address) = (number / EACH, address(number));
        let (ip, port) = address.split_once(':').context("no port")?;
        let ours = |rest| format!("v1/services/s{service}/instances/{address}{rest}");
        let theirs =
            |rest| format!("nacos/v1/ns/instance{rest}?serviceName=s{service}&ip={ip}&port={port}");
        let (method, path) = match (call, self.is_ours) {
            (Call::Register, true) => (Method::PUT, ours("")),
            (Call::Heartbeat, true) => (Method::POST, ours("/heartbeat")),
            (Call::Discover, true) => (Method::GET, format!("v1/services/s{service}")),
            (Call::Register, false) => (Method::POST, theirs("")),
            (Call::Heartbeat, false) => (Method::PUT, theirs("/beat")),
            (Call::Discover, false) => (Method::GET, theirs("/list")),
        };
        let answer = self
            .http
            .request(method, format!("{}/{path}", self.url))
            .send()
            .await?;
        let body = answer.error_for_status()?.bytes().await?;
        ensure!(
            call != Call::Discover || body.len() as u64 > 50 * EACH,
            "instances are missing"
        );
        Ok(())
    }
}

pub(crate) async fn beside(ours: &Path, theirs: &Path, plan: &Plan) -> Result<()> {
    let (directory, url) = (tempfile::tempdir()?, free_url()?);
    let mut command = Command::new(theirs.canonicalize()?);
    for (name, url) in [
        ("HTTP", url.clone()),
        ("GRPC", free_url()?),
        ("HTTP_CONSOLE", free_url()?),
    ] {
        command.env(
            format!("RNACOS_{name}_PORT"),
            url.rsplit(':').next().context("no port")?,
        );
    }
    command
        .current_dir(&directory)
        .env("RNACOS_DATA_DIR", directory.path())
        .env("RUST_LOG", "error");
    command.envs(["RNACOS_SDK_HOST", "RNACOS_CONSOLE_HOST"].map(|name| (name, "127.0.0.1")));
    let nacos = OwnedChild::spawn(command.stdout(Stdio::null()).stderr(Stdio::null()))?;
    let server = Server::start_binary(ours, &[])?;
    let targets = [Target::new(true, server.url())?, Target::new(false, url)?];
    let usage = |target: &Target| {
        if target.is_ours {
            server.usage()
        } else {
            Ok(Usage::of(nacos.id())?)
        }
    };
    let starting = async {
        while targets[1].call(Call::Register, 0).await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), starting)
        .await
        .context("r-nacos does not respond")?;

    heading_beside("r-nacos", "Simple clients, HTTP");
    let load = Load {
        callers: 64,
        duration: plan.duration,
    };
    for (name, call) in [
        ("heartbeat, 64", Call::Heartbeat),
        ("discover 100 instances, 64", Call::Discover),
        ("register, 64", Call::Register),
    ] {
        let mut turns = [Vec::new(), Vec::new()];
        for turn in 0..2 * plan.turns {
            let target = &targets[turn % 2];
            for number in 0..STEADY {
                target.call(Call::Register, number).await?;
            }
            let called = target.clone();
            let one = move |_, _| {
                let target = called.clone();
                let number = match call {
                    Call::Register => target.registered.fetch_add(1, Ordering::Relaxed),
                    Call::Heartbeat | Call::Discover => fastrand::u64(..STEADY),
                };
                async move { target.call(call, number).await }
            };
            turns[turn % 2].push(closed_loop(load, || Ok(usage(target)?.cpu), one).await?);
        }
        let [ours, theirs] = turns.map(median);
        rows::print(name, &ours, &theirs);
    }
    for (name, target) in ["Quorate", "r-nacos"].iter().zip(&targets) {
        println!(
            "  {name}: {} MiB resident after {:?} registrations",
            usage(target)?.resident >> 20,
            target.registered
        );
    }
    Ok(())
}
