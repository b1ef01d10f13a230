//! The settings of Consul's API.

use clap::Args;
use quorate_server_config::ListenAddress;

#[derive(Args, Debug, Default)]
pub(crate) struct ConsulArguments {
    /// Comma-separated addresses that serve Consul's catalog, health and agent API, such as 127.0.0.1:8500. They use
    /// TLS if the client port has a certificate, unless they begin with http:// [default: none]
    #[arg(
        long,
        env = "QUORATE_LISTEN_CONSUL",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        help_heading = "Addresses",
        hide_env_values = true
    )]
    pub(crate) listen_consul: Vec<ListenAddress>,

    /// Name of the datacenter in Consul's API. Use the same value on every member [default: dc1]
    #[arg(
        long,
        env = "QUORATE_CONSUL_DATACENTER",
        value_name = "NAME",
        help_heading = "Addresses",
        hide_env_values = true
    )]
    pub(crate) consul_datacenter: Option<String>,
}
