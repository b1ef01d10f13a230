//! The instances that a service has recently lost to missed heartbeats, and that no new instance has replaced.

use std::collections::BTreeMap;

use quorate_proto::v1;

/// Losses in further zones count under the empty name.
const MAX_ZONES: usize = 16;

/// A service's lost instances by zone. Times are on the lease clock.
#[derive(Default)]
pub(crate) struct Losses(BTreeMap<Box<[u8]>, Loss>);

#[derive(Default)]
struct Loss {
    count: u32,
    latest: u64,
}

impl Losses {
    pub(super) fn lose(&mut self, zone: &[u8], now: u64) {
        let has_room = self.0.len() < MAX_ZONES || self.0.contains_key(zone);
        let zone = if has_room { zone } else { &[] };
        let loss = self.0.entry(zone.into()).or_default();
        (loss.count, loss.latest) = (loss.count.saturating_add(1), now);
    }

    /// A new instance replaces one of its own zone if it can, and otherwise any.
    pub(super) fn replace(&mut self, zone: &[u8]) {
        let loss = match self.0.get_mut(zone) {
            Some(own) => Some(own),
            None => self.0.values_mut().next(),
        };
        if let Some(loss) = loss {
            loss.count -= 1;
            self.0.retain(|_, loss| loss.count > 0);
        }
    }

    /// Forgets the zones whose latest loss was no later than `until`.
    pub(super) fn trim(&mut self, until: u64) {
        self.0.retain(|_, loss| loss.latest > until);
    }

    /// The lease time of the loss that is the next to be forgotten.
    pub(super) fn oldest(&self) -> Option<u64> {
        self.0.values().map(|loss| loss.latest).min()
    }

    pub(crate) fn to_wire(&self) -> Vec<v1::LostInstances> {
        let all = self.0.iter().map(|(zone, loss)| v1::LostInstances {
            zone: String::from_utf8_lossy(zone).into_owned(),
            count: loss.count,
        });
        all.collect()
    }
}
