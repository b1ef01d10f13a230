//! etcd's `--proxy`: the member never votes, and joins the cluster that the bootstrap flags describe.

use quorate_server_base::address;
use quorate_server_config::{Config, PeerUrl};

use super::gathering::{Place, v2};
use super::srv;

/// etcd's default peer port.
const PEER_PORT: &str = "2380";

/// Turns `--proxy` into a role and members to join.
pub(crate) fn configure(config: &mut Config) {
    let Some(role) = config.etcd.proxy else {
        return;
    };
    config.role = role;
    // It is all that etcd's proxy serves.
    config.enable_v2 = true;
    let members = std::mem::take(&mut config.initial_cluster).into_iter();
    config.join.extend(members.map(|member| member.url));

    // etcd's proxy has no peer port, so its command line leaves the default, which a member on the same host has.
    let is_default = |url: &str| address::is_local(url) && address::split(url).1 == PEER_PORT;
    config
        .advertise_peer
        .retain(|url| !is_default(url.as_str()));
    let client_port = config
        .listen_client
        .first()
        .and_then(|client| address::split(client.as_str()).1.parse::<u16>().ok());
    if let ([peer], Some(client_port)) = (&mut config.listen_peer[..], client_port)
        && config.advertise_peer.is_empty()
        && is_default(peer.as_str())
        && !address::is_wildcard(peer.as_str())
        && !peer.is_tls()
    {
        let port = client_port.saturating_add(u16::from(client_port > 0));
        if let Ok(beside) = format!("127.0.0.1:{port}").parse() {
            *peer = beside;
        }
    }
}

/// The members that a proxy finds by `--discovery` or `--discovery-srv`; none without those, or if it is no proxy.
///
/// # Errors
/// One sentence.
pub(super) async fn discover(config: &Config, own: &[String]) -> Result<Vec<PeerUrl>, String> {
    if config.etcd.proxy.is_none() {
        return Ok(Vec::new());
    }
    if let Some(discovery) = &config.discovery_v2
        && let Place::Surplus(members) = v2::gather(discovery, &config.name, None).await?
    {
        return Ok(members);
    }
    match &config.discovery_srv {
        Some(discovery) => Ok(Vec::from_iter(srv::lookup(discovery, own).await?)),
        None => Ok(Vec::new()),
    }
}
