//! `quorate rollout`: starts, steers and follows canary rollouts.

use std::cell::RefCell;
use std::time::Duration;

use clap::{Args, Subcommand};
use quorate_proto::v1::{
    ChangeRolloutRequest, GetRolloutRequest, ListRolloutsRequest, Rollout, RolloutAction,
    RolloutState, ServiceKey,
};
use quorate_rollout::{
    ROLLBACK_SCORE, action_name, bound_name, check_state_name, percentage, state_name, to_json,
};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::readable;

use super::admin::{Signing, once, query, service_key};
use super::auth::warn_if_filtered;
use super::consent::Consent;
use super::output::{Format, Printer};
use super::{Connection, Ending, Group, failed, progress, seconds};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate rollout start shop/orders --wait
      Start the rollout that the service's policy describes, and follow it to its end
  quorate rollout status shop/orders
      Show its step, the evidence so far, and what it waits for
  quorate rollout promote shop/orders --full
      Skip the remaining steps
  quorate rollout abort shop/orders --why 'wrong build'
      Take all calls from the canary, also after the rollout has succeeded

With --wait, the exit code is 0 if the rollout succeeded, 11 if it was rolled back or aborted, 12 if it is paused, and \
8 after --timeout. The rollout runs in the servers, so it continues if the command is interrupted.";

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// For how long a wait tolerates that no server responds.
pub(super) const MAX_OUTAGE: Duration = Duration::from_secs(60);

#[derive(Debug, Subcommand)]
pub enum Action {
    /// List the latest rollout of each service in --namespace, which may be '*' (the default)
    List,
    /// Start the rollout that the 'rollout' section of the service's policy describes
    Start(Change),
    /// Show a rollout's step, evidence and history
    Status(Subject),
    /// Stay at the current step. A canary that fails is still rolled back
    Pause(Change),
    /// Continue a paused rollout, and hold its step again
    Resume(Change),
    /// Go to the next step without waiting for evidence
    Promote {
        /// Go to the last step, and end the rollout
        #[arg(long)]
        full: bool,
        #[command(flatten)]
        shift: Shift,
    },
    /// Take all calls from the canary, and end the rollout
    Abort(Shift),
}

#[derive(Args, Debug)]
pub struct Subject {
    /// The service: NAME in --namespace, or NAMESPACE/NAME
    service: String,
    /// Print each step until the rollout ends or pauses, and exit with a code for the result
    #[arg(long)]
    wait: bool,
    /// Stop waiting after this long; the rollout continues [default: no limit]
    #[arg(long, value_name = "DURATION", requires = "wait", value_parser = seconds)]
    timeout: Option<Duration>,
}

#[derive(Args, Debug)]
pub struct Change {
    #[command(flatten)]
    subject: Subject,
    #[command(flatten)]
    signing: Signing,
}

#[derive(Args, Debug)]
pub struct Shift {
    #[command(flatten)]
    change: Change,
    #[command(flatten)]
    consent: Consent,
}

pub(super) async fn run(Group { action, connection }: Group<Action>) -> Ending<()> {
    let consent = match &action {
        Some(Action::Promote { shift, .. } | Action::Abort(shift)) => shift.consent,
        _ => Consent::default(),
    };
    let change = |action, Change { subject, signing }| (subject, Some((action, signing)));
    let (subject, change) = match action.unwrap_or(Action::List) {
        Action::List => return list(&connection).await,
        Action::Status(subject) => (subject, None),
        Action::Start(given) => change(RolloutAction::Start, given),
        Action::Pause(given) => change(RolloutAction::Pause, given),
        Action::Resume(given) => change(RolloutAction::Resume, given),
        Action::Promote { full: false, shift } => change(RolloutAction::Promote, shift.change),
        Action::Promote { full: true, shift } => change(RolloutAction::PromoteFull, shift.change),
        Action::Abort(shift) => change(RolloutAction::Abort, shift.change),
    };
    let service = service_key(&connection, &subject.service)?;
    let rollout = match change {
        None => get(&connection, &service).await?,
        Some((action, signing)) => {
            let warned = warn_first(&connection, &service, action, consent).await?;
            let request = ChangeRolloutRequest {
                service: Some(service.clone()),
                action: action.into(),
                signature: Some(signing.into()),
            };
            let rollout = once(&connection, Admin::change_rollout, request).await?;
            for warning in rollout.warnings.iter().filter(|_| !warned) {
                warn(&warning.text);
            }
            rollout
        }
    };
    let printer = Printer::new(connection.output);
    if !subject.wait {
        return print(&printer, &rollout);
    }
    let following = follow(&connection, &printer, &service, rollout);
    let timeout = subject.timeout.unwrap_or(Duration::MAX);
    let late = |_| {
        let why = "the rollout has not ended within --timeout; it continues, see 'quorate rollout status'";
        Failure::new(Exit::NotAcquired, why)
    };
    tokio::time::timeout(timeout, Box::pin(following))
        .await
        .map_err(late)?
}

/// Returns whether the action has a warning. It then needs consent.
async fn warn_first(
    connection: &Connection,
    service: &ServiceKey,
    action: RolloutAction,
    consent: Consent,
) -> Result<bool, Failure> {
    use RolloutAction::{Abort, Promote, PromoteFull};
    if ![Promote, PromoteFull, Abort].contains(&action) {
        return Ok(false);
    }
    let warnings = match get(connection, service).await {
        Err(failure) if failure.exit() == Exit::Unavailable => return Err(failure),
        // The change has its own checks, and can abort a split that has no rollout.
        result => result.unwrap_or_default().warnings,
    };
    let Some(warning) = warnings.iter().find(|warning| warning.action() == action) else {
        return Ok(false);
    };
    warn(&warning.text);
    consent.require().await.map(|()| true)
}

pub(super) async fn get(connection: &Connection, service: &ServiceKey) -> Result<Rollout, Failure> {
    let service = Some(service.clone());
    let request = GetRolloutRequest { service };
    Box::pin(query(connection, Admin::get_rollout, request)).await
}

async fn list(connection: &Connection) -> Ending<()> {
    let namespace = connection.namespace.clone();
    let request = ListRolloutsRequest { namespace };
    let listed = query(connection, Admin::list_rollouts, request).await?;
    warn_if_filtered(listed.filtered);
    let printer = Printer::new(connection.output);
    let rollouts = listed.rollouts.iter().map(to_json);
    if printer.format() == Format::Json {
        printer.json(&rollouts.collect())
    } else {
        let columns = [
            "namespace",
            "service",
            "number",
            "state",
            "percent",
            "reason",
        ];
        let rows = rollouts.map(|rollout| columns.map(|name| rollout[name].clone()).into());
        printer.rows(&columns, rows.collect())
    }
}

/// Prints each transition, from the latest one on, until the rollout stops running.
async fn follow(
    connection: &Connection,
    printer: &Printer,
    service: &ServiceKey,
    mut rollout: Rollout,
) -> Ending<()> {
    let mut from = rollout.events.len().saturating_sub(1);
    loop {
        for index in from..rollout.events.len() {
            print_event(printer, &rollout, index)?;
        }
        let (exit, advice) = match rollout.state() {
            RolloutState::Succeeded => return Ok(()),
            RolloutState::Paused => (Exit::Paused, "; resume, promote or abort it"),
            RolloutState::RolledBack | RolloutState::Aborted => (Exit::RolledBack, ""),
            RolloutState::Running | RolloutState::Unspecified => {
                let shown = RefCell::new(summary(&rollout));
                let changing = next_change(connection, service, &rollout, &shown);
                let next = progress::during(|| shown.borrow().clone(), changing).await?;
                let last = rollout.events.last();
                let seen = next.events.iter().rposition(|event| Some(event) == last);
                (from, rollout) = (seen.map_or(0, |seen| seen + 1), next);
                continue;
            }
        };
        return Err(Failure::new(
            exit,
            format!("the rollout is {}{advice}", summary(&rollout)),
        ));
    }
}

/// Polls until the rollout has a new event.
async fn next_change(
    connection: &Connection,
    service: &ServiceKey,
    known: &Rollout,
    shown: &RefCell<String>,
) -> Result<Rollout, Failure> {
    let mut heard = tokio::time::Instant::now();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let next = match get(connection, service).await {
            Err(failure) if failure.exit() == Exit::Unavailable && heard.elapsed() < MAX_OUTAGE => {
                shown.replace(failure.to_string());
                continue;
            }
            result => result?,
        };
        heard = tokio::time::Instant::now();
        if next.number > known.number {
            let why = format!(
                "rollout {} has ended and another has begun; see 'quorate audit'",
                known.number
            );
            return Err(failed(why));
        }
        // A member without a leader may be behind the one that responded before.
        let last = next.events.last();
        if next.number == known.number && last.is_some_and(|last| !known.events.contains(last)) {
            return Ok(next);
        }
        shown.replace(summary(&next));
    }
}

/// Such as `running at 25%: holding for another 3m`.
pub(super) fn summary(rollout: &Rollout) -> String {
    let state = state_name(rollout.state()).replace('_', " ");
    match rollout.percent.filter(|percent| *percent > 0) {
        Some(percent) => format!("{state} at {percent}%: {}", rollout.reason),
        None => format!("{state}: {}", rollout.reason),
    }
}

pub(super) fn print_event(
    printer: &Printer,
    rollout: &Rollout,
    index: usize,
) -> Result<(), Failure> {
    let event = &rollout.events[index];
    let time = readable::time(event.at_ms as i64).unwrap_or_default();
    let percent = event
        .percent
        .map_or("-".to_owned(), |percent| format!("{percent}%"));
    let fields = [&time, state_name(event.state()), &percent, &event.reason];
    printer.step(&fields, &to_json(rollout)["events"][index])
}

fn print(printer: &Printer, rollout: &Rollout) -> Result<(), Failure> {
    let json = to_json(rollout);
    if printer.format() == Format::Json {
        return printer.json(&json);
    }
    let plan = rollout.plan.clone().unwrap_or_default();
    let service = rollout.service.clone().unwrap_or_default();
    printer.line(&format!(
        "Rollout {} of {}/{}",
        rollout.number, service.namespace, service.name
    ))?;
    printer.line(&format!("State:    {}", summary(rollout)))?;
    let steps = Vec::from_iter(plan.steps.iter().map(|step| format!("{step}%"))).join(", ");
    let (step, route, subset) = (rollout.step + 1, plan.route, plan.subset);
    printer.line(&format!(
        "Step:     {step} of {} ({steps} of route {route} to subset {subset})",
        plan.steps.len()
    ))?;
    for warning in &rollout.warnings {
        let action = action_name(warning.action()).replace('_', " --");
        printer.line(&format!("Warning:  {action}: {}", warning.text))?;
    }
    print_evidence_and_events(printer, rollout)
}

/// For a table.
pub(super) fn print_evidence_and_events(
    printer: &Printer,
    rollout: &Rollout,
) -> Result<(), Failure> {
    let (json, plan) = (to_json(rollout), rollout.plan.clone().unwrap_or_default());
    if let Some(evidence) = &rollout.evidence {
        let (failures, slow) = (evidence.failure_score, evidence.slow_score);
        printer.line(&format!(
            "Scores:   failures {failures:.2}, slow calls {slow:.2} ({ROLLBACK_SCORE:.2} rolls back)"
        ))?;
        for (bound, counts) in plan.bounds.iter().zip(&evidence.bounds) {
            let (name, max) = (bound_name(bound), percentage(bound.max_rate));
            printer.line(&format!(
                "Bound:    {name} must not exceed {max}; the canary has {} of {}",
                counts.failures, counts.calls
            ))?;
        }
        if evidence.outage_calls > 0 {
            printer.line(&format!(
                "Left out: {} calls of the time in which both sides were failing",
                evidence.outage_calls
            ))?;
        }
        for check in &evidence.checks {
            let [name, state] = [check.name.clone(), check_state_name(check.state())]
                .map(|text| text.replace('_', " "));
            printer.line(&format!("Check:    {name}: {state}: {}", check.detail))?;
        }
        printer.line("")?;
        let sides = [
            ("canary", evidence.canary, evidence.canary_success),
            ("stable", evidence.stable, evidence.stable_success),
        ];
        let rows = sides.map(|(name, side, success)| {
            let side = side.unwrap_or_default();
            vec![
                name.into(),
                side.calls.into(),
                side.failures.into(),
                side.slow.into(),
                success.map(|success| success.unsuccessful).into(),
            ]
        });
        let columns = ["side", "calls", "failures", "slow", "unsuccessful"];
        printer.rows(&columns, rows.into())?;
    }
    printer.line("")?;
    let columns = ["at_ms", "state", "percent", "reason"];
    let events = json["events"].as_array().into_iter().flatten();
    let rows = events.map(|event| columns.map(|name| event[name].clone()).into());
    printer.rows(&columns, rows.collect())
}
