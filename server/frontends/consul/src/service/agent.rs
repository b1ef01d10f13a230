//! The writes of Consul's agent API.

use std::sync::Arc;

use quorate_auth::ServiceRight::{self, Register};
use quorate_server_base::address;
use quorate_server_service::Permitted;
use quorate_types::{Error, ErrorCode, Instance};

use super::commit::{Change, no_quorum};
use super::edit::{Edit, first_states, not_ttl};
use super::ownership::{Id, find};
use super::{ConsulService, DefinedCheck, Name, Registration, probe_target};
use crate::record::CheckStatus;
use crate::sender::Sender;
use crate::status::{CheckState, States};

/// How often a request chooses its registration, while other members change that.
const ATTEMPTS: usize = 8;

/// A check with its first status.
pub(crate) type NewCheck = (DefinedCheck, CheckStatus);

/// A registration whose user has the right to make it.
pub(super) struct Admitted {
    pub(super) new: Registration,
    /// The first states of its checks.
    pub(super) first: States,
    /// The right that its probes need.
    pub(super) right: ServiceRight,
    pub(super) replaces_checks: bool,
}

/// Where the writes go: to the catalog and the registry at a member, and to the ledger at an edge node.
#[tonic::async_trait]
pub(super) trait Writer: Sync {
    async fn write_registration(&self, by: Author<'_>, admitted: Admitted) -> Result<(), Error>;

    /// `id` is that of the check for [`Edit::RemoveCheck`], and otherwise that of the registration.
    async fn write_edit(&self, by: Author<'_>, id: &Name, edit: Edit) -> Result<(), Error>;

    async fn write_beat(&self, by: Author<'_>, id: &Name, state: CheckState) -> Result<(), Error>;

    /// The last work before an orderly stop.
    async fn finish(&self, ends_sessions: bool);
}

/// The user and the sender of a write.
pub(super) type Author<'a> = (&'a Permitted, &'a Sender<'a>);

impl ConsulService {
    pub(super) fn writer(&self) -> &dyn Writer {
        match &self.keeper {
            Some(keeper) => keeper,
            None => self,
        }
    }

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
        let admitted = Admitted {
            new,
            first,
            right,
            replaces_checks,
        };
        self.writer()
            .write_registration((&user, sender), admitted)
            .await
    }

    /// Changes or removes the registration that a client's ID means.
    pub(crate) async fn edit(
        &self,
        sender: &Sender<'_>,
        id: &Name,
        edit: Edit,
    ) -> Result<(), Error> {
        let user = self.service.permit(sender.caller)?;
        self.writer().write_edit((&user, sender), id, edit).await
    }

    /// Sets the state of a TTL check, and restarts its TTL. Needs no quorum.
    pub(crate) async fn heartbeat(
        &self,
        sender: &Sender<'_>,
        id: &Name,
        state: CheckState,
    ) -> Result<(), Error> {
        let user = self.service.permit(sender.caller)?;
        self.writer().write_beat((&user, sender), id, state).await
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

    /// Fails with `Unavailable` for a service's ID that only other members may know.
    async fn current_owner(&self, by: Author<'_>, id: Id<'_>) -> Result<Arc<Registration>, Error> {
        let is_known = self.service.catch_up().await || matches!(id, Id::Check(_));
        match find(&self.directory(), id, by) {
            Err(error) if error.code() == ErrorCode::NotFound && !is_known => Err(no_quorum()),
            found => found,
        }
    }
}

#[tonic::async_trait]
impl Writer for ConsulService {
    async fn write_registration(&self, by: Author<'_>, admitted: Admitted) -> Result<(), Error> {
        let ((user, sender), mut new) = (by, admitted.new);
        new.clone().packed()?;
        if address::is_local(&new.instance.address) {
            let Instance { id, address, .. } = &new.instance;
            self.service
                .registry()
                .review_address(id, address, sender.source());
        }
        Box::pin(self.place(user, sender, &mut new)).await;
        new.fit_tags();
        let id = new.client_name();
        let _turn = self.id_turns.first(&id).await;
        let (first, new) = (&admitted.first, &new);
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
                replaces_checks: admitted.replaces_checks,
            };
            let change = Change {
                right: admitted.right,
                first: first.clone(),
                chosen: Some(old),
                ..Change::new(name, user, edit)
            };
            Box::pin(self.change(change)).await
        })
        .await
    }

    async fn write_edit(&self, by: Author<'_>, id: &Name, edit: Edit) -> Result<(), Error> {
        let _turn = match edit {
            Edit::Deregister => Some(self.id_turns.first(id).await),
            _ => None,
        };
        let ((user, sender), id, edit) = (by, edit.subject(id), &edit);
        until_current(move || async move {
            let one = self.current_owner(by, id).await?;
            if matches!(edit, Edit::Deregister | Edit::RemoveCheck(_)) {
                self.check_removable(sender, &one).await?;
            }
            if matches!(edit, Edit::Deregister) {
                return self.remove(user, one, Edit::Deregister).await;
            }
            let mut change = Change::of(Arc::clone(&one), user, edit.clone());
            change.first = edit.first_states();
            if let Edit::AddCheck(added) = &mut change.edit {
                let added = std::slice::from_mut(&mut added.0);
                change.right = probe_target::admit(user, &one, added, sender).await?;
            }
            Box::pin(self.change(change)).await
        })
        .await
    }

    async fn write_beat(&self, by: Author<'_>, id: &Name, state: CheckState) -> Result<(), Error> {
        let (user, _) = by;
        let owner = || find(&self.directory(), Id::Check(id), by);
        let mut found = owner();
        // It may have been registered through another member a moment ago.
        if found.is_err() && self.service.catch_up().await {
            found = owner();
        }
        let one = found?;
        one.ttl_of(&id.id).ok_or_else(not_ttl)?;
        self.beat(user, one, &id.id, state, None).await
    }

    async fn finish(&self, _ends_sessions: bool) {
        self.saved_beats.save().await;
    }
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
