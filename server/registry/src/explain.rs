//! Explains why an instance is registered or missing, from the events that its replicas have recorded.

use std::collections::BTreeMap;

use quorate_proto::v1::registry_answer::Body as Answer;
use quorate_proto::v1::registry_request::Body as Question;
use quorate_proto::v1::{InstanceEventKind, InstanceOwner, InstanceStory};
use quorate_proto::{convert, v1};
use quorate_types::{Error, ErrorCode, ServiceKey, input};

use crate::Registry;
use crate::overrides::Rules;
use crate::plane::Plane;
use crate::service::{Event, Service};

/// Maximum number of instance histories in one response.
const MOST: usize = 100;

/// Whether an id and an address are those that `name` stands for: an id, an address, or a port.
fn matcher(name: &str) -> impl Fn(&[u8], &[u8]) -> bool {
    let wanted = input::address(name);
    let port = wanted.strip_prefix(':').unwrap_or(wanted).parse::<u16>();
    let port = port.ok().map(|port| format!(":{port}"));
    move |id, address| {
        let has_port = |port: &String| address.ends_with(port.as_bytes());
        id == name.as_bytes() || address == wanted.as_bytes() || port.as_ref().is_some_and(has_port)
    }
}

// === impl Registry ===

impl Registry {
    /// The history of an instance, given by id or address, in one service or in all services of a namespace.
    ///
    /// # Errors
    /// `InvalidArgument` if there is no id, or a name is wrong.
    pub async fn explain(
        &self,
        request: &v1::ExplainRequest,
    ) -> Result<v1::ExplainResponse, Error> {
        let (here, lacking) = self.plane.read_here(|| self.plane.explain_here(request));
        let mut responses = vec![here?];
        let question = Question::Explain(request.clone());
        for answer in self.plane.gather(question, &lacking).await? {
            if let Answer::Explain(theirs) = answer {
                responses.push(theirs);
            }
        }
        // Of each service, the stories of the replica that remembers most.
        let events = |all: &[InstanceStory]| all.iter().map(|one| one.events.len()).sum::<usize>();
        let mut by_service: BTreeMap<ServiceKey, Vec<InstanceStory>> = BTreeMap::new();
        for response in &responses {
            for stories in response.stories.chunk_by(|a, b| a.service == b.service) {
                let key = convert::service_key(stories[0].service.as_ref())?;
                let known = by_service.entry(key).or_default();
                if known.is_empty() || events(stories) > events(known) {
                    *known = stories.to_vec();
                }
            }
        }
        for (key, stories) in &mut by_service {
            for story in stories {
                if self.plane.persistent.definition(key, &story.id).is_some() {
                    story.set_owner(InstanceOwner::Persistent);
                }
            }
        }
        if request.all_matches {
            self.add_unregistered(request, &mut by_service)?;
        }
        Ok(v1::ExplainResponse {
            stories: by_service.into_values().flatten().take(MOST).collect(),
            complete: responses.iter().all(|response| response.complete),
            filtered: false,
        })
    }

    /// Explains an instance like [`explain`](Self::explain), in the visible services only.
    pub async fn explain_where(
        &self,
        request: &v1::ExplainRequest,
        is_visible: impl Fn(Option<&v1::ServiceKey>) -> bool,
    ) -> Result<v1::ExplainResponse, Error> {
        let mut response = self.explain(request).await?;
        let is_cut = response.stories.len() >= MOST;
        response.filtered = true;
        response
            .stories
            .retain(|one| is_visible(one.service.as_ref()));
        if !is_cut || response.stories.len() >= MOST {
            return Ok(response);
        }
        // Hidden stories have taken the place of visible ones, so each visible service is searched by itself.
        let listing = v1::ListServicesRequest {
            namespace: request.namespace.clone(),
            limit: MOST as u32,
            ..Default::default()
        };
        let visible = self.list_services_where(listing, is_visible).await?;
        response.complete &= !visible.more;
        response.stories.clear();
        for summary in visible.services {
            let request = v1::ExplainRequest {
                service: summary.service.unwrap_or_default().name,
                ..request.clone()
            };
            response
                .stories
                .extend(self.explain(&request).await?.stories);
            response.stories.truncate(MOST);
        }
        Ok(response)
    }

    /// Adds the persistent instances that no replica has heard of, such as those whose first probe is still running.
    fn add_unregistered(
        &self,
        request: &v1::ExplainRequest,
        by_service: &mut BTreeMap<ServiceKey, Vec<InstanceStory>>,
    ) -> Result<(), Error> {
        let Some(definitions) = self.plane.persistent.definitions.get() else {
            return Ok(());
        };
        let matches = matcher(&request.id);
        let wanted = |one: &v1::Instance| matches(one.id.as_bytes(), one.address.as_bytes());
        let scope = scope(request)?;
        let service = (!request.service.is_empty()).then(|| scope.name());
        for one in definitions.find(scope.namespace(), service, &wanted, MOST) {
            let key = convert::service_key(one.service.as_ref())?;
            let (service, id) = (Some((&key).into()), one.instance.unwrap_or_default().id);
            let stories = by_service.entry(key).or_default();
            if stories.iter().all(|story| story.id != id) {
                stories.push(InstanceStory {
                    service,
                    id,
                    owner: InstanceOwner::Persistent.into(),
                    ..Default::default()
                });
            }
        }
        Ok(())
    }

    /// Adds what only an instance's owner node knows: missed heartbeats and failed probes. The stories stay valid if
    /// this is cancelled.
    pub async fn ask_owners(&self, stories: &mut [InstanceStory]) {
        let plane = &self.plane;
        for story in stories {
            let (key, owner) = (story.service.clone(), story.owner_member_id);
            let v1::ServiceKey { namespace, name } = key.unwrap_or_default();
            let request = v1::ExplainRequest {
                namespace,
                service: name,
                id: story.id.clone(),
                all_matches: false,
                owned_only: true,
            };
            let response = if owner == plane.options.member_id {
                plane.explain_here(&request).ok()
            } else if plane.responds(owner) {
                match plane.relay.ask(owner, Question::Explain(request)).await {
                    Ok(Answer::Explain(response)) => Some(response),
                    _ => None,
                }
            } else {
                if plane.relay.is_edge(owner) {
                    let request = v1::RegistryInspect {
                        service: story.service.clone(),
                        suspects: true,
                        ..Default::default()
                    };
                    if let Ok(Answer::Inspected(response)) =
                        plane.relay.ask(owner, Question::Inspect(request)).await
                    {
                        story.silent = response.suspects.contains(&story.id);
                    }
                }
                None
            };
            let theirs = response.and_then(|mut response| response.stories.pop());
            let Some(theirs) = theirs.filter(|theirs| theirs.instance.is_some()) else {
                continue;
            };
            story.silent = theirs.silent;
            story.probe_failure = theirs.probe_failure;
            let is_preservation =
                |event: &v1::InstanceEvent| event.kind() == InstanceEventKind::Preserved;
            if !story.events.iter().any(is_preservation) {
                let preserved = theirs.events.into_iter().filter(is_preservation);
                story.events.extend(preserved);
                story.events.sort_by_key(|event| event.at_ms);
            }
        }
    }
}

// === impl Plane ===

impl Plane {
    /// Explains an instance like [`explain`](Registry::explain), from this node's memory alone.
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
        let scope = scope(request)?;
        let keys = if request.service.is_empty() {
            self.slots.page(Some(scope.namespace()), None, usize::MAX).0
        } else {
            vec![scope.into()]
        };
        let stories = keys.iter().flat_map(|key| self.stories(key, request));
        Ok(v1::ExplainResponse {
            stories: stories.take(MOST).collect(),
            complete: self.slots.filling().is_empty(),
            filtered: false,
        })
    }

    fn stories(&self, key: &ServiceKey, request: &v1::ExplainRequest) -> Vec<InstanceStory> {
        let (slot, name) = (self.slots.lock(key), &*request.id);
        let Some(service) = slot.get(key) else {
            return Vec::new();
        };
        let rules = Rules::of(&slot.overrides, key);
        let own_story = |id: &str| self.story(service, &rules, id, service.events_of(id));
        let mut stories = if request.owned_only {
            let found = service.get(name.as_bytes());
            let owned = found.filter(|(_, owner)| owner.elsewhere().is_none());
            Vec::from_iter(owned.map(|_| own_story(name)))
        } else if !slot.is_kept() {
            Vec::new()
        } else if request.all_matches {
            let matches = matcher(name);
            let ids = service.matching(&matches);
            ids.take(MOST).map(own_story).collect()
        } else {
            let (id, events) = (service.resolve(name), service.events_at(name));
            vec![self.story(service, &rules, id, events)]
        };
        stories.retain(|story| story.instance.is_some() || !story.events.is_empty());
        stories
    }

    fn story(
        &self,
        service: &Service,
        rules: &Rules<'_>,
        id: &str,
        events: Vec<Event>,
    ) -> InstanceStory {
        let mut story = InstanceStory {
            service: Some((&**service.key()).into()),
            id: id.to_owned(),
            events: events.iter().map(Into::into).collect(),
            ..Default::default()
        };
        if let Some((record, owner)) = service.get(id.as_bytes()) {
            let keeper = owner.keeper(&self.runs.me);
            story.instance = Some(rules.updated(record).to_wire());
            story.updated = rules
                .update(record)
                .and_then(|update| update.signature.clone());
            story.silent = self.is_silent(service.key(), record, owner);
            story.overrides = rules.about(record).cloned().collect();
            story.owner_member_id = keeper.run.member;
            story.probe_failure = self.persistent.probe_failure(service.key(), id);
            story.set_owner(keeper.kind());
        }
        story
    }
}

/// The request's service, or any of its namespace if it names none. Checks the names.
fn scope(request: &v1::ExplainRequest) -> Result<ServiceKey, Error> {
    let name = Some(&*request.service).filter(|name| !name.is_empty());
    ServiceKey::new(&request.namespace, name.unwrap_or("any"))
}
