//! Reads what one node alone knows of a service: its events, missed heartbeats and failed probes.

use quorate_proto::v1::registry_answer::Body as Answer;
use quorate_proto::v1::registry_request::Body as Question;
use quorate_proto::{convert, v1};

use crate::Registry;
use crate::plane::Plane;

/// The most events in a response: the newest.
const MAX_EVENTS: usize = 200;

impl Registry {
    /// Inspects a service at any node, this one included; `None` if that node does not respond.
    pub async fn inspect(
        &self,
        member: u64,
        request: v1::RegistryInspect,
    ) -> Option<v1::RegistryInspected> {
        let plane = &self.plane;
        if member == plane.options.member_id {
            return plane.inspect_here(&request);
        }
        if !plane.responds(member) && !plane.relay.is_edge(member) {
            return None;
        }
        match plane.relay.ask(member, Question::Inspect(request)).await {
            Ok(Answer::Inspected(response)) => Some(response),
            _ => None,
        }
    }
}

impl Plane {
    /// `None` if the service's name is invalid.
    pub(crate) fn inspect_here(
        &self,
        request: &v1::RegistryInspect,
    ) -> Option<v1::RegistryInspected> {
        let key = convert::service_key(request.service.as_ref()).ok()?;
        let failure = |id: &String| Some((id.clone(), self.persistent.probe_failure(&key, id)?));
        let mut response = v1::RegistryInspected {
            probe_failures: request.probed.iter().filter_map(failure).collect(),
            ..Default::default()
        };
        let (slot, now) = (self.slots.lock(&key), self.lease.now());
        let Some(service) = slot.get(&key) else {
            return Some(response);
        };
        if request.events && slot.is_kept() {
            let events = service.events();
            let newest = &events[events.len().saturating_sub(MAX_EVENTS)..];
            response.events = newest.iter().map(Into::into).collect();
        }
        if request.suspects {
            let suspects = service.entries().filter(|(record, owner)| {
                owner.elsewhere().is_none() && owner.is_silent(now, record.ttl_ms())
            });
            let ids = suspects.map(|(record, _)| String::from_utf8_lossy(record.id()).into_owned());
            response.suspects = ids.collect();
        }
        Some(response)
    }
}
