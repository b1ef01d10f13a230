//! Keeps a running program listed at an address where it can be reached: after another program has taken its id and
//! gone, and after its host has lost the published address.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::v1::FindAbsentRequest;
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_types::{Error, ServiceKey};

use super::address;
use super::host::is_of_this_host;
use crate::client::Client;
use crate::driver::call::{Repeat, timed};
use crate::driver::connection::Connection;
use crate::error::Operation;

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
            address::log(&format!(
                "this host no longer has the address {lost}; registering its instances at {host}"
            ));
            self.inner.session.relocate(lost, host);
        }
    }

    async fn reclaim_ids(&self) {
        for (service, owners) in self.inner.session.displaced() {
            let absent = self.find_absent(&service, owners.keys().cloned().collect());
            // After a failure, the next round asks again.
            for id in absent.await.unwrap_or_default() {
                if let Some(owner) = owners.get(&id) {
                    self.inner.session.reclaim(*owner);
                }
            }
        }
    }

    async fn find_absent(
        &self,
        service: &ServiceKey,
        ids: Vec<String>,
    ) -> Result<Vec<String>, Error> {
        let service = Some(service.into());
        let request = &FindAbsentRequest { service, ids };
        let attempt = |connection: Arc<Connection>, time| {
            let mut registry = RegistryClient::new(connection.channel());
            async move { registry.find_absent(timed(request.clone(), time)).await }
        };
        let operation = Operation::plain("register").without_quorum();
        let response = self
            .call_either(|calls| async move { calls.call(operation, Repeat::Safe, attempt).await });
        Ok(response.await?.ids)
    }
}
