//! Changes one registration: in the catalog, or on this member's disk while there is no quorum.

use std::sync::Arc;

use quorate_auth::ServiceRight::{self, Register};
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, to_error};
use quorate_server_base::version;
use quorate_server_catalog::{Catalog, catalog};
use quorate_server_service::Permitted;
use quorate_types::{Error, ErrorCode};

use super::directory::{Directory, Held, HeldChange};
use super::edit::{Edit, Version};
use super::{Name, Registration, State};
use crate::record::{CheckStatus, Record};

/// How often a change is tried while others come first.
const ATTEMPTS: usize = 32;
/// The most changes that one member holds without a quorum.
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
        let _turn = self.turn.lock().await;
        let Plan {
            stored, old, new, ..
        } = match Box::pin(self.store(&change)).await {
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

    async fn store(&self, change: &Change<'_>) -> Result<Plan, Error> {
        let unavailable = |why: &str| Error::new(ErrorCode::Unavailable, why);
        if !change.user.has_leader() {
            return Err(unavailable(
                "there is no quorum, which this change needs; try again later",
            ));
        }
        let failed = |status| to_error(&status);
        let gate = change
            .user
            .require_version(version::POLICIES, "Consul registrations");
        gate.await.map_err(failed)?;
        change.user.read_barrier().await.map_err(failed)?;
        for _ in 0..ATTEMPTS {
            let (catalog, plan) = {
                let directory = self.directory();
                (directory.catalog.clone(), change.plan(&directory)?)
            };
            // The users and roles are in the catalog too, so the amendment fails if a right has changed since the plan.
            let is_done = plan.stored.as_ref().map(Arc::as_ptr)
                == plan.new.as_ref().map(Arc::as_ptr)
                || plan.store(change.user, &catalog).await.map_err(failed)?;
            if is_done {
                self.directory().release(change.name);
                // The background loop repeats a removal that fails.
                drop(self.journal.remove(change.name).await);
                return Ok(plan);
            }
        }
        Err(unavailable(
            "the change kept conflicting with concurrent changes; try again",
        ))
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
                && (directory.held.len() < MAX_HELD || earlier.is_some());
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

impl Plan {
    /// `false` if the catalog has changed meanwhile.
    async fn store(&self, user: &Permitted, catalog: &Catalog) -> Result<bool, ServiceError> {
        let new = self.new.as_deref().map(|new| {
            let mut new = new.clone().replacing(None);
            new.instance.revision = catalog.version() + 1;
            new.definition()
        });
        let old = self.stored.as_ref().map(|stored| stored.removal());
        user.replace_persistent(catalog, old, new).await
    }
}
