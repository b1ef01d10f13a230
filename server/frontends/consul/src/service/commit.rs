//! Changes one registration: in the catalog, or on this member's disk while there is no quorum.

use std::sync::Arc;
use std::time::Duration;

use quorate_auth::ServiceRight::{self, Register};
use quorate_proto::v1::InstanceStatus;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::to_error;
use quorate_server_base::version;
use quorate_server_catalog::catalog;
use quorate_server_catalog::holder::Holder;
use quorate_server_service::{Permitted, Replacement};
use quorate_share::Tally;
use quorate_types::{Error, ErrorCode};

use super::directory::{Directory, Held, HeldChange};
use super::edit::{Edit, Version};
use super::{Name, Registration, State};
use crate::record::{CheckStatus, REPLACES, Record};

/// How long a repeated registration waits for the other members, before it is stored to be safe.
const MEMBERS_TIMEOUT: Duration = Duration::from_millis(500);
/// The changes that one member holds without a quorum. Holders share them.
const MAX_HELD: usize = 10_000;

pub(super) struct Change<'a> {
    pub(super) name: &'a Name,
    pub(super) user: &'a Permitted,
    /// A right that the user needs on the new registration's service, beside `register`.
    pub(super) right: ServiceRight,
    /// The first status of a new TTL check.
    pub(super) status: CheckStatus,
    pub(super) edit: Edit,
}

/// The registration with one ID: in the catalog, as clients see it, and after a change.
struct Plan {
    stored: Version,
    old: Version,
    new: Version,
    at_ms: u64,
}

impl State {
    pub(super) async fn change(&self, change: Change<'_>) -> Result<(), Error> {
        let may_skip = Box::pin(self.may_skip(&change)).await;
        let _first = self.holders.first(holder(change.user, change.name)).await;
        let _turn = self.turn.lock().await;
        let Plan {
            stored, old, new, ..
        } = match Box::pin(self.store(&change, may_skip)).await {
            Err(error) if error.code() == ErrorCode::Unavailable => {
                self.hold(&change).await?.ok_or(error)?
            }
            stored => stored?,
        };
        let service = new.as_ref().map(|new| &new.service);
        for gone in [old, stored].into_iter().flatten() {
            if Some(&gone.service) != service {
                // If that fails, the slot's leader removes it.
                drop(change.user.deregister(&gone.removal()).await);
            }
        }
        Box::pin(self.publish(change.user, change.name, change.status)).await;
        Ok(())
    }

    /// Whether a change repeats the stored registration, and its time is of no use. The time must be stored if it
    /// restarts `DeregisterCriticalServiceAfter`, or has to outrank a change that some member may hold without a quorum.
    /// Such a member is either unreachable, or has marked the live instance.
    async fn may_skip(&self, change: &Change<'_>) -> bool {
        let stored = self.directory().stored(change.name);
        let Some(stored) = stored.filter(|stored| change.edit.repeats(stored)) else {
            return false;
        };
        let user = change.user;
        if !user.has_leader() || !user.reaches_all_members(MEMBERS_TIMEOUT).await {
            return false;
        }
        let check = stored.record.check.as_ref();
        let is_timed = check.is_some_and(|check| check.deregister_after_s.is_some());
        let live = user.instance(&stored.service, &change.name.id).await;
        live.is_some_and(|live| {
            !live.metadata.contains_key(REPLACES)
                && (!is_timed || live.status() == InstanceStatus::Up)
        })
    }

    async fn store(&self, change: &Change<'_>, may_skip: bool) -> Result<Plan, Error> {
        if !change.user.has_leader() {
            let why = "there is no quorum, which this change needs; try again later";
            return Err(Error::new(ErrorCode::Unavailable, why));
        }
        let failed = |status| to_error(&status);
        let gate = change
            .user
            .require_version(version::POLICIES, "Consul registrations");
        gate.await.map_err(failed)?;
        change.user.read_barrier().await.map_err(failed)?;
        let plan = || {
            let directory = self.directory();
            let plan = change.plan(&directory)?;
            Ok((change.replacement(&directory, &plan, may_skip), plan))
        };
        let plan = change.user.replace_persistent(plan).await?;
        self.directory().release(change.name);
        // The background loop repeats a removal that fails.
        drop(self.journal.remove(change.name).await);
        Ok(plan)
    }

    /// Makes a change on this member only. `None` if it needs a quorum.
    async fn hold(&self, change: &Change<'_>) -> Result<Option<Plan>, Error> {
        let (plan, held) = {
            let directory = self.directory();
            let earlier = directory.held.get(change.name);
            let is_maintenance = match change.edit {
                Edit::Register(_) | Edit::Deregister => false,
                Edit::Maintenance(_) => earlier.is_none_or(|held| held.is_maintenance),
                Edit::Resume | Edit::Reap(_) => return Ok(None),
            };
            let can_hold = change.user.cluster_version() >= version::POLICIES
                && (earlier.is_some() || change.may_be_held(&directory));
            if !can_hold {
                return Ok(None);
            }
            let plan = match change.plan(&directory) {
                // Another member may have the ID.
                Err(error) if error.code() == ErrorCode::NotFound => return Ok(None),
                planned => planned?,
            };
            let held = Held {
                user: change.user.clone(),
                at_ms: plan.at_ms,
                is_maintenance,
            };
            (plan, held)
        };
        if plan.new.as_ref().is_some_and(|new| new.probe.is_some()) {
            return Ok(None);
        }
        let change = HeldChange {
            name: change.name.clone(),
            new: plan.new.clone(),
            held,
        };
        self.journal.save(&change).await?;
        self.directory().hold(change);
        Ok(Some(plan))
    }
}

impl<'a> Change<'a> {
    pub(super) fn new(name: &'a Name, user: &'a Permitted, edit: Edit) -> Self {
        Self {
            name,
            user,
            right: Register,
            status: CheckStatus::Critical,
            edit,
        }
    }

    fn may_be_held(&self, directory: &Directory) -> bool {
        if directory.held.len() < MAX_HELD {
            return true;
        }
        let all = directory.held.iter();
        let all: Tally<_> = all
            .map(|(name, held)| (holder(&held.user, name), 1))
            .collect();
        let own = holder(self.user, self.name);
        let is_root = own.is_root(directory.catalog.auth());
        all.usage(&own, is_root).admits(1, MAX_HELD)
    }

    /// `None` if the catalog stays as it is.
    fn replacement(
        &self,
        directory: &Directory,
        plan: &Plan,
        may_skip: bool,
    ) -> Option<Replacement> {
        if plan.stored.as_ref().map(Arc::as_ptr) == plan.new.as_ref().map(Arc::as_ptr) {
            return None;
        }
        let (catalog, held) = (directory.catalog.clone(), directory.held.get(self.name));
        let new = plan.new.as_deref().map(|new| {
            let mut new = new.clone().replacing(None);
            new.instance.revision = catalog.version() + 1;
            new.definition()
        });
        // The mode of a held registration is stored together with it.
        let is_maintenance = matches!(self.edit, Edit::Maintenance(_) | Edit::Resume)
            && held.is_none_or(|held| held.is_maintenance);
        let both = plan.new.as_ref().zip(plan.stored.as_ref());
        Some(Replacement {
            catalog,
            old: plan.stored.as_ref().map(|stored| stored.removal()),
            new,
            keeps_owner: is_maintenance,
            is_repeat: both.is_some_and(|(new, stored)| new.repeats(stored)),
            must_write: !may_skip || held.is_some(),
            author: catalog::CONSUL_AUTHOR,
            why: match self.edit {
                Edit::Reap(_) => "critical for too long",
                _ if is_maintenance => "change of maintenance mode",
                _ => "",
            },
        })
    }

    /// Fails unless the change is allowed.
    fn plan(&self, directory: &Directory) -> Result<Plan, Error> {
        let catalog = &directory.catalog;
        let (stored, old) = (
            directory.stored(self.name),
            directory.by_id.get(self.name).cloned(),
        );
        for one in stored.iter().chain(&old) {
            self.user.require_in(catalog, &one.service, Register)?;
        }
        // A change comes after those that this member knows, whatever its clock says.
        let at_ms = now_ms().max(directory.changed_at_ms(self.name).saturating_add(1));
        let new = self.edit.apply(directory, self.name, at_ms)?;
        if let Some(new) = &new {
            self.check(directory, new)?;
        }
        Ok(Plan {
            stored,
            old,
            new,
            at_ms,
        })
    }

    fn check(&self, directory: &Directory, new: &Registration) -> Result<(), Error> {
        let catalog = &directory.catalog;
        self.user.require_in(catalog, &new.service, Register)?;
        self.user.require_in(catalog, &new.service, self.right)?;
        let defined = catalog::persistent_instance(catalog, &new.service, &self.name.id);
        let defined = defined.and_then(|one| one.instance);
        let rival = new
            .check_name()
            .and_then(|check| directory.by_check.get(&check));
        let why = if catalog.is_standby() {
            "this cluster is a standby, and gets its persistent instances from its source; register there"
        } else if defined.is_some_and(|one| Record::of(&one.metadata).is_none()) {
            "an operator's persistent instance has this ID; choose another ID, or run 'quorate persistent remove'"
        } else if rival.is_some_and(|rival| rival.instance.id != self.name.id) {
            "another instance has a check with this CheckID; make it unique in the cluster"
        } else {
            return Ok(());
        };
        Err(Error::new(ErrorCode::FailedPrecondition, why))
    }
}

fn holder(user: &Permitted, name: &Name) -> Holder {
    Holder::new(user.name().unwrap_or_default(), &name.namespace)
}
