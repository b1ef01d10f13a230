//! `quorate status`: the servers, as they see themselves.

use futures::future::join_all;
use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use serde_json::Value;
use tokio::time::timeout;

use super::reach::connect;
use super::{Context, Ending, Nothing};
use crate::failure::Exit;
use crate::member::quota::{QUOTA_ADVICE, is_near_quota};

pub(super) async fn run(context: &Context, _: Nothing) -> Ending {
    let servers = context.client.server_status().await;
    let mut reached = 0;
    let rows = servers
        .iter()
        .map(|server| match &server.result {
            Ok(status) => {
                reached += 1;
                vec![
                    server.address.as_str().into(),
                    "up".into(),
                    status.version.as_str().into(),
                    format!("{:x}", status.member_id).into(),
                    format!("{:x}", status.leader).into(),
                    status.term.into(),
                    status.revision.into(),
                    status.db_size.into(),
                    wrong(&status.errors),
                ]
            }
            Err(error) => {
                let mut row = vec![server.address.as_str().into(), "down".into()];
                row.extend(std::iter::repeat_n(Value::Null, 6));
                row.push(error.message().into());
                row
            }
        })
        .collect();
    context.printer.rows(
        &[
            "address", "state", "version", "member", "leader", "term", "revision", "bytes", "error",
        ],
        rows,
    )?;
    if reached == 0 {
        return Ok((Exit::Unavailable as u8).into());
    }
    let up = servers.iter().filter(|server| server.result.is_ok());
    let checks = up.map(|server| timeout(context.timeout, quota_warning(&server.address)));
    for warning in join_all(checks).await.into_iter().flatten().flatten() {
        eprintln!("warning: {warning}");
    }
    Ok(0.into())
}

/// A warning if the server is near its quota. The SDK's status does not have these numbers.
async fn quota_warning(address: &str) -> Option<String> {
    let mut server = MaintenanceClient::new(connect(address).await.ok()?);
    let status = server.status(StatusRequest {}).await.ok()?.into_inner();
    let used = u64::try_from(status.db_size_in_use).ok()?;
    let quota = u64::try_from(status.db_size_quota).ok()?;
    is_near_quota(used, quota)
        .then(|| format!("{address} uses {used} bytes of its quota of {quota}; {QUOTA_ADVICE}"))
}

/// What a server that answers says is wrong.
fn wrong(errors: &[String]) -> Value {
    match errors {
        [] => Value::Null,
        errors => errors.join("; ").into(),
    }
}
