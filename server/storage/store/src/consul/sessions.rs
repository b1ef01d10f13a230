//! Sessions, and the lock delays that their end leaves.
//!
//! Applying reads no clock, so a delay is a document, which the leader removes when it has seen it for long enough.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use quorate_proto::log::{
    ConsulDelay, ConsulEndDelays, ConsulSession, ConsulSessionId, LeaseGrant,
};
use quorate_proto::mvccpb::{ConsulAttributes, KeyValue};
use sha2::{Digest as _, Sha256};

use crate::catalog::Catalog;
use crate::error::{Stop, StoreFault};
use crate::writing::Writing;

const SESSIONS: &str = "consul-session/";
const DELAYS: &str = "consul-delay/";
/// The top byte of a session's lease ID, which spares other leases the lookups. An etcd client may choose such an ID
/// too; its lease has no document and its keys have no holder, so it behaves as any other.
const LEASE_TAG: i64 = 0x5c;
/// The owner of a session whose user is deleted. Only root may use such a session.
const DELETED_USER: &str = "\0deleted";

/// Makes a session ID of random bits.
#[must_use]
pub fn new_session_id(random: u128) -> ConsulSessionId {
    ConsulSessionId {
        nonce: ((random >> 64) as u64).max(1),
        lease: (LEASE_TAG << 56) | (random as i64 & ((1 << 56) - 1)),
    }
}

pub(crate) fn is_session_lease(id: i64) -> bool {
    id >> 56 == LEASE_TAG
}

/// The session that holds a key.
#[must_use]
pub fn holder(kv: &KeyValue) -> Option<ConsulSessionId> {
    let (nonce, lease) = (kv.consul.as_ref()?.session_nonce, kv.lease);
    (nonce != 0).then_some(ConsulSessionId { nonce, lease })
}

fn session_name(lease: i64) -> String {
    format!("{SESSIONS}{lease:016x}")
}

pub(crate) fn session_of_lease(catalog: &Catalog, lease: i64) -> Option<ConsulSession> {
    let name = is_session_lease(lease).then(|| session_name(lease))?;
    ConsulSession::decode(catalog.get(&name)?).ok()
}

/// A session that has not ended.
#[must_use]
pub fn session(catalog: &Catalog, id: ConsulSessionId) -> Option<ConsulSession> {
    session_of_lease(catalog, id.lease).filter(|session| session.id == Some(id))
}

/// All sessions.
pub fn sessions(catalog: &Catalog) -> impl Iterator<Item = ConsulSession> {
    let documents = catalog.under(SESSIONS);
    documents.filter_map(|(_, content)| ConsulSession::decode(content).ok())
}

/// The number of sessions.
#[must_use]
pub fn session_count(catalog: &Catalog) -> usize {
    catalog.usage(SESSIONS).0
}

/// The lock delays in force, with the names of their documents.
pub fn delays(catalog: &Catalog) -> impl Iterator<Item = (&str, ConsulDelay)> {
    let documents = catalog.under(DELAYS);
    documents.map(|(name, content)| (name, ConsulDelay::decode(content).unwrap_or_default()))
}

fn delay_name(key: &[u8]) -> String {
    let hash = Sha256::digest(key);
    let digits = hash.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    let hex = digits.filter_map(|digit| char::from_digit(digit.into(), 16));
    DELAYS.chars().chain(hex).collect()
}

pub(super) fn is_delayed(catalog: &Catalog, key: &[u8]) -> bool {
    catalog.get(&delay_name(key)).is_some()
}

impl Writing<'_> {
    pub(super) fn create_session(
        &mut self,
        mut session: ConsulSession,
        user: Option<Arc<str>>,
    ) -> Result<(), Stop> {
        self.check_space()?;
        let grant = LeaseGrant {
            id: session.id.unwrap_or_default().lease,
            ttl_seconds: session.lease_ttl_seconds,
        };
        session.owner = user.as_deref().unwrap_or_default().to_owned();
        self.grant_lease(&grant, user)?;
        let catalog = &mut self.standing.catalog;
        session.create_index = catalog.version() + 1;
        let document = (session_name(grant.id), Some(session.encode_to_vec()));
        catalog.advance_quietly(vec![document]);
        Ok(())
    }

    /// Releases the keys that outlive the session of a revoked lease, and starts the delays. Returns the keys to delete.
    pub(crate) fn end_session(
        &mut self,
        lease: i64,
        mut keys: BTreeSet<Bytes>,
    ) -> Result<BTreeSet<Bytes>, StoreFault> {
        let name = session_name(lease);
        let mut documents = Vec::from_iter(
            self.standing
                .catalog
                .get(&name)
                .map(|_| (name.clone(), None)),
        );
        for key in keys.clone() {
            let Some(head) = self.head(&key) else {
                continue;
            };
            let kv = self.reader().key_value(head.revision)?;
            let Some(held) = holder(&kv).and(kv.consul.as_deref().copied()) else {
                continue;
            };
            if held.lock_delay_ms > 0 {
                let delay = ConsulDelay {
                    duration_ms: held.lock_delay_ms,
                    revision: self.next_main(),
                };
                documents.push((delay_name(&key), Some(delay.encode_to_vec())));
            }
            if !held.ends_with_session {
                keys.remove(&key);
                let released = ConsulAttributes {
                    flags: held.flags,
                    lock_index: held.lock_index,
                    ..ConsulAttributes::default()
                };
                self.put_next(KeyValue {
                    lease: 0,
                    consul: stored(released),
                    ..kv
                });
            }
        }
        self.standing.catalog.advance_quietly(documents);
        Ok(keys)
    }

    pub(super) fn end_delays(&mut self, ended: ConsulEndDelays) {
        let catalog = &mut self.standing.catalog;
        let is_same = |(name, revision): &(String, i64)| {
            let content = catalog.get(name).filter(|_| name.starts_with(DELAYS));
            content.is_some_and(|content| {
                ConsulDelay::decode(content).unwrap_or_default().revision == *revision
            })
        };
        let same = ended.revisions.into_iter().filter(is_same);
        let removed = same.map(|(name, _)| (name, None)).collect();
        catalog.advance_quietly(removed);
    }

    /// Keeps a later user of the same name from inheriting the sessions of a deleted one. They do not end, because their
    /// clients may still be working under their locks. A standby's sessions belong to the users of its source.
    pub(crate) fn disown_sessions(&mut self, user: &str) {
        let catalog = &mut self.standing.catalog;
        if catalog.is_standby() {
            return;
        }
        let owned = sessions(catalog).filter(|session| session.owner == user);
        let disowned = owned.map(|mut session| {
            DELETED_USER.clone_into(&mut session.owner);
            let name = session_name(session.id.unwrap_or_default().lease);
            (name, Some(session.encode_to_vec()))
        });
        let disowned = disowned.collect();
        catalog.advance_quietly(disowned);
    }

    /// A mirror copies leases and documents separately, so a promoted standby may have a session that nothing would end.
    pub(crate) fn drop_sessions_without_leases(&mut self) {
        let (catalog, leases) = (&mut self.standing.catalog, self.leases.read());
        let ids = sessions(catalog).filter_map(|session| session.id);
        let orphans = ids.filter(|id| !leases.contains(id.lease));
        let removed = orphans.map(|id| (session_name(id.lease), None)).collect();
        catalog.advance_quietly(removed);
    }
}

/// Default attributes are not stored.
pub(super) fn stored(attributes: ConsulAttributes) -> Option<Box<ConsulAttributes>> {
    (attributes != ConsulAttributes::default()).then(|| Box::new(attributes))
}
