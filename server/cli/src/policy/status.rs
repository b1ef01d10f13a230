//! Shows which connected clients have a policy in force, and waits until all have.

use std::time::Duration;

use clap::Args;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use quorate_proto::v1::{self, PolicyStatusResponse};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::policy_json;
use quorate_server_base::readable::duration;
use quorate_server_catalog::policies::DEFAULTS;
use quorate_server_config::near_misses;
use quorate_traffic::view::UNNAMED;
use quorate_types::Backoff;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{name, print, read};
use crate::admin::query;
use crate::output::{Format, Printer};
use crate::{Connection, Ending, progress, seconds, services};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_POLL: Duration = Duration::from_millis(25);
const LONGEST_POLL: Duration = Duration::from_millis(500);
const CONCURRENT_QUERIES: usize = 16;
const NAMED_EDGES: usize = 5;

#[derive(Args, Debug)]
pub struct Waiting {
    /// Wait until every connected client that supports policies has it in force; exit with 8 on a timeout
    #[arg(long)]
    wait: bool,
    /// Wait at most this long, in seconds or with a unit; implies --wait [default: 30]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    timeout: Option<Duration>,
    /// Also wait for clients that ignore policies, such as older SDKs; implies --wait
    #[arg(long)]
    require_all: bool,
}

type Statuses = Vec<(v1::ServiceKey, PolicyStatusResponse)>;

impl Waiting {
    pub(super) fn is_wanted(&self) -> bool {
        self.wait || self.timeout.is_some() || self.require_all
    }

    fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    fn is_over(&self, status: &PolicyStatusResponse) -> bool {
        let is_complete = |count: v1::PolicyCount| {
            let excused = if self.require_all {
                0
            } else {
                count.unsupported
            };
            count.in_force.saturating_add(excused) >= count.total
        };
        let mut counts = [status.callers, status.providers].into_iter().flatten();
        !self.is_wanted() || (status.unreachable.is_empty() && counts.all(is_complete))
    }
}

pub(super) async fn run(
    connection: &Connection,
    service: v1::ServiceKey,
    waiting: Waiting,
) -> Ending<()> {
    let found = wait(connection, vec![service], &waiting).await?;
    let printer = Printer::new(connection.output);
    for (service, status) in found.iter().filter(|_| printer.format() == Format::Json) {
        printer.json(&json!(policy_json::status(service, status)))?;
    }
    for (service, status) in &found {
        // The status is valid without the hint.
        if let Ok(Some(hint)) = Box::pin(unknown_service(connection, service, status)).await {
            warn(hint);
        }
    }
    conclude(connection, &found, &waiting)
}

/// A hint if nothing is known of a service, as after a typing error. A namespace's defaults apply to any name.
async fn unknown_service(
    connection: &Connection,
    service: &v1::ServiceKey,
    status: &PolicyStatusResponse,
) -> Result<Option<String>, Failure> {
    let has_clients = status
        .callers
        .iter()
        .chain(&status.providers)
        .any(|count| count.total > 0);
    if service.name == DEFAULTS || has_clients || !status.unreachable.is_empty() {
        return Ok(None);
    }
    if status.revision > 0 {
        let own = read::fetch(connection, service, 0).await?.document;
        if own.is_some_and(|document| !document.deleted) {
            return Ok(None);
        }
    }
    let listed = services::list(connection, &service.namespace)
        .await?
        .services;
    let known = Vec::from_iter(listed.into_iter().filter_map(|one| Some(one.service?.name)));
    if known.contains(&service.name) {
        return Ok(None);
    }
    let advice = match near_misses(&service.name, &known).first() {
        Some(near) => format!("did you mean '{near}'?"),
        None => "check its name and namespace".to_owned(),
    };
    let name = name(Some(service));
    Ok(Some(format!(
        "{name} has no instances, no clients and no policy of its own; {advice}"
    )))
}

/// The statuses of some policies, once all are in force or the time is over.
pub(super) async fn wait(
    connection: &Connection,
    mut pending: Vec<v1::ServiceKey>,
    waiting: &Waiting,
) -> Result<Statuses, Failure> {
    let latest = Mutex::new("waiting for the clients".to_owned());
    let polling = async {
        let (start, mut done) = (Instant::now(), Statuses::new());
        let mut backoff = Backoff::new(FIRST_POLL, LONGEST_POLL);
        loop {
            let queries = stream::iter(pending).map(|service| fetch(connection, service));
            let found: Statuses = queries.buffered(CONCURRENT_QUERIES).try_collect().await?;
            let left = waiting.timeout().saturating_sub(start.elapsed());
            let (over, rest): (Statuses, Statuses) = found
                .into_iter()
                .partition(|(_, status)| left.is_zero() || waiting.is_over(status));
            done.extend(over);
            let Some((service, status)) = rest.first() else {
                return Ok(done);
            };
            *latest.lock() = summary(service, status);
            pending = rest.into_iter().map(|(service, _)| service).collect();
            tokio::time::sleep(backoff.pause().min(left)).await;
        }
    };
    progress::during(|| latest.lock().clone(), polling).await
}

/// Prints the statuses for people, and fails if the wait has timed out.
pub(super) fn conclude(connection: &Connection, found: &Statuses, waiting: &Waiting) -> Ending<()> {
    let printer = Printer::new(connection.output);
    for (service, status) in found.iter().filter(|_| printer.format() == Format::Table) {
        print(connection, &summary(service, status))?;
        let laggards =
            (status.laggards.iter()).map(|one| row(one, laggard_state(one, service, status)));
        let partial = status.partial.iter().filter_map(|one| {
            let client = one.client.as_ref()?;
            let state = match one.ignored.is_empty() {
                true => client.error.clone(),
                false => format!("cannot obey {}", one.ignored.join(", ")),
            };
            Some(row(client, state))
        });
        let rows: Vec<_> = laggards.chain(partial).collect();
        if !rows.is_empty() {
            let columns = ["service", "role", "caller", "client", "member", "state"];
            printer.rows(&columns, rows)?;
        }
    }
    if found.iter().all(|(_, status)| waiting.is_over(status)) {
        return Ok(());
    }
    let why = format!(
        "the policy is stored, but not confirmed everywhere after {}; 'quorate policy status' shows the rest, and \
         'quorate policy rollback' undoes the change",
        duration(waiting.timeout())
    );
    Err(Failure::new(Exit::NotAcquired, why))
}

async fn fetch(
    connection: &Connection,
    service: v1::ServiceKey,
) -> Result<(v1::ServiceKey, PolicyStatusResponse), Failure> {
    let request = v1::PolicyStatusRequest {
        service: Some(service.clone()),
    };
    let status = query(connection, Admin::policy_status, request).await?;
    Ok((service, status))
}

fn summary(service: &v1::ServiceKey, status: &PolicyStatusResponse) -> String {
    let [callers, providers] = [status.callers, status.providers].map(Option::unwrap_or_default);
    let subject = match status.revision {
        _ if service.name == DEFAULTS => "the current policies are in force at".to_owned(),
        0 => "there is no policy; one would reach".to_owned(),
        revision => format!("revision {revision} is in force at"),
    };
    let is_hypothetical = status.revision == 0 && service.name != DEFAULTS;
    let reached = |count: v1::PolicyCount| match is_hypothetical {
        true => count.total.saturating_sub(count.unsupported),
        false => count.in_force,
    };
    let mut text = format!(
        "{}: {subject} {} of {} callers and {} of {} providers",
        name(Some(service)),
        reached(callers),
        callers.total,
        reached(providers),
        providers.total
    );
    let partial = callers.partial.saturating_add(providers.partial);
    if partial > 0 {
        text.push_str(&format!(
            "; {partial} of these cannot obey all of it (for an xDS client, see 'quorate policy explain')"
        ));
    }
    if !status.unreachable.is_empty() {
        let names = status.unreachable.join(", ");
        text.push_str(&format!(
            "; not counted are the clients of unreachable members: {names}"
        ));
    }
    let edges = &status.disconnected_edges;
    if !edges.is_empty() {
        let named = edges.iter().take(NAMED_EDGES).map(|one| {
            let ago = duration(Duration::from_millis(one.ago_ms));
            format!("{} ({ago} ago)", one.name)
        });
        let more = (edges.len() > NAMED_EDGES).then(|| "and more".to_owned());
        let names = Vec::from_iter(named.chain(more)).join(", ");
        text.push_str(&format!(
            "; not counted are the clients of edge nodes that were cut off or killed: {names}"
        ));
    }
    text
}

fn laggard_state(
    one: &v1::PolicyLaggard,
    service: &v1::ServiceKey,
    status: &PolicyStatusResponse,
) -> String {
    match one.revision {
        _ if one.unsupported => "ignores policies: an older SDK, or they are turned off".to_owned(),
        _ if !one.error.is_empty() => format!("rejected it: {}", one.error),
        0 => "has not confirmed a revision".to_owned(),
        revision if revision > status.revision && service.name != DEFAULTS => format!(
            "has the newer revision {revision}; if a failover or a restore has lost it, apply or delete with --force"
        ),
        revision => format!("has revision {revision}"),
    }
}

fn row(one: &v1::PolicyLaggard, state: String) -> Vec<Value> {
    let caller = policy_json::caller_name(one.caller.as_ref());
    let caller = if caller.is_empty() { UNNAMED } else { &caller };
    vec![
        name(one.service.as_ref()).into(),
        if one.is_provider {
            "provider"
        } else {
            "caller"
        }
        .into(),
        caller.into(),
        one.client_name.clone().into(),
        one.member.clone().into(),
        state.into(),
    ]
}
