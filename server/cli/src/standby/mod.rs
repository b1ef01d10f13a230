//! `quorate standby`: shows, begins and ends the state in which only a mirror writes to a cluster.

mod old_primary;

use std::path::PathBuf;

use clap::{Subcommand, value_parser};
use futures::future::join_all;
use quorate::ErrorCode;
use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::v1::{
    DemoteRequest, ForgetStandbyRequest, PromoteRequest, Promotion, StandbyStatusRequest,
    StandbyStatusResponse,
};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::service_error::ServiceError;
use quorate_server_base::standby_lag::Lag;
use quorate_store::revision_after_recovery;

use super::admin::{Signing, answer};
use super::output::{Format, Printer};
use super::reach::{connect, first};
use super::{Connection, Ending, Group, failed, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate standby status
      Show whether the cluster is a standby, and how far it is behind its source
  quorate standby promote
      Fail over: accept writes, at revisions far above those of the lost primary
  quorate standby promote --at-revision 4200
      Switch over as planned, after 'quorate mirror --verify' found no differences at revision 4200
  quorate standby demote
      Stop all writes and lease expiry, so that a mirror can catch up with this cluster or write to it

'quorate mirror' keeps a standby up to date. A standby serves reads, watches and the registry, and rejects writes of \
keys, leases, locks and elections. A promotion demotes an old primary that this command can reach, and one that \
reaches its promoted standby demotes itself. Keep clients away from one that does neither.";

#[derive(Debug, Subcommand)]
pub enum Action {
    /// Show the cluster's state, its source and its lag (the default)
    Status,
    /// Make a standby accept writes; its mirror can no longer write, and its leases get their full TTL
    Promote {
        /// Raise the revision by this much, so that fencing tokens keep growing although the standby may be behind
        /// [default: up to the time in microseconds]
        #[arg(long, value_name = "COUNT", value_parser = value_parser!(i64).range(1..1 << 60))]
        bump_revision: Option<i64>,
        /// Keep the revision, and fail unless it is this one. Only for a source that no longer accepts writes
        #[arg(long, value_name = "REVISION", conflicts_with_all = ["bump_revision", "force"], value_parser = value_parser!(i64).range(1..))]
        at_revision: Option<i64>,
        /// Promote although a copy is incomplete, so that keys are missing or outdated
        #[arg(long)]
        force: bool,
        /// Root's credentials file for the old primary, if that has a CA of its own
        #[arg(long, value_name = "FILE")]
        primary_credentials: Option<PathBuf>,
        #[command(flatten)]
        consent: crate::consent::Consent,
        #[command(flatten)]
        signing: Signing,
    },
    /// Make the cluster a standby that keeps its data, and detach any mirror from it
    Demote {
        #[command(flatten)]
        signing: Signing,
    },
    /// On a primary, list the standbys to which its edge nodes and links move after a promotion
    List,
    /// On a primary, remove a standby from that list. Stop its mirror first
    Forget {
        /// ID of the standby, as in 'quorate standby list'
        #[arg(value_parser = cluster_id)]
        cluster: u64,
    },
}

pub(super) async fn run(Group { action, connection }: Group<Action>) -> Ending<()> {
    let action = action.unwrap_or(Action::Status);
    require_one_cluster(&connection).await?;
    let (server, before) = reach(&connection, matches!(action, Action::Status)).await?;
    let status = match action {
        Action::Status => before,
        Action::List => return list(&connection, &before),
        Action::Forget { cluster } => {
            let call = server.standby_forget(ForgetStandbyRequest {
                cluster_id: cluster,
            });
            return list(&connection, &within(&connection, call).await?);
        }
        Action::Demote { signing } => {
            let signature = Some(signing.into());
            let call = server.standby_demote(DemoteRequest { signature });
            within(&connection, call).await?
        }
        Action::Promote {
            bump_revision,
            at_revision,
            force,
            primary_credentials,
            consent,
            signing,
        } => {
            let signature = Some(signing.into());
            let promotion = |status: &StandbyStatusResponse| {
                let promotion = Promotion {
                    bump: at_revision
                        .map_or_else(|| bump_revision.unwrap_or_else(|| jump(status)), |_| 0),
                    at_revision: at_revision.unwrap_or(0),
                    force,
                };
                let rejected = |why| failed(format!("not promoted (failed_precondition): {why}"));
                check(&promotion, status)
                    .map(|()| promotion)
                    .map_err(rejected)
            };
            // A promotion that is bound to fail must not stop the primary.
            promotion(&before)?;
            let demoting = old_primary::demote(
                &connection,
                primary_credentials,
                &server,
                before,
                (&signature, consent),
            );
            let call = server.standby_promote(PromoteRequest {
                promotion: Some(promotion(&Box::pin(demoting).await?)?),
                signature,
            });
            within(&connection, call).await?
        }
    };
    print(&connection, &status)
}

/// With the endpoints of a primary and its standby, the command would act on whichever responds first.
async fn require_one_cluster(connection: &Connection) -> Result<(), Failure> {
    if connection.endpoints.len() < 2 {
        return Ok(());
    }
    let queries = connection.endpoints.iter().map(|endpoint| async move {
        let query = async {
            let server = connect(connection, endpoint).await.ok()?;
            server.status(StatusRequest {}).await.ok()?.header
        };
        let header = tokio::time::timeout(connection.request_timeout / 2, Box::pin(query)).await;
        Some((endpoint, header.ok()??.cluster_id))
    });
    let mut clusters = join_all(queries).await.into_iter().flatten();
    if let Some((one, id)) = clusters.next()
        && let Some((other, _)) = clusters.find(|(_, other)| *other != id)
    {
        let message = format!(
            "{one} and {other} belong to different clusters (invalid_argument); give --endpoints those of one cluster"
        );
        return Err(usage(message));
    }
    Ok(())
}

/// A server, and its state. Without a quorum, that is the server's own copy if `may_be_stale`.
async fn reach(
    connection: &Connection,
    may_be_stale: bool,
) -> Result<(Admin, StandbyStatusResponse), Failure> {
    let query = |serializable| {
        first(connection, move |server: Admin| async move {
            let request = StandbyStatusRequest { serializable };
            match server.standby_status(request).await {
                Ok(status) => Ok(Some((server, status))),
                Err(status) if status.code() == ErrorCode::Unimplemented => Ok(None),
                Err(status) => Err(status),
            }
        })
    };
    let found = match Box::pin(query(false)).await {
        Err(failure) if may_be_stale && failure.exit() == Exit::Unavailable => {
            Box::pin(query(true)).await?
        }
        found => found?,
    };
    let unsupported = "the server cannot be a standby (unimplemented): it is not Quorate";
    found.ok_or_else(|| failed(unsupported))
}

async fn within<T>(
    connection: &Connection,
    call: impl Future<Output = Result<T, ServiceError>>,
) -> Result<T, Failure> {
    let unknown =
        "no response in time (timeout); 'quorate standby status' shows whether the change was made";
    let response = tokio::time::timeout(connection.request_timeout, Box::pin(call)).await;
    answer(response.map_err(|_| Failure::new(Exit::Unavailable, unknown))?)
}

/// The bump that leads to the revision of a recovery, so that later restores stay above it too.
fn jump(status: &StandbyStatusResponse) -> i64 {
    let state = status.state.clone().unwrap_or_default();
    let revision = status.header.unwrap_or_default().revision;
    let newest_known = revision
        .max(state.copying_revision)
        .max(state.source_revision);
    revision_after_recovery(newest_known, status.now_ms) - newest_known
}

/// Explains why a promotion is not possible. The servers check again when they apply it.
fn check(promotion: &Promotion, status: &StandbyStatusResponse) -> Result<(), String> {
    let revision = status.header.unwrap_or_default().revision;
    let Some(state) = status.state.as_ref().filter(|state| state.is_standby) else {
        return Err("this cluster is not a standby; check --endpoints".to_owned());
    };
    if state.copying_revision != 0 && !promotion.force {
        return Err("the copy of the source is incomplete; let 'quorate mirror' finish it, or accept missing and \
                    outdated keys with --force"
            .to_owned());
    }
    let (wanted, source) = (promotion.at_revision, state.source_revision);
    let advice =
        "stop the source's writes, then run 'quorate mirror --once' and 'quorate mirror --verify'";
    match wanted {
        0 => Ok(()),
        _ if wanted != revision => Err(format!(
            "the standby is at revision {revision}, not {wanted}; {advice}"
        )),
        _ if source > revision => Err(format!(
            "the source has reached revision {source}, and the standby only {revision}; {advice}"
        )),
        _ => Ok(()),
    }
}

fn cluster_id(text: &str) -> Result<u64, &'static str> {
    u64::from_str_radix(text.trim(), 16)
        .map_err(|_| "expected a hexadecimal ID from 'quorate standby list'")
}

fn list(connection: &Connection, status: &StandbyStatusResponse) -> Ending<()> {
    let rows = status.standbys.iter().map(|one| {
        vec![
            format!("{:x}", one.cluster_id).into(),
            one.addresses.clone().into(),
        ]
    });
    Printer::new(connection.output).rows(&["cluster", "addresses"], rows.collect())
}

fn print(connection: &Connection, status: &StandbyStatusResponse) -> Result<(), Failure> {
    let (header, lag) = (status.header.unwrap_or_default(), Lag::of(status));
    let state = status.state.clone().unwrap_or_default();
    let name = match (state.is_standby, state.copying_revision) {
        (false, _) => "primary",
        (true, 0) => "standby",
        (true, _) => "copying",
    };
    let has_source = state.is_standby && state.source_cluster_id != 0;
    let lag = lag.filter(|_| has_source);
    let source_id = format!("{:x}", state.source_cluster_id);
    let fields: [(&str, serde_json::Value); 9] = [
        ("state", name.into()),
        ("cluster", format!("{:x}", header.cluster_id).into()),
        ("revision", header.revision.into()),
        ("source", has_source.then_some(state.source).into()),
        ("source_cluster", has_source.then_some(source_id).into()),
        (
            "source_revision",
            has_source.then_some(state.source_revision).into(),
        ),
        (
            "lag_revisions",
            lag.as_ref().map(|lag| lag.revisions).into(),
        ),
        ("lag_seconds", lag.map(|lag| lag.seconds).into()),
        (
            "changed_at_ms",
            Some(state.since_ms).filter(|at| *at > 0).into(),
        ),
    ];
    let printer = Printer::new(connection.output);
    if printer.format() == Format::Json {
        return printer.json(&fields.into_iter().collect());
    }
    let (columns, row): (Vec<_>, Vec<_>) = fields.into_iter().unzip();
    printer.rows(&columns, vec![row])
}
