//! `quorate envoy`: Envoy as a gateway or a sidecar, with this cluster as its control plane.

mod bootstrap;
mod gateway;
mod process;
mod sidecar;

use std::net::{IpAddr, SocketAddr};

use clap::Subcommand;
use quorate_server_cli::{Ending, With};
use quorate_types::input;

pub(crate) type EnvoyArguments = quorate_server_cli::Required<Action>;

#[derive(Debug, Subcommand)]
pub enum Action {
    /// Print the bootstrap of an Envoy that serves a gateway document
    #[command(after_help = gateway::EXAMPLES)]
    Gateway(Box<gateway::GatewayArguments>),
    /// Run Envoy beside a program: registration, outbound balancing, inbound mutual TLS, caller lists and limits
    #[command(after_help = sidecar::EXAMPLES)]
    Sidecar(Box<sidecar::SidecarArguments>),
}

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate envoy gateway edge > envoy.json && envoy -c envoy.json
      Serve the hosts and paths of the gateway document 'edge'
  quorate envoy sidecar --service shop --port 8080 --upstream orders=9001 -- ./shop
      Run ./shop behind a sidecar; it calls the service 'orders' at 127.0.0.1:9001";

pub(super) async fn run(with: With<EnvoyArguments>) -> Ending {
    match with.arguments.action {
        Action::Gateway(arguments) => gateway::run(&with.connection, *arguments).await,
        Action::Sidecar(arguments) => {
            let with = With::new(*arguments, with.connection);
            Box::pin(with.run_configured(quorate::Builder::for_sidecar, sidecar::run)).await
        }
    }
}

/// Parses `[IP:]PORT`. A port alone is on all IPv4 interfaces.
fn public(text: &str) -> Result<SocketAddr, String> {
    socket_address(text, [0, 0, 0, 0].into())
}

/// Parses `[IP:]PORT`. A port alone is on the loopback interface.
fn local(text: &str) -> Result<SocketAddr, String> {
    let address = socket_address(text, [127, 0, 0, 1].into())?;
    match address.port() {
        0 => Err("expected a port from 1 to 65535".to_owned()),
        _ => Ok(address),
    }
}

fn socket_address(text: &str, default: IpAddr) -> Result<SocketAddr, String> {
    let text = input::address(text).replace("localhost:", "127.0.0.1:");
    let port = text.strip_prefix(':').unwrap_or(&text).parse();
    port.map(|port| SocketAddr::new(default, port))
        .or_else(|_| text.parse())
        .map_err(|_| {
            "expected PORT or IP:PORT, such as 8080, 10.0.0.5:8080 or [::1]:8080".to_owned()
        })
}
