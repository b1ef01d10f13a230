//! `quorate persistent`: instances without a client of their own.

use clap::{Args, Subcommand};
use quorate_proto::v1;
use quorate_proto::v1::decision::What;
use quorate_proto::v1::probe::Kind;
use serde_json::Value;

use super::admin::{Signing, decide, reach, submit};
use super::output::{Format, Printer};
use super::register::instance::{InstanceArguments, ProbeArguments};
use super::{Connection, Ending};
use crate::address;
use crate::failure::warn;

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate persistent add db 10.0.0.9:5432 --probe tcp
      Register a database that is up while it accepts TCP connections
  quorate persistent add legacy 10.0.0.8:80 --probe http:/health --interval 2 --fall 5
      Probe over HTTP every 2 seconds, and mark the instance down after 5 failures
  quorate persistent remove db 10.0.0.9:5432

The servers run the probes. Without a subcommand, lists the persistent instances. 'quorate instances SERVICE' \
shows their health.";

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
    #[command(flatten)]
    probe: ProbeArguments,
}

const COLUMNS: [&str; 6] = [
    "namespace",
    "service",
    "id",
    "address",
    "probe",
    "interval_ms",
];

pub(super) async fn run(arguments: PersistentArguments) -> Ending {
    let connection = &arguments.connection;
    let printer = Printer::new(connection.output);
    let what = arguments.command.map(|command| change(command, connection));
    match what {
        // Listing them all after each change would make adding many quadratic. The JSON output is the whole list.
        Some(what) if printer.format() == Format::Table => {
            let (mut admin, _) = reach(connection).await?;
            submit(&mut admin, what.clone(), arguments.signing).await?;
            match what {
                What::PutInstance(added) => printer.rows(&COLUMNS, vec![row(added)])?,
                _ => printer.step(&["1 removed"], &Value::Null)?,
            }
        }
        what => {
            let all = decide(connection, what, arguments.signing).await?.instances;
            printer.rows(&COLUMNS, all.into_iter().map(row).collect())?;
        }
    }
    Ok(0.into())
}

fn change(command: PersistentCommand, connection: &Connection) -> What {
    let key = |name| {
        Some(v1::ServiceKey {
            namespace: connection.namespace.clone(),
            name,
        })
    };
    let Addition { instance, probe } = match command {
        PersistentCommand::Add(addition) => *addition,
        PersistentCommand::Remove { service, id } => {
            let service = key(service);
            return What::DeleteInstance(v1::DeregisterRequest { service, id });
        }
    };
    instance.warn_of_joined_labels();
    // This machine need not be the instance's, so nothing can be derived.
    let is_remote = !connection
        .endpoints
        .iter()
        .any(|endpoint| address::is_local(endpoint));
    if let Some(warning) = address::instance_warning(&instance.address, is_remote) {
        warn(warning);
    }
    let id = instance.id.filter(|id| !id.is_empty());
    What::PutInstance(v1::PersistentInstance {
        service: key(instance.service),
        instance: Some(v1::Instance {
            id: id.unwrap_or_else(|| instance.address.clone()),
            address: instance.address,
            weight: instance.weight.into(),
            zone: instance.zone,
            version: instance.version,
            metadata: instance.metadata.into_iter().collect(),
            ..Default::default()
        }),
        probe: probe.probe(),
    })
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
