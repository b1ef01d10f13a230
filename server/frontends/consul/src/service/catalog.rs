//! Transactions on nodes, and on the services and checks that are registered without an agent.

use std::sync::Arc;

use quorate_proto::log::{ConsulOutcome, ConsulTxn};
use quorate_server_base::service_error::{ServiceError, to_error};
use quorate_server_service::consul::is_read_only;
use quorate_server_service::{Caller, Permitted};
use quorate_types::{Error, ErrorCode};

use super::draft::Draft;
use super::{ConsulService, Name, Registration, ServiceView};
use crate::node::{Node, ReportedCheck};
use crate::record::CheckStatus;
use crate::status::States;

/// How often a transaction that only reads starts again, because the catalog changed while it read the keys.
const READ_ATTEMPTS: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verb {
    Get,
    Set,
    /// Sets a node only if there is none.
    Ensure,
    Delete,
}

pub(crate) struct Operation {
    pub(crate) verb: Verb,
    /// The `ModifyIndex` that the object must have; 0 if it must not exist.
    pub(crate) index: Option<u64>,
    pub(crate) node: String,
    pub(crate) object: Object,
}

pub(crate) enum Object {
    Node(Node),
    /// `new` is for [`Verb::Set`].
    Service {
        id: String,
        new: Option<Box<Registration>>,
    },
    /// `service` is an ID, or empty for a check of the node.
    Check {
        id: String,
        service: String,
        new: ReportedCheck,
    },
}

/// For each operation, its failure or the registration that has its object. A deletion has neither.
#[derive(PartialEq)]
pub(crate) struct Outcome(pub(crate) Vec<Result<Option<Arc<Registration>>, Error>>);

impl Outcome {
    pub(crate) fn has_failed(&self) -> bool {
        self.0.iter().any(Result::is_err)
    }

    pub(crate) fn into_result(self) -> Result<(), Error> {
        self.0.into_iter().try_for_each(|one| one.map(drop))
    }
}

impl ConsulService {
    /// Runs all operations and all of `keys`, or none.
    pub(crate) async fn transact(
        &self,
        caller: &Caller,
        namespace: &str,
        operations: &[Operation],
        keys: ConsulTxn,
        is_stale: bool,
    ) -> Result<(Outcome, ConsulOutcome), ServiceError> {
        let user = self.service.permit(caller)?;
        if !is_read_only(&keys) || operations.iter().any(|one| one.verb != Verb::Get) {
            let keys = self.service.admit_consul_writes(caller, keys).await?;
            return Ok(Box::pin(self.write_catalog(&user, namespace, operations, keys)).await?);
        }
        let servers = self.server_instances(&self.servers())?;
        let read = || Draft::new(&self.directory(), &user, namespace, &servers).run(operations);
        for _ in 0..READ_ATTEMPTS {
            let before = read();
            let keys = Box::pin(self.service.consul_txn(caller, keys.clone(), is_stale)).await?;
            if read() == before {
                return Ok((before, keys));
            }
        }
        Err(Error::new(
            ErrorCode::Unavailable,
            "the catalog keeps changing; try again",
        )
        .into())
    }

    /// A registration of an [`Outcome`], as clients see it.
    pub(crate) async fn view_of_result(&self, one: &Registration) -> ServiceView {
        let states = match one.record.check {
            Some(_) => self.states(one).await.unwrap_or_default(),
            None => States::default(),
        };
        self.view_of(&one.service, [(one, states)])
    }

    pub(super) async fn write_catalog(
        &self,
        user: &Permitted,
        namespace: &str,
        operations: &[Operation],
        keys: Option<ConsulTxn>,
    ) -> Result<(Outcome, ConsulOutcome), Error> {
        if !user.has_leader() {
            return Err(super::commit::no_quorum());
        }
        let servers = self.server_instances(&self.servers())?;
        let live = Box::pin(self.live_on_deleted_nodes(namespace, operations)).await?;
        let plan = || {
            let directory = self.directory();
            let mut draft = Draft::new(&directory, user, namespace, &servers);
            draft.live = &live;
            let outcome = draft.run(operations);
            let changes = draft.changes();
            let replacements = (!outcome.has_failed()).then(|| {
                changes
                    .iter()
                    .map(|one| one.replacement(user, &self.server))
                    .collect()
            });
            (directory.catalog.clone(), replacements, (outcome, changes))
        };
        let done = Box::pin(user.replace_with_keys(keys, plan)).await;
        let ((outcome, changes), keys) = done.map_err(|error| to_error(&error))?;
        if outcome.has_failed() || !keys.failures.is_empty() {
            return Ok((outcome, keys));
        }
        for change in changes {
            let _turn = self.instance_turns.first(&change.name).await;
            let current = self.current(&change.name);
            if let Some(gone) = change
                .old
                .filter(|old| current.is_none_or(|new| new.service != old.service))
            {
                let _turn = self.live_turns.first(&change.name).await;
                // If that fails, the slot's leader removes it.
                drop(self.server.deregister(&gone.removal()).await);
            }
            Box::pin(self.publish(&self.server, &change.name, &States::default(), false)).await;
        }
        Ok((outcome, keys))
    }

    /// The registrations of the agent routes on the nodes that operations delete, except those whose checks are all critical.
    async fn live_on_deleted_nodes(
        &self,
        namespace: &str,
        operations: &[Operation],
    ) -> Result<Vec<Name>, Error> {
        let mut live = Vec::new();
        for operation in operations {
            if !matches!(
                (operation.verb, &operation.object),
                (Verb::Delete, Object::Node(_))
            ) {
                continue;
            }
            self.server
                .read_barrier()
                .await
                .map_err(|error| to_error(&error))?;
            let mut all = Vec::from_iter(
                self.directory()
                    .by_node
                    .of(&Name::of_node(namespace, &operation.node))
                    .cloned(),
            );
            all.retain(|one| one.record.external.is_none() && !one.record.is_agent_lost);
            for one in all {
                let best = self
                    .statuses(&one)
                    .await
                    .and_then(|all| all.into_values().min());
                if best.map_or(!one.is_node(), |best| best != CheckStatus::Critical) {
                    live.push(one.name());
                }
            }
        }
        Ok(live)
    }
}
