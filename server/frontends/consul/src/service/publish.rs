//! Brings a live instance in line with its registration, without waiting for its slot's leader or its next heartbeat.

use quorate_proto::v1;
use quorate_server_service::Permitted;
use quorate_types::Instance;

use super::{Name, Registration, State};
use crate::record::CheckStatus;

/// The lease of an instance without heartbeats. Its slot's leader renews it, or the member that holds its change.
const LEASE_MS: u32 = 30_000;

impl State {
    /// A TTL check keeps its status, or gets `first`.
    pub(super) async fn publish(&self, user: &Permitted, name: &Name, first: CheckStatus) {
        self.renew(user, name).await;
        let current = self.directory().by_id.get(name).cloned();
        if let Some(one) = current.filter(|one| one.record.has_ttl()) {
            let live = user.instance(&one.service, &name.id).await;
            let status = live.and_then(|live| CheckStatus::of(&live.metadata));
            let instance = one.reporting(status.unwrap_or(first));
            register(user, &one, &instance, instance.ttl.as_millis()).await;
        }
    }

    /// Registers what neither a heartbeat nor a probe keeps alive: an instance without a check, one whose probe is
    /// paused, or a held removal.
    pub(super) async fn renew(&self, user: &Permitted, name: &Name) {
        let (stored, current) = {
            let directory = self.directory();
            (directory.stored(name), directory.by_id.get(name).cloned())
        };
        let service = current.as_ref().map(|one| &one.service);
        if let Some(gone) = stored.filter(|one| Some(&one.service) != service) {
            register(user, &gone, &gone.deregistered(), LEASE_MS).await;
        }
        let is_paused =
            |one: &Registration| one.probe.is_some() && one.record.maintenance.is_some();
        if let Some(one) = current.filter(|one| one.record.check.is_none() || is_paused(one)) {
            register(user, &one, &one.instance, LEASE_MS).await;
        }
    }
}

/// After a failure the registration stands all the same, and the next renewal or heartbeat tries again.
async fn register(user: &Permitted, one: &Registration, instance: &Instance, ttl_ms: u32) {
    let live = v1::Instance {
        ttl_ms,
        ..instance.into()
    };
    if let Err(error) = user.register_persistent(&one.service, live).await {
        tracing::warn!(service = %one.service, id = instance.id, %error, "cannot register a Consul instance");
    }
}
