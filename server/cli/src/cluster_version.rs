//! `quorate cluster-version`: the progress of a rolling upgrade, and the hold that keeps the way back open.

use clap::Subcommand;
use quorate_proto::v1::{ClusterVersionRequest, HoldClusterVersionRequest};
use quorate_server_admin::Admin;

use super::output::Printer;
use super::reach::first;
use super::{Ending, Group};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate cluster-version hold
      Before an upgrade: keep the way back open
  quorate cluster-version release
      After it: let the version rise

Without a hold, the cluster version rises when every member responds and allows a higher one. Until then, a member can \
go back to the previous release. --max-cluster-version on any member also keeps it from rising.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Subcommand)]
pub enum Change {
    /// Keep the cluster version from rising, so that members can go back to the previous release
    Hold,
    /// End the hold. Once the version has risen, no member can go back
    Release,
}

pub(super) async fn run(Group { action, connection }: Group<Change>) -> Ending<()> {
    let query = |channel: Admin| async move {
        match action {
            None => channel.cluster_version(ClusterVersionRequest {}).await,
            Some(change) => {
                let hold = change == Change::Hold;
                let request = HoldClusterVersionRequest { hold };
                channel.hold_cluster_version(request).await
            }
        }
    };
    let response = first(&connection, query).await?;
    let rows = response.members.into_iter().map(|member| {
        let state = match member.support {
            None => "unreachable",
            Some(support) if support.is_held || support.allowed < support.supported => "held",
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
    Printer::new(connection.output).rows(&columns, rows.collect())
}
