//! `quorate cluster-version`: the progress of a rolling upgrade.

use quorate_proto::v1::ClusterVersionRequest;
use tonic::Code;

use super::admin::{answer, reach};
use super::output::Printer;
use super::{Connection, Ending};
use crate::failure::{Exit, Failure};

pub(super) const EXAMPLES: &str = "\
The cluster version rises by itself when every member responds and allows a higher one. Until then, a member can go \
back to the previous release. To hold the version, see --max-cluster-version in 'quorate serve --help'.";

pub(super) async fn run(connection: Connection) -> Ending {
    let (mut admin, _) = reach(&connection).await?;
    let response = admin.cluster_version(ClusterVersionRequest {}).await;
    if matches!(&response, Err(status) if status.code() == Code::Unimplemented) {
        return Err(Failure::new(
            Exit::Failed,
            "the server runs a release that supports only cluster version 1; name an upgraded member in --endpoints",
        ));
    }
    let response = answer(response)?;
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
