//! The settings of Consul's API.

use clap::Args;
use quorate_mapping::consul::node_id;
use quorate_server_config::{ListenAddress, Period};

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

    /// Comma-separated metadata of this member's node in Consul's API. An edge node's is set through
    /// /v1/catalog/register instead [default: none]
    #[arg(
        long,
        env = "QUORATE_CONSUL_NODE_META",
        value_name = "KEY:VALUE",
        value_delimiter = ',',
        value_parser = entry,
        help_heading = "Addresses",
        hide_env_values = true
    )]
    pub(crate) consul_node_meta: Vec<(String, String)>,

    /// ID of this member's node in Consul's API [default: derived from the member's ID]
    #[arg(
        long,
        env = "QUORATE_CONSUL_NODE_ID",
        value_name = "UUID",
        value_parser = node_id,
        help_heading = "Addresses",
        hide_env_values = true
    )]
    pub(crate) consul_node_id: Option<String>,

    /// How long a member keeps the Consul registrations of a host whose edge node is gone [default: 72h]
    #[arg(
        long,
        env = "QUORATE_CONSUL_RECONNECT_TIMEOUT",
        value_name = "DURATION",
        help_heading = "Addresses",
        hide_env_values = true
    )]
    pub(crate) consul_reconnect_timeout: Option<Period>,

    /// An edge node that stops in good order also ends its host's Consul sessions at once, as Consul's agent does.
    /// Otherwise they outlast a quick restart [default: false]
    #[arg(long, env = "QUORATE_CONSUL_LEAVE_ENDS_SESSIONS", value_name = "BOOL", num_args = 0..=1,
          default_missing_value = "true", help_heading = "Addresses", hide_env_values = true)]
    pub(crate) consul_leave_ends_sessions: Option<bool>,
}

fn entry(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once(':').ok_or("write KEY:VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
