//! The access of a connection's monitor to the servers: it lists the alternatives, and moves the client to one.

use std::sync::{Arc, OnceLock, Weak};

use super::{Servers, Shared};
use crate::driver::now;
use crate::driver::socket::{Socket, Target};
use crate::metrics::count;

/// Does not keep the servers alive, since they own the monitors.
#[derive(Clone, Debug, Default)]
pub(in crate::driver) struct WeakServers(pub(super) Arc<OnceLock<Weak<Shared>>>);

impl WeakServers {
    fn upgrade(&self) -> Option<Servers> {
        let shared = self.0.get()?.upgrade()?;
        Some(Servers { shared })
    }

    /// The other addresses, in the order in which the client would try them.
    pub(in crate::driver) fn others(&self, than: &Arc<Target>) -> Vec<Arc<Target>> {
        let Some(Servers { shared }) = self.upgrade() else {
            return Vec::new();
        };
        let servers = shared.servers.read();
        let order = shared.set.lock().candidates(now());
        let targets = order.into_iter().map(|index| servers[index].target.clone());
        targets.filter(|other| !Arc::ptr_eq(other, than)).collect()
    }

    /// Leaves a silent server for `socket`, a new connection to `other`. The two addresses may be the same.
    pub(in crate::driver) fn replace_silent(
        &self,
        silent: &Arc<Target>,
        other: &Arc<Target>,
        socket: Socket,
    ) {
        let Some(Servers { shared }) = self.upgrade() else {
            return;
        };
        tracing::info!(
            server = silent.address,
            next = other.address,
            "server is silent; moving"
        );
        count(&shared.counters.server_failures);
        let servers = shared.servers.read();
        let index = |target| {
            servers
                .iter()
                .position(|server| Arc::ptr_eq(&server.target, target))
        };
        if let (Some(silent), Some(other)) = (index(silent), index(other)) {
            let server = shared.set.lock().replace_silent(silent, other, now());
            *servers[other].current.lock() = Some(servers[other].connect(server, Some(socket)));
            shared.recovered.notify_waiters();
        }
    }
}
