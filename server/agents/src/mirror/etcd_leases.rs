//! The leases of an etcd destination: granted with the source's ids, and renewed until they end in the source.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::stream::{self, StreamExt, TryStreamExt};
use quorate_proto::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest};
use quorate_proto::v1::MirroredLease;
use quorate_server_admin::Admin;
use quorate_store::EtcdError;
use tokio::time::Instant;

use super::cluster::{CONCURRENT_CALLS, Cluster};
use super::stop::Stop;

/// The TTL for a lease that has ended in the source. The deletion of its keys follows in the source's history.
const ENDED_LEASE_TTL: i64 = 60;
const RENEWAL_TICK: Duration = Duration::from_millis(250);
const RENEWALS_PER_CALL: usize = 1_000;

pub(super) struct Leases<'a> {
    source: &'a Cluster,
    etcd: &'a Cluster,
    /// When each lease is to be renewed.
    due: RefCell<BTreeMap<i64, Instant>>,
}

impl<'a> Leases<'a> {
    /// Takes over the leases that the destination has.
    pub(super) async fn adopt(source: &'a Cluster, etcd: &'a Cluster) -> Result<Self, Stop> {
        let (ids, now) = (etcd.lease_ids().await?, Instant::now());
        let due = RefCell::new(ids.into_iter().map(|id| (id, now)).collect());
        Ok(Self { source, etcd, due })
    }

    pub(super) fn ids(&self) -> BTreeSet<i64> {
        self.due.borrow().keys().copied().collect()
    }

    /// Grants the leases that the destination lacks. An id of 0 is no lease.
    pub(super) async fn ensure(&self, mut ids: BTreeSet<i64>) -> Result<(), Stop> {
        ids.retain(|id| *id != 0 && !self.due.borrow().contains_key(id));
        let leases = self.source.lease_ttls(ids.into_iter().collect()).await?;
        let grants = stream::iter(leases).map(|lease| self.grant(lease));
        grants
            .buffer_unordered(CONCURRENT_CALLS)
            .try_collect()
            .await
    }

    async fn grant(&self, lease: MirroredLease) -> Result<(), Stop> {
        let ttl = match lease.ttl_seconds {
            0 => ENDED_LEASE_TTL,
            ttl => ttl,
        };
        let request = LeaseGrantRequest { id: lease.id, ttl };
        match self.etcd.try_call(Admin::lease_grant, request).await {
            Err(status) if !status.is(EtcdError::LeaseExists) => {
                Err(Stop::of(self.etcd.name, &status))
            }
            _ => {
                self.due.borrow_mut().insert(lease.id, Instant::now());
                Ok(())
            }
        }
    }

    /// Revokes the leases that have no keys. The deletion of keys comes from the source's history.
    pub(super) async fn end(&self, ids: Vec<i64>) -> Result<(), Stop> {
        let end = |id| async move {
            let request = LeaseTimeToLiveRequest { id, keys: true };
            let lease = self.etcd.call(Admin::lease_time_to_live, request).await?;
            if lease.keys.is_empty() {
                self.due.borrow_mut().remove(&id);
                // If this fails, the lease expires.
                let request = LeaseRevokeRequest { id };
                drop(self.etcd.try_call(Admin::lease_revoke, request).await);
            }
            Ok(())
        };
        let ends = stream::iter(ids).map(end);
        ends.buffer_unordered(CONCURRENT_CALLS).try_collect().await
    }

    /// Renews each lease after a third of its TTL. Returns only a failure.
    pub(super) async fn keep_alive(&self) -> Stop {
        loop {
            let now = Instant::now();
            let due: Vec<_> = {
                let all = self.due.borrow();
                all.iter()
                    .filter(|(_, at)| **at <= now)
                    .map(|(id, _)| *id)
                    .collect()
            };
            for ids in due.chunks(RENEWALS_PER_CALL) {
                if let Err(stop) = self.renew(ids).await {
                    return stop;
                }
            }
            tokio::time::sleep(RENEWAL_TICK).await;
        }
    }

    async fn renew(&self, ids: &[i64]) -> Result<(), Stop> {
        let call = async {
            let responses = self.etcd.channel.lease_keep_alive(ids.to_vec()).await?;
            responses
                .into_stream()
                .take(ids.len())
                .try_collect::<Vec<_>>()
                .await
        };
        let responses = self.etcd.within_timeout(call).await?;
        let mut all = self.due.borrow_mut();
        for response in responses {
            let Some(due) = all.get_mut(&response.id) else {
                continue;
            };
            if response.ttl <= 0 {
                return Err(Stop::Retry(
                    "a lease has expired in the destination".to_owned(),
                ));
            }
            *due =
                Instant::now() + Duration::from_secs(response.ttl.min(3_600).cast_unsigned()) / 3;
        }
        Ok(())
    }
}
