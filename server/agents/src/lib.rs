//! The commands that keep running beside a cluster: `mirror`, `bridge`, the Kubernetes `sync`, and `envoy` with its sidecar.
//!
//! They share the connection flags and the output of the command line. `metrics_server` serves their `/metrics`.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

mod bridge;
mod envoy;
mod metrics_server;
mod mirror;
mod sync;

use std::process::ExitCode;

use clap::Subcommand;
use quorate_server_cli::With;

#[derive(Debug, Subcommand)]
pub enum AgentCommand {
    /// Register the endpoints of a Kubernetes cluster as instances, or follow its replica counts
    #[command(after_help = sync::EXAMPLES)]
    Sync(Box<With<sync::SyncArguments>>),
    /// Copy instances to and from a running Consul, Nacos or Eureka, while programs move
    #[command(after_help = bridge::EXAMPLES)]
    Bridge(Box<With<bridge::BridgeArguments>>),
    /// Configure Envoy as a gateway, or run it as a program's sidecar
    #[command(after_help = envoy::EXAMPLES)]
    Envoy(Box<With<envoy::EnvoyArguments>>),
    /// Copy a live etcd or Quorate cluster into another one, and follow its changes
    #[command(after_help = mirror::EXAMPLES)]
    Mirror(Box<mirror::MirrorArguments>),
}

/// Runs an agent to its end.
pub fn run(command: AgentCommand) -> ExitCode {
    quorate_server_cli::block_on(async {
        match command {
            AgentCommand::Sync(with) => Box::pin(sync::run(*with)).await,
            AgentCommand::Bridge(with) => Box::pin(bridge::run(*with)).await,
            AgentCommand::Envoy(arguments) => Box::pin(envoy::run(*arguments)).await,
            AgentCommand::Mirror(arguments) => Box::pin(mirror::run(*arguments)).await,
        }
    })
}
