//! `Maintenance.Downgrade`: etcd's rules for validating, starting and cancelling a downgrade.

use quorate_proto::etcdserverpb::downgrade_request::DowngradeAction;
use quorate_proto::etcdserverpb::{DowngradeRequest, DowngradeResponse};
use quorate_server_base::service_error::{ServiceError, unknown_method};
use quorate_server_node::member::Member;

use crate::{Caller, Service};

impl Service {
    pub async fn downgrade(
        &self,
        caller: &Caller,
        request: DowngradeRequest,
    ) -> Result<DowngradeResponse, ServiceError> {
        let (member, identity) = self.admit_if(caller, |rights| rights.is_root()).await?;
        let action = DowngradeAction::try_from(request.action).map_err(|_| unknown_method())?;
        member.read_barrier().await?;
        let version = member.etcd_cluster_version();
        if action != DowngradeAction::Cancel {
            validate(member, &request.version)?;
        }
        // As in etcd, it is no error to cancel when there is no downgrade.
        if action != DowngradeAction::Validate {
            let setting = member.set_downgrade(identity.actor(), action == DowngradeAction::Enable);
            let audited = format!("{} the etcd downgrade", action.as_str_name().to_lowercase());
            self.audited_if_enabled(caller, audited, setting).await?;
        }
        Ok(DowngradeResponse {
            header: Some(member.header()),
            version: version.trim_end_matches(".0").to_owned(),
        })
    }
}

/// The target must be one minor version below the cluster's.
fn validate(member: &Member, target: &str) -> Result<(), ServiceError> {
    let (major, minor) = major_and_minor(target).ok_or_else(|| {
        ServiceError::invalid_argument("etcdserver: wrong downgrade target version format")
    })?;
    if major_and_minor(member.etcd_cluster_version()) != Some((major, minor.saturating_add(1))) {
        return Err(ServiceError::invalid_argument(
            "etcdserver: invalid downgrade target version",
        ));
    }
    if member.is_downgrading() {
        return Err(ServiceError::failed_precondition(
            "etcdserver: cluster has a downgrade job in progress",
        ));
    }
    Ok(())
}

/// Parses `3.6`, `3.6.4` or `3.6.0-rc.1`.
fn major_and_minor(version: &str) -> Option<(u64, u64)> {
    let numbers = version.split(['-', '+']).next()?.split('.');
    let numbers: Vec<u64> = numbers
        .map(|number| number.parse().ok())
        .collect::<Option<_>>()?;
    match numbers[..] {
        [major, minor] | [major, minor, _] => Some((major, minor)),
        _ => None,
    }
}
