//! The kinds of change of one ID, and the registration that each leaves.

use std::sync::Arc;

use quorate_server_base::address;
use quorate_server_base::printable::printable;
use quorate_types::instance::MAX_ID;
use quorate_types::{Error, ErrorCode};

use super::directory::Directory;
use super::{Name, Registration};

/// `None` stands for no registration.
pub(super) type Version = Option<Arc<Registration>>;

pub(super) enum Edit {
    /// Keeps the maintenance mode of the registration that it replaces.
    Register(Box<Registration>),
    Deregister,
    /// Starts maintenance mode, with a reason, or ends it.
    Maintenance(Option<String>),
    /// Stores the change that is held.
    Resume,
    /// Deregisters this registration, unless it has been replaced.
    Reap(Arc<Registration>),
}

impl Edit {
    /// Whether a client's change would leave a stored registration as it is, except for its time.
    pub(super) fn repeats(&self, stored: &Registration) -> bool {
        let new = match self {
            Self::Register(new) => changed(new, stored.record.maintenance.as_ref(), 0),
            Self::Maintenance(reason) => changed(stored, reason.as_ref(), 0),
            Self::Deregister | Self::Resume | Self::Reap(_) => return false,
        };
        matches!(new, Ok(Some(new)) if new.repeats(stored))
    }

    /// `at_ms` is the time of a client's change.
    pub(super) fn apply(
        &self,
        directory: &Directory,
        name: &Name,
        at_ms: u64,
    ) -> Result<Version, Error> {
        let old = directory.by_id.get(name);
        let existing = || old.ok_or_else(|| unknown("service", name));
        let mode = || old.and_then(|old| old.record.maintenance.as_ref());
        match self {
            Self::Register(new) => {
                old.inspect(|old| warn_if_moved(old, new));
                changed(new, mode(), at_ms)
            }
            Self::Deregister => existing().map(|_| None),
            Self::Maintenance(reason) => changed(existing()?, reason.as_ref(), at_ms),
            Self::Resume => match (directory.held.get(name), directory.stored(name)) {
                // The mode alone must not undo a registration or a deregistration that this member had missed.
                (Some(held), stored) if held.is_maintenance => {
                    stored.map_or(Ok(None), |stored| changed(&stored, mode(), held.at_ms))
                }
                _ => Ok(old.cloned()),
            },
            Self::Reap(one) => Ok(old.filter(|old| *old != one).cloned()),
        }
    }
}

fn changed(one: &Registration, maintenance: Option<&String>, at_ms: u64) -> Result<Version, Error> {
    let mut new = one.clone();
    new.record.maintenance = maintenance.cloned();
    new.record.changed_at_ms = at_ms;
    Ok(Some(Arc::new(new.settled()?)))
}

pub(super) fn unknown(kind: &str, name: &Name) -> Error {
    let id = printable(&name.id, MAX_ID);
    let why =
        format!("unknown {kind} ID {id:?}; pass an ID that was registered through Consul's API");
    Error::new(ErrorCode::NotFound, why)
}

/// With an agent on each host, instances can share an ID. Here they replace each other.
fn warn_if_moved(old: &Registration, new: &Registration) {
    let [from, to] = [old, new].map(|one| address::split(&one.instance.address).0);
    if from != to {
        let id = &new.instance.id;
        tracing::warn!(
            id,
            from,
            to,
            "a Consul registration replaces one on another host; IDs must be unique in the cluster"
        );
    }
}
