//! The writes of Consul's agent API.

use std::sync::Arc;

use quorate_auth::ServiceRight::Register;
use quorate_server_base::address;
use quorate_server_service::Permitted;
use quorate_types::{Error, ErrorCode, Instance};

use super::commit::Change;
use super::edit::{Edit, not_ttl};
use super::ownership::find;
use super::{ConsulService, DefinedCheck, Name, Registration, probe_target};
use crate::record::CheckStatus;
use crate::sender::Sender;
use crate::status::{CheckState, States};

/// How often a request chooses its registration, while other members change that.
const ATTEMPTS: usize = 8;

/// A check with its first status.
pub(crate) type NewCheck = (DefinedCheck, CheckStatus);

impl ConsulService {
    /// Adds or replaces a registration. `new` has no checks yet.
    pub(crate) async fn register(
        &self,
        sender: &Sender<'_>,
        mut new: Registration,
        checks: Vec<NewCheck>,
        replaces_checks: bool,
    ) -> Result<(), Error> {
        let user = self.service.permit(sender.caller)?;
        user.require(&new.service, Register)?;
        let first = first_states(&checks);
        let mut checks = Vec::from_iter(checks.into_iter().map(|(check, _)| check));
        new.record.agent = sender.agent_for(&new.instance.address).cloned();
        // The member admits the probes of a registration that an edge node keeps.
        let right = match sender.relayed {
            Some(_) => Register,
            None => probe_target::admit(&user, &new, &mut checks, sender).await?,
        };
        new.set_checks(checks)?;
        new.record.host.clone_from(&sender.host);
        if let Some(agent) = sender.local_agent() {
            new.record.host = Some(agent.source.clone());
        }
        let mut packed = new.clone();
        packed.fit_tags();
        let packed = packed.settled()?;
        if let Some(keeper) = self.keeper() {
            return keeper.register(sender, packed, first, replaces_checks);
        }
        if address::is_local(&new.instance.address) {
            let Instance { id, address, .. } = &new.instance;
            self.service
                .registry()
                .review_address(id, address, sender.source());
        }
        Box::pin(self.place(&user, sender, &mut new)).await;
        new.fit_tags();
        let id = new.client_name();
        let _turn = self.id_turns.first(&id).await;
        let (user, first, new) = (&user, &first, &new);
        until_current(move || async move {
            let old = self.predecessor(user, new).await?;
            let name = match &old {
                Some(old) => old.name(),
                None => {
                    let is_taken = !user.has_leader() && self.is_taken(new).await;
                    self.directory().free_name(new, is_taken)
                }
            };
            let edit = Edit::Register {
                new: Box::new(new.clone().renamed(&name.id)),
                replaces_checks,
            };
            let change = Change {
                right,
                first: first.clone(),
                chosen: Some(old),
                ..Change::new(name, user, edit)
            };
            Box::pin(self.change(change)).await
        })
        .await
    }

    /// Records a new registration's node, and how it stands to the others there.
    async fn place(&self, user: &Permitted, sender: &Sender<'_>, new: &mut Registration) {
        new.record.node = self.node_of(sender, new).map(Box::new);
        // The commit sets the value.
        new.record.create_index = Some(0);
        if !new.is_node() {
            new.record.node_failures = self.node_failures(new).await;
            let directory = self.directory();
            let mut same_id = directory.by_client_id.of(&new.client_name());
            new.record.shares_id =
                same_id.any(|one| one.is_version_of(new) && !one.is_open_to(user));
        }
    }

    /// Keeps a host's clean-up away from another host's instance that has a passing check.
    async fn check_removable(&self, sender: &Sender<'_>, one: &Registration) -> Result<(), Error> {
        let is_foreign = sender.host.is_some()
            && one.record.host.is_some()
            && !sender.sees(&one.record, &one.instance.address);
        if is_foreign && Box::pin(self.may_be_alive(one)).await {
            let why = "this ID belongs to a live instance of another host; send the request from there, or use \
                       /v1/catalog/deregister";
            return Err(Error::new(ErrorCode::NotFound, why));
        }
        Ok(())
    }

    pub(crate) async fn deregister(&self, sender: &Sender<'_>, id: &Name) -> Result<(), Error> {
        let user = &self.service.permit(sender.caller)?;
        if let Some(keeper) = self.keeper() {
            return keeper.change(user, sender, id, Edit::Deregister, States::default());
        }
        let _turn = self.id_turns.first(id).await;
        until_current(move || async move {
            let one = self.service_of(user, sender, id).await?;
            self.check_removable(sender, &one).await?;
            self.remove(user, one, Edit::Deregister).await
        })
        .await
    }

    /// Starts maintenance mode, with a reason, or ends it.
    pub(crate) async fn set_maintenance(
        &self,
        sender: &Sender<'_>,
        id: &Name,
        reason: Option<String>,
    ) -> Result<(), Error> {
        let (user, reason) = (&self.service.permit(sender.caller)?, &reason);
        if let Some(keeper) = self.keeper() {
            let edit = Edit::Maintenance(reason.clone());
            return keeper.change(user, sender, id, edit, States::default());
        }
        until_current(move || async move {
            let one = self.service_of(user, sender, id).await?;
            let change = Change::of(one, user, Edit::Maintenance(reason.clone()));
            Box::pin(self.change(change)).await
        })
        .await
    }

    /// Adds a check to the registration with the ID `service`, or replaces the one with its own ID.
    pub(crate) async fn add_check(
        &self,
        sender: &Sender<'_>,
        service: &Name,
        new: NewCheck,
    ) -> Result<(), Error> {
        let (user, new) = (&self.service.permit(sender.caller)?, &new);
        if let Some(keeper) = self.keeper() {
            let edit = Edit::AddCheck(Box::new(new.0.clone()));
            return keeper.change(
                user,
                sender,
                service,
                edit,
                first_states(std::slice::from_ref(new)),
            );
        }
        until_current(move || async move {
            let one = self.service_of(user, sender, service).await?;
            let mut added = [new.0.clone()];
            let right = probe_target::admit(user, &one, &mut added, sender).await?;
            let [added] = added;
            let change = Change {
                right,
                first: first_states(std::slice::from_ref(new)),
                ..Change::of(one, user, Edit::AddCheck(Box::new(added)))
            };
            Box::pin(self.change(change)).await
        })
        .await
    }

    pub(crate) async fn remove_check(&self, sender: &Sender<'_>, id: &Name) -> Result<(), Error> {
        let user = &self.service.permit(sender.caller)?;
        if let Some(keeper) = self.keeper() {
            let owner = keeper.owner_of_check(user, sender, id)?.name();
            let edit = Edit::RemoveCheck(id.id.clone());
            return keeper.change(user, sender, &owner, edit, States::default());
        }
        until_current(move || async move {
            self.service.catch_up().await;
            let one = self.owner_of_check(user, sender, id)?;
            self.check_removable(sender, &one).await?;
            let change = Change::of(one, user, Edit::RemoveCheck(id.id.clone()));
            Box::pin(self.change(change)).await
        })
        .await
    }

    /// Sets the state of a TTL check, and restarts its TTL. Needs no quorum.
    pub(crate) async fn heartbeat(
        &self,
        sender: &Sender<'_>,
        id: &Name,
        state: CheckState,
    ) -> Result<(), Error> {
        let user = self.service.permit(sender.caller)?;
        if let Some(keeper) = self.keeper() {
            return keeper.heartbeat(&user, sender, id, state).await;
        }
        let mut found = self.owner_of_check(&user, sender, id);
        // It may have been registered through another member a moment ago.
        if found.is_err() && self.service.catch_up().await {
            found = self.owner_of_check(&user, sender, id);
        }
        let one = found?;
        one.ttl_of(&id.id).ok_or_else(not_ttl)?;
        self.beat(&user, one, &id.id, state, None).await
    }

    /// Fails with `Unavailable` for an ID that only other members may know.
    async fn service_of(
        &self,
        user: &Permitted,
        sender: &Sender<'_>,
        id: &Name,
    ) -> Result<Arc<Registration>, Error> {
        let is_current = self.service.catch_up().await;
        let directory = self.directory();
        match find(
            &directory,
            &directory.by_client_id,
            ("service", id),
            user,
            sender,
        ) {
            Err(error) if error.code() == ErrorCode::NotFound && !is_current => {
                Err(super::commit::no_quorum())
            }
            found => found,
        }
    }

    fn owner_of_check(
        &self,
        user: &Permitted,
        sender: &Sender<'_>,
        id: &Name,
    ) -> Result<Arc<Registration>, Error> {
        let directory = self.directory();
        find(&directory, &directory.by_check, ("check", id), user, sender)
    }
}

fn first_states(checks: &[NewCheck]) -> States {
    let state = |(one, status): &NewCheck| (one.check.id.clone(), CheckState::new(*status, ""));
    States(checks.iter().map(state).collect())
}

/// Repeats an attempt that chose its registration from an outdated directory.
async fn until_current<F: Future<Output = Result<(), Error>>>(
    attempt: impl Fn() -> F,
) -> Result<(), Error> {
    let mut left = ATTEMPTS;
    loop {
        match Box::pin(attempt()).await {
            Err(error) if error.code() == ErrorCode::Conflict && left == 0 => {
                return Err(Error::new(ErrorCode::Unavailable, error.message()));
            }
            Err(error) if error.code() == ErrorCode::Conflict => left -= 1,
            result => return result,
        }
    }
}
