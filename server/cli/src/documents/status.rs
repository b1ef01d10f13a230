//! `quorate config status`, and `--wait`.

use std::cell::RefCell;
use std::time::Duration;

use clap::Args;
use futures::{StreamExt as _, stream};
use quorate_documents::json::{self, full_name};
use quorate_documents::state::{active_release, number, state_of};
use quorate_proto::v1::{
    ConfigDocument, ConfigStatusRequest, ConfigStatusResponse, ConfigVersionState, RolloutState,
    ServiceKey,
};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_types::{Backoff, input};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout_at};

use super::Name;
use crate::admin::query;
use crate::output::Format;
use crate::rollout::{self, MAX_OUTAGE};
use crate::{Context, Ending, progress, seconds};

/// Each poll has every member list its listeners.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Without `--wait`, the time that listeners get to reject a version that is current at once.
const VERDICT_WAIT: Duration = Duration::from_secs(2);
const CONCURRENT_POLLS: usize = 16;
const REMEDY: &str = "correct it, or run 'quorate config revert'";

#[derive(Args, Debug)]
pub struct Status {
    #[command(flatten)]
    name: Name,
    /// List at most this many listeners; all are counted
    #[arg(long, value_name = "COUNT", default_value = "20", value_parser = input::count::<u32>)]
    limit: u32,
    #[command(flatten)]
    waiting: Waiting,
}

#[derive(Args, Debug, Default)]
pub(super) struct Waiting {
    /// Wait until every listener has the version in force, and exit with a code for the result
    #[arg(long)]
    pub(super) wait: bool,
    /// Stop waiting after this long; a release continues [default: no limit]
    #[arg(long, value_name = "DURATION", requires = "wait", value_parser = seconds)]
    timeout: Option<Duration>,
    /// Each document's listeners before the change.
    #[arg(skip)]
    before: Vec<(ServiceKey, u32)>,
}

async fn get(
    context: &Context,
    key: &ServiceKey,
    limit: u32,
) -> Result<ConfigStatusResponse, Failure> {
    let request = ConfigStatusRequest {
        document: Some(key.clone()),
        limit,
    };
    Box::pin(query(&context.connection, Admin::config_status, request)).await
}

/// Such as `version 3 is current; version 4 is running at 10%: holding for another 1m`.
pub(super) fn summary(document: &ConfigDocument) -> String {
    let mut parts = vec![match &document.current {
        Some(current) => format!("version {} is current", current.number),
        None if document.deleted.is_some() => {
            "deleted; 'quorate config revert' restores it".to_owned()
        }
        None => "no version is current".to_owned(),
    }];
    let latest = document
        .release
        .as_ref()
        .and_then(|release| release.rollout.as_ref());
    let current = document.history.last().copied().unwrap_or(0);
    if let Some(rollout) = latest.filter(|rollout| rollout.number > current) {
        parts.push(format!(
            "version {} is {}",
            rollout.number,
            rollout::summary(rollout)
        ));
    }
    parts.extend(document.grays.iter().map(|gray| {
        let version = number(gray.version.as_ref());
        match &*gray.tag {
            "" => format!(
                "version {version} is a beta for {}",
                gray.addresses.join(", ")
            ),
            tag => format!("version {version} is for the tag {tag}"),
        }
    }));
    parts.extend(document.draft.as_ref().map(|draft| match draft.approval {
        Some(_) => format!("version {} is an approved draft", draft.number),
        None => format!("version {} is a draft", draft.number),
    }));
    parts.extend(
        document
            .requires_approval
            .then(|| "approval is required".to_owned()),
    );
    parts.join("; ")
}

/// Such as `version 4 is in force at 9 of 10 listeners; 1 rejects it`.
fn reach(status: &ConfigStatusResponse) -> String {
    let ConfigStatusResponse {
        version,
        in_force,
        total,
        rejected,
        ..
    } = status;
    let text = format!("version {version} is in force at {in_force} of {total} listeners");
    match rejected {
        0 => text,
        1 => format!("{text}; 1 rejects it"),
        _ => format!("{text}; {rejected} reject it"),
    }
}

pub(super) async fn status(context: &Context, given: Status) -> Ending<()> {
    let key = given.name.key(context)?;
    let status = get(context, &key, given.limit.max(1)).await?;
    let document = status.document.clone().unwrap_or_default();
    let rollout = document
        .release
        .as_ref()
        .and_then(|release| release.rollout.as_ref());
    let rollout = rollout.filter(|rollout| Some(&rollout.number) >= document.history.last());
    if given.waiting.wait {
        let version = rollout.map_or(status.version, |rollout| rollout.number);
        return given.waiting.wait_for(context, &[(key, version)]).await;
    }
    warn_if_partial(&status);
    let (reach, has_version) = (reach(&status), status.version > 0);
    let json = json!(json::Status::from(status));
    let printer = &context.printer;
    if printer.format() == Format::Json {
        return printer.json(&json);
    }
    printer.line(&format!("Document: {}", full_name(&key)))?;
    printer.line(&format!("State:    {}", summary(&document)))?;
    if has_version {
        printer.line(&format!("Reach:    {reach}"))?;
    }
    if let Some(rollout) = rollout {
        let steps = rollout.plan.iter().flat_map(|plan| &plan.steps);
        let steps = Vec::from_iter(steps.map(|step| format!("{step}%"))).join(", ");
        printer.line(&format!("Step:     {} of {steps}", rollout.step + 1))?;
        rollout::print_evidence_and_events(&context.printer, rollout)?;
    }
    let columns = [
        "host",
        "source",
        "instances",
        "zone",
        "document",
        "version",
        "state",
        "rejection",
    ];
    let listeners = json["listeners"].as_array().into_iter().flatten();
    let rows = Vec::from_iter(listeners.map(|one| columns.map(|name| one[name].clone()).into()));
    if !rows.is_empty() {
        printer.line("")?;
        context.printer.rows(&columns, rows)?;
    }
    Ok(())
}

fn warn_if_partial(status: &ConfigStatusResponse) {
    if !status.unreachable.is_empty() {
        warn(format!(
            "the listeners of these members are missing: {}",
            status.unreachable.join(", ")
        ));
    }
}

impl Waiting {
    /// To be called before a change. A listener that the change kills never rejects it.
    pub(super) async fn count_listeners(&mut self, context: &Context, key: &ServiceKey) {
        if self.wait
            && let Ok(status) = get(context, key, 1).await
        {
            self.before.push((key.clone(), status.total));
        }
    }

    /// With `--wait`, follows each document until that version is in force everywhere. Otherwise warns of prompt rejections.
    pub(super) async fn wait_for(
        &self,
        context: &Context,
        versions: &[(ServiceKey, u64)],
    ) -> Ending<()> {
        if !self.wait {
            let deadline = Instant::now() + VERDICT_WAIT;
            let check = |(key, version): &(_, _)| {
                Box::pin(warn_if_rejected(
                    context,
                    ServiceKey::clone(key),
                    *version,
                    deadline,
                ))
            };
            stream::iter(versions)
                .for_each_concurrent(CONCURRENT_POLLS, check)
                .await;
            return Ok(());
        }
        let shown = RefCell::new(String::new());
        let following = async {
            for (key, version) in versions {
                let before = self.before.iter().find(|(one, _)| one == key);
                let before = before.map_or(0, |(_, count)| *count);
                follow(context, key, *version, before, &shown).await?;
            }
            Ok(())
        };
        let late = |_| {
            let why = format!(
                "not done within --timeout: {}; see 'quorate config status'",
                shown.borrow()
            );
            Failure::new(Exit::NotAcquired, why)
        };
        tokio::time::timeout(self.timeout.unwrap_or(Duration::MAX), Box::pin(following))
            .await
            .map_err(late)?
    }
}

/// Waits for the listeners' verdicts on a current version until the deadline. The change has succeeded whatever they say.
async fn warn_if_rejected(context: &Context, key: ServiceKey, version: u64, deadline: Instant) {
    let mut latest = ConfigStatusResponse::default();
    let mut backoff = Backoff::new(POLL_INTERVAL / 64, POLL_INTERVAL / 2);
    while let Ok(Ok(status)) = timeout_at(deadline, get(context, &key, 1)).await {
        let current = status.document.iter().find_map(|own| own.current.as_ref());
        if [number(current), status.version] != [version; 2] {
            return;
        }
        latest = status;
        if is_settled(&latest) {
            break;
        }
        sleep(backoff.pause()).await;
    }
    if let Some(why) = first_rejection(&latest) {
        let (name, rejected, total) = (full_name(&key), latest.rejected, latest.total);
        warn(format!(
            "version {version} of {name} {why}; {rejected} of {total} listeners reject it; {REMEDY}"
        ));
    }
}

/// Such as `is rejected on web-1: limit is no number`.
fn first_rejection(status: &ConfigStatusResponse) -> Option<String> {
    let mut own = (status.listeners.iter()).filter(|listener| listener.version == status.version);
    own.find_map(|listener| {
        let why = listener.rejection.as_ref()?;
        Some(format!("is rejected on {}: {why}", listener.host))
    })
}

/// Prints each transition of the version's release, and then how far it has got.
async fn follow(
    context: &Context,
    key: &ServiceKey,
    version: u64,
    listeners_before: u32,
    shown: &RefCell<String>,
) -> Result<(), Failure> {
    let (mut printed, name) = (Vec::new(), full_name(key));
    loop {
        let waiting = next_step(context, key, version, printed.last().cloned(), shown);
        let status = progress::during(|| shown.borrow().clone(), waiting).await?;
        let document = status.document.clone().unwrap_or_default();
        let rollout = own_rollout(&document, version).cloned().unwrap_or_default();
        for (index, event) in rollout.events.iter().enumerate() {
            if !printed.contains(event) {
                rollout::print_event(&context.printer, &rollout, index)?;
                printed.push(event.clone());
            }
        }
        let (exit, why) = match state_of(&document, version) {
            ConfigVersionState::Releasing if rollout.state() == RolloutState::Paused => (
                Exit::Paused,
                format!(
                    "is {}; resume, promote or abort it",
                    rollout::summary(&rollout)
                ),
            ),
            ConfigVersionState::Withdrawn if rollout.number == version => (
                Exit::RolledBack,
                format!("is {}", rollout::summary(&rollout)),
            ),
            ConfigVersionState::Releasing => continue,
            ConfigVersionState::Current if status.version == version && !is_settled(&status) => {
                continue;
            }
            ConfigVersionState::Current if status.version == version => {
                warn_if_partial(&status);
                let total = status.total;
                // A release in steps takes long, and its judge has watched the listeners.
                let has_lost_most = rollout.events.is_empty()
                    && status.unreachable.is_empty()
                    && total < listeners_before.div_ceil(2);
                let rejection = first_rejection(&status);
                context.printer.step(
                    &[&format!("{name}: {}", reach(&status))],
                    &json!(json::Status::from(status)),
                )?;
                let why = match rejection {
                    Some(why) => why,
                    None if has_lost_most => {
                        format!(
                            "has left only {total} of the {listeners_before} listeners connected"
                        )
                    }
                    None => return Ok(()),
                };
                (Exit::RolledBack, format!("{why}; {REMEDY}"))
            }
            _ => (
                Exit::Failed,
                format!("is no longer the newest: {}", summary(&document)),
            ),
        };
        return Err(Failure::new(
            exit,
            format!("version {version} of {name} {why}"),
        ));
    }
}

fn own_rollout(document: &ConfigDocument, version: u64) -> Option<&quorate_proto::v1::Rollout> {
    let rollout = document.release.as_ref()?.rollout.as_ref();
    rollout.filter(|rollout| rollout.number == version)
}

/// Whether every listener has given its verdict.
fn is_settled(status: &ConfigStatusResponse) -> bool {
    status.in_force + status.rejected + status.gray >= status.total
}

/// Polls until the version's release has an event after `last`, or nothing is left to wait for.
async fn next_step(
    context: &Context,
    key: &ServiceKey,
    version: u64,
    last: Option<quorate_proto::v1::RolloutEvent>,
    shown: &RefCell<String>,
) -> Result<ConfigStatusResponse, Failure> {
    let mut heard = Instant::now();
    let mut backoff = Backoff::new(POLL_INTERVAL / 16, POLL_INTERVAL);
    loop {
        sleep(backoff.pause()).await;
        let status = match get(context, key, 1).await {
            Err(failure) if failure.exit() == Exit::Unavailable && heard.elapsed() < MAX_OUTAGE => {
                shown.replace(failure.to_string());
                continue;
            }
            result => result?,
        };
        heard = Instant::now();
        let document = status.document.clone().unwrap_or_default();
        let rollout = own_rollout(&document, version);
        let is_running = active_release(&document).is_some() && rollout.is_some();
        let is_new = rollout.is_some_and(|rollout| rollout.events.last() != last.as_ref());
        // A member without a leader may not have the version yet.
        let is_behind = document.last_version < version;
        if !is_behind
            && (is_new || (!is_running && (status.version != version || is_settled(&status))))
        {
            return Ok(status);
        }
        let state = rollout
            .filter(|_| is_running)
            .map(|rollout| format!("; {}", rollout::summary(rollout)));
        shown.replace(reach(&status) + &state.unwrap_or_default());
    }
}
