//! The kinds of change of one registration, and the registration that each leaves.

use std::sync::Arc;

use quorate_server_base::printable::printable;
use quorate_server_service::may_run_checks_of;
use quorate_types::instance::MAX_ID;
use quorate_types::{Error, ErrorCode};

use super::directory::Directory;
use super::node_health::Failures;
use super::ownership::Id;
use super::{Name, NewCheck, Registration};
use crate::status::{CheckState, States};

/// How many former hosts of its ID a registration remembers.
const MAX_FORMER_HOSTS: usize = 16;

/// `None` stands for no registration.
pub(super) type Version = Option<Arc<Registration>>;

/// The state of a registration's agent.
#[derive(Clone, Copy)]
pub(crate) enum Presence {
    Connected,
    /// The registration is critical.
    Lost,
    /// The edge node with this ID has stopped in good order. Consul's clients do not see the registration.
    Left(u64),
}

#[derive(Clone)]
pub(crate) enum Edit {
    /// Keeps the maintenance mode of the registration that it replaces. Unless it `replaces_checks`, it also keeps the
    /// checks that were added to its host's registration by themselves.
    Register {
        new: Box<Registration>,
        replaces_checks: bool,
    },
    Deregister,
    /// Starts maintenance mode, with a reason, or ends it.
    Maintenance(Option<String>),
    /// Adds a check, or replaces the one with its ID.
    AddCheck(Box<NewCheck>),
    RemoveCheck(String),
    /// Takes over the former hosts of another registration with its ID, which is about to go.
    Outlast(Arc<Registration>),
    /// Records the failures of these nodes, unless they have changed since.
    NodeFailures(Vec<Arc<Registration>>, Failures),
    /// Records where the agent of this registration is, unless the registration has changed since.
    AgentPresence(Arc<Registration>, Presence),
    /// Stores the change that is held.
    Resume,
    /// Deregisters this registration, unless it has been replaced.
    Reap(Arc<Registration>),
}

impl Edit {
    /// What the ID in a client's request for this edit names.
    pub(super) fn subject<'a>(&self, id: &'a Name) -> Id<'a> {
        match self {
            Self::RemoveCheck(_) => Id::Check(id),
            _ => Id::Service(id),
        }
    }

    /// The first state of the check that it adds.
    pub(super) fn first_states(&self) -> States {
        match self {
            Self::AddCheck(added) => first_states(std::slice::from_ref(added)),
            _ => States::default(),
        }
    }

    /// Whether a client's change would leave a stored registration as it is, except for its time.
    pub(super) fn repeats(&self, directory: &Directory, stored: &Registration) -> bool {
        matches!(self, Self::Register { .. } | Self::Maintenance(_))
            && matches!(self.apply(directory, &stored.name(), 0), Ok(Some(new)) if new.repeats(stored))
    }

    /// `at_ms` is the time of a client's change.
    pub(super) fn apply(
        &self,
        directory: &Directory,
        name: &Name,
        mut at_ms: u64,
    ) -> Result<Version, Error> {
        let old = directory.by_id.get(name);
        let existing = || match old {
            Some(old) => Ok(Registration::clone(old)),
            None => Err(unknown("service", name)),
        };
        let mut new;
        match self {
            Self::Register {
                new: given,
                replaces_checks,
            } => {
                new = Registration::clone(given);
                new.record.create_index = match old.filter(|old| old.shares_host(given)) {
                    Some(old) => old.record.create_index,
                    None => Some(directory.catalog.version() + 1),
                };
                if let Some(old) = old {
                    inherit(&mut new, old, *replaces_checks)?;
                }
            }
            Self::Deregister => return existing().map(|_| None),
            Self::Maintenance(reason) => {
                new = existing()?;
                new.record.maintenance.clone_from(reason);
            }
            Self::AddCheck(added) => {
                let (added, _) = &**added;
                new = existing()?;
                let mut checks = new.checks();
                match checks.iter_mut().find(|one| one.check.id == added.check.id) {
                    Some(same) => *same = added.clone(),
                    None => checks.push(added.clone()),
                }
                new.set_checks(checks)?;
            }
            Self::RemoveCheck(id) => {
                new = existing()?;
                let mut checks = new.checks();
                checks.retain(|one| one.check.id != *id);
                new.set_checks(checks)?;
            }
            Self::Outlast(other) => {
                new = existing()?;
                remember(&mut new, &other.record.former_hosts);
                remember(&mut new, &[other.host().to_owned()]);
                at_ms = new.record.changed_at_ms;
            }
            Self::NodeFailures(nodes, failures) => {
                let is_due = old.is_some_and(|old| {
                    old.record.node_failures != *failures && *nodes == directory.nodes.over(old)
                });
                if !is_due {
                    return Ok(old.cloned());
                }
                new = existing()?;
                new.record.node_failures.clone_from(failures);
                at_ms = new.record.changed_at_ms;
            }
            Self::AgentPresence(one, presence) => {
                if old != Some(one) {
                    return Ok(old.cloned());
                }
                new = existing()?;
                (new.record.is_agent_lost, new.record.left_with) = match presence {
                    Presence::Connected => (false, None),
                    Presence::Lost => (true, None),
                    Presence::Left(edge) => (true, Some(*edge)),
                };
                at_ms = new.record.changed_at_ms;
            }
            Self::Resume => match (directory.held.get(name), directory.stored(name)) {
                // The mode alone must not undo a registration or a deregistration that this member had missed.
                (Some(held), None) if held.is_maintenance => return Ok(None),
                (Some(held), Some(stored)) if held.is_maintenance => {
                    new = Arc::unwrap_or_clone(stored);
                    new.record.maintenance = old.and_then(|old| old.record.maintenance.clone());
                    at_ms = held.at_ms;
                }
                _ => return Ok(old.cloned()),
            },
            Self::Reap(one) => return Ok(old.filter(|old| *old != one).cloned()),
        }
        // A host's node is stored only for its checks and its maintenance mode.
        if new.is_node() && new.record.check.is_none() && new.record.maintenance.is_none() {
            return Ok(None);
        }
        new.record.changed_at_ms = at_ms;
        Ok(Some(Arc::new(new.settled()?)))
    }
}

fn inherit(new: &mut Registration, old: &Registration, replaces_checks: bool) -> Result<(), Error> {
    if new.record.maintenance.is_none() {
        new.record.maintenance.clone_from(&old.record.maintenance);
    }
    new.record.shares_id |= old.record.shares_id;
    remember(new, &old.record.former_hosts);
    if !old.shares_host(new) {
        // A proxy hides the sender's host, which may be the old one.
        if new.record.host.is_some() {
            remember(new, &[old.host().to_owned()]);
        }
    } else if !replaces_checks && old.service == new.service {
        let mut kept = old.checks();
        kept.retain(|one| one.check.details.is_separate && !new.record.has_check(&one.check.id));
        let agents = new.record.agent.as_ref().zip(old.record.agent.as_ref());
        if !agents.is_some_and(|(new, old)| may_run_checks_of(&new.into(), &old.into())) {
            // Their secrets were not meant for this agent.
            kept.iter_mut()
                .for_each(|one| one.check.details.agent_target = None);
        }
        new.set_checks([new.checks(), kept].concat())?;
    }
    Ok(())
}

fn remember(one: &mut Registration, hosts: &[String]) {
    let mut all = std::mem::take(&mut one.record.former_hosts);
    all.retain(|host| !hosts.contains(host));
    all.extend(hosts.iter().filter(|host| !one.is_from(host)).cloned());
    one.record.former_hosts = all.split_off(all.len().saturating_sub(MAX_FORMER_HOSTS));
}

pub(super) fn unknown(kind: &str, name: &Name) -> Error {
    let id = printable(&name.id, MAX_ID);
    let why =
        format!("unknown {kind} ID {id:?}; pass an ID that was registered through Consul's API");
    Error::new(ErrorCode::NotFound, why)
}

pub(super) fn not_ttl() -> Error {
    let why = "this check is a probe; only a TTL check can be updated";
    Error::new(ErrorCode::FailedPrecondition, why)
}

pub(super) fn first_states(checks: &[NewCheck]) -> States {
    let state = |(one, status): &NewCheck| (one.check.id.clone(), CheckState::new(*status, ""));
    States(checks.iter().map(state).collect())
}
