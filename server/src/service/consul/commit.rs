//! Changes one registration: in the catalog, or in this member's memory while there is no quorum.

use std::sync::Arc;

use quorate_auth::ServiceRight::{self, Register};
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_proto::v1::decision::What;
use quorate_registry::Registry;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, Instance, ServiceKey, Ttl};

use super::directory::Directory;
use super::{Name, Registration, State};
use crate::consul_record::{CheckStatus, Record};
use crate::member::{Member, catalog};
use crate::service::User;
use crate::service::admin::Admin;
use crate::status::to_error;
use crate::version;

/// How often a change is tried while others come first.
const ATTEMPTS: usize = 32;
/// The most registrations that one member holds without a quorum.
const MAX_HELD: usize = 10_000;
/// The lease of an instance without a check. Its slot's leader, or the member that holds it, renews it.
const LEASE_MS: u32 = 30_000;

pub(super) type Version = Option<Arc<Registration>>;

pub(super) struct Change<'a> {
    pub(super) name: &'a Name,
    /// `None`: the server itself.
    pub(super) user: Option<&'a User>,
    /// A right that the user needs on the new registration's service, beside `register`.
    pub(super) right: ServiceRight,
    /// The first status of a new TTL check.
    pub(super) status: CheckStatus,
    /// Makes the new registration from the current one; `None` stands for none.
    pub(super) make: &'a (dyn Fn(&Version) -> Result<Version, Error> + Sync),
}

impl State {
    pub(super) async fn change(&self, admin: &Admin, change: Change<'_>) -> Result<(), Error> {
        let _turn = self.turn.lock().await;
        let (old, new) = match Box::pin(self.store(&admin.member, &change)).await {
            Err(error) if error.code() == ErrorCode::Unavailable => {
                self.hold(&admin.member, &change)?.ok_or(error)?
            }
            stored => stored?,
        };
        // The registration stands whatever happens below: its slot's leader or its next heartbeat does the same.
        let service = new.as_ref().map(|new| &new.service);
        if let Some(old) = old.filter(|old| Some(&old.service) != service) {
            drop(admin.registry.deregister(&old.removal()).await);
        }
        if let Some(new) = new {
            drop(publish(&admin.registry, &new, change.status).await);
        }
        Ok(())
    }

    async fn store(
        &self,
        member: &Member,
        change: &Change<'_>,
    ) -> Result<(Version, Version), Error> {
        let unavailable = |why: &str| Error::new(ErrorCode::Unavailable, why);
        if !member.has_leader() {
            return Err(unavailable(
                "there is no quorum, which a probe and a change of a stored registration need; try again later",
            ));
        }
        let failed = |status| to_error(&status);
        let gate = member.require_version(version::POLICIES, "Consul registrations");
        gate.await.map_err(failed)?;
        member.read_barrier().await.map_err(failed)?;
        for _ in 0..ATTEMPTS {
            let (catalog, stored, (old, new)) = {
                let directory = self.directory(member);
                let stored = directory.stored(change.name).cloned();
                (directory.catalog.clone(), stored, change.plan(&directory)?)
            };
            // The users and roles are in the catalog too, so the amendment fails if a right has changed since the plan.
            if stored == new
                || (member
                    .amend(amendment(member, &catalog, &stored, &new)?)
                    .await)
                    .map_err(failed)?
            {
                if new.is_none() {
                    self.release(member, change.name);
                }
                return Ok((old, new));
            }
        }
        Err(unavailable(
            "the change kept conflicting with concurrent changes; try again",
        ))
    }

    /// Makes a change in memory. `None` if it needs a quorum.
    fn hold(
        &self,
        member: &Member,
        change: &Change<'_>,
    ) -> Result<Option<(Version, Version)>, Error> {
        let mut directory = self.directory(member);
        let is_supported = member.options().cluster_version.get() >= version::POLICIES;
        let (Some(user), true) = (change.user, is_supported) else {
            return Ok(None);
        };
        let (old, new) = match change.plan(&directory) {
            // Another member may have the ID.
            Err(error) if error.code() == ErrorCode::NotFound => return Ok(None),
            planned => planned?,
        };
        match &new {
            _ if old == new => {}
            _ if directory.stored(change.name).is_some() => return Ok(None),
            None => directory.remove(change.name),
            Some(new) if new.probe.is_some() || directory.held.len() >= MAX_HELD => {
                return Ok(None);
            }
            Some(new) => {
                directory.insert(Arc::clone(new));
                directory.held.insert(change.name.clone(), user.clone());
            }
        }
        Ok(Some((old, new)))
    }

    /// Forgets a registration if it is only held.
    pub(super) fn release(&self, member: &Member, name: &Name) {
        let mut directory = self.directory(member);
        if directory.held.contains_key(name) {
            directory.remove(name);
        }
    }
}

impl Change<'_> {
    /// The current and the new registration, if the change is allowed.
    fn plan(&self, directory: &Directory) -> Result<(Version, Version), Error> {
        let catalog = &directory.catalog;
        let old = directory.by_id.get(self.name).cloned();
        if let Some(old) = &old {
            self.require(catalog, &old.service, Register)?;
        }
        let Some(new) = (self.make)(&old)? else {
            return Ok((old, None));
        };
        self.require(catalog, &new.service, Register)?;
        self.require(catalog, &new.service, self.right)?;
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
            return Ok((old, Some(new)));
        };
        Err(Error::new(ErrorCode::FailedPrecondition, why))
    }

    /// Checks a right, also in this very version of the catalog.
    fn require(
        &self,
        catalog: &Catalog,
        service: &ServiceKey,
        right: ServiceRight,
    ) -> Result<(), Error> {
        let Some(user) = self.user else { return Ok(()) };
        user.require(service, right)?;
        let rights = catalog.auth().rights(user.identity().actor())?;
        if rights.allows(service.namespace(), service.name(), right) {
            return Ok(());
        }
        Err(quorate_auth::AuthError::PermissionDenied.into())
    }
}

/// Like any registration, it leaves no audit record: a few deployments would push the operators' records out of the log.
fn amendment(
    member: &Member,
    catalog: &Catalog,
    old: &Version,
    new: &Version,
) -> Result<Amendment, Error> {
    let max_instances = member.options().limits.persistent_instances;
    let removal = old.iter().map(|old| What::DeleteInstance(old.removal()));
    let addition = new.iter().map(|new| What::PutInstance(new.definition()));
    let mut all = catalog::unchanged(catalog);
    for what in removal.chain(addition) {
        let is_removal = matches!(what, What::DeleteInstance(_));
        let one = catalog::decide(catalog, what, &v1::Signature::default(), max_instances)?;
        // The instance's document comes first, and the audit log's after it.
        if is_removal {
            all.delete.extend(one.delete.into_iter().take(1));
        } else {
            all.put.extend(one.put.into_iter().take(1));
        }
    }
    Ok(all)
}

/// Makes a registration visible without waiting for its slot's leader. A TTL check keeps its status, or gets `first`.
pub(super) async fn publish(
    registry: &Registry,
    one: &Registration,
    first: CheckStatus,
) -> Result<(), Error> {
    let instance = match &one.record.check {
        None => Instance {
            ttl: Ttl::from_millis(LEASE_MS)?,
            ..one.instance.clone()
        },
        Some(_) if one.record.has_ttl() => {
            let live = registry.instance(&one.service, &one.instance.id).await;
            let status = live.and_then(|live| CheckStatus::of(&live.metadata));
            one.reporting(status.unwrap_or(first))
        }
        Some(_) => return Ok(()),
    };
    let registered = registry.register_persistent(&one.service, (&instance).into());
    registered.await.map(drop)
}
