//! Filters the replication traffic of an edge node by its users' rights. Its upstream checks the rights here, and marks
//! the request, so that the receiver checks what needs a clock or the current owner.

use std::collections::HashMap;

use quorate_proto::v1::registry_answer::Body as Answer;
use quorate_proto::v1::registry_request::Body;
use quorate_proto::{convert, v1};
use quorate_types::{SLOTS, ServiceKey};

use super::nodes::MAX_UNREACHABLE;
use super::relay::MAX_NOTES;
use super::replicator::SERVICES_AT_A_TIME;
use super::wire::user_at;
use crate::record::packed_id;

/// Instances in one request. An honest edge sends about 1 MiB, and each rejection repeats the service's name.
const MAX_INSTANCES: usize = 1 << 16;

/// The rights of the users that are connected through one edge.
pub trait EdgeRights {
    /// Whether authentication is on. The other methods are called only then.
    fn is_enforced(&self) -> bool;

    /// The auth revision by which the rights are judged.
    fn revision(&self) -> u32;

    /// The names of the edge's own user and of those that it has proven.
    fn users(&self) -> v1::RegistryEdgeUsers;

    /// Whether this user of the edge may register the service; with `None`, whether any of them may.
    fn may_register(&self, user: Option<&str>, service: &ServiceKey) -> bool;

    /// Whether any user of the edge may discover the service.
    fn may_discover(&self, service: &ServiceKey) -> bool;
}

/// The items that [`screen`] has removed from a request, for the response.
#[derive(Debug, Default)]
pub struct Screening {
    rejected: Vec<v1::RegistryDoubt>,
    /// The services of a `RegistryFollow`, in order; `None` for a forbidden one.
    followed: Vec<Option<v1::ServiceKey>>,
}

/// Removes from an edge's request what it may not send. `None`: reject the whole request.
#[must_use]
pub fn screen(
    edge: u64,
    request: &mut v1::RegistryRequest,
    rights: &dyn EdgeRights,
) -> Option<Screening> {
    request.from_edge = true;
    request.unreachable.truncate(MAX_UNREACHABLE);
    let mut screening = Screening::default();
    let run = v1::RegistryRun {
        member_id: edge,
        epoch: request.epoch,
        silent_ms: 0,
    };
    match request.body.as_mut()? {
        Body::Pulse(_) | Body::List(_) | Body::ListMore(_) => {}
        Body::Changes(facts) => screening.screen_updates(run, facts, rights)?,
        Body::Part(part) => {
            screening.screen_updates(run, part.facts.get_or_insert_default(), rights)?;
        }
        Body::Digests(digests) => {
            digests.heard.clear();
            request.edge_users = rights.is_enforced().then(|| rights.users());
            if digests
                .slots
                .len()
                .max(digests.sparse.len())
                .max(digests.in_flux.len())
                > SLOTS.into()
            {
                return None;
            }
        }
        Body::Follow(follow) => {
            if follow.services.len() > SERVICES_AT_A_TIME || follow.doubts.len() > MAX_NOTES {
                return None;
            }
            follow
                .doubts
                .retain(|doubt| may_mirror(rights, doubt.service.as_ref()));
            for asked in &mut follow.services {
                asked
                    .service
                    .take_if(|service| !may_mirror(rights, Some(service)));
                screening.followed.push(asked.service.clone());
            }
        }
        Body::Fetch(_) | Body::Explain(_) | Body::Inspect(_) | Body::Preview(_) => return None,
    }
    Some(screening)
}

/// Removes from a member's request what the edge may not receive. The edge still responds to what is left.
pub fn screen_for_edge(request: &mut v1::RegistryRequest, rights: &dyn EdgeRights) {
    match &mut request.body {
        Some(Body::Changes(facts)) => hide_forbidden(facts, rights),
        Some(Body::Follow(follow)) => follow
            .doubts
            .retain(|doubt| may_mirror(rights, doubt.service.as_ref())),
        Some(Body::Inspect(inspect)) if may_mirror(rights, inspect.service.as_ref()) => {}
        body => *body = None,
    }
}

impl Screening {
    /// Removes from the response what the edge may not receive, and adds what was rejected.
    pub fn apply(self, answer: &mut v1::RegistryAnswer, rights: &dyn EdgeRights) {
        match &mut answer.body {
            Some(Answer::State(_) | Answer::Differing(_)) => {}
            Some(Answer::Objections(objections)) => {
                if let Some(newer) = &mut objections.newer {
                    hide_forbidden(newer, rights);
                }
                objections
                    .doubts
                    .retain(|doubt| may_mirror(rights, doubt.service.as_ref()));
                objections.rejected.extend(self.rejected);
            }
            Some(Answer::Followed(followed)) => {
                for (answer, service) in followed.services.iter_mut().zip(&self.followed) {
                    if !may_mirror(rights, service.as_ref()) {
                        // As from a replica that is warming up: the edge neither waits nor tries another.
                        *answer = v1::RegistryFollowedService {
                            is_kept: true,
                            complete: false,
                            facts: None,
                        };
                    }
                }
            }
            Some(Answer::List(page)) => {
                page.filtered = rights.is_enforced();
                page.services.retain(|one| {
                    permits(rights, one.service.as_ref(), |key| rights.may_discover(key))
                });
            }
            body => *body = None,
        }
    }

    fn screen_updates(
        &mut self,
        run: v1::RegistryRun,
        facts: &mut v1::RegistryFacts,
        rights: &dyn EdgeRights,
    ) -> Option<()> {
        let instances: usize = facts.services.iter().map(|of| of.instances.len()).sum();
        let is_named =
            |of: &v1::RegistryServiceFacts| convert::service_key(of.service.as_ref()).is_ok();
        if instances > MAX_INSTANCES || !facts.services.iter().all(is_named) {
            return None;
        }
        // Before the checks, so that a change during them counts as later.
        let revision = if rights.is_enforced() {
            rights.revision()
        } else {
            0
        };
        let runs = std::mem::replace(&mut facts.runs, vec![run]);
        let is_own = |index: u32| {
            runs.get(index as usize)
                .is_some_and(|one| (one.member_id, one.epoch) == (run.member_id, run.epoch))
        };
        let users = &facts.users;
        facts.services.retain_mut(|of| {
            let service = of.service.as_ref();
            let mut verdicts = HashMap::new();
            let mut may_register = |user: u32| {
                let name = user_at(users, user);
                *verdicts.entry(user).or_insert_with(|| {
                    permits(rights, service, |key| {
                        name.is_some_and(|name| rights.may_register(Some(name), key))
                    })
                })
            };
            of.instances.retain_mut(|instance| {
                // An edge could keep any instance alive, so each goes with its user, also an operator's.
                instance.bound_at = revision;
                let is_allowed =
                    is_own(std::mem::take(&mut instance.run)) && may_register(instance.user);
                if !is_allowed {
                    self.rejected.push(rejection(service, instance));
                }
                is_allowed
            });
            // An edge removes a client's instances after the client's user has lost the right.
            let only_if_owned = !permits(rights, service, |key| rights.may_register(None, key));
            of.removals.retain_mut(|removal| {
                removal.only_if_owned = only_if_owned;
                !removal.presumed && (!only_if_owned || removal.member_id == run.member_id)
            });
            !of.instances.is_empty() || !of.removals.is_empty()
        });
        drop_unused(facts);
        Some(())
    }
}

pub(super) fn rejection(
    service: Option<&v1::ServiceKey>,
    instance: &v1::RegistryInstance,
) -> v1::RegistryDoubt {
    v1::RegistryDoubt {
        service: service.cloned(),
        id: packed_id(&instance.packed).to_vec(),
        revision: instance.revision,
        deregistered: false,
    }
}

fn permits(
    rights: &dyn EdgeRights,
    service: Option<&v1::ServiceKey>,
    check: impl FnOnce(&ServiceKey) -> bool,
) -> bool {
    convert::service_key(service).is_ok_and(|key| !rights.is_enforced() || check(&key))
}

/// A registration without a session reads the service first.
fn may_mirror(rights: &dyn EdgeRights, service: Option<&v1::ServiceKey>) -> bool {
    permits(rights, service, |key| {
        rights.may_discover(key) || rights.may_register(None, key)
    })
}

fn hide_forbidden(facts: &mut v1::RegistryFacts, rights: &dyn EdgeRights) {
    let before = facts.services.len();
    facts
        .services
        .retain(|of| may_mirror(rights, of.service.as_ref()));
    if facts.services.len() < before {
        drop_unused(facts);
    }
}

/// Removes the users and nodes that no instance refers to.
fn drop_unused(facts: &mut v1::RegistryFacts) {
    let (users, runs) = (
        std::mem::take(&mut facts.users),
        std::mem::take(&mut facts.runs),
    );
    let (mut user_numbers, mut run_numbers) = (HashMap::new(), HashMap::new());
    for instance in facts.services.iter_mut().flat_map(|of| &mut of.instances) {
        instance.user = user_at(&users, instance.user).map_or(0, |name| {
            *user_numbers.entry(name).or_insert_with(|| {
                facts.users.push(name.clone());
                facts.users.len() as u32
            })
        });
        instance.run = runs.get(instance.run as usize).map_or(u32::MAX, |run| {
            *run_numbers.entry(instance.run).or_insert_with(|| {
                facts.runs.push(*run);
                facts.runs.len() as u32 - 1
            })
        });
    }
}
