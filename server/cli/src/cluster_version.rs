//! `quorate cluster-version`: the progress of a rolling upgrade.

use quorate::ErrorCode;
use quorate_proto::v1::ClusterVersionRequest;
use quorate_server_admin::Admin;

use super::output::Printer;
use super::reach::first;
use super::{Connection, Ending};

pub(super) const EXAMPLES: &str = "\
The cluster version rises by itself when every member responds and allows a higher one. Until then, a member can go \
back to the previous release. To hold the version, see --max-cluster-version in 'quorate serve --help'.";

pub(super) async fn run(connection: Connection) -> Ending {
    let query = |channel: Admin| async move {
        let response = channel.cluster_version(ClusterVersionRequest {}).await;
        response.map_err(|status| match status.code() {
            ErrorCode::Unimplemented => {
                status.with_message("its release lacks this command, so the cluster version is 1")
            }
            _ => status,
        })
    };
    let response = first(&connection, connection.request_timeout, query).await?;
    let rows = response.members.into_iter().map(|member| {
        let state = match member.support {
            None => "unreachable",
            Some(support) if support.allowed < support.supported => "held",
            Some(_) => "up",
        };
        vec![
            format!("{:x}", member.id).into(),
            member.name.into(),
            state.into(),
            response.cluster_version.into(),
            member.support.map(|support| support.supported).into(),
            member.support.map(|support| support.allowed).into(),
        ]
    });
    let columns = [
        "member",
        "name",
        "state",
        "cluster_version",
        "supported",
        "allowed",
    ];
    Printer::new(connection.output).rows(&columns, rows.collect())?;
    Ok(0.into())
}
