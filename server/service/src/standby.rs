//! `quorate.v1.Standby`: the standby state, and the writes of a mirror.

use quorate_proto::etcdserverpb::{RangeRequest, RangeResponse};
use quorate_proto::v1;
use quorate_proto::v1::standby_change::Change;
use quorate_server_base::authority::{now, records};
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, refused};
use quorate_server_catalog::{catalog, handover, installation, staging};
use quorate_server_node::member::Member;
use quorate_server_node::tasks;
use quorate_store::{Catalog, EtcdError};

use super::{Caller, Service, certificates};

/// The size at which a page of documents ends.
const PAGE_BYTES: usize = 4 << 20;

impl Service {
    pub async fn standby_status(
        &self,
        caller: &Caller,
        request: v1::StandbyStatusRequest,
    ) -> Result<v1::StandbyStatusResponse, ServiceError> {
        let (member, _) = self.admit_user(caller).await?;
        if request.serializable {
            return Ok(member.standby_status());
        }
        member.require_quorum().await?;
        Ok(full_status(member))
    }

    pub async fn standby_demote(
        &self,
        caller: &Caller,
        request: v1::DemoteRequest,
    ) -> Result<v1::StandbyStatusResponse, ServiceError> {
        let action = "demote the cluster to a standby".to_owned();
        self.change_standby(caller, Change::Demote(true), action, request.signature)
            .await
    }

    pub async fn standby_promote(
        &self,
        caller: &Caller,
        request: v1::PromoteRequest,
    ) -> Result<v1::StandbyStatusResponse, ServiceError> {
        let promotion = request.promotion.unwrap_or_default();
        let bump = promotion.bump;
        let action = format!("promote the standby, raising its revision by {bump}");
        let change = Change::Promote(promotion);
        self.change_standby(caller, change, action, request.signature)
            .await
    }

    pub async fn mirror_attach(
        &self,
        caller: &Caller,
        request: v1::MirrorAttachRequest,
    ) -> Result<v1::StandbyStatusResponse, ServiceError> {
        let (member, _) = self.admit_root(caller).await?;
        let catalog = member.catalog();
        // The store checks the keys and leases.
        if !catalog.is_standby() && catalog::has_mirrored_data(&catalog) {
            return Err(refused(EtcdError::NotStandby));
        }
        let action = format!("attach a mirror of cluster {:x}", request.source_cluster_id);
        self.change_standby(caller, Change::Attach(request), action, None)
            .await
    }

    pub async fn mirror_write(
        &self,
        caller: &Caller,
        request: v1::MirrorWriteRequest,
    ) -> Result<v1::MirrorWriteResponse, ServiceError> {
        let (member, identity) = self.admit_if(caller, |rights| rights.is_root()).await?;
        let change = Change::Write(request);
        member.change_standby(identity.actor(), change).await?;
        Ok(v1::MirrorWriteResponse {})
    }

    pub async fn mirror_range(
        &self,
        caller: &Caller,
        request: RangeRequest,
    ) -> Result<RangeResponse, ServiceError> {
        let (member, _) = self.admit_root(caller).await?;
        member.require_quorum().await?;
        let store = member.store().clone();
        let mut response = away(move || store.range_of_copy(&request).map_err(refused)).await?;
        member.complete(&mut response.header);
        Ok(response)
    }

    pub async fn mirror_catalog(
        &self,
        caller: &Caller,
        request: v1::MirrorCatalogRequest,
    ) -> Result<v1::MirrorCatalogResponse, ServiceError> {
        let (member, _) = self.admit_root(caller).await?;
        member.require_quorum().await?;
        let catalog = member.catalog();
        let read = move || Ok(catalog.mirrored(request.since, &request.after, PAGE_BYTES));
        let mut page = away(read).await?;
        page.header = member.standby_status().header;
        Ok(page)
    }

    pub async fn mirror_announce(
        &self,
        caller: &Caller,
        standby: v1::StandbyCluster,
    ) -> Result<v1::Handover, ServiceError> {
        let (member, identity) = self.admit_root(caller).await?;
        member.require_quorum().await?;
        Box::pin(tasks::installation::update(member)).await?;
        if installation::announce(&member.catalog(), &standby)?.is_some() {
            let action = format!("announce the standby {:x}", standby.cluster_id);
            let announce = |current: &Catalog| {
                let change = installation::announce(current, &standby)?;
                Ok((change.unwrap_or_else(|| catalog::unchanged(current)), ()))
            };
            certificates::amend(member, identity.actor(), action, announce).await?;
        }
        Ok(handover::prepare(
            &member.catalog(),
            member.options().cluster_id,
            &standby,
            now(),
        ))
    }

    pub async fn mirror_handover(
        &self,
        caller: &Caller,
        request: v1::MirrorHandoverRequest,
    ) -> Result<v1::MirrorWriteResponse, ServiceError> {
        let (member, identity) = self.admit_root(caller).await?;
        let change = |catalog: &Catalog| {
            catalog.check_mirror(request.mirror).map_err(refused)?;
            Ok(handover::store(catalog, request.handover.clone()))
        };
        member.amend_in_turn(identity.actor(), change).await?;
        Ok(v1::MirrorWriteResponse {})
    }

    pub async fn standby_forget(
        &self,
        caller: &Caller,
        request: v1::ForgetStandbyRequest,
    ) -> Result<v1::StandbyStatusResponse, ServiceError> {
        let (member, identity) = self.admit_root(caller).await?;
        member.require_quorum().await?;
        let action = format!("forget the standby {:x}", request.cluster_id);
        let forget =
            |catalog: &Catalog| Ok((installation::forget(catalog, request.cluster_id)?, ()));
        certificates::amend(member, identity.actor(), action, forget).await?;
        Ok(full_status(member))
    }

    async fn change_standby(
        &self,
        caller: &Caller,
        change: Change,
        action: String,
        signature: Option<v1::Signature>,
    ) -> Result<v1::StandbyStatusResponse, ServiceError> {
        let (member, identity) = self.admit_root(caller).await?;
        signature.iter().try_for_each(catalog::check_signature)?;
        let change = member.change_standby(identity.actor(), change);
        Box::pin(self.audited_as(caller, action, signature, change)).await?;
        // Edge nodes and links then work when a promotion returns. After a failure, the leader completes it.
        drop(Box::pin(tasks::installation::update(member)).await);
        Ok(member.standby_status())
    }
}

/// The standby status, including the fields that the SDKs' frequent requests do not need.
fn full_status(member: &Member) -> v1::StandbyStatusResponse {
    let (catalog, options) = (member.catalog(), member.options());
    let urls = member
        .node()
        .members()
        .into_iter()
        .flat_map(|one| one.client_urls);
    let signer = records::authority(&catalog).and_then(|ca| ca.signer_fields().ok());
    v1::StandbyStatusResponse {
        has_current_protocol_rules: true,
        has_exact_protocol_rules: true,
        standbys: installation::standbys(&catalog),
        announcement: (!staging::is_copy(&catalog)).then(|| v1::StandbyCluster {
            cluster_id: options.cluster_id,
            addresses: installation::usable_addresses(urls.collect()),
            ca_pin: signer.map(|fields| fields.pin).unwrap_or_default(),
        }),
        ..member.standby_status()
    }
}
