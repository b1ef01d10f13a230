//! Announces the standby to its source, and brings it the records with which it takes over edge nodes and links.

use quorate::ErrorCode;
use quorate_proto::v1::{ForgetStandbyRequest, MirrorHandoverRequest};
use quorate_server_admin::Admin;
use quorate_server_base::failure::warn;
use quorate_server_base::service_error::ServiceError;
use quorate_store::EtcdError;

use super::Mirror;
use super::cluster::Cluster;
use super::stop::Stop;

/// A rejection does not hold up the data: it is a warning, and the next call tries again.
pub(super) async fn carry(
    mirror: &Mirror,
    source: &Cluster,
    standby: &Cluster,
) -> Result<(), Stop> {
    let Some(announcement) = standby
        .standby_status()
        .await?
        .and_then(|it| it.announcement)
    else {
        return Ok(());
    };
    let store = |handover| {
        let request = MirrorHandoverRequest {
            mirror: mirror.id,
            handover,
        };
        standby.try_call(Admin::mirror_handover, request)
    };
    let Some(status) = source.standby_status().await? else {
        return Ok(());
    };
    let is_announced = status
        .standbys
        .iter()
        .any(|one| one.cluster_id == standby.id);
    let is_demoted = status.state.is_some_and(|state| state.is_standby);
    if !(mirror.announces || mirror.is_data_only || is_announced || is_demoted) {
        return Ok(());
    }
    let carried = async {
        if !mirror.is_data_only {
            let handover = source
                .try_call(Admin::mirror_announce, announcement)
                .await?;
            // The channel reconnects by itself, and the address may have been reused.
            if handover.source_cluster_id == source.id {
                store(Some(handover)).await?;
            }
            return Ok(());
        }
        store(None).await?;
        if is_announced {
            let request = ForgetStandbyRequest {
                cluster_id: standby.id,
            };
            source.try_call(Admin::standby_forget, request).await?;
        }
        Ok::<_, ServiceError>(())
    };
    let Err(error) = carried.await else {
        mirror.handover_warning.take();
        return Ok(());
    };
    if error.is(EtcdError::NotStandby) || error.is(EtcdError::MirrorReplaced) {
        return Err(Stop::of(standby.name, &error));
    }
    let why = format!(
        "cannot mirror the links and the edge nodes' tokens: {}",
        error.message()
    );
    if matches!(error.code(), ErrorCode::Unavailable | ErrorCode::Timeout) {
        return Err(Stop::Retry(why));
    }
    if mirror.handover_warning.replace(why.clone()) != why {
        warn(why);
    }
    Ok(())
}
