//! `quorate.v1.RegistryAdmin`: stores operators' changes of the registry in the catalog.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use quorate_auth::{ServiceRight, all_services};
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_proto::v1::change_slots_request::Change;
use quorate_proto::v1::decision::What;
use quorate_registry::{Registry, change_slots};
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::catalog;
use quorate_server_catalog::holder::Holder;
use quorate_server_diagnosis::ClusterReport;
use quorate_server_node::edge::EdgeRelay;
use quorate_server_node::member::Member;
use quorate_server_node::quotas::ClusterUse;
use quorate_store::Catalog;
use quorate_types::Error;

use super::browse::survey::Surveyor;
use super::inventory::Census;
use super::recent::Recent;
use super::registry_admission::{ALL_NAMESPACES, User, scope_of};
use super::top::Ranking;
use super::{Caller, RegistryChange, Service, audit};

/// The longest wait for the reports of other members.
const MAX_REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The list of problems shares a survey of the jobs for this long, and waits this long for one.
const SURVEY_TIME: Duration = Duration::from_secs(1);

/// Applies operators' changes to the catalog.
pub(super) struct Admin {
    pub(super) member: Member,
    pub(super) registry: Registry,
    pub(super) edges: Arc<dyn EdgeRelay>,
    pub(super) edge_list: Recent<v1::EdgeList>,
    pub(super) report: Recent<ClusterReport>,
    pub(super) link_reports: Recent<Vec<v1::MemberStatus>>,
    pub(super) census: Recent<Census>,
    pub(super) ranking: Recent<Ranking>,
    pub(super) surveyor: Surveyor,
    pub(super) quota_use: Recent<ClusterUse>,
}

impl Admin {
    pub(super) fn new(member: Member, edges: Arc<dyn EdgeRelay>) -> Self {
        Self {
            registry: member.registry().clone(),
            member,
            edges,
            edge_list: Recent::new(),
            report: Recent::new(),
            link_reports: Recent::new(),
            census: Recent::new(),
            ranking: Recent::new(),
            surveyor: Surveyor::new(SURVEY_TIME, SURVEY_TIME),
            quota_use: Recent::new(),
        }
    }

    /// Makes a change of the newest catalog, for a user who may operate the services of `scope`.
    pub(super) async fn amend(
        &self,
        user: &User,
        scope: v1::ServiceScope,
        change: impl Fn(&Catalog) -> Result<Amendment, Error>,
    ) -> Result<(), ServiceError> {
        user.require_all(&scope, ServiceRight::Operate)?;
        let change = |catalog: Catalog| {
            let amendment = change(&catalog).map_err(from_error);
            std::future::ready(amendment.map(|amendment| (Some(amendment), ())))
        };
        self.amend_all(user, vec![scope], change).await
    }

    /// Updates the catalog like [`amend`](Self::amend), for a change that may take long, turn out to be empty, or have
    /// a result. The user's rights on `scopes` are checked only when the amendment is applied, so check them first.
    pub(super) async fn amend_all<
        T,
        F: Future<Output = Result<(Option<Amendment>, T), ServiceError>>,
    >(
        &self,
        user: &User,
        scopes: Vec<v1::ServiceScope>,
        change: impl Fn(Catalog) -> F,
    ) -> Result<T, ServiceError> {
        self.member.require_quorum().await?;
        let namespace = scopes.first().map_or("", |scope| &scope.namespace);
        let holder = Holder::new(user.identity().name().unwrap_or_default(), namespace);
        let mut turn = self.member.catalog_turn(Some(holder)).await;
        loop {
            let (amendment, result) = change(self.member.catalog()).await?;
            let Some(amendment) = amendment else {
                return Ok(result);
            };
            let record = amendment
                .put
                .last()
                .map(|last| v1::AuditRecord::decode(&*last.content));
            let (by, scopes) = (user.identity().actor(), scopes.clone());
            if turn.amend(by, scopes, amendment).await? {
                if let Some(Ok(record)) = record {
                    audit::log(&record.action, &record.signature.unwrap_or_default());
                }
                return Ok(result);
            }
        }
    }

    pub(super) fn placement(&self) -> v1::SlotsResponse {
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
    pub async fn slots(
        &self,
        caller: &Caller,
        _: v1::SlotsRequest,
    ) -> Result<v1::SlotsResponse, ServiceError> {
        // The command line chooses a member by it, before its real request.
        caller.exempt();
        let (admin, _) = self.admit_operator(caller)?;
        Ok(admin.placement())
    }

    pub async fn cluster_version(
        &self,
        caller: &Caller,
        _: v1::ClusterVersionRequest,
    ) -> Result<v1::ClusterVersionResponse, ServiceError> {
        let member = &self.admit_operator(caller)?.0.member;
        Ok(v1::ClusterVersionResponse {
            members: member.member_versions().await,
            cluster_version: member.options().cluster_version.get(),
        })
    }

    pub async fn hold_cluster_version(
        &self,
        caller: &Caller,
        request: v1::HoldClusterVersionRequest,
    ) -> Result<v1::ClusterVersionResponse, ServiceError> {
        let (member, identity) = self.admit_if(caller, |rights| rights.is_root()).await?;
        let change = async {
            match request.hold {
                true => member.hold_version(identity.actor()).await,
                false => member.release_version(identity.actor()).await,
            }
        };
        let action = if request.hold { "hold" } else { "release" };
        self.audited_if_enabled(caller, format!("{action} the cluster version"), change)
            .await?;
        self.cluster_version(caller, v1::ClusterVersionRequest {})
            .await
    }

    pub async fn cluster_status(
        &self,
        caller: &Caller,
        request: v1::ClusterStatusRequest,
    ) -> Result<v1::ClusterStatusResponse, ServiceError> {
        let member = &self.admit_operator(caller)?.0.member;
        let timeout = match request.timeout_ms {
            0 => MAX_REPORT_TIMEOUT,
            ms => Duration::from_millis(ms.into()).min(MAX_REPORT_TIMEOUT),
        };
        Ok(v1::ClusterStatusResponse {
            members: member.member_statuses(timeout).await,
        })
    }

    pub async fn decide(
        &self,
        caller: &Caller,
        request: v1::Decision,
    ) -> Result<v1::Decided, ServiceError> {
        self.admit_operator(caller)?;
        let v1::Decision { what, signature } = request;
        let what =
            what.ok_or_else(|| ServiceError::invalid_argument("the request names no change"))?;
        let change = RegistryChange::Decision(what);
        self.change_registry(caller, &change, signature).await?;
        Ok(v1::Decided {})
    }

    pub async fn decisions(
        &self,
        caller: &Caller,
        _: v1::DecisionsRequest,
    ) -> Result<v1::DecisionsResponse, ServiceError> {
        let (admin, user) = self.admit_operator(caller)?;
        let catalog = admin.member.catalog();
        let mut response = v1::DecisionsResponse {
            filtered: user.admit_listing(ALL_NAMESPACES)?,
            audit_withheld: !user.is_root(),
            overrides: catalog::overrides(&catalog),
            instances: catalog::persistent_instances(&catalog),
            audit: Vec::new(),
        };
        if user.is_root() {
            response.audit = catalog::audit(&catalog);
        } else {
            let instances = response.instances.iter_mut();
            instances.for_each(quorate_server_base::probe::checks::withhold_secrets);
        }
        if response.filtered {
            let (overrides, instances) = (&mut response.overrides, &mut response.instances);
            overrides.retain(|one| user.may_discover_some(&scope_of_target(one.target.as_ref())));
            instances.retain(|one| user.may_discover(one.service.as_ref()));
        }
        Ok(response)
    }

    pub async fn change_slots(
        &self,
        caller: &Caller,
        request: v1::ChangeSlotsRequest,
    ) -> Result<v1::SlotsResponse, ServiceError> {
        let (admin, user) = self.admit_operator(caller)?;
        let change = request
            .change
            .ok_or_else(|| ServiceError::invalid_argument("the request names no change"))?;
        let signature = audit::signed(request.signature, &user);
        let action = match change {
            Change::Drain(id) => format!("drain member {id:x}"),
            Change::Fill(id) => format!("fill member {id:x}"),
            Change::Replicas(count) => format!("keep {count} replicas"),
        };
        admin
            .amend(&user, all_services(ALL_NAMESPACES), |catalog| {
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

/// The services that a change concerns.
pub(super) fn scope_of_change(what: &What) -> v1::ServiceScope {
    let of_key = |key: &Option<v1::ServiceKey>| {
        let key = key.clone().unwrap_or_default();
        scope_of(&key.namespace, &key.name)
    };
    match what {
        What::SetOverride(new) => scope_of_target(new.target.as_ref()),
        What::ClearOverrides(target) => scope_of_target(Some(target)),
        What::PutInstance(new) => of_key(&new.service),
        What::DeleteInstance(old) => of_key(&old.service),
    }
}

/// In a target, an empty namespace or service matches all.
pub(super) fn scope_of_target(target: Option<&v1::OverrideTarget>) -> v1::ServiceScope {
    let (namespace, service) = target.map_or(("", ""), |one| (&*one.namespace, &*one.service));
    let namespace = Some(namespace).filter(|name| !name.is_empty());
    v1::ServiceScope {
        prefix: service.is_empty(),
        ..scope_of(namespace.unwrap_or(ALL_NAMESPACES), service)
    }
}
