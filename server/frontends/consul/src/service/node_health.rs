//! A host's own checks and maintenance mode, and the copy of a node's failures in each of its registrations.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use quorate_auth::ServiceRight::Register;
use quorate_mapping::consul::{NODE_MAINTENANCE, NODES};
use quorate_mapping::invalid;
use quorate_types::{Error, ErrorCode};
use tokio::time::{Instant, sleep};

use super::edit::Edit;
use super::{ConsulService, Name, NewCheck, Registration};
use crate::record::CheckStatus;
use crate::sender::Sender;

const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// In Consul, a host's checks and maintenance mode go with its agent. Here they would pass to the next host at its address.
const ABANDONED_AFTER: Duration = Duration::from_secs(300);
const ABANDONED_INTERVAL: Duration = Duration::from_secs(10);

/// The checks that do not pass, by ID.
pub(super) type Failures = BTreeMap<String, CheckStatus>;
/// The nodes that have failures, or `None` where this member cannot know.
type Failing = HashMap<Name, Option<Failures>>;

impl ConsulService {
    pub(crate) async fn add_node_check(
        &self,
        sender: &Sender<'_>,
        namespace: &str,
        mut check: NewCheck,
    ) -> Result<(), Error> {
        // As in Consul, it applies only to a service.
        check.0.check.deregister_after_s = None;
        let node = self.host_node(sender, namespace).await?;
        Box::pin(self.register(sender, node, vec![check], false)).await?;
        self.spread_at_once().await;
        Ok(())
    }

    /// Starts maintenance mode for the sender's host, with a reason, or ends it.
    pub(crate) async fn set_node_maintenance(
        &self,
        sender: &Sender<'_>,
        namespace: &str,
        reason: Option<String>,
    ) -> Result<(), Error> {
        let mut node = self.host_node(sender, namespace).await?;
        if reason.is_some() {
            node.record.maintenance = reason;
            Box::pin(self.register(sender, node, Vec::new(), false)).await?;
        } else {
            let name = Name::new(namespace, NODES);
            match self.edit(sender, &name, Edit::Maintenance(None)).await {
                Err(error) if error.code() == ErrorCode::NotFound => {}
                ended => ended?,
            }
        }
        self.spread_at_once().await;
        Ok(())
    }

    /// The background loop repeats what fails. An edge node leaves this to its member.
    async fn spread_at_once(&self) {
        if !self.is_edge() {
            drop(self.spread_failures().await);
        }
    }

    async fn host_node(&self, sender: &Sender<'_>, namespace: &str) -> Result<Registration, Error> {
        let source = sender.node_address().ok_or_else(|| {
            invalid(
                "a proxy hides which host sends this request; send it directly, or name a service",
            )
        })?;
        let node = Registration::of_node(namespace, &self.host_at(source).await.to_string())?;
        self.service
            .permit(sender.caller)?
            .require(&node.service, Register)?;
        Ok(node)
    }

    /// Runs until it is dropped. A pass over all registrations follows only a change.
    pub(super) async fn follow_nodes(&self) {
        let (mut done, mut logged) = (None, None);
        loop {
            if self.server.has_leader() && !self.server.catalog().is_standby() {
                let mut result = Box::pin(self.store_servers()).await;
                let version = self.server.catalog().version();
                let now = Some((version, self.failing().await));
                if now != done {
                    let spread = self.spread_failures().await;
                    done = now.filter(|_| spread.is_ok());
                    result = result.and(spread);
                }
                if let Some(error) = result.as_ref().err().filter(|it| Some(it.code()) != logged) {
                    tracing::warn!(%error, "cannot store the state of a Consul node yet");
                }
                logged = result.err().map(|error| error.code());
            }
            sleep(FOLLOW_INTERVAL).await;
        }
    }

    /// Removes the nodes of hosts that stay critical and have no registration. Runs until it is dropped.
    pub(super) async fn reap_abandoned_nodes(&self) {
        let mut abandoned: HashMap<Name, (Arc<Registration>, Instant)> = HashMap::new();
        loop {
            sleep(ABANDONED_INTERVAL).await;
            let before = std::mem::take(&mut abandoned);
            let mut failing = self.failing().await;
            failing.retain(|_, all| {
                all.iter()
                    .flatten()
                    .any(|(_, status)| *status == CheckStatus::Critical)
            });
            if failing.is_empty() || !self.server.has_leader() {
                continue;
            }
            let unused: Vec<_> = {
                let directory = self.directory();
                for one in directory
                    .by_id
                    .values()
                    .filter(|one| !one.record.node_failures.is_empty())
                {
                    for node in directory.nodes.over(one) {
                        failing.remove(&node.name());
                    }
                }
                let nodes = failing.keys().filter_map(|name| directory.by_id.get(name));
                nodes
                    .filter(|node| node.record.external.is_none())
                    .cloned()
                    .collect()
            };
            for node in unused {
                let known = before.get(&node.name()).filter(|(known, _)| *known == node);
                let since = known.map_or_else(Instant::now, |(_, since)| *since);
                if since.elapsed() >= ABANDONED_AFTER {
                    let reap = Edit::Reap(Arc::clone(&node));
                    drop(self.change_as_server(Arc::clone(&node), reap).await);
                }
                abandoned.insert(node.name(), (node, since));
            }
        }
    }

    /// The status of each of a registration's checks. `None` while this member cannot know.
    pub(super) async fn statuses(
        &self,
        one: &Registration,
    ) -> Option<BTreeMap<String, CheckStatus>> {
        let reported = one.record.reported_checks();
        let mut all = BTreeMap::from_iter(reported.map(|(id, check)| (id.clone(), check.status)));
        if one.record.check.is_some() {
            let states = self.states(one).await?;
            for check in one.record.checks() {
                all.insert(check.id.clone(), states.status(&check.id));
            }
        }
        Some(all)
    }

    async fn failures(&self, node: &Registration) -> Option<Failures> {
        let mut all = self.statuses(node).await?;
        all.retain(|_, status| *status != CheckStatus::Passing);
        if node.record.maintenance.is_some() {
            all.insert(NODE_MAINTENANCE.to_owned(), CheckStatus::Critical);
        }
        Some(all)
    }

    /// The failing checks of a registration's nodes, which a new registration starts with.
    pub(super) async fn node_failures(&self, one: &Registration) -> Failures {
        let nodes = self.directory().nodes.over(one);
        let mut all = Failures::new();
        for node in nodes {
            all.extend(self.failures(&node).await.unwrap_or_default());
        }
        all
    }

    async fn failing(&self) -> Failing {
        let nodes = Arc::clone(&self.directory().nodes);
        let mut all = Vec::from_iter(nodes.by_name.all());
        all.retain(|node| node.record.reported_checks().next().is_some());
        all.extend(nodes.by_host.all());
        let mut failing = Failing::new();
        for node in all {
            tokio::task::consume_budget().await;
            // A node that is being changed has not published its first states yet.
            let _turn = self.instance_turns.first(&node.name()).await;
            let failures = self.failures(node).await;
            if failures.as_ref().is_none_or(|all| !all.is_empty()) {
                failing.insert(node.name(), failures);
            }
        }
        failing
    }

    /// Brings all registrations up to date with their nodes. After a failure, the background loop tries again.
    pub(super) async fn spread_failures(&self) -> Result<(), Error> {
        let _turn = self.node_turn.lock().await;
        let nodes = Arc::clone(&self.directory().nodes);
        let failing = self.failing().await;
        let candidates: Vec<_> = {
            let directory = self.directory();
            let all = directory.by_id.iter().filter(|(name, one)| {
                (!failing.is_empty() || !one.record.node_failures.is_empty())
                    && !one.record.is_node
                    && !directory.held.contains_key(name)
            });
            all.map(|(_, one)| Arc::clone(one)).collect()
        };
        let mut result = Ok(());
        for one in candidates {
            tokio::task::consume_budget().await;
            let own = nodes.over(&one);
            let known: Option<Vec<Failures>> = own
                .iter()
                .filter_map(|node| failing.get(&node.name()).cloned())
                .collect();
            let wanted = known.map(|all| Failures::from_iter(all.into_iter().flatten()));
            if let Some(wanted) = wanted.filter(|wanted| *wanted != one.record.node_failures) {
                let edit = Edit::NodeFailures(own, wanted);
                result = result.and(self.change_as_server(one, edit).await);
            }
        }
        result
    }
}
