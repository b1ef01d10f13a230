//! Which registration a client's ID means. In Consul an ID belongs to an agent; here it belongs to a host.
//!
//! The first registration of an ID gives it to its instance. Another host's gets `ID@HOST` as its instance's ID, and
//! Consul's clients see both under the same ID.

use std::sync::Arc;
use std::time::Duration;

use quorate_auth::ServiceRight::{Discover, Register};
use quorate_mapping::name::escape;
use quorate_server_base::clock::now_ms;
use quorate_server_base::printable::printable;
use quorate_server_service::Permitted;
use quorate_types::instance::MAX_ID;
use quorate_types::{Error, ErrorCode};
use tokio::time::{Instant, sleep};

use super::agent::Author;
use super::commit::MEMBERS_TIMEOUT;
use super::directory::{Directory, HeldChange};
use super::edit::{Version, unknown};
use super::{ConsulService, Name, Registration};
use crate::record::CheckStatus;
use crate::status::States;

/// How long a new registration gets to pass a check before another host's may replace it.
const FIRST_RESULT_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// An ID in a client's request.
#[derive(Clone, Copy)]
pub(super) enum Id<'a> {
    Service(&'a Name),
    Check(&'a Name),
}

/// The sending host's registration with a service ID or a check ID, or else the only one that the user may change.
pub(super) fn find(
    directory: &Directory,
    id: Id<'_>,
    (user, sender): Author<'_>,
) -> Result<Arc<Registration>, Error> {
    let (kind, users, name) = match id {
        Id::Service(name) => ("service", &directory.by_client_id, name),
        Id::Check(name) => ("check", &directory.by_check, name),
    };
    let host = sender.host.as_deref();
    let candidates =
        || (users.of(name)).filter(|one| sender.may_change(&one.record, &one.instance.address));
    let is_permitted = |one: &&Arc<Registration>| one.is_open_to(user);
    let own = candidates().filter(|one| sender.owns(&one.record, &one.instance.address));
    let own = own.filter(is_permitted);
    if let Some(own) = own.min_by_key(|one| Some(one.host()) != host) {
        return Ok(Arc::clone(own));
    }
    let mut others = Vec::from_iter(candidates().filter(is_permitted));
    if others.is_empty() {
        candidates().try_for_each(|one| one.require_register(user))?;
        if users
            .of(name)
            .any(|one| !one.is_node() && one.is_open_to(user))
        {
            let why = format!(
                "{}. Another host has this ID, and an edge node acts only for its own; send the request from that host, or use /v1/catalog/deregister",
                unknown(kind, name).message()
            );
            return Err(Error::new(ErrorCode::NotFound, why));
        }
        return Err(unknown(kind, name));
    }
    let id = printable(&name.id, MAX_ID);
    let mut former = others.iter().flat_map(|one| &one.record.former_hosts);
    let has_left = directory.held_removals().any(|(_, gone)| {
        host.is_some_and(|host| gone.is_from(host))
            && others
                .iter()
                .any(|one| one.client_name() == gone.client_name())
    });
    if has_left || former.any(|former| Some(&**former) == host) {
        let why = format!(
            "this host's {kind} {id:?} is gone, and the ID is another host's; register the instance again"
        );
        return Err(Error::new(ErrorCode::NotFound, why));
    }
    if others.len() > 1 {
        // Any sender may be the host of a registration that has not recorded one.
        others.retain(|one| one.record.host.is_none());
    }
    match others[..] {
        [only] => Ok(Arc::clone(only)),
        _ => Err(Error::new(
            ErrorCode::FailedPrecondition,
            format!(
                "several hosts have a {kind} {id:?}; send the request from the instance's own host, or run \
                 'quorate persistent remove'"
            ),
        )),
    }
}

impl Registration {
    /// Whether a user may change it.
    pub(super) fn is_open_to(&self, user: &Permitted) -> bool {
        user.require(&self.service, Register).is_ok()
    }

    /// The error names the service only to a user who may discover it.
    pub(super) fn require_register(&self, user: &Permitted) -> Result<(), Error> {
        user.require(&self.service, Register).map_err(|error| {
            if error.code() != ErrorCode::PermissionDenied || user.require(&self.service, Discover).is_ok() {
                return error;
            }
            let why = "permission denied: this would change a service that the user may not register; check the ID";
            Error::new(ErrorCode::PermissionDenied, why)
        })
    }
}

impl ConsulService {
    /// The registration that a new one replaces: its host's, or one of its service that has no passing check.
    pub(super) async fn predecessor(
        &self,
        user: &Permitted,
        new: &Registration,
    ) -> Result<Version, Error> {
        let name = new.client_name();
        let mut all = Vec::from_iter(self.directory().by_client_id.of(&name).cloned());
        all.retain(|existing| existing.is_open_to(user));
        let own = all.iter().filter(|one| one.shares_host(new));
        if let Some(own) =
            own.min_by_key(|one| (one.host() != new.host(), one.service != new.service))
        {
            return Ok(Some(Arc::clone(own)));
        }
        for one in &all {
            if one.may_have_moved(new) && !self.may_be_alive(one).await {
                return Ok(Some(Arc::clone(one)));
            }
        }
        if new.record.host.is_none() && !all.is_empty() {
            let why = "another host has this ID, and a proxy hides which host sends a request; choose a unique ID";
            return Err(Error::new(ErrorCode::FailedPrecondition, why));
        }
        Ok(None)
    }

    /// Whether one of its checks is passing or warning, or this member cannot know. Hosts often start together, so this
    /// waits for the first results of a registration that is new, or whose live instance has not appeared.
    pub(super) async fn may_be_alive(&self, one: &Registration) -> bool {
        if one.record.check.is_none() {
            return false;
        }
        let age = Duration::from_millis(now_ms().abs_diff(one.record.changed_at_ms));
        let started = Instant::now();
        loop {
            let live = self.live_instance(one).await;
            let is_published = one.is_published(live.as_ref());
            let is_alive = self.states(one).await.is_none_or(|states| {
                (one.record.checks()).any(|check| states.status(&check.id) != CheckStatus::Critical)
            });
            let waited = started.elapsed() + if is_published { age } else { Duration::ZERO };
            if is_alive || waited >= FIRST_RESULT_TIMEOUT {
                // Its heartbeats may be arriving on the other side of a partition.
                return is_alive
                    || !self.server.has_leader()
                    || (one.record.has_ttl()
                        && !self.server.reaches_all_members(MEMBERS_TIMEOUT).await);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// `None` while this member cannot know.
    pub(super) async fn states(&self, one: &Registration) -> Option<States> {
        let live = self.live_instance(one).await;
        let is_known = matches!(self.server.revision(&one.service).await, Ok(Some(_)));
        is_known.then(|| States::of(live.as_ref()))
    }

    /// Whether the live instance with a registration's ID is another host's, and must stay. Without a quorum, that is
    /// the only sign of a registration through another member.
    pub(super) async fn is_taken(&self, one: &Registration) -> bool {
        let live = self.live_instance(one).await;
        let rival = live.and_then(|live| one.rival_in(&live));
        rival.is_some_and(|rival| rival.record.check.is_some() || !rival.may_have_moved(one))
    }
}

impl Directory {
    /// The instance that a held change applies to, now that the catalog may have changed. `None` if the change is to a
    /// registration that is gone.
    pub(super) fn place_of(&self, change: &HeldChange) -> Option<Name> {
        let (name, held) = (&change.name, &change.held);
        let Some(subject) = change.subject() else {
            return Some(name.clone());
        };
        let is_contested = (self.held.get(name)).is_some_and(|other| other.file != held.file);
        let occupant = self.by_id.get(name).filter(|_| is_contested).cloned();
        let occupant = occupant.or_else(|| self.stored(name));
        if occupant
            .as_ref()
            .is_some_and(|one| one.is_version_of(subject))
        {
            return Some(name.clone());
        }
        let mut same_id = self.by_client_id.of(&subject.client_name());
        if let Some(own) =
            same_id.find(|one| one.instance.id != name.id && one.is_version_of(subject))
        {
            return Some(own.name());
        }
        let Some(occupant) = &occupant else {
            return Some(name.clone());
        };
        if held.is_maintenance || change.new.is_none() {
            return None;
        }
        // As with a quorum, an instance without checks is replaced.
        let is_later = occupant.record.changed_at_ms > held.at_ms;
        let earlier = if is_later { subject } else { occupant };
        let is_replacement = earlier.record.check.is_none()
            && occupant.may_have_moved(subject)
            && occupant.client_name() == subject.client_name();
        Some(if is_replacement {
            name.clone()
        } else {
            self.free_name(subject, true)
        })
    }

    /// An instance ID that no registration has. It is not the client's ID if that `is_taken`.
    pub(super) fn free_name(&self, new: &Registration, is_taken: bool) -> Name {
        if let Some((name, _)) = self
            .held_removals()
            .find(|(_, gone)| gone.is_version_of(new))
        {
            return name.clone();
        }
        let id = new.client_name().id;
        self.unused_name(new, |candidate| is_taken && candidate == id)
    }

    /// The first of `ID`, `ID@HOST`, `ID@HOST-2` and so on that is neither in the directory nor taken otherwise.
    pub(super) fn unused_name(&self, new: &Registration, is_taken: impl Fn(&str) -> bool) -> Name {
        let mut name = new.client_name();
        if name.id.len() > MAX_ID {
            name.id = escape(&name.id).into_owned();
        }
        let mut stem = format!("{}@{}", name.id, new.host());
        let mut count = 1;
        while is_taken(&name.id)
            || self.by_id.contains_key(&name)
            || self
                .held
                .get(&name)
                .is_some_and(|held| held.removed.is_some())
        {
            let suffix = match count {
                1 => String::new(),
                _ => format!("-{count}"),
            };
            while stem.len() + suffix.len() > MAX_ID {
                stem.pop();
            }
            (name.id, count) = (format!("{stem}{suffix}"), count + 1);
        }
        name
    }

    fn held_removals(&self) -> impl Iterator<Item = (&Name, &Arc<Registration>)> {
        let all = self.held.iter();
        all.filter_map(|(name, held)| Some((name, held.removed.as_ref()?)))
    }
}
