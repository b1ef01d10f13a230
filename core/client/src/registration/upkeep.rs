//! Keeps a running program listed at an address where it can be reached: after another program has taken its id and
//! gone, and after its host has lost the published address.

use std::net::IpAddr;
use std::time::Duration;

use quorate_proto::v1::FindAbsentRequest;

use super::host::is_of_this_host;
use crate::backup::Registry;
use crate::client::Client;
use crate::notice::notice;

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the client is closed or dropped.
pub(super) fn start(client: &Client) {
    let weak = client.downgrade();
    let upkeep = async move {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let Some(client) = weak.upgrade() else {
                return;
            };
            let hosts = client.inner.session.published_hosts().into_iter();
            for lost in hosts.filter(|host| !is_of_this_host(*host)) {
                Box::pin(client.leave_address(lost)).await;
            }
            Box::pin(client.reclaim_ids()).await;
        }
    };
    let closing = client.inner.closing.clone();
    (client.inner.runtime).spawn(closing.run_until_cancelled_owned(upkeep));
}

impl Client {
    /// Does nothing until the client has connected from another address that other hosts can call.
    async fn leave_address(&self, lost: IpAddr) {
        *self.inner.host.lock().await = None;
        let host = self.outward_route().await.map(|route| route.local.ip());
        if let Ok(host) = host
            && !host.to_canonical().is_loopback()
            && is_of_this_host(host)
        {
            notice!(
                "this host no longer has the address {lost}; registering its instances at {host}"
            );
            self.inner.session.relocate(lost, host);
        }
    }

    async fn reclaim_ids(&self) {
        for (service, owners) in self.inner.session.displaced() {
            let request = FindAbsentRequest {
                service: Some((&service).into()),
                ids: owners.keys().cloned().collect(),
            };
            let send = |mut registry: Registry, request| async move {
                registry.find_absent(request).await
            };
            let absent = self.ask_registry("register", request, send);
            // After a failure, the next round asks again.
            for id in absent.await.unwrap_or_default().ids {
                if let Some(owner) = owners.get(&id) {
                    self.inner.session.reclaim(*owner);
                }
            }
        }
    }
}
