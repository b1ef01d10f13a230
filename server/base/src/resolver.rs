//! A DNS client, for the system's servers or for those that a flag names.

use std::net::SocketAddr;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;

/// Uses the system's servers if `servers` is empty.
///
/// # Errors
/// The system's DNS configuration cannot be read.
pub fn build(
    servers: &[SocketAddr],
    configure: impl FnOnce(&mut ResolverOpts),
) -> Result<TokioResolver, NetError> {
    let server = |address: &SocketAddr| {
        let mut connections = vec![ConnectionConfig::udp(), ConnectionConfig::tcp()];
        for connection in &mut connections {
            connection.port = address.port();
        }
        NameServerConfig::new(address.ip(), true, connections)
    };
    let mut builder = if servers.is_empty() {
        TokioResolver::builder_tokio()?
    } else {
        let config = ResolverConfig::from_name_servers(servers.iter().map(server).collect());
        TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
    };
    configure(builder.options_mut());
    builder.build()
}
