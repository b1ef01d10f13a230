//! `quorate gateway`: the documents that map hosts and paths to services.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use quorate_policy::{MAX_DOCUMENT_BYTES, qualified_name};
use quorate_proto::v1::{DiscoverRequest, ServiceKey, Signature};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Failure, warn};
use quorate_xds::gateway::{
    self, ApplyGatewayRequest, Author, DeleteGatewayRequest, Gateway, GetGatewayRequest,
    ListGatewaysRequest, ListGatewaysResponse,
};
use serde_json::{Value, json};

use super::admin::{Signing, once, query, reach_channel, service_key};
use super::auth::warn_if_filtered;
use super::input_file::{file_name, read_text};
use super::output::{Format, Printer};
use super::{Connection, Ending, Group, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate gateway apply edge.yaml --why 'add the API'
      Store the document; the Envoys of that gateway follow it at once
  quorate gateway apply edge.yaml --dry-run
      Only validate it, without a server
  quorate gateway get edge > edge.yaml
      Print the stored document

A document:
  gateway: edge
  hosts:
    - names: [shop.example.com]
      tls: {cert_file: shop.crt, key_file: shop.key}
      routes:
        - {prefix: /api, service: orders, strip_prefix: true}
        - {service: web}

'quorate envoy gateway' prints the bootstrap of an Envoy that serves it.";

#[derive(Debug, Subcommand)]
pub enum Action {
    /// List the gateways of all namespaces (the default)
    List,
    /// Create or replace a gateway
    Apply {
        /// YAML or JSON file, or - for stdin
        file: PathBuf,
        /// Only validate the file; no server is contacted
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        signing: Signing,
    },
    /// Print a gateway's document
    Get {
        /// Name of the gateway, or NAMESPACE/NAME
        name: String,
    },
    /// Delete a gateway; its Envoys close their listeners
    Delete {
        /// Name of the gateway, or NAMESPACE/NAME
        name: String,
        #[command(flatten)]
        signing: Signing,
    },
}

pub(super) async fn run(Group { action, connection }: Group<Action>) -> Ending<()> {
    match action.unwrap_or(Action::List) {
        Action::List => list(&connection).await,
        Action::Apply {
            file,
            dry_run,
            signing,
        } => apply(&connection, &file, dry_run, signing).await,
        Action::Get { name } => get(&connection, &name).await,
        Action::Delete { name, signing } => delete(&connection, &name, signing).await,
    }
}

/// The gateways that the user may see.
pub async fn listed(connection: &Connection) -> Result<ListGatewaysResponse, Failure> {
    query(connection, Admin::list_gateways, ListGatewaysRequest {}).await
}

async fn list(connection: &Connection) -> Result<(), Failure> {
    let listed = listed(connection).await?;
    warn_if_filtered(listed.filtered);
    let printer = Printer::new(connection.output);
    let cell = |names: Vec<String>| match printer.format() {
        Format::Json => Value::from(names),
        Format::Table => names.join(",").into(),
    };
    let row = |gateway: &Gateway| {
        let hosts = gateway.hosts.iter().flat_map(|host| host.names.clone());
        let services = gateway.services();
        vec![
            json!(gateway.namespace),
            json!(gateway.name),
            json!(gateway.revision),
            cell(hosts.collect()),
            cell(services.iter().map(qualified_name).collect()),
        ]
    };
    let columns = ["namespace", "gateway", "revision", "hosts", "services"];
    printer.rows(&columns, listed.gateways.iter().map(row).collect())
}

async fn apply(
    connection: &Connection,
    file: &Path,
    is_dry_run: bool,
    signing: Signing,
) -> Result<(), Failure> {
    let text = read_text(file, "gateway", MAX_DOCUMENT_BYTES)?;
    let valid = gateway::parse(&text, &connection.namespace).map_err(|problems| {
        let message = format!(
            "{} is invalid (invalid_argument):\n{problems}",
            file_name(file)
        );
        usage(message)
    })?;
    if is_dry_run {
        return report(connection, &valid, "valid");
    }
    let request = ApplyGatewayRequest {
        text,
        namespace: connection.namespace.clone(),
        author: author(signing),
    };
    let applied = once(connection, Admin::apply_gateway, request).await?;
    // The change is made, so a slow server must not delay its report.
    let checking = Box::pin(warn_of_empty_services(connection, &valid));
    let _ = tokio::time::timeout(connection.request_timeout, checking).await;
    let outcome = if applied.changed {
        "applied"
    } else {
        "unchanged"
    };
    report(connection, &applied.gateway.unwrap_or_default(), outcome)
}

/// A service without an instance may be misspelt, or be an address.
async fn warn_of_empty_services(connection: &Connection, gateway: &Gateway) {
    let Ok(channel) = reach_channel(connection).await else {
        return;
    };
    for service in gateway.services() {
        let request = DiscoverRequest {
            service: Some((&service).into()),
            selector: String::new(),
        };
        let Ok(found) = channel.discover(request).await else {
            continue;
        };
        let snapshot = found.snapshot.unwrap_or_default();
        if snapshot.instances.is_empty() {
            warn(format!(
                "service {service} has no instances, so its routes respond with 503; 'quorate services' lists the names"
            ));
        }
    }
}

async fn get(connection: &Connection, name: &str) -> Result<(), Failure> {
    let ServiceKey { namespace, name } = service_key(connection, name)?;
    let request = GetGatewayRequest { namespace, name };
    let gateway = query(connection, Admin::get_gateway, request).await?;
    let text = gateway.text.strip_suffix('\n').unwrap_or(&gateway.text);
    let json = json!({
        "namespace": gateway.namespace,
        "gateway": gateway.name,
        "revision": gateway.revision,
        "text": gateway.text,
    });
    Printer::new(connection.output).raw_or_json(text, &json)
}

async fn delete(connection: &Connection, name: &str, signing: Signing) -> Result<(), Failure> {
    let key = service_key(connection, name)?;
    let request = DeleteGatewayRequest {
        namespace: key.namespace,
        name: key.name,
        author: author(signing),
    };
    let deleted = once(connection, Admin::delete_gateway, request).await?;
    report(connection, &deleted, "deleted")
}

fn author(signing: Signing) -> Option<Author> {
    let Signature { by, why, .. } = signing.into();
    Some(Author { by, why })
}

fn report(connection: &Connection, gateway: &Gateway, outcome: &str) -> Result<(), Failure> {
    let Gateway {
        namespace, name, ..
    } = gateway;
    let revision = Some(gateway.revision).filter(|revision| *revision > 0);
    let suffix = revision.map_or_else(String::new, |number| format!(" (revision {number})"));
    let line = format!("gateway {namespace}/{name}: {outcome}{suffix}");
    let value =
        json!({"namespace": namespace, "gateway": name, "revision": revision, "outcome": outcome});
    Printer::new(connection.output).step(&[&line], &value)
}
