//! `quorate lease`: grants, lists, renews and revokes leases.
//!
//! It calls etcd's Lease API itself, because the SDK revokes its leases when the client closes.

mod id;

use std::future::Future;
use std::time::Duration;

use clap::{Args, Subcommand};
use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Error, ErrorCode};
use quorate_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::readable::{duration, lease_id};
use quorate_server_base::service_error::ServiceError;
use quorate_types::input;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

pub(super) use self::id::LeaseId;
use super::command::Signals;
use super::output::{Format, bytes};
use super::reach::first_within;
use super::{Context, Ending, failure, seconds};

pub(super) const EXAMPLES: &str = "\
Examples:
  id=$(quorate lease grant 60)
  quorate put workers/a busy --lease $id
      Attach a key, which is deleted when the lease ends
  quorate lease keep-alive $id
      Renew the lease until interrupted
  quorate lease revoke $id
      End the lease now, and delete its keys

A lease ID is hexadecimal, as in etcdctl. The decimal numbers in the JSON output of 'quorate get' and etcdctl are \
accepted too. An ID that has only digits is read in the base in which it names a lease. If it does in both, or has \
ten digits or fewer, the command fails and shows how to write it. The exit code is 6 if there is no such lease.";

const DEFAULT_LIMIT: usize = 1000;
/// Leases whose TTL is being read at a time.
const CONCURRENCY: usize = 32;

#[derive(Args, Debug)]
pub struct LeaseArguments {
    #[command(subcommand)]
    command: Option<LeaseCommand>,
}

#[derive(Debug, Subcommand)]
enum LeaseCommand {
    /// Create a lease, and print its ID
    Grant {
        /// Time to live, in seconds or with a unit. It is rounded up to whole seconds
        #[arg(value_parser = seconds)]
        ttl: Duration,
    },
    /// List leases, with their TTL and remaining time (the default)
    List {
        /// Maximum number of leases to list; 0 for no limit
        #[arg(long, value_name = "COUNT", default_value_t = DEFAULT_LIMIT, value_parser = input::count::<usize>)]
        limit: usize,
    },
    /// Show a lease's TTL, remaining time and keys
    #[command(alias = "timetolive")]
    Show(Target),
    /// Renew a lease until interrupted; exits with 9 if the lease ends meanwhile
    KeepAlive {
        #[command(flatten)]
        target: Target,
        /// Renew it once, and exit
        #[arg(long)]
        once: bool,
    },
    /// End a lease, and delete its keys
    Revoke(Target),
}

#[derive(Args, Debug)]
struct Target {
    /// Lease ID
    #[arg(value_parser = LeaseId::parse)]
    id: LeaseId,
}

pub(super) async fn run(context: &Context, arguments: LeaseArguments) -> Ending<()> {
    let list_all = LeaseCommand::List {
        limit: DEFAULT_LIMIT,
    };
    match arguments.command.unwrap_or(list_all) {
        LeaseCommand::Grant { ttl } => grant(context, ttl).await,
        LeaseCommand::List { limit } => list(context, limit).await,
        LeaseCommand::Show(target) => show(context, target.id.resolve(context).await?).await,
        LeaseCommand::Revoke(target) => revoke(context, target.id.resolve(context).await?).await,
        LeaseCommand::KeepAlive { target, once } => {
            keep_alive(context, target.id.resolve(context).await?, once).await
        }
    }
}

async fn grant(context: &Context, ttl: Duration) -> Result<(), Failure> {
    let ttl = ttl.as_secs_f64().ceil() as i64;
    // If a response is lost, the lease of that attempt has no keys and expires unnoticed.
    let grant = |server: Admin| server.lease_grant(LeaseGrantRequest { id: 0, ttl });
    let granted = call(context, context.timeout, grant).await?;
    let id = lease_id(granted.id);
    let json = json!({ "id": id, "ttl_seconds": granted.ttl });
    context.printer.step(&[&id], &json)
}

const COLUMNS: [&str; 3] = ["id", "ttl_seconds", "remaining_seconds"];

async fn list(context: &Context, limit: usize) -> Result<(), Failure> {
    let listed = call(context, context.timeout, |leases| async move {
        let all = leases.lease_leases(LeaseLeasesRequest {}).await?;
        Ok((leases, all.leases))
    });
    let (leases, all) = listed.await?;
    let mut ids: Vec<i64> = all.iter().map(|lease| lease.id).collect();
    ids.sort_unstable();
    if limit > 0 {
        ids.truncate(limit);
    }
    let row = |&id: &i64| {
        let leases = leases.clone();
        async move {
            let request = leases.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false });
            let response = tokio::time::timeout(context.timeout, request).await;
            let response =
                response.unwrap_or_else(|_| Err(ServiceError::unavailable("no response in time")));
            let lease = response.map_err(|status| rejected(&status))?;
            let row: Vec<Value> = vec![
                lease_id(id).into(),
                lease.granted_ttl.into(),
                lease.ttl.into(),
            ];
            // A lease that has ended since it was listed has the TTL -1.
            Ok::<_, Failure>((lease.ttl >= 0).then_some(row))
        }
    };
    let rows = stream::iter(&ids).map(row).buffered(CONCURRENCY);
    let rows: Vec<_> = rows.try_collect().await?;
    context
        .printer
        .rows(&COLUMNS, rows.into_iter().flatten().collect())?;
    if ids.len() < all.len() {
        warn(format!(
            "listed {limit} of {} leases; raise --limit for more",
            all.len()
        ));
    }
    Ok(())
}

async fn show(context: &Context, id: i64) -> Result<(), Failure> {
    let lease = context.call(context.client.lease_time_to_live(id)).await?;
    let mut lease = lease.ok_or_else(|| not_found(id))?;
    lease.keys.sort_unstable();
    let (ttl, remaining) = (lease.granted.as_secs(), lease.remaining.as_secs());
    let keys = lease.keys.iter().map(|key| bytes(key));
    let printer = &context.printer;
    if printer.format() == Format::Json {
        let keys: Vec<Value> = keys.collect();
        return printer.json(&json!({
            "id": lease_id(id),
            "ttl_seconds": ttl,
            "remaining_seconds": remaining,
            "keys": keys,
        }));
    }
    let row = vec![
        lease_id(id).into(),
        ttl.into(),
        remaining.into(),
        keys.len().into(),
    ];
    printer.rows(&[&COLUMNS[..], &["keys"]].concat(), vec![row])?;
    if !lease.keys.is_empty() {
        printer.raw(b"")?;
        printer.rows(&["key"], keys.map(|key| vec![key]).collect())?;
    }
    Ok(())
}

async fn revoke(context: &Context, id: i64) -> Result<(), Failure> {
    let revoked = call(context, context.timeout, |leases| async move {
        match leases.lease_revoke(LeaseRevokeRequest { id }).await {
            Err(status) if status.code() == ErrorCode::NotFound => Ok(false),
            other => other.map(|_| true),
        }
    });
    if !revoked.await? {
        return Err(not_found(id));
    }
    let id = lease_id(id);
    let json = json!({ "id": id, "revoked": true });
    context
        .printer
        .step(&[&format!("revoked lease {id}")], &json)
}

/// Renews every third of the TTL. It outlasts an outage, since only a server can tell that the lease has ended.
async fn keep_alive(context: &Context, id: i64, once: bool) -> Result<(), Failure> {
    let name = lease_id(id);
    let report = |ttl: Duration| {
        let json = json!({ "id": name, "ttl_seconds": ttl.as_secs() });
        let text = format!("renewed lease {name} for {}", duration(ttl));
        context.printer.step(&[&text], &json)
    };
    let started = Instant::now();
    let ttl = renew(context, id, context.timeout).await?;
    let ttl = ttl.ok_or_else(|| not_found(id))?;
    if once {
        return report(ttl);
    }
    let mut signals = Signals::catch()?;
    report(ttl)?;
    // A server that hangs must not use up the TTL before the next one is tried.
    let timeout = context.timeout.min(ttl / 3);
    let retry = (ttl / 10).min(Duration::from_secs(1));
    let (mut next, mut is_failing) = (started + ttl / 3, false);
    loop {
        let renewal = async {
            sleep_until(next).await;
            (Instant::now(), renew(context, id, timeout).await)
        };
        let Some((started, renewed)) = signals.interrupt(renewal).await else {
            return Ok(());
        };
        let was_failing = std::mem::replace(&mut is_failing, renewed.is_err());
        next = started + if is_failing { retry } else { ttl / 3 };
        match renewed {
            Ok(Some(ttl)) => report(ttl)?,
            Ok(None) => {
                let message = format!("lease {name} has expired or was revoked; grant a new one");
                return Err(Failure::new(Exit::Lost, message));
            }
            Err(_) if was_failing => {}
            Err(failure) => warn(format!(
                "cannot renew lease {name}, still trying: {failure}"
            )),
        }
    }
}

/// The lease's TTL, or `None` if there is no such lease.
async fn renew(context: &Context, id: i64, timeout: Duration) -> Result<Option<Duration>, Failure> {
    let renewed = call(context, timeout, |leases| async move {
        let mut responses = leases.lease_keep_alive(vec![id]).await?;
        let response = responses.message().await?;
        response.ok_or_else(|| ServiceError::unavailable("the server closed the stream"))
    });
    let seconds = u64::try_from(renewed.await?.ttl).ok();
    Ok(seconds
        .filter(|&seconds| seconds > 0)
        .map(Duration::from_secs))
}

/// Sends a request to the servers in turn, until one serves it or rejects it for good.
async fn call<T, Response: Future<Output = Result<T, ServiceError>>>(
    context: &Context,
    timeout: Duration,
    request: impl Fn(Admin) -> Response,
) -> Result<T, Failure> {
    let connection = context.connection_for_keys().await;
    let outcome = first_within(&connection, timeout, |channel| {
        let response = request(channel);
        async move {
            match response.await {
                Err(status) if code(&status) == ErrorCode::Unavailable => Err(status),
                outcome => Ok(outcome),
            }
        }
    });
    outcome.await?.map_err(|status| rejected(&status))
}

fn code(status: &ServiceError) -> ErrorCode {
    match status.code() {
        ErrorCode::InvalidArgument | ErrorCode::OutOfRange => ErrorCode::InvalidArgument,
        ErrorCode::ResourceExhausted => ErrorCode::ResourceExhausted,
        // Includes broken connections, and members that do not serve leases.
        _ => ErrorCode::Unavailable,
    }
}

fn rejected(status: &ServiceError) -> Failure {
    super::denied(status).unwrap_or_else(|| failure(&Error::new(code(status), status.message())))
}

pub(super) fn not_found(id: i64) -> Failure {
    Failure::new(
        Exit::NotFound,
        format!(
            "lease {} not found (not_found): it may have expired or been revoked; see 'quorate lease list'",
            lease_id(id)
        ),
    )
}
