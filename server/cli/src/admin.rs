//! Helpers for the admin commands: calls to `quorate.v1.RegistryAdmin`, and audit information.

use std::time::Duration;

use clap::Args;
use quorate::ErrorCode;
use quorate_proto::v1::decision::What;
use quorate_proto::v1::{
    Decision, DecisionsRequest, DecisionsResponse, ServiceKey, Signature, SlotsRequest,
    SlotsResponse,
};
use quorate_server_admin::{Admin, Rpc};
use quorate_server_base::clock::now_ms;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::service_error::{Kind, ServiceError};
use serde_json::Value;

use super::auth::warn_if_filtered;
use super::output::{Format, Printer};
use super::reach::{first, no_quorum};
use super::{Connection, Ending, failed};

/// The audit information that is recorded with a change.
#[derive(Args, Clone, Debug)]
pub struct Signing {
    /// Reason for the change, recorded in the audit log
    #[arg(long, global = true, value_name = "TEXT")]
    why: Option<String>,
    /// Author of the change, recorded in the audit log without verification
    #[arg(
        long,
        global = true,
        env = "USER",
        hide_env_values = true,
        value_name = "NAME"
    )]
    by: Option<String>,
}

impl From<Signing> for Signature {
    fn from(signing: Signing) -> Self {
        Self {
            by: signing.by.unwrap_or_default(),
            why: signing.why.unwrap_or_default(),
            ..Self::default()
        }
    }
}

/// Prints rows, each followed by its audit information. A table has no `user` column until a change was authenticated.
pub(super) fn print_signed(
    connection: &Connection,
    columns: &[&str],
    rows: impl Iterator<Item = (Vec<Value>, Option<Signature>)>,
) -> Result<(), Failure> {
    let now = now_ms() / 1_000;
    let rows: Vec<_> = rows
        .map(|(row, one)| (row, one.unwrap_or_default()))
        .collect();
    let printer = Printer::new(connection.output);
    let has_user =
        printer.format() == Format::Json || rows.iter().any(|(_, one)| !one.user.is_empty());
    let rows = rows.into_iter().map(|(mut row, one)| {
        row.extend([
            now.saturating_sub(one.at_ms / 1_000).into(),
            one.at_ms.into(),
        ]);
        row.extend(has_user.then(|| Some(one.user).filter(|user| !user.is_empty()).into()));
        row.extend([one.by.into(), one.why.into()]);
        row
    });
    let user: &[&str] = if has_user { &["user"] } else { &[] };
    let columns = [columns, &["seconds_ago", "at_ms"], user, &["by", "why"]].concat();
    printer.rows(&columns, rows.collect())
}

/// Submits an admin change, if one is given, and returns the resulting state.
pub(super) async fn decide(
    connection: &Connection,
    what: Option<What>,
    signing: Signing,
) -> Result<DecisionsResponse, Failure> {
    let (admin, _) = reach(connection).await?;
    if let Some(what) = what {
        submit(&admin, what, signing).await?;
    }
    let decisions = answer(admin.decisions(DecisionsRequest {}).await)?;
    warn_if_filtered(decisions.filtered);
    Ok(decisions)
}

/// Makes one change.
pub(super) async fn submit(admin: &Admin, what: What, signing: Signing) -> Result<(), Failure> {
    let decision = Decision {
        what: Some(what),
        signature: Some(signing.into()),
    };
    answer(admin.decide(decision).await).map(drop)
}

/// `quorate audit`.
pub(super) async fn audit(connection: Connection) -> Ending<()> {
    let (admin, _) = reach(&connection).await?;
    let records = match admin.decisions(DecisionsRequest {}).await {
        Err(status) if status.code() == ErrorCode::PermissionDenied => None,
        response => Some(answer(response)?).filter(|response| !response.audit_withheld),
    };
    let denied = "permission denied: only users with the role root may read the audit log";
    let records = records.ok_or_else(|| failed(denied))?.audit;
    let rows = records
        .into_iter()
        .map(|one| (vec![one.action.into()], one.signature));
    print_signed(&connection, &["action"], rows)
}

/// Connects to a server that responds, and returns it with its slot table.
pub(super) async fn reach(connection: &Connection) -> Result<(Admin, SlotsResponse), Failure> {
    first(connection, |channel: Admin| async move {
        let slots = channel.slots(SlotsRequest {}).await?;
        Ok((channel, slots))
    })
    .await
}

/// A server that responds, for a call that must be sent only once.
pub(super) async fn reach_channel(connection: &Connection) -> Result<Admin, Failure> {
    query_with(connection, |channel| async move {
        channel.slots(SlotsRequest {}).await.map(|_| channel)
    })
    .await
}

/// Makes a call that must be sent only once.
pub(super) async fn once<R, T>(
    connection: &Connection,
    rpc: Rpc<R, T>,
    request: R,
) -> Result<T, Failure> {
    once_with(connection, Duration::ZERO, |server| rpc(&server, request)).await
}

/// Makes a call that must be sent only once, and that may take `extra` time.
pub(super) async fn once_with<T, F: Future<Output = Result<T, ServiceError>>>(
    connection: &Connection,
    extra: Duration,
    send: impl FnOnce(Admin) -> F,
) -> Result<T, Failure> {
    let sent = Box::pin(send(reach_channel(connection).await?));
    // Longer than the server takes to notice that it has no quorum.
    let timeout = connection.request_timeout.saturating_mul(3);
    let response = tokio::time::timeout(timeout.saturating_add(extra), sent).await;
    let unknown = "no response in time (timeout); the request may have taken effect, or may yet, so repeat it only if twice does no harm";
    answer(response.map_err(|_| Failure::new(Exit::Unavailable, unknown))?)
}

/// Makes a call that is safe to repeat, at the first server that can serve it.
pub async fn query<R: Clone, T>(
    connection: &Connection,
    rpc: Rpc<R, T>,
    request: R,
) -> Result<T, Failure> {
    query_with(connection, |server| rpc(&server, request.clone())).await
}

/// Like [`query`], for a closure that uses the server.
pub async fn query_with<T, F: Future<Output = Result<T, ServiceError>>>(
    connection: &Connection,
    send: impl Fn(Admin) -> F,
) -> Result<T, Failure> {
    let final_codes = [ErrorCode::NotFound, ErrorCode::Unimplemented];
    query_until(connection, &final_codes, send).await
}

/// Makes a repeatable call like [`query`]. No other server is tried after an invalid request, or after one of
/// `final_codes`.
pub(super) async fn query_until<T, F: Future<Output = Result<T, ServiceError>>>(
    connection: &Connection,
    final_codes: &[ErrorCode],
    send: impl Fn(Admin) -> F,
) -> Result<T, Failure> {
    let is_final = &|status: &ServiceError| {
        matches!(
            status.code(),
            ErrorCode::InvalidArgument | ErrorCode::FailedPrecondition
        ) || final_codes.contains(&status.code())
    };
    let attempt = |channel: Admin| {
        let sent = send(channel);
        async move {
            match sent.await {
                Err(status) if !is_final(&status) => Err(status),
                result => Ok(result),
            }
        }
    };
    answer(first(connection, attempt).await?)
}

/// The service that an argument names: `orders` in the command's namespace, or `shop/orders`.
pub(super) fn service_key(connection: &Connection, name: &str) -> Result<ServiceKey, Failure> {
    let key = quorate_policy::parse_service(name, &connection.namespace);
    Ok((&key.map_err(|error| super::failure(&error))?).into())
}

/// Converts a call's error to a command-line failure.
pub fn answer<T>(result: Result<T, ServiceError>) -> Result<T, Failure> {
    result.map_err(|status| {
        if let Some(failure) = super::denied(&status) {
            return failure;
        }
        if status.kind() == Kind::NoLeader {
            return no_quorum("the server");
        }
        if status.kind() == Kind::MessageTooLarge {
            return super::failure(&quorate::Error::new(status.code(), status.message()));
        }
        let (exit, advice) = match status.code() {
            ErrorCode::InvalidArgument => (Exit::Usage, ""),
            ErrorCode::NotFound => (Exit::NotFound, ""),
            ErrorCode::Unimplemented if status.message().is_empty() => (
                Exit::Failed,
                "the server does not have this command; check --endpoints",
            ),
            ErrorCode::Unavailable => (
                Exit::Unavailable,
                "; changes require a majority of the voters, so check 'quorate status'",
            ),
            _ => (Exit::Failed, ""),
        };
        Failure::new(exit, format!("{}{advice}", status.message()))
    })
}
