//! `quorate envoy gateway`: prints the bootstrap of a gateway.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use quorate_policy::parse_service;
use quorate_server_base::authority::files;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_cli::gateway::listed;
use quorate_server_cli::output::Printer;
use quorate_server_cli::{Connection, Ending, failure, usage};
use quorate_types::ServiceKey;
use quorate_xds::gateway;
use quorate_xds::proxy::Settings;

use super::bootstrap::{Access, NodeArguments, absolute};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate envoy gateway edge > envoy.json && envoy -c envoy.json
      Serve the document that 'quorate gateway apply' has stored as 'edge'
  quorate envoy gateway edge --credentials edge.pem --listen-http 80 --listen-https 443 --cert-dir /etc/edge
      The same in a secure cluster, with the document's certificates in /etc/edge

The bootstrap has this command's endpoints and the paths of its TLS files, so run it on the gateway's machine. With a \
NAME, it contacts no server. Changes of the document, of policies and of instances need no new bootstrap.";

#[derive(Args, Debug)]
pub struct GatewayArguments {
    /// Name of the gateway, or NAMESPACE/NAME [default: the only gateway of the namespace]
    name: Option<String>,
    /// Address for HTTP
    #[arg(long, value_name = "[IP:]PORT", default_value = "8080", value_parser = super::public)]
    listen_http: SocketAddr,
    /// Address for HTTPS, which is open while a host of the document has TLS
    #[arg(long, value_name = "[IP:]PORT", default_value = "8443", value_parser = super::public)]
    listen_https: SocketAddr,
    /// Directory in which the document's relative file names are found
    #[arg(long, value_name = "DIR", default_value = ".")]
    cert_dir: PathBuf,
    /// Zone of the gateway, for policies that prefer the local zone
    #[arg(long, default_value = "", hide_default_value = true)]
    zone: String,
    /// With TLS to the servers: directory for two small files through which Envoy follows renewed credentials
    /// [default: that of the credentials]
    #[arg(long, value_name = "DIR")]
    sds_dir: Option<PathBuf>,
    #[command(flatten)]
    node: NodeArguments,
}

pub(super) async fn run(connection: &Connection, arguments: GatewayArguments) -> Ending {
    let access = Access::of(connection)?;
    let (http, https) = (arguments.listen_http, arguments.listen_https);
    if http.port() == 0 || https.port() == 0 || http == https {
        return Err(usage(
            "--listen-http and --listen-https need two different addresses, with ports from 1 to 65535",
        ));
    }
    let name = match arguments.name {
        Some(name) => parse_service(&name, &connection.namespace),
        None => ServiceKey::new(&connection.namespace, &only_gateway(connection).await?),
    };
    let name = name.map_err(|error| failure(&error))?;
    warn(format!(
        "Envoy opens its ports only while the gateway {name} exists; 'quorate gateway list' shows whether it does"
    ));
    let caller = access.service().unwrap_or_else(|| name.clone());
    let settings = Settings::Gateway(gateway::Settings {
        name,
        http,
        https,
        directory: absolute(&arguments.cert_dir)?,
    });
    if access.authorization.is_some() {
        quorate_server_cli::output::protect_stdout()?;
        warn("the bootstrap contains the password or token; keep it private");
    }
    let beside = access
        .tls_file()
        .map_or(Path::new("."), files::directory_of);
    let directory = arguments.sds_dir.unwrap_or_else(|| beside.to_owned());
    let bootstrap = access
        .bootstrap(
            &arguments.node,
            settings,
            (caller, &arguments.zone),
            &directory,
        )
        .map_err(|why| {
            Failure::new(
                why.exit(),
                format!("{why}; name another directory with --sds-dir"),
            )
        })?;
    Printer::new(connection.output).raw(format!("{bootstrap:#}").as_bytes())?;
    Ok(0.into())
}

async fn only_gateway(connection: &Connection) -> Result<String, Failure> {
    let mut gateways = listed(connection).await?.gateways;
    gateways.retain(|gateway| gateway.namespace == connection.namespace);
    let namespace = &connection.namespace;
    match &gateways[..] {
        [only] => Ok(only.name.clone()),
        [] => Err(Failure::new(
            Exit::NotFound,
            format!("namespace {namespace} has no gateway; store one with 'quorate gateway apply'"),
        )),
        _ => Err(usage(format!(
            "namespace {namespace} has several gateways; name one of those that 'quorate gateway list' shows"
        ))),
    }
}
