//! Reports to the registry which unreachable members are not running, and so have no clients.

use std::io::ErrorKind;
use std::time::Duration;

use futures::future::join_all;
use quorate_server_base::address;
use quorate_server_base::peer_client::CONNECT_WITHIN;
use quorate_server_base::probe::resolve;
use tokio::time::{sleep, timeout};

use crate::member::Member;

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until this future is dropped.
pub(super) async fn report(member: Member) {
    let registry = member.registry();
    // Persistent instances are registered after the same barrier, and no view is complete without them.
    drop(member.read_barrier().await);
    loop {
        let mut stopped = Vec::new();
        if registry.needs_stopped() {
            let down = registry.members().into_iter().filter(|one| one.down_ms > 0);
            stopped = join_all(down.map(|one| if_stopped(&member, one.id))).await;
        }
        registry.set_stopped(stopped.into_iter().flatten().collect());
        sleep(INTERVAL).await;
    }
}

/// Returns the id if that member's peer ports refuse connections. A firewall between the members may do so too, so its
/// client ports must not accept any either.
async fn if_stopped(member: &Member, id: u64) -> Option<u64> {
    let members = member.node().status().members;
    let other = &members.iter().find(|one| one.id == id)?.member;
    for url in &other.peer_urls {
        (accepts(url).await == Some(false)).then_some(())?;
    }
    // A shared address is a load balancer's, or loopback.
    let own = &member.options().client_urls;
    for url in &other.client_urls {
        (own.contains(url) || accepts(url).await != Some(true)).then_some(())?;
    }
    Some(id)
}

/// False if all addresses of the host refuse a connection, and `None` if one does not respond.
async fn accepts(url: &str) -> Option<bool> {
    let attempt = async {
        match quorate_tls::tcp::connect(resolve(address::bare(url)).await.ok()?, None).await {
            Ok(_) => Some(true),
            Err(error) => (error.kind() == ErrorKind::ConnectionRefused).then_some(false),
        }
    };
    timeout(CONNECT_WITHIN, attempt).await.ok()?
}
