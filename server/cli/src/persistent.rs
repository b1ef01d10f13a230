//! `quorate persistent`: instances without a client of their own.

use std::collections::HashMap;

use clap::{Args, Subcommand};
use futures::{StreamExt, TryStreamExt, stream};
use quorate_proto::v1::decision::What;
use quorate_proto::{convert, v1};
use quorate_server_base::address;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_base::probe::syntax::kind_text;
use serde_json::Value;

use super::admin::{decide, reach, submit};
use super::output::{Format, Printer};
use super::register::instance::{InstanceArguments, ProbeArguments};
use super::registry_calls::{OUT_OF_SERVICE, PENDING, discover, key, out_of_service};
use super::{Connection, Ending, Signed};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate persistent add db 10.0.0.9:5432 --probe tcp
      Register a database that is up while it accepts TCP connections
  quorate persistent add legacy 10.0.0.8:80 --probe http:/health --interval 2 --fall 5
      Probe over HTTP every 2 seconds, and mark the instance down after 5 failures
  quorate persistent add vault 10.0.0.7:8200 --probe https:/health --probe-ca ca.pem
      Probe over TLS, and trust the CAs in ca.pem
  quorate persistent remove db 10.0.0.9:5432

The servers run the probes. Without a subcommand, prints the definitions. 'quorate persistent list' adds each \
instance's status, and 'quorate why INSTANCE' shows the output of a failed probe.";

#[derive(Debug, Subcommand)]
pub enum PersistentCommand {
    /// List the persistent instances of all namespaces, with their status
    List,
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
pub struct Addition {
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

pub(super) async fn run(arguments: Signed<PersistentCommand>) -> Ending<()> {
    let connection = &arguments.connection;
    let printer = Printer::new(connection.output);
    let what = match arguments.action {
        None => None,
        Some(PersistentCommand::List) => {
            let all = decide(connection, None, arguments.signing).await?.instances;
            let columns = [&COLUMNS[..], &["status"]].concat();
            return printer.rows(&columns, rows_with_status(connection, &all).await?);
        }
        Some(PersistentCommand::Add(addition)) => Some(add(*addition, connection)?),
        Some(PersistentCommand::Remove { service, id }) => {
            let service = Some(key(connection, &service));
            Some(What::DeleteInstance(v1::DeregisterRequest {
                service,
                id,
                signature: None,
            }))
        }
    };
    match what {
        // Listing them all after each change would make adding many quadratic. The JSON output is the whole list.
        Some(what) if printer.format() == Format::Table => {
            let (admin, _) = reach(connection).await?;
            submit(&admin, what.clone(), arguments.signing).await?;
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
    Ok(())
}

/// Reads each service once. The definitions are in the order of their services.
async fn rows_with_status(
    connection: &Connection,
    all: &[v1::PersistentInstance],
) -> Result<Vec<Vec<Value>>, Failure> {
    const MAX_IN_FLIGHT: usize = 16;
    stream::iter(all.chunk_by(|a, b| a.service == b.service))
        .map(|definitions| rows_of_service(connection, definitions))
        .buffered(MAX_IN_FLIGHT)
        .try_concat()
        .await
}

async fn rows_of_service(
    connection: &Connection,
    definitions: &[v1::PersistentInstance],
) -> Result<Vec<Vec<Value>>, Failure> {
    let service = definitions[0].service.clone().unwrap_or_default();
    let snapshot = discover(connection, service).await?;
    let listed = snapshot.instances.iter().map(|one| {
        let status = convert::status(one.status);
        (&*one.id, status.map_or("unknown", |status| status.name()))
    });
    let hidden = out_of_service(&snapshot).map(|id| (id, OUT_OF_SERVICE));
    let statuses: HashMap<&str, &str> = listed.chain(hidden).collect();
    let rows = definitions.iter().map(|one| {
        let status = one.instance.as_ref().and_then(|one| statuses.get(&*one.id));
        let mut row = row(one.clone());
        row.push(status.copied().unwrap_or(PENDING).into());
        row
    });
    Ok(rows.collect())
}

fn add(Addition { instance, probe }: Addition, connection: &Connection) -> Result<What, Failure> {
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
    Ok(What::PutInstance(v1::PersistentInstance {
        service: Some(key(connection, &instance.service)),
        instance: Some(v1::Instance {
            id: id.unwrap_or_else(|| instance.address.clone()),
            address: instance.address,
            weight: instance.weight.into(),
            zone: instance.zone,
            version: instance.version,
            metadata: instance.metadata.into_iter().collect(),
            ..Default::default()
        }),
        probe: probe
            .for_servers()
            .map_err(|error| super::failure(&error))?,
    }))
}

fn row(one: v1::PersistentInstance) -> Vec<Value> {
    let service = one.service.unwrap_or_default();
    let instance = one.instance.unwrap_or_default();
    let interval = one.probe.as_ref().map(|probe| probe.interval_ms);
    let probe = one.probe.and_then(|probe| probe.kind).map(kind_text);
    vec![
        service.namespace.into(),
        service.name.into(),
        instance.id.into(),
        instance.address.into(),
        probe.into(),
        interval.into(),
    ]
}
