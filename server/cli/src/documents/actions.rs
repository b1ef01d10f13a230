//! The changes of a document other than a publication, and the flags of a release.

use std::time::Duration;

use clap::Args;
use quorate_documents::json::{Document, full_name};
use quorate_documents::state::{candidate, number};
use quorate_proto::v1::{ChangeConfigRequest, ConfigAction, ConfigPlan, ConfigTarget};
use quorate_server_base::failure::Failure;
use quorate_types::input;
use serde_json::json;

use super::caution::{self, Caution};
use super::status::{self, Waiting};
use super::{Name, send, version};
use crate::Context;
use crate::admin::Signing;
use crate::consent::Consent;

#[derive(Args, Debug)]
pub struct Action {
    #[command(flatten)]
    name: Name,
    /// Exit with 8 unless this version is the draft or the release in question, or else the current one
    #[arg(long, value_name = "VERSION", value_parser = version)]
    if_version: Option<u64>,
    #[command(flatten)]
    signing: Signing,
}

#[derive(Args, Debug)]
pub struct Awaited {
    #[command(flatten)]
    action: Action,
    #[command(flatten)]
    waiting: Waiting,
}

#[derive(Args, Debug)]
pub(super) struct Force {
    /// Skip the checks of the documents that inherit this one
    #[arg(long)]
    pub(super) force: bool,
}

#[derive(Args, Debug)]
#[command(next_help_heading = "Release in steps")]
pub(super) struct Plan {
    /// Percentages of the listeners, ascending; 100 alone means at once [default: 10,50, or none after a selection]
    #[arg(long, value_name = "PERCENTS", value_delimiter = ',', value_parser = input::percent)]
    steps: Vec<u8>,
    /// First give it to the listeners that match, such as zone=a or metadata.tier=canary
    #[arg(long, value_name = "SELECTOR")]
    select: Option<String>,
    /// First give it to the listeners at these host names, IP addresses or instances' addresses
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
    address: Vec<String>,
    /// Shortest time at each step [default: 2m]
    #[arg(long, value_name = "DURATION", value_parser = crate::seconds_or_zero)]
    hold: Option<Duration>,
    /// Pause if a step has no verdict this long after its hold [default: 30m]
    #[arg(long, value_name = "DURATION", value_parser = crate::seconds_or_zero)]
    max_wait: Option<Duration>,
    /// Calls that the chosen instances need in each step, if their service gets any [default: 100]
    #[arg(long, value_name = "COUNT", value_parser = input::count::<u64>)]
    min_calls: Option<u64>,
    /// Mean latency above which an instance is slow [default: twice that of the others, plus 5ms]
    #[arg(long, value_name = "DURATION", value_parser = crate::seconds_or_zero)]
    slow: Option<Duration>,
    /// Stay at the first step until 'resume' or 'promote'
    #[arg(long)]
    paused: bool,
}

impl Plan {
    /// `None` if no flag is given.
    pub(super) fn given(self) -> Option<ConfigPlan> {
        let millis = |time: Duration| time.as_millis().try_into().unwrap_or(u64::MAX);
        let has_target = self.select.is_some() || !self.address.is_empty();
        let plan = ConfigPlan {
            target: has_target.then(|| ConfigTarget {
                selector: self.select.unwrap_or_default(),
                addresses: self.address,
            }),
            steps: self.steps.into_iter().map(u32::from).collect(),
            hold_ms: self.hold.map(millis),
            max_wait_ms: self.max_wait.map(millis),
            min_calls: self.min_calls.map_or(0, |count| count.max(1)),
            slow_micros: self
                .slow
                .map_or(0, |slow| slow.as_micros().try_into().unwrap_or(u64::MAX)),
            paused: self.paused,
        };
        (plan != ConfigPlan::default()).then_some(plan)
    }
}

#[derive(Args, Debug)]
pub struct Release {
    #[command(flatten)]
    awaited: Awaited,
    #[command(flatten)]
    force: Force,
    #[command(flatten)]
    plan: Plan,
}

#[derive(Args, Debug)]
pub struct Revert {
    #[command(flatten)]
    awaited: Awaited,
    /// Version to restore [default: the one that was current before; after a rollback, that needs a confirmation]
    #[arg(long, value_name = "VERSION", value_parser = version)]
    to: Option<u64>,
    /// Skip the checks of the documents that inherit this one, and drop the schema if that version had none
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    consent: Consent,
}

#[derive(Args, Debug)]
pub struct Delete {
    #[command(flatten)]
    action: Action,
    /// Also delete its versions and secrets, which cannot be undone
    #[arg(long)]
    purge: bool,
    #[command(flatten)]
    force: Force,
    #[command(flatten)]
    caution: Caution,
}

/// An action as the command line gives it.
pub(super) struct Request {
    name: Name,
    waiting: Waiting,
    caution: Caution,
    wire: ChangeConfigRequest,
}

impl Action {
    pub(super) fn to(self, action: ConfigAction) -> Request {
        let wire = ChangeConfigRequest {
            action: action.into(),
            version: self.if_version.unwrap_or(0),
            signature: Some(self.signing.into()),
            ..Default::default()
        };
        Request {
            name: self.name,
            waiting: Waiting::default(),
            caution: Caution::default(),
            wire,
        }
    }
}

impl Awaited {
    pub(super) fn to(self, action: ConfigAction) -> Request {
        Request {
            waiting: self.waiting,
            ..self.action.to(action)
        }
    }
}

impl Request {
    pub(super) fn of(mut self, version: Option<u64>) -> Self {
        self.wire.version = version.unwrap_or(0);
        self
    }

    fn with(mut self, Force { force }: Force) -> Self {
        self.wire.force = force;
        self
    }
}

impl From<Release> for Request {
    fn from(given: Release) -> Self {
        let mut request = given.awaited.to(ConfigAction::Release).with(given.force);
        request.wire.plan = Some(given.plan.given().unwrap_or_default());
        request
    }
}

impl From<Revert> for Request {
    fn from(given: Revert) -> Self {
        let mut request = given.awaited.to(ConfigAction::Revert);
        request.wire.if_current = request.wire.version;
        request.caution.consent = given.consent;
        request.of(given.to).with(Force { force: given.force })
    }
}

impl From<Delete> for Request {
    fn from(given: Delete) -> Self {
        let action = if given.purge {
            ConfigAction::Purge
        } else {
            ConfigAction::Delete
        };
        Self {
            caution: given.caution,
            ..given.action.to(action).with(given.force)
        }
    }
}

pub(super) async fn act(context: &Context, request: Request) -> Result<(), Failure> {
    let (mut waiting, caution, mut wire) = (request.waiting, request.caution, request.wire);
    let (key, action) = (request.name.key(context)?, wire.action());
    wire.document = Some(key.clone());
    let warned = match action {
        ConfigAction::Delete | ConfigAction::Purge => {
            let mut in_use = caution.survey(context, std::slice::from_ref(&key)).await?;
            caution.permit(&in_use, false).await?;
            if action == ConfigAction::Purge && in_use.is_empty() {
                let question = format!(
                    "Delete {} with all its versions, for good?",
                    full_name(&key)
                );
                caution.consent.confirm(&question).await?;
            }
            in_use.pop().map(|(_, warning)| warning)
        }
        ConfigAction::Revert if wire.version == 0 => {
            caution::before_revert(context, &key, &mut wire, caution.consent).await?
        }
        _ => None,
    };
    waiting.count_listeners(context, &key).await;
    let mut document = send(context, |server| server.change_config(wire)).await?;
    let warnings = &mut document.warnings;
    warnings.retain(|warning| Some(warning) != warned.as_ref());
    super::print_warnings(&key, warnings);
    warnings.extend(warned);
    let state = match action {
        ConfigAction::Purge => "deleted with its versions".to_owned(),
        _ => status::summary(&document),
    };
    let version = number(candidate(&document).or(document.current.as_ref()));
    context.printer.step(
        &[&format!("{}: {state}", full_name(&key))],
        &json!(Document::from(document)),
    )?;
    waiting.wait_for(context, &[(key, version)]).await
}
