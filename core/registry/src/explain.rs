//! Why an instance is there, or is not: what its replicas know of it, for people.

use quorate_proto::v1;
use quorate_proto::v1::registry_answer::Body as Answer;
use quorate_proto::v1::registry_request::Body as Question;
use quorate_types::{Error, ErrorCode, ServiceKey};

use crate::overrides::Rules;
use crate::plane::Plane;

/// Most services in one answer.
const MOST: usize = 100;

// === impl Plane ===

impl Plane {
    /// What happened to an instance, given by id or address, in one service, or in each of a namespace that knows it.
    pub(crate) async fn explain(
        &self,
        request: &v1::ExplainRequest,
    ) -> Result<v1::ExplainResponse, Error> {
        let mut all = self.explain_here(request)?;
        for answer in self.gather(Question::Explain(request.clone())).await? {
            if let Answer::Explain(theirs) = answer {
                all.complete &= theirs.complete;
                all.stories.extend(theirs.stories);
            }
        }
        // Of each service, that of the replica that remembers most.
        all.stories.sort_by_key(|story| {
            (
                story.service.clone().map(|key| key.name),
                std::cmp::Reverse(story.events.len()),
            )
        });
        all.stories
            .dedup_by(|one, other| one.service == other.service);
        all.stories.truncate(MOST);
        Ok(all)
    }

    /// The same of the slots that this node keeps.
    pub(crate) fn explain_here(
        &self,
        request: &v1::ExplainRequest,
    ) -> Result<v1::ExplainResponse, Error> {
        if request.id.is_empty() {
            return Err(Error::new(
                ErrorCode::InvalidArgument,
                "an instance id is required",
            ));
        }
        let is_one = !request.service.is_empty();
        // Checks the names, too.
        let name = if is_one { &*request.service } else { "any" };
        let asked = ServiceKey::new(&request.namespace, name)?;
        let keys = if is_one {
            vec![asked.into()]
        } else {
            let namespace = Some(asked.namespace());
            self.slots.page(namespace, None, usize::MAX).0
        };
        let stories = keys.iter().filter_map(|key| self.story(key, &request.id));
        Ok(v1::ExplainResponse {
            stories: stories.take(MOST).collect(),
            complete: self.slots.filling().is_empty(),
        })
    }

    fn story(&self, key: &ServiceKey, name: &str) -> Option<v1::InstanceStory> {
        let now = self.lease.now();
        let slot = self.slots.lock(key);
        let service = slot.get(key).filter(|_| slot.is_kept())?;
        let id = service.resolve(name);
        let instance = service.get(id.as_bytes());
        let events = service.events_at(name);
        if instance.is_none() && events.is_empty() {
            return None;
        }
        Some(v1::InstanceStory {
            service: Some(key.into()),
            instance: instance.map(|(record, _)| record.to_wire()),
            silent: instance.is_some_and(|(record, owner)| {
                owner.is_silent(now, record.ttl().as_millis().into())
            }),
            overrides: instance.map_or_else(Vec::new, |(record, _)| {
                Rules::of(&slot.overrides, key)
                    .about(record)
                    .cloned()
                    .collect()
            }),
            events: events.iter().map(Into::into).collect(),
        })
    }
}
