//! The members' side of an edge node that keeps its host's registrations, and the calls between the two.
//!
//! The edge node gets each registration as a sealed *receipt*, which lets it restore that registration and no other. So it
//! needs no client's credentials, and has all receipts again after a restart.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD as BASE64;
use futures::{StreamExt as _, stream};
use prost::Message as _;
use quorate_mapping::invalid;
use quorate_proto::v1;
use quorate_server_base::service_error::to_error;
use quorate_server_catalog::catalog;
use quorate_server_service::{Caller, is_same_host};
use quorate_types::{Error, ErrorCode};
use serde::{Deserialize, Serialize};

use super::commit::{Change, no_quorum};
use super::edit::{Edit, Presence, unknown};
use super::{ConsulService, Name, Registration};
use crate::record::Agent;
use crate::status::{CheckState, States};

/// The route of a [`Call`], in JSON. It is not part of the public API.
pub(crate) const AGENT_PATH: &str = "/quorate/agent";
/// How many of a host's registrations one call reads or changes at a time.
const CONCURRENCY: usize = 32;

/// A request of an edge node. Only `List` has a response, a [`Listing`].
#[derive(Serialize, Deserialize)]
pub(super) enum Call {
    List,
    Restore(Receipt),
    Report(Report),
    Leave { ends_sessions: bool },
}

#[derive(Serialize, Deserialize)]
pub(super) struct Listing {
    pub(super) host: Host,
    /// Whether the member has compared its catalog with a leader's, and holds no change for this host.
    pub(super) is_current: bool,
    /// Each receipt with the states of its checks.
    pub(super) kept: Vec<(Receipt, BTreeMap<String, CheckState>)>,
}

/// The edge node's host, as the member sees it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Host {
    pub(super) agent: Agent,
    /// Whether remote clients count as on this host.
    pub(super) adopts_clients: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Receipt {
    /// A `PersistentInstance` in protobuf. It and the seal are in base64.
    definition: String,
    /// Empty if the registration has no user.
    owner: String,
    seal: String,
}

/// The last heartbeat of a TTL check.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) namespace: String,
    pub(super) check: String,
    pub(super) service: String,
    pub(super) state: CheckState,
    /// The rest of the TTL. Zero reports its end.
    pub(super) left: Duration,
}

impl Receipt {
    pub(super) fn registration(&self) -> Option<Registration> {
        let bytes = BASE64.decode(&self.definition).ok()?;
        let mut read = Registration::of(v1::PersistentInstance::decode(&bytes[..]).ok()?)?;
        // Its agent is the one that has this receipt.
        (read.record.is_agent_lost, read.record.left_with) = (false, None);
        Some(read)
    }
}

impl ConsulService {
    /// Serves a [`Call`] that an edge node itself has made.
    pub(crate) async fn serve_agent(&self, caller: &Caller, call: &[u8]) -> Result<Vec<u8>, Error> {
        let agent = self.server.agent_of(caller)?.map(Agent::from);
        let (Some(edge), Some(agent)) = (caller.edge, agent) else {
            let why = "only an edge node may make this request";
            return Err(Error::new(ErrorCode::Unavailable, why));
        };
        let in_json = |error: serde_json::Error| invalid(format!("invalid call: {error}"));
        match serde_json::from_slice(call).map_err(in_json)? {
            Call::List => {
                let host = Host {
                    agent,
                    adopts_clients: !self.server.is_through_pool(caller),
                };
                let listing = Box::pin(self.list_kept(edge, host)).await;
                return serde_json::to_vec(&listing).map_err(in_json);
            }
            Call::Restore(receipt) => Box::pin(self.restore(&agent, &receipt)).await?,
            Call::Report(report) => Box::pin(self.take_report(edge, &agent, report)).await?,
            Call::Leave { ends_sessions } => {
                Box::pin(self.let_leave(edge, &agent, ends_sessions)).await?;
            }
        }
        Ok(Vec::new())
    }

    async fn list_kept(&self, edge: u64, host: Host) -> Listing {
        let mut is_current = self.service.catch_up().await;
        // The leader would do this only in its next round.
        let mut returned = self.directory().kept_by(&host.agent);
        returned.retain(|kept| {
            is_current && kept.record.is_agent_lost && kept.record.left_with != Some(edge)
        });
        self.set_presence_of_all(returned, Presence::Connected)
            .await;

        let (all, catalog) = {
            let directory = self.directory();
            let all = directory.kept_by(&host.agent);
            is_current &= !all
                .iter()
                .any(|kept| directory.held.contains_key(&kept.name()));
            (all, directory.catalog.clone())
        };
        let mut reads = Vec::new();
        for kept in all {
            let mut owner =
                catalog::instance_owner(&catalog, &kept.service, &kept.instance.id).user;
            // The registration of a user with `operate` outlasts that user.
            if catalog.auth().user(&owner).is_none() {
                owner.clear();
            }
            reads.push(async move {
                let definition = BASE64.encode(kept.definition().encode_to_vec());
                let seal = BASE64.encode(self.server.seal(&owner, definition.as_bytes()));
                let receipt = Receipt {
                    definition,
                    owner,
                    seal,
                };
                (receipt, self.live_states(&kept).await.0)
            });
        }
        let kept = stream::iter(reads).buffered(CONCURRENCY).collect().await;
        Listing {
            host,
            is_current,
            kept,
        }
    }

    /// The states in a registration's live instance; none without one.
    pub(super) async fn live_states(&self, registration: &Registration) -> States {
        let live = self.live_instance(registration).await;
        let own = live.filter(|live| registration.rival_in(live).is_none());
        States::of(own.as_ref())
    }

    /// Registers again what the host lacks, with the rights that its user has now.
    async fn restore(&self, agent: &Agent, receipt: &Receipt) -> Result<(), Error> {
        let (definition, owner) = (&receipt.definition, &receipt.owner);
        let seal = BASE64.decode(&receipt.seal).unwrap_or_default();
        let is_sealed = self.server.is_sealed(owner, definition.as_bytes(), &seal);
        let Some(new) = receipt
            .registration()
            .filter(|new| is_sealed && agent.keeps(&new.record))
        else {
            let why = "its user is gone, or its host has another address; register it again";
            return Err(Error::new(ErrorCode::PermissionDenied, why));
        };
        // Generation 0 matches every password.
        let user = match owner.is_empty() {
            true => (*self.server).clone(),
            false => self.server.recorded(owner.clone(), 0, Vec::new()),
        };
        let id = new.client_name();
        let _turn = self.id_turns.first(&id).await;
        let name = {
            let directory = self.directory();
            if directory
                .by_client_id
                .of(&id)
                .any(|found| found.is_version_of(&new))
            {
                return Ok(());
            }
            directory.free_name(&new, false)
        };
        let service = new.service.clone();
        let edit = Edit::Register {
            new: Box::new(new.renamed(&name.id)),
            replaces_checks: true,
        };
        let change = Change {
            chosen: Some(None),
            ..Change::new(name, &user, edit)
        };
        Box::pin(self.change(change)).await?;
        tracing::info!(%service, id = id.id, node = agent.name, "an edge node has restored a Consul registration");
        Ok(())
    }

    async fn take_report(&self, edge: u64, agent: &Agent, report: Report) -> Result<(), Error> {
        let name = Name::new(&report.namespace, &report.check);
        let find = || {
            let directory = self.directory();
            let mut all = directory.by_check.of(&name);
            let found = all.find(|found| {
                agent.keeps(&found.record) && found.service.name() == report.service
            })?;
            Some((Arc::clone(found), found.ttl_of(&name.id)?))
        };
        let mut found = find();
        // It may have been registered through another member a moment ago.
        if found.is_none() {
            if !self.service.catch_up().await {
                return Err(no_quorum());
            }
            found = find();
        }
        let (kept, ttl) = found.ok_or_else(|| unknown("check", &name))?;
        if report.left.is_zero() {
            // A heartbeat may have taken another way since.
            let states = self.live_states(&kept).await;
            if states
                .0
                .get(&name.id)
                .is_none_or(|live| live.timed_by != Some(edge))
            {
                return Ok(());
            }
            return self
                .beat(&self.server, kept, &name.id, CheckState::expired(), None)
                .await;
        }
        let state = CheckState {
            timed_by: Some(edge),
            ..CheckState::new(report.state.status, &report.state.output)
        };
        let left = Some(report.left.min(ttl));
        self.beat(&self.server, kept, &name.id, state, left).await
    }

    /// Takes a host out of service, unless it has another edge node.
    async fn let_leave(&self, edge: u64, agent: &Agent, ends_sessions: bool) -> Result<(), Error> {
        let own = v1::HostAgent::from(agent);
        let is_own = |other: &v1::HostAgent| other.name == own.name && is_same_host(other, &own);
        let connected = Box::pin(self.server.connected_agents()).await;
        let connected = connected.map_err(|error| to_error(&error))?.by_edge;
        if connected
            .iter()
            .any(|(id, other)| *id != edge && is_own(other))
        {
            return Ok(());
        }
        self.service.catch_up().await;
        let all = self.directory().kept_by(agent);
        self.set_presence_of_all(all, Presence::Left(edge)).await;
        if ends_sessions {
            let sessions = self.server.checked_consul_sessions().await;
            for session in sessions.map_err(|error| to_error(&error))? {
                let bound = session.agent.as_deref().map(v1::HostAgent::decode);
                if bound.is_some_and(|bound| bound.is_ok_and(|bound| is_own(&bound))) {
                    let id = session.id.unwrap_or_default();
                    drop(Box::pin(self.server.end_consul_session(id)).await);
                }
            }
        }
        Ok(())
    }

    async fn set_presence_of_all(&self, all: Vec<Arc<Registration>>, presence: Presence) {
        let change = |kept| self.set_presence(kept, presence);
        stream::iter(all)
            .for_each_concurrent(CONCURRENCY, change)
            .await;
    }
}
