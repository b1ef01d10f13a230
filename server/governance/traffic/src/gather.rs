//! Makes one page from the responses of many replicas. Each slot comes from exactly one, so no call counts twice: its
//! primary, or another replica that misses less of the requested time.

use std::collections::BTreeMap;

use quorate_proto::v1::{ServiceStatistics, TrafficResponse, TrafficSlotAnswer};
use quorate_types::{Error, ErrorCode, ServiceKey};

use crate::graph::NOT_KEPT;
use crate::name::{service_key, traffic_name};
use crate::query::Query;

/// A page that is being gathered.
pub struct Gather {
    limit: usize,
    slots: BTreeMap<u32, Best>,
    /// A replica has left out the services after this one.
    end: Option<ServiceKey>,
}

struct Best {
    missing_ms: u64,
    services: Vec<(ServiceKey, ServiceStatistics)>,
}

impl Gather {
    /// A page for which nothing has arrived.
    #[must_use]
    pub fn new(query: &Query) -> Self {
        let nothing = || Best {
            missing_ms: NOT_KEPT,
            services: Vec::new(),
        };
        let slots = query.slots().into_iter();
        Self {
            limit: query.limit(),
            slots: slots.map(|slot| (slot, nothing())).collect(),
            end: None,
        }
    }

    /// The slots that have no complete response yet.
    pub fn incomplete(&self) -> impl Iterator<Item = u32> {
        let slots = self.slots.iter();
        slots.filter_map(|(slot, best)| (best.missing_ms > 0).then_some(*slot))
    }

    /// Takes a replica's response for some slots.
    pub fn add(&mut self, slots: &[u32], answer: TrafficSlotAnswer) {
        let mut by_slot: BTreeMap<u32, Vec<_>> = BTreeMap::new();
        let mut last = None;
        for service in answer.services {
            if let Some(key) = service_key(service.service.as_ref()) {
                last = Some(key.clone());
                let slot = key.slot().number().into();
                by_slot.entry(slot).or_default().push((key, service));
            }
        }
        let last = last.filter(|_| answer.more);
        self.end = self.end.take().into_iter().chain(last).min();
        for (slot, missing_ms) in slots.iter().zip(answer.missing_ms) {
            if let Some(best) = self.slots.get_mut(slot)
                && missing_ms < best.missing_ms
            {
                best.missing_ms = missing_ms;
                best.services = by_slot.remove(slot).unwrap_or_default();
            }
        }
    }

    /// The page, which can be empty although there is another.
    ///
    /// # Errors
    /// `Unavailable` if no slot has an answer.
    pub fn finish(self) -> Result<TrafficResponse, Error> {
        let (all, mut partial) = (self.slots.len(), Vec::new());
        let missing = || self.slots.values().map(|best| best.missing_ms);
        let unanswered = missing().filter(|ms| *ms == NOT_KEPT).count();
        if unanswered == all {
            return Err(Error::new(
                ErrorCode::Unavailable,
                "no replica that keeps traffic statistics responds; check the data nodes with 'quorate status'",
            ));
        }
        if unanswered > 0 {
            partial.push(format!(
                "no replica responds for {unanswered} of {all} slots, so their services are missing"
            ));
        }
        if let Some(ms) = missing().filter(|ms| (1..NOT_KEPT).contains(ms)).max() {
            partial.push(format!(
                "calls of the first {}s of the window may be missing: a server started, was cut off, or reached a memory limit",
                ms.div_ceil(1_000)
            ));
        }
        let services = self.slots.into_values().flat_map(|best| best.services);
        let mut services: Vec<_> = services.collect();
        let mut end = self.end;
        services.retain(|(key, service)| {
            let has_data = service.rows.len() + service.admissions.len() + service.served.len() > 0
                || service.untrusted_calls > 0;
            has_data && end.as_ref().is_none_or(|end| key <= end)
        });
        services.sort_by(|a, b| a.0.cmp(&b.0));
        if services.len() > self.limit {
            services.truncate(self.limit);
            end = services.last().map(|(key, _)| key.clone());
        }
        Ok(TrafficResponse {
            services: services.into_iter().map(|(_, service)| service).collect(),
            next: end.as_ref().map(traffic_name),
            partial,
            ..TrafficResponse::default()
        })
    }
}
