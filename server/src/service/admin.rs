//! `quorate.v1.RegistryAdmin`: what operators decide, into the catalog.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_proto::v1::change_slots_request::Change;
use quorate_registry::{Registry, change_slots};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};
use tonic::Status;

use super::{Caller, Service};
use crate::member::{Member, catalog};
use crate::status::{from_error, no_leader};

/// How often a change is tried while others come first.
const ATTEMPTS: usize = 32;
/// The longest wait for the reports of other members.
const MAX_REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Applies operators' changes to the catalog.
pub(super) struct Admin {
    member: Member,
    registry: Registry,
    /// Changes made here wait for each other, rather than all fail but one.
    turn: tokio::sync::Mutex<()>,
}

impl Admin {
    pub(super) fn new(member: Member, registry: Registry) -> Self {
        Self {
            member,
            registry,
            turn: tokio::sync::Mutex::default(),
        }
    }

    /// Makes a change of the newest catalog.
    async fn amend(
        &self,
        change: impl Fn(&Catalog) -> Result<Amendment, Error>,
    ) -> Result<(), Status> {
        let _turn = self.turn.lock().await;
        match self.member.read_barrier().await {
            // The barrier reports only that it timed out.
            Err(_) if !self.member.has_leader() => return Err(no_leader()),
            passed => passed?,
        }
        for _ in 0..ATTEMPTS {
            let amendment = change(&self.member.catalog()).map_err(from_error)?;
            if self.member.amend(amendment).await? {
                return Ok(());
            }
        }
        Err(from_error(Error::new(
            ErrorCode::Unavailable,
            "the change kept conflicting with concurrent changes; try again",
        )))
    }

    fn placement(&self) -> v1::SlotsResponse {
        let known = self.member.node().status().members;
        let mut members = self.registry.members();
        for member in &mut members {
            let known = known.iter().find(|known| known.id == member.id);
            member.name = known
                .map(|known| known.member.name.clone())
                .unwrap_or_default();
        }
        v1::SlotsResponse {
            table: Some((*self.registry.table()).clone()),
            members,
        }
    }
}

impl Service {
    pub(crate) async fn slots(
        &self,
        caller: &Caller,
        _: v1::SlotsRequest,
    ) -> Result<v1::SlotsResponse, Status> {
        let admin = self.admit_operator(caller);
        Ok(admin.placement())
    }

    pub(crate) async fn cluster_version(
        &self,
        caller: &Caller,
        _: v1::ClusterVersionRequest,
    ) -> Result<v1::ClusterVersionResponse, Status> {
        let member = &self.admit_operator(caller).member;
        Ok(v1::ClusterVersionResponse {
            members: member.member_versions().await,
            cluster_version: member.options().cluster_version.get(),
        })
    }

    pub(crate) async fn cluster_status(
        &self,
        caller: &Caller,
        request: v1::ClusterStatusRequest,
    ) -> Result<v1::ClusterStatusResponse, Status> {
        let member = &self.admit_operator(caller).member;
        let timeout = match request.timeout_ms {
            0 => MAX_REPORT_TIMEOUT,
            ms => Duration::from_millis(ms.into()).min(MAX_REPORT_TIMEOUT),
        };
        Ok(v1::ClusterStatusResponse {
            members: member.member_statuses(timeout).await,
        })
    }

    pub(crate) async fn decide(
        &self,
        caller: &Caller,
        request: v1::Decision,
    ) -> Result<v1::Decided, Status> {
        let admin = self.admit_operator(caller);
        let v1::Decision { what, signature } = request;
        let what = what.ok_or_else(|| Status::invalid_argument("the request names no change"))?;
        crate::probe::check_version(&what, admin.member.options().cluster_version.get())?;
        let signature = dated(signature);
        let max_instances = admin.member.options().limits.persistent_instances;
        admin
            .amend(|catalog| catalog::decide(catalog, what.clone(), &signature, max_instances))
            .await?;
        Ok(v1::Decided {})
    }

    pub(crate) async fn decisions(
        &self,
        caller: &Caller,
        _: v1::DecisionsRequest,
    ) -> Result<v1::DecisionsResponse, Status> {
        let admin = self.admit_operator(caller);
        let catalog = admin.member.catalog();
        Ok(v1::DecisionsResponse {
            overrides: catalog::overrides(&catalog),
            instances: catalog::persistent_instances(&catalog),
            audit: catalog::audit(&catalog),
            ..Default::default()
        })
    }

    pub(crate) async fn change_slots(
        &self,
        caller: &Caller,
        request: v1::ChangeSlotsRequest,
    ) -> Result<v1::SlotsResponse, Status> {
        let admin = self.admit_operator(caller);
        let change = request
            .change
            .ok_or_else(|| Status::invalid_argument("the request names no change"))?;
        let signature = dated(request.signature);
        let action = match change {
            Change::Drain(id) => format!("drain member {id:x}"),
            Change::Fill(id) => format!("fill member {id:x}"),
            Change::Replicas(count) => format!("keep {count} replicas"),
        };
        admin
            .amend(|catalog| {
                let table = catalog::slot_table(catalog)
                    .unwrap_or_else(|| (*admin.registry.table()).clone());
                let amendment = catalog::set_slot_table(catalog, &change_slots(table, change)?);
                catalog::audited(catalog, amendment, action.clone(), &signature)
            })
            .await?;
        admin
            .registry
            .adopt(catalog::slot_table(&admin.member.catalog()).unwrap_or_default());
        Ok(admin.placement())
    }
}

fn dated(signature: Option<v1::Signature>) -> v1::Signature {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    v1::Signature {
        at_ms: now.as_millis() as u64,
        ..signature.unwrap_or_default()
    }
}
