//! `quorate persistent`: instances without a client of their own.

use std::time::Duration;

use clap::{Args, Subcommand};
use quorate_proto::v1;
use quorate_proto::v1::decision::What;
use quorate_proto::v1::probe::Kind;
use serde_json::Value;

use super::admin::{Signing, decide};
use super::output::Printer;
use super::register::InstanceArguments;
use super::{Connection, Ending, seconds};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate persistent add db 10.0.0.9:5432 --probe tcp
      Register a database that is up while it accepts TCP connections
  quorate persistent add legacy 10.0.0.8:80 --probe http:/health --interval 2 --fall 5
      Probe over HTTP every 2 seconds, and mark the instance down after 5 failures
  quorate persistent remove db 10.0.0.9:5432

Without a subcommand, lists the persistent instances. 'quorate instances SERVICE' shows their health.";

#[derive(Args, Debug)]
pub(crate) struct PersistentArguments {
    #[command(subcommand)]
    command: Option<PersistentCommand>,
    #[command(flatten)]
    signing: Signing,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Subcommand)]
enum PersistentCommand {
    /// Add or update a persistent instance
    Add(Box<Addition>),
    /// Remove a persistent instance
    Remove {
        /// Service name
        service: String,
        /// Instance ID, which is its address unless --id was given
        id: String,
    },
}

#[derive(Args, Debug)]
struct Addition {
    #[command(flatten)]
    instance: InstanceArguments,
    /// Health check that the servers run: tcp, http:/PATH, grpc or grpc:SERVICE [default: none, always up]
    #[arg(long, value_name = "KIND", value_parser = kind)]
    probe: Option<Kind>,
    /// Interval between probes, in seconds, from 0.1 to 3600
    #[arg(long, value_name = "SECONDS", default_value = "5", value_parser = seconds, requires = "probe")]
    interval: Duration,
    /// Timeout of a probe, in seconds, at most 60
    #[arg(long, value_name = "SECONDS", default_value = "2", value_parser = seconds, requires = "probe")]
    timeout: Duration,
    /// Consecutive successes that mark the instance up, from 1 to 100
    #[arg(long, value_name = "N", default_value_t = 2, requires = "probe")]
    rise: u32,
    /// Consecutive failures that mark the instance down, from 1 to 100
    #[arg(long, value_name = "N", default_value_t = 3, requires = "probe")]
    fall: u32,
}

fn kind(text: &str) -> Result<Kind, String> {
    match text.split_once(':').unwrap_or((text, "")) {
        ("tcp", "") => Ok(Kind::Tcp(true)),
        ("http", path) if !path.starts_with("//") => Ok(Kind::HttpPath(path.to_owned())),
        ("grpc", service) => Ok(Kind::GrpcService(service.to_owned())),
        _ => Err("expected tcp, http:/PATH, grpc or grpc:SERVICE".to_owned()),
    }
}

pub(super) async fn run(arguments: PersistentArguments) -> Ending {
    let connection = &arguments.connection;
    let key = |name| {
        Some(v1::ServiceKey {
            namespace: connection.namespace.clone(),
            name,
        })
    };
    let millis = |time: Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
    let what = arguments.command.map(|command| match command {
        PersistentCommand::Remove { service, id } => What::DeleteInstance(v1::DeregisterRequest {
            service: key(service),
            id,
        }),
        PersistentCommand::Add(addition) => {
            let Addition {
                instance,
                probe,
                interval,
                timeout,
                rise,
                fall,
            } = *addition;
            What::PutInstance(v1::PersistentInstance {
                service: key(instance.service),
                instance: Some(v1::Instance {
                    id: instance.id.unwrap_or_default(),
                    address: instance.address,
                    weight: instance.weight.into(),
                    zone: instance.zone,
                    version: instance.version,
                    metadata: instance.metadata.into_iter().collect(),
                    ..Default::default()
                }),
                probe: probe.map(|kind| v1::Probe {
                    kind: Some(kind),
                    interval_ms: millis(interval),
                    timeout_ms: millis(timeout),
                    rise,
                    fall,
                }),
            })
        }
    });
    let all = decide(connection, what, arguments.signing).await?.instances;
    let columns = [
        "namespace",
        "service",
        "id",
        "address",
        "probe",
        "interval_ms",
    ];
    Printer::new(connection.output).rows(&columns, all.into_iter().map(row).collect())?;
    Ok(0.into())
}

fn row(one: v1::PersistentInstance) -> Vec<Value> {
    let (service, instance) = (
        one.service.unwrap_or_default(),
        one.instance.unwrap_or_default(),
    );
    let interval = one.probe.as_ref().map(|probe| probe.interval_ms);
    let probe = one
        .probe
        .and_then(|probe| probe.kind)
        .map(|kind| match kind {
            Kind::Tcp(_) => "tcp".to_owned(),
            Kind::HttpPath(path) => format!("http:{path}"),
            Kind::GrpcService(service) => format!("grpc:{service}"),
        });
    vec![
        service.namespace.into(),
        service.name.into(),
        instance.id.into(),
        instance.address.into(),
        probe.into(),
        interval.into(),
    ]
}
