//! Which services there are. A node that does not keep them all asks the others.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::v1::registry_answer::Body as Answer;
use quorate_proto::v1::registry_request::Body as Question;
use quorate_proto::{convert, v1};
use quorate_types::{Error, ErrorCode, SLOTS, ServiceKey};

use crate::Registry;
use crate::overrides::{Overrides, Rules};
use crate::plane::Plane;
use crate::service::Service;

/// Services in one `ListServices` answer if the request does not say.
pub(crate) const DEFAULT_PAGE: u32 = 1_000;
/// Most services in one `ListServices` answer.
const MAX_PAGE: u32 = 10_000;

impl Registry {
    /// One page of the services of all nodes, in the order of their names.
    ///
    /// # Errors
    /// `InvalidArgument` if the namespace, or the name to start after, is wrong.
    pub async fn list_services(
        &self,
        request: &v1::ListServicesRequest,
    ) -> Result<v1::ListServicesResponse, Error> {
        let (here, lacking) = self.plane.read_here(|| self.plane.list_here(request));
        let here = here?;
        let name = |summary: &v1::ServiceSummary| {
            summary.service.clone().map(|key| (key.namespace, key.name))
        };
        let mut more = here.more;
        let mut all: BTreeMap<_, _> = here
            .services
            .into_iter()
            .map(|one| (name(&one), one))
            .collect();
        let question = Question::List(request.clone());
        for answer in self.plane.gather(question, &lacking).await? {
            let Answer::List(page) = answer else { continue };
            more |= page.more;
            for theirs in page.services {
                let key = convert::service_key(theirs.service.as_ref());
                // A complete replica's own counts are those of the views that it serves.
                let is_whole = key.is_ok_and(|key| !lacking.contains(&key.slot().number()));
                let rank = |one: &v1::ServiceSummary| (one.instances, one.copies, one.up);
                let known = all.entry(name(&theirs)).or_default();
                if known.service.is_none() || (!is_whole && rank(&theirs) > rank(known)) {
                    *known = v1::ServiceSummary {
                        subscribers: known.subscribers,
                        ..theirs
                    };
                }
            }
        }
        Ok(v1::ListServicesResponse {
            more: more || all.len() > limit(request),
            services: all.into_values().take(limit(request)).collect(),
            filtered: false,
        })
    }

    /// As [`list_services`](Self::list_services), of the visible services only. The page is full unless it is the last,
    /// so that its last service can be the cursor.
    pub async fn list_services_where(
        &self,
        mut request: v1::ListServicesRequest,
        is_visible: impl Fn(Option<&v1::ServiceKey>) -> bool,
    ) -> Result<v1::ListServicesResponse, Error> {
        let wanted = limit(&request);
        request.limit = request.limit.max(DEFAULT_PAGE);
        let mut services = Vec::new();
        loop {
            let page = self.list_services(&request).await?;
            request.after = page.services.last().and_then(|last| last.service.clone());
            let listed = page.services.into_iter();
            services.extend(listed.filter(|one| is_visible(one.service.as_ref())));
            let more = services.len() > wanted;
            if more || !page.more || request.after.is_none() {
                services.truncate(wanted);
                return Ok(v1::ListServicesResponse {
                    services,
                    more,
                    filtered: true,
                });
            }
        }
    }
}

impl Plane {
    /// Reads this node's data. Also returns the slots that the result may lack, including those that arrive or leave
    /// meanwhile.
    pub(crate) fn read_here<T>(&self, read: impl FnOnce() -> T) -> (T, BTreeSet<u16>) {
        let mut lacking = BTreeSet::from_iter(self.slots.incomplete());
        let result = read();
        lacking.extend(self.slots.incomplete());
        (result, lacking)
    }

    /// Asks other nodes, so that with what this one knows every slot is answered for.
    ///
    /// # Errors
    /// `Unavailable` if one is not.
    pub(crate) async fn gather(
        &self,
        question: Question,
        lacking: &BTreeSet<u16>,
    ) -> Result<Vec<Answer>, Error> {
        // A node that fails is no source the next time.
        for _ in 0..3 {
            let routes = self.nodes.routes();
            if (0..SLOTS)
                .map(|slot| routes.of(slot))
                .any(|route| !route.is_kept && route.source.is_none())
            {
                break;
            }
            let sources: BTreeSet<u64> = lacking
                .iter()
                .filter_map(|slot| routes.of(*slot).source)
                .collect();
            let asked: Vec<_> = sources
                .iter()
                .map(|node| self.relay.ask(*node, question.clone()))
                .collect();
            let mut answers = Vec::new();
            for answer in asked {
                answers.extend(answer.await);
            }
            if answers.len() == sources.len() {
                return Ok(answers);
            }
        }
        Err(Error::new(
            ErrorCode::Unavailable,
            "this server cannot reach the data nodes",
        ))
    }

    /// One page of the services in this node's memory. Instances are counted of those that it keeps.
    pub(crate) fn list_here(
        &self,
        request: &v1::ListServicesRequest,
    ) -> Result<v1::ListServicesResponse, Error> {
        let any_name = |namespace| ServiceKey::new(namespace, "any");
        let namespace = match request.namespace.as_str() {
            "*" => None,
            namespace => Some(any_name(namespace)?),
        };
        let after = match &request.after {
            None => None,
            after => Some(convert::service_key(after.as_ref())?),
        };

        let (keys, more) = self.slots.page(
            namespace.as_ref().map(ServiceKey::namespace),
            after.as_ref(),
            limit(request),
        );
        let matching = request.matching.clone().map(Overrides::of_target);
        let services = keys.iter().map(|key| v1::ServiceSummary {
            matching: matching
                .as_ref()
                .map(|target| self.count_matching(key, target)),
            ..self.summary(key)
        });
        Ok(v1::ListServicesResponse {
            services: services.collect(),
            more,
            filtered: false,
        })
    }

    fn count_matching(&self, key: &ServiceKey, target: &Overrides) -> u32 {
        let (slot, rules) = (self.slots.lock(key), Rules::of(target, key));
        let kept = slot.get(key).filter(|_| slot.is_kept());
        kept.map_or(0, |service| service.touched_by(&rules).count() as u32)
    }

    pub(crate) fn summary(&self, key: &ServiceKey) -> v1::ServiceSummary {
        let mut slot = self.slots.lock(key);
        let (overrides, is_kept) = (slot.overrides.clone(), slot.is_kept());
        let mut summary = v1::ServiceSummary {
            service: Some(key.into()),
            subscribers: slot.get(key).map_or(0, Service::subscriber_count) as u32,
            slot: key.slot().number().into(),
            ..Default::default()
        };
        // A name that is only read has no capacity, and so neither problems nor alerts.
        let has_capacity = is_kept && slot.get(key).is_some_and(Service::was_registered);
        if let Some(service) = slot.get_mut(key).filter(|_| is_kept) {
            let counts = service.counts(&Rules::of(&overrides, key));
            summary.copies = service.copy_count() as u32;
            summary.instances = counts.all as u32;
            summary.up = counts.up as u32;
            summary.out_of_service = counts.out_of_service as u32;
        }
        drop(slot);
        summary.capacity = has_capacity.then(|| self.capacity(key));
        summary
    }
}

pub(crate) fn limit(request: &v1::ListServicesRequest) -> usize {
    match request.limit {
        0 => DEFAULT_PAGE as usize,
        limit => limit.min(MAX_PAGE) as usize,
    }
}
