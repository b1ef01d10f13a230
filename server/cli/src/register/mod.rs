//! `quorate register`: an instance that is registered while a command runs.

pub(super) mod instance;

use std::convert::Infallible;
use std::future::pending;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use futures::FutureExt;
use futures::future::maybe_done;
use quorate::{ErrorCode, InstanceStatus, InstanceUpdate, Registered, Registration};
use quorate_proto::v1::Probe;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_base::probe::Verdict;
use quorate_server_base::{address, probe};
use quorate_tls::Connector;
use serde_json::json;
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::instance::{InstanceArguments, ProbeArguments, ProbeCertificate};
use super::command::{Ended, Signals, run as run_command};
use super::{Context, Ending, failure, seconds};

pub(crate) const EXAMPLES: &str = "\
Examples:
  quorate register web 10.0.0.5:8080 -- ./server --port 8080
      Keep the instance registered while ./server runs, and exit with its exit code
  quorate register web 8080 --probe http:/health --no-wait -- ./server --port 8080
      Use this machine's address, be up only while /health responds, and start even if the servers are down
  quorate register web 10.0.0.5:8080 --weight 300 --zone eu-1 --metadata tier=gold
      Keep the instance registered until interrupted

A port alone or a wildcard host stands for the local address that reaches the servers. With --probe, the instance \
is starting until the first probe passes.

The command receives the instance's ID in QUORATE_INSTANCE_ID; with --no-wait, only if --id or a host is given. On \
a signal, the instance is deregistered first, and then the command and every process that it started are signalled.";

/// How often an instance that is starting is probed.
const STARTUP_INTERVAL: Duration = Duration::from_millis(200);
/// The pause after a failed registration, with `--no-wait`.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Args, Debug)]
pub struct RegisterArguments {
    #[command(flatten)]
    pub instance: InstanceArguments,
    /// How long the instance stays registered if this process dies, from 1s to 1h
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = seconds)]
    ttl: Duration,
    #[command(flatten)]
    probe: ProbeArguments,
    #[command(flatten)]
    probe_certificate: ProbeCertificate,
    /// Start the command at once, and keep trying to register until a server is reachable
    #[arg(long)]
    pub no_wait: bool,
    /// Command to run, with its arguments
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<String>,
}

/// An instance whose address leads to a proxy in front of the program.
#[derive(Clone, Copy)]
pub struct Proxied {
    /// The proxy's address, which must accept connections for the probe to pass.
    pub proxy: SocketAddr,
    /// The target of the probe.
    pub program: SocketAddr,
}

pub(super) async fn run(context: &Context, arguments: RegisterArguments) -> Ending {
    Box::pin(run_with(context, arguments, &mut Signals::catch()?, None)).await
}

pub async fn run_with(
    context: &Context,
    arguments: RegisterArguments,
    signals: &mut Signals,
    proxied: Option<Proxied>,
) -> Ending {
    let probe = arguments.probe.for_here(&arguments.probe_certificate);
    let probe = probe.map_err(|error| failure(&error))?;
    arguments.instance.warn_of_joined_labels();

    let mut registering = pin!(maybe_done(register(context, &arguments, probe.is_some())));
    if arguments.no_wait {
        // The first poll checks the arguments.
        registering.as_mut().now_or_never();
    } else {
        registering.as_mut().await;
    }
    let registered = registering.as_mut().take_output().transpose()?;
    let id = match &registered {
        Some(registered) => Some(registered.id().to_owned()),
        None => given_id(&arguments.instance),
    };

    let (leave, left) = (CancellationToken::new(), CancellationToken::new());
    let presence = async {
        let _left = left.drop_guard_ref();
        let registered = match registered {
            Some(registered) => registered,
            None => {
                leave.run_until_cancelled(registering.as_mut()).await;
                match registering.take_output() {
                    Some(registered) => registered?,
                    None => return Ok(()),
                }
            }
        };
        if arguments.command.is_empty() {
            let (id, service) = (registered.id(), &arguments.instance.service);
            let text = format!("registered {id} in {service}");
            context
                .printer
                .step(&[&text], &json!({ "id": id, "service": service }))?;
        }
        leave
            .run_until_cancelled(maintain(&registered, probe.as_ref(), proxied))
            .await;
        if registered.deregister().await.is_err() {
            warn("cannot deregister the instance, which will expire after its TTL");
        }
        Ok::<(), Failure>(())
    };
    if arguments.command.is_empty() {
        let interrupted = async {
            left.run_until_cancelled(signals.next()).await;
            leave.cancel();
        };
        return tokio::join!(presence, interrupted).0.map(|()| 0.into());
    }
    let job = async {
        let _leave = leave.drop_guard_ref();
        let environment = Vec::from_iter(id.map(|id| ("QUORATE_INSTANCE_ID", id)));
        let withdraw = async {
            leave.cancel();
            left.cancelled().await;
        };
        // No lease: an instance that expires is registered again, and one that is removed keeps its command.
        let line = &arguments.command;
        run_command(line, &environment, None, signals, None, withdraw).await
    };
    let presence = presence.map(|outcome| outcome.unwrap_or_else(warn));
    match tokio::join!(presence, job).1? {
        Ended::Itself(code) => Ok(code.into()),
        Ended::Lost => Ok(0.into()),
    }
}

/// The instance's id, if it does not depend on the route to a server.
fn given_id(instance: &InstanceArguments) -> Option<String> {
    let (host, port) = address::split(&instance.address);
    let has_host = !matches!(host, "" | "*" | "0")
        && !port.is_empty()
        && !address::is_wildcard(&instance.address);
    instance
        .id
        .clone()
        .or_else(|| has_host.then(|| instance.address.clone()))
}

async fn register(
    context: &Context,
    arguments: &RegisterArguments,
    is_probed: bool,
) -> Result<Registered, Failure> {
    let instance = &arguments.instance;
    let mut registration = Registration::new(&instance.service, &instance.address)
        .weight(instance.weight)
        .zone(&instance.zone)
        .version(&instance.version)
        .ttl(arguments.ttl);
    if let Some(id) = &instance.id {
        registration = registration.id(id);
    }
    for (key, value) in &instance.metadata {
        registration = registration.metadata(key, value);
    }
    if is_probed {
        registration = registration.status(InstanceStatus::Starting);
    }
    let mut last_error = None;
    loop {
        match context.client.register(registration.clone()).await {
            Ok(registered) => return Ok(registered),
            Err(error) if arguments.no_wait && error.code() != ErrorCode::InvalidArgument => {
                if last_error.replace(error.code()) != Some(error.code()) {
                    warn(format!(
                        "the instance is not registered yet, retrying: {error}"
                    ));
                }
                sleep(RETRY_INTERVAL).await;
            }
            Err(error) => return Err(failure(&error)),
        }
    }
}

/// Keeps the instance's status current, and reports if somebody else removes it.
async fn maintain(
    registered: &Registered,
    probe: Option<&(Probe, Connector)>,
    proxied: Option<Proxied>,
) -> Infallible {
    let probing = async {
        match probe {
            Some((probe, tls)) => follow_probe(registered, probe, tls, proxied).await,
            None => pending().await,
        }
    };
    tokio::select! {
        never = probing => never,
        never = report_eviction(registered) => never,
    }
}

/// Warns if somebody else removes the instance.
pub(super) async fn report_eviction(registered: &Registered) -> Infallible {
    let reason = registered.eviction().await;
    let (id, service) = (registered.id(), registered.service().name());
    let outlook = match registered.is_active() {
        true => "; it is registered again when the other program has gone",
        false => "",
    };
    warn(format!(
        "{id} is no longer registered in {service}: {reason}{outlook}"
    ));
    pending().await
}

async fn follow_probe(
    registered: &Registered,
    probe: &Probe,
    tls: &Connector,
    proxied: Option<Proxied>,
) -> Infallible {
    let program = proxied.map(|proxied| proxied.program.to_string());
    let address = program.as_deref().unwrap_or(registered.address());
    let interval = Duration::from_millis(probe.interval_ms.into());
    let check = async || {
        if let Some(Proxied { proxy, .. }) = proxied {
            let connected = TcpStream::connect(proxy).await;
            connected.context("its proxy is not listening")?;
        }
        probe::run(probe, address, tls).await
    };
    let set = async |status| {
        let update = InstanceUpdate {
            status: Some(status),
            ..InstanceUpdate::default()
        };
        // If no server responds, the client sends it to the next one that does.
        drop(registered.update(update).await);
    };
    let started = tokio::time::Instant::now();
    let mut has_warned = false;
    while let Err(error) = check().await {
        if !has_warned && started.elapsed() >= interval * probe.fall {
            has_warned = true;
            warn(format!(
                "{address} is still starting: {}",
                probe::output(&error)
            ));
        }
        sleep(interval.min(STARTUP_INTERVAL)).await;
    }
    set(InstanceStatus::Up).await;
    let mut verdict = Verdict::new(Some(true));
    loop {
        sleep(interval).await;
        let outcome = check().await;
        if !verdict.turns(outcome.is_ok(), probe) {
            continue;
        }
        match outcome {
            Ok(()) => set(InstanceStatus::Up).await,
            Err(error) => {
                warn(format!("{address} is down: {}", probe::output(&error)));
                set(InstanceStatus::Down).await;
            }
        }
    }
}
