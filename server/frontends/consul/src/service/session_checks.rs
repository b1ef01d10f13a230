//! Sessions that end when one of their health checks is critical or gone.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_auth::ServiceRight::Discover;
use quorate_mapping::invalid;
use quorate_proto::log::{ConsulSession, ConsulSessionCheck};
use quorate_types::Error;
use tokio::time::sleep;

use super::{ConsulService, Name};
use crate::record::CheckStatus;
use crate::sender::Sender;

/// A session ends at its second failure in a row, because this member may not have had the check's last result at the first.
const INTERVAL: Duration = Duration::from_secs(1);

impl ConsulService {
    /// Finds the registration of each of a new session's checks: on its node, or if that `is_local`, on the sender's host.
    pub(crate) async fn bind_checks(
        &self,
        sender: &Sender<'_>,
        session: &mut ConsulSession,
        is_local: bool,
    ) -> Result<(), Error> {
        let user = self.service.permit(sender.caller)?;
        self.service.catch_up().await;
        for check in &mut session.checks {
            let (id, namespace) = (&check.id, &check.namespace);
            let owner = {
                let directory = self.directory();
                let own = directory.by_check.of(&Name::new(namespace, id));
                let own =
                    own.filter(|one| is_local && sender.owns(&one.record, &one.instance.address));
                let on_node = directory
                    .by_node
                    .of(&Name::of_node(namespace, &session.node));
                let on_node = on_node.filter(|one| one.record.has_any_check(id));
                own.chain(on_node)
                    .find(|one| user.require(&one.service, Discover).is_ok())
                    .map(Arc::clone)
            };
            let missing = || {
                invalid(format!(
                    "Missing check '{id}' registration; register the health check on the session's node first"
                ))
            };
            check.instance = owner.ok_or_else(missing)?.instance.id.clone();
            if self.has_failed(check).await {
                return Err(invalid(format!(
                    "Check '{}' is in critical state; wait until it passes",
                    check.id
                )));
            }
        }
        Ok(())
    }

    /// False while this member cannot know.
    async fn has_failed(&self, check: &ConsulSessionCheck) -> bool {
        let owner = self.current(&Name::new(&check.namespace, &check.instance));
        let Some(owner) = owner else { return true };
        let statuses = self.statuses(&owner).await;
        statuses.is_some_and(|all| {
            all.get(&check.id)
                .is_none_or(|status| *status == CheckStatus::Critical)
        })
    }

    /// Runs until it is dropped.
    pub(super) async fn follow_session_checks(&self) {
        let (mut sessions, mut listed_at, mut failed) = (Vec::new(), 0, HashSet::new());
        loop {
            sleep(INTERVAL).await;
            let (catalog, before) = (self.server.catalog(), std::mem::take(&mut failed));
            if !self.server.has_leader() || catalog.is_standby() {
                continue;
            }
            if catalog.version() != listed_at
                && let Ok(all) = self.server.checked_consul_sessions().await
            {
                (sessions, listed_at) = (all, catalog.version());
            }
            for session in &sessions {
                tokio::task::consume_budget().await;
                let id = session.id.unwrap_or_default();
                for check in &session.checks {
                    if self.has_failed(check).await
                        && failed.insert(id.lease)
                        && before.contains(&id.lease)
                        && Box::pin(self.server.end_consul_session(id)).await.is_ok()
                    {
                        tracing::info!(
                            check = check.id,
                            "a Consul session has ended with its health check"
                        );
                    }
                }
            }
        }
    }
}
