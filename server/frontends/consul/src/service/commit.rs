//! Changes one registration: in the catalog, or on this member's disk while there is no quorum.

use std::sync::Arc;
use std::time::Duration;

use quorate_auth::ServiceRight::{self, Register};
use quorate_proto::v1::InstanceStatus;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::to_error;
use quorate_server_catalog::catalog;
use quorate_server_catalog::holder::Holder;
use quorate_server_service::{Permitted, Replacement};
use quorate_share::Tally;
use quorate_types::{Error, ErrorCode};

use super::batch::outdated;
use super::directory::{Directory, Held, HeldChange};
use super::edit::{Edit, Version};
use super::{ConsulService, Name, Registration};
use crate::record::{REPLACES, Record};
use crate::status::States;

/// How long a registration waits for the other members, before it assumes a partition.
pub(super) const MEMBERS_TIMEOUT: Duration = Duration::from_millis(500);
/// The changes that one member holds without a quorum. Holders share them.
const MAX_HELD: usize = 10_000;

pub(super) struct Change {
    /// The namespace and ID of the instance.
    pub(super) name: Name,
    pub(super) user: Permitted,
    /// A right that the user needs on the new registration's service, beside `register`.
    pub(super) right: ServiceRight,
    /// The first states of new checks.
    pub(super) first: States,
    /// The registration at the time when it was chosen for a client's ID. The change fails if the instance has another
    /// host by now.
    pub(super) chosen: Option<Version>,
    pub(super) edit: Edit,
}

/// The registration with one ID: in the catalog, as clients see it, and after a change.
pub(super) struct Plan {
    stored: Version,
    old: Version,
    pub(super) new: Version,
    at_ms: u64,
    /// The file of the change that was held.
    file: Option<Name>,
}

impl ConsulService {
    /// Changes of different instances do not wait for each other.
    pub(super) async fn change(&self, change: Change) -> Result<(), Error> {
        let change = Arc::new(change);
        let may_skip = Box::pin(self.may_skip(&change)).await;
        let _turn = self.instance_turns.first(&change.name).await;
        let Plan {
            stored, old, new, ..
        } = match Box::pin(self.store(&change, may_skip)).await {
            Err(error) if error.code() == ErrorCode::Unavailable => {
                self.hold(&change).await?.ok_or(error)?
            }
            stored => stored?,
        };
        let moved = old.as_ref().zip(new.as_ref());
        let moved = moved.filter(|(old, new)| !old.shares_host(new));
        if let Some((old, new)) = moved {
            let (id, from, to) = (&change.name.id, old.host(), new.host());
            tracing::warn!(
                id,
                from,
                to,
                "a Consul registration replaces one on another host"
            );
        }
        let is_new = moved.is_some() || old.is_none();
        let service = new.as_ref().map(|new| &new.service);
        for gone in [old, stored].into_iter().flatten() {
            if Some(&gone.service) != service {
                let _turn = self.live_turns.first(&change.name).await;
                // If that fails, the slot's leader removes it.
                drop(change.user.deregister(&gone.removal()).await);
            }
        }
        Box::pin(self.publish(&change.user, &change.name, &change.first, is_new)).await;
        Ok(())
    }

    /// A change that no client has asked for.
    pub(super) async fn change_as_server(
        &self,
        one: Arc<Registration>,
        edit: Edit,
    ) -> Result<(), Error> {
        Box::pin(self.change(Change::of(one, &self.server, edit))).await
    }

    /// Removes a registration. One that has the same ID remembers its host, whose late requests would else apply to it.
    pub(super) async fn remove(
        &self,
        user: &Permitted,
        one: Arc<Registration>,
        edit: Edit,
    ) -> Result<(), Error> {
        let heir = {
            let directory = self.directory();
            let mut others = directory.by_client_id.of(&one.client_name());
            let heir = others.find(|other| {
                other.instance.id != one.instance.id
                    && !directory.held.contains_key(&other.name())
                    && !other
                        .record
                        .former_hosts
                        .iter()
                        .any(|host| host == one.host() && matches!(edit, Edit::Resume))
                    && other.is_open_to(user)
            });
            heir.cloned()
        };
        if let Some(heir) = heir {
            let outlast = Change::of(heir, user, Edit::Outlast(Arc::clone(&one)));
            // A deregistration must work without a quorum.
            drop(Box::pin(self.change(outlast)).await);
        }
        Box::pin(self.change(Change::of(one, user, edit))).await
    }

    /// Whether a change repeats the stored registration, and its time is of no use. The time must be stored if it
    /// restarts `DeregisterCriticalServiceAfter`, or has to outrank a change that some member may hold without a quorum.
    /// Such a member is either unreachable, or has marked the live instance.
    async fn may_skip(&self, change: &Change) -> bool {
        let stored = {
            let directory = self.directory();
            let stored = directory.stored(&change.name);
            stored.filter(|stored| change.edit.repeats(&directory, stored))
        };
        let Some(stored) = stored else {
            return false;
        };
        let user = &change.user;
        if !user.has_leader() || !user.reaches_all_members(MEMBERS_TIMEOUT).await {
            return false;
        }
        let is_timed = (stored.record.checks()).any(|check| check.deregister_after_s.is_some());
        let live = user.instance(&stored.service, &change.name.id).await;
        live.is_some_and(|live| {
            !live.metadata.contains_key(REPLACES)
                && (!is_timed || live.status() == InstanceStatus::Up)
        })
    }

    async fn store(&self, change: &Arc<Change>, may_skip: bool) -> Result<Plan, Error> {
        if !change.user.has_leader() {
            return Err(no_quorum());
        }
        let barrier = change.user.read_barrier().await;
        barrier.map_err(|status| to_error(&status))?;
        let plan = self.queue.commit(Arc::clone(change), may_skip).await?;
        self.directory().release(&change.name);
        let versions = [&plan.stored, &plan.new].into_iter().flatten();
        let files = Vec::from_iter(versions.map(|one| one.identity()).chain(plan.file.clone()));
        for file in files {
            // The background loop repeats a removal that fails.
            drop(self.remove_spent_file(&file).await);
        }
        Ok(plan)
    }

    /// Removes a file from the journal, unless its change is held.
    pub(super) async fn remove_spent_file(&self, file: &Name) -> Result<(), Error> {
        // A change is saved before it is held.
        let _turn = self.file_turns.first(file).await;
        if self
            .directory()
            .held
            .values()
            .any(|held| held.file == *file)
        {
            return Ok(());
        }
        self.journal.remove(file).await
    }

    /// Makes a change on this member only. `None` if it needs a quorum.
    async fn hold(&self, change: &Change) -> Result<Option<Plan>, Error> {
        let (plan, held) = {
            let directory = self.directory();
            let earlier = directory.held.get(&change.name);
            let is_maintenance = match change.edit {
                Edit::Register { .. } | Edit::Deregister => false,
                Edit::Maintenance(_) => earlier.is_none_or(|held| held.is_maintenance),
                _ => return Ok(None),
            };
            if earlier.is_none() && !change.may_be_held(&directory) {
                return Ok(None);
            }
            let plan = match change.plan(&directory) {
                // Another member may have the ID.
                Err(error) if error.code() == ErrorCode::NotFound => return Ok(None),
                planned => planned?,
            };
            let removed = plan.stored.clone().or_else(|| plan.old.clone());
            let subject = plan.new.as_ref().or(plan.old.as_ref());

            let held = HeldChange {
                name: change.name.clone(),
                new: plan.new.clone(),
                held: Held {
                    user: change.user.clone(),
                    at_ms: plan.at_ms,
                    is_maintenance,
                    removed: removed.filter(|_| plan.new.is_none()),
                    file: subject.map_or_else(|| change.name.clone(), |one| one.identity()),
                },
            };
            let is_monitored = (plan.new.as_ref()).is_some_and(|new| new.record.is_monitored());
            let is_node = subject.is_some_and(|one| one.is_node());
            if is_monitored || is_node || directory.place_of(&held).as_ref() != Some(&change.name) {
                return Ok(None);
            }
            (plan, held)
        };
        let file = held.held.file.clone();
        let _turn = self.file_turns.first(&file).await;
        self.journal.save(&held).await?;
        self.directory().hold(held);
        Ok(Some(plan))
    }
}

impl Change {
    pub(super) fn new(name: Name, user: &Permitted, edit: Edit) -> Self {
        Self {
            name,
            user: user.clone(),
            right: Register,
            first: States::default(),
            chosen: None,
            edit,
        }
    }

    pub(super) fn of(chosen: Arc<Registration>, user: &Permitted, edit: Edit) -> Self {
        let change = Self::new(chosen.name(), user, edit);
        Self {
            chosen: Some(Some(chosen)),
            ..change
        }
    }

    pub(super) fn holder(&self) -> Holder {
        holder(&self.user, &self.name)
    }

    fn may_be_held(&self, directory: &Directory) -> bool {
        if directory.held.len() < MAX_HELD {
            return true;
        }
        let all = directory.held.iter();
        let all: Tally<_> = all
            .map(|(name, held)| (holder(&held.user, name), 1))
            .collect();
        let own = self.holder();
        let is_root = own.is_root(directory.catalog.auth());
        all.usage(&own, is_root).admits(1, MAX_HELD)
    }

    /// `None` if the catalog stays as it is.
    pub(super) fn replacement(
        &self,
        directory: &Directory,
        plan: &Plan,
        may_skip: bool,
    ) -> Option<Replacement> {
        if plan.stored.as_ref().map(Arc::as_ptr) == plan.new.as_ref().map(Arc::as_ptr) {
            return None;
        }
        let (catalog, held) = (&directory.catalog, directory.held.get(&self.name));
        let new = plan.new.as_deref().map(|new| {
            let mut new = new.clone().replacing(None);
            new.instance.revision = catalog.version() + 1;
            new.definition()
        });
        // A held registration is stored together with a change of its mode or its checks.
        let keeps_owner = !matches!(self.edit, Edit::Register { .. })
            && held.is_none_or(|held| held.is_maintenance);
        let both = plan.new.as_ref().zip(plan.stored.as_ref());
        Some(Replacement {
            user: self.user.clone(),
            old: plan.stored.as_ref().map(|stored| stored.removal()),
            new,
            keeps_owner,
            is_repeat: both.is_some_and(|(new, stored)| new.repeats(stored)),
            must_write: !may_skip || held.is_some(),
            author: catalog::CONSUL_AUTHOR,
            why: match self.edit {
                Edit::Reap(_) => "critical for too long",
                Edit::NodeFailures(..) | Edit::AgentPresence(..) => "change of its node's health",
                Edit::AddCheck(_) | Edit::RemoveCheck(_) => "change of checks",
                Edit::Maintenance(_) | Edit::Resume if keeps_owner => "change of maintenance mode",
                _ => "",
            },
        })
    }

    /// Fails unless the change is allowed.
    pub(super) fn plan(&self, directory: &Directory) -> Result<Plan, Error> {
        let catalog = &directory.catalog;
        let (stored, old) = (
            directory.stored(&self.name),
            directory.by_id.get(&self.name).cloned(),
        );
        if let (Some(chosen), Some(old)) = (&self.chosen, &old)
            && !chosen.as_ref().is_some_and(|chosen| {
                chosen.host() == old.host() && chosen.client_name() == old.client_name()
            })
        {
            return Err(outdated());
        }
        let file = directory.held.get(&self.name).map(|held| held.file.clone());
        if matches!(self.edit, Edit::Resume) && file.is_none() {
            return Err(outdated());
        }
        for one in stored.iter().chain(&old) {
            one.require_register(&self.user)?;
            self.user.require_in(catalog, &one.service, Register)?;
        }
        // A change comes after those that this member knows, whatever its clock says.
        let at_ms = now_ms().max(directory.changed_at_ms(&self.name).saturating_add(1));
        let new = self.edit.apply(directory, &self.name, at_ms)?;
        if let Some(new) = &new {
            let mut same_id = directory.by_client_id.of(&new.client_name());
            if old.is_none()
                && same_id.any(|other| other.shares_host(new) && other.is_open_to(&self.user))
            {
                return Err(outdated());
            }
            self.check(directory, stored.as_deref(), new)?;
        }
        Ok(Plan {
            stored,
            old,
            new,
            at_ms,
            file,
        })
    }

    fn check(
        &self,
        directory: &Directory,
        stored: Option<&Registration>,
        new: &Registration,
    ) -> Result<(), Error> {
        let catalog = &directory.catalog;
        self.user.require_in(catalog, &new.service, Register)?;
        self.user.require_in(catalog, &new.service, self.right)?;
        directory.check_storable(new)?;
        let added = new.check_names();
        let added =
            added.filter(|check| !stored.is_some_and(|one| one.record.has_check(&check.id)));
        let mut rivals = added.flat_map(|check| directory.by_check.of(&check));
        let has_rival = rivals.any(|rival| {
            rival.instance.id != self.name.id
                && rival.is_open_to(&self.user)
                && (new.record.host.is_none() || rival.shares_host(new))
        });
        if has_rival {
            let why = "another instance has a check with this CheckID; make it unique";
            return Err(Error::new(ErrorCode::FailedPrecondition, why));
        }
        Ok(())
    }
}

impl Directory {
    pub(super) fn check_storable(&self, new: &Registration) -> Result<(), Error> {
        let defined = catalog::persistent_instance(&self.catalog, &new.service, &new.instance.id);
        let defined = defined.and_then(|one| one.instance);
        let why = if self.catalog.is_standby() {
            "this cluster is a standby, and gets its persistent instances from its source; register there"
        } else if defined.is_some_and(|one| Record::of(&one.metadata).is_none()) {
            "an operator's persistent instance has this ID; choose another ID, or run 'quorate persistent remove'"
        } else {
            return Ok(());
        };
        Err(Error::new(ErrorCode::FailedPrecondition, why))
    }
}

pub(super) fn no_quorum() -> Error {
    let why = "there is no quorum, which this change needs; try again later";
    Error::new(ErrorCode::Unavailable, why)
}

fn holder(user: &Permitted, name: &Name) -> Holder {
    Holder::new(user.name().unwrap_or_default(), &name.namespace)
}
