//! The commands that change policies, or show what a change would do.

use std::path::Path;

use clap::Args;
use quorate::ErrorCode;
use quorate_policy::Change;
use quorate_proto::v1::{self, PolicyChangeKind as Kind};
use quorate_server_admin::{Admin, Call};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::policy_json;
use quorate_server_base::readable::duration;
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::policies::{field_changes, key_of};
use quorate_types::input;
use serde_json::{Value, json};

use super::status::{self, Waiting};
use super::{file_name, name, print, print_problems, read, read_file, revision, scope};
use crate::admin::{Signing, answer, reach_channel};
use crate::consent::Consent;
use crate::output::{Format, Printer};
use crate::{Connection, Ending, failed, usage};

#[derive(Args, Debug)]
pub struct Options {
    /// Change nothing; show the differences, how recent traffic would shift, and which routes would be empty
    #[arg(long, conflicts_with_all = ["wait", "timeout", "require_all"])]
    dry_run: bool,
    /// With --dry-run, exit with 1 if there is any warning, such as an empty route or a denied caller
    #[arg(long, requires = "dry_run")]
    fail_on_warning: bool,
    /// Exit with 8 if a document has changed after this revision; 0 requires that none exists
    #[arg(long, value_name = "REVISION", value_parser = input::count::<u64>)]
    if_revision: Option<u64>,
    /// Make a new revision even if nothing has changed, and drop a rollout's split
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    waiting: Waiting,
    #[command(flatten)]
    signing: Signing,
}

#[derive(Args, Debug)]
pub struct DiffArguments {
    /// A file, - for stdin, or a service whose revisions to compare
    #[arg(value_name = "FILE|SERVICE")]
    subject: String,
    /// The service's older revision [default: the one before --to]
    #[arg(long, value_name = "REVISION", value_parser = revision::<u64>)]
    from: Option<u64>,
    /// The service's newer revision [default: the current one]
    #[arg(long, value_name = "REVISION", value_parser = revision::<u64>)]
    to: Option<u64>,
    /// Exit with 1 if there are differences
    #[arg(long)]
    exit_code: bool,
}

impl Options {
    fn wire(&self, dry_run: bool) -> Option<v1::PolicyChangeOptions> {
        Some(v1::PolicyChangeOptions {
            if_revision: self.if_revision,
            dry_run,
            preview: true,
            force: self.force,
            signature: Some(self.signing.clone().into()),
        })
    }
}

pub(super) async fn apply(connection: &Connection, file: &Path, options: Options) -> Ending<()> {
    let request = application(connection, file)?;
    let send = |client: Admin, options| {
        client.apply_policy(v1::ApplyPolicyRequest {
            options,
            ..request.clone()
        })
    };
    change(connection, &file_name(file), options, send).await
}

pub(super) async fn delete(
    connection: &Connection,
    service: v1::ServiceKey,
    options: Options,
) -> Ending<()> {
    let send = |client: Admin, options| {
        let service = Some(service.clone());
        client.delete_policy(v1::DeletePolicyRequest { service, options })
    };
    change(connection, &name(Some(&service)), options, send).await
}

pub(super) async fn rollback(
    connection: &Connection,
    service: v1::ServiceKey,
    to: Option<u64>,
    fail_if_empty: bool,
    mut options: Options,
) -> Ending<()> {
    // The server then checks by itself.
    options.consent.yes |= fail_if_empty;
    let send = |client: Admin, options| {
        client.rollback_policy(v1::RollbackPolicyRequest {
            service: Some(service.clone()),
            to_revision: to.unwrap_or(0),
            options,
            fail_if_empty,
        })
    };
    change(connection, &name(Some(&service)), options, send).await
}

/// Makes a change. If a dry run shows that a route with traffic would be empty, that needs consent.
async fn change(
    connection: &Connection,
    subject: &str,
    options: Options,
    send: impl Fn(Admin, Option<v1::PolicyChangeOptions>) -> Call<v1::PolicyChanges>,
) -> Ending<()> {
    let client = reach_channel(connection).await?;
    if !options.dry_run && !options.consent.yes {
        // The change reports its own errors, and must not depend on an estimate.
        let planning = send(client.clone(), options.wire(true));
        let planned = tokio::time::timeout(connection.request_timeout, planning).await;
        let planned = planned.ok().and_then(Result::ok).unwrap_or_default();
        let mut empties_a_route = false;
        for preview in &planned.previews {
            let name = name(preview.service.as_ref());
            for route in &preview.emptied_routes {
                warn(format!(
                    "route {route} of {name} has traffic and would be empty"
                ));
                empties_a_route = true;
            }
        }
        if empties_a_route {
            options.consent.require().await?;
        }
    }
    let sent = send(client, options.wire(options.dry_run));
    let outcome = outcome(connection, subject, sent).await?;
    options.show(connection, &outcome).await
}

pub(super) async fn diff(connection: &Connection, arguments: DiffArguments) -> Ending {
    let path = Path::new(&arguments.subject);
    let extension = path.extension().and_then(|one| one.to_str());
    let is_file =
        (path.exists() && !path.is_dir()) || matches!(extension, Some("yaml" | "yml" | "json"));
    let has_revisions = arguments.from.or(arguments.to).is_some();
    let outcome = if (is_file || arguments.subject == "-") && !has_revisions {
        let options = v1::PolicyChangeOptions {
            dry_run: true,
            ..Default::default()
        };
        let request = v1::ApplyPolicyRequest {
            options: Some(options),
            ..application(connection, path)?
        };
        let client = reach_channel(connection).await?;
        outcome(connection, &file_name(path), client.apply_policy(request)).await?
    } else {
        v1::PolicyChanges {
            changes: vec![compare_revisions(connection, &arguments).await?],
            ..Default::default()
        }
    };
    let differing = outcome
        .changes
        .iter()
        .filter(|one| one.kind() != Kind::Unchanged);
    let printer = Printer::new(connection.output);
    if printer.format() == Format::Json {
        printer.json(&json!(policy_json::changes(&outcome)))?;
    } else {
        for change in differing.clone() {
            print(
                connection,
                &format!("{}{}", name(change.service.as_ref()), field_lines(change)),
            )?;
        }
    }
    Ok(u8::from(arguments.exit_code && differing.count() > 0).into())
}

async fn compare_revisions(
    connection: &Connection,
    arguments: &DiffArguments,
) -> Result<v1::PolicyChange, Failure> {
    let service = key_of(&scope(connection, &arguments.subject)?);
    let kept = read::revisions(connection, &service).await?;
    let mut numbers = kept.iter().map(|one| one.revision);
    let to = arguments.to.or(numbers.clone().next()).unwrap_or(0);
    let from = arguments.from.or(numbers.find(|number| *number < to));
    let document = async |revision| {
        let found = read::fetch(connection, &service, revision).await;
        found.map(|found| found.document.unwrap_or_default())
    };
    let after = document(to).await?;
    let before = match from {
        Some(from) => document(from).await?,
        None => v1::PolicyRevision::default(),
    };
    let kind = match (&*before.text, &*after.text) {
        (before, after) if before == after => Kind::Unchanged,
        ("", _) => Kind::Created,
        (_, "") => Kind::Deleted,
        _ => Kind::Updated,
    };
    Ok(v1::PolicyChange {
        service: Some(service),
        kind: kind.into(),
        revision: after.revision,
        previous_revision: before.revision,
        fields: field_changes(&before.json, &after.json),
    })
}

fn application(connection: &Connection, file: &Path) -> Result<v1::ApplyPolicyRequest, Failure> {
    Ok(v1::ApplyPolicyRequest {
        text: read_file(file)?,
        namespace: connection.namespace.clone(),
        options: None,
        service: None,
    })
}

/// Awaits a change. It is sent only once: a repeated rollback would undo the first.
async fn outcome(
    connection: &Connection,
    subject: &str,
    sent: impl Future<Output = Result<v1::PolicyChanges, ServiceError>>,
) -> Result<v1::PolicyChanges, Failure> {
    // Longer than the server takes to notice that it has no quorum.
    let timeout = connection.request_timeout * 3;
    match tokio::time::timeout(timeout, sent).await {
        Ok(Err(status)) if status.code() == ErrorCode::InvalidArgument => {
            print_problems(subject, status.message());
            Err(usage("nothing was changed"))
        }
        Ok(Err(status)) if status.code() == ErrorCode::Conflict => {
            Err(Failure::new(Exit::NotAcquired, status.message()))
        }
        Ok(result) => answer(result),
        Err(_) => Err(Failure::new(
            Exit::NotAcquired,
            format!(
                "no response within {}; 'quorate policy history' shows whether the change was made",
                duration(timeout)
            ),
        )),
    }
}

impl Options {
    async fn show(self, connection: &Connection, outcome: &v1::PolicyChanges) -> Ending<()> {
        let printer = Printer::new(connection.output);
        if printer.format() == Format::Table {
            for change in &outcome.changes {
                print(connection, &self.describe(change))?;
            }
            for preview in &outcome.previews {
                if self.dry_run {
                    print_preview(connection, preview)?;
                } else {
                    let name = name(preview.service.as_ref());
                    preview
                        .warnings
                        .iter()
                        .for_each(|warning| warn(format!("{name}: {warning}")));
                }
            }
            outcome.warnings.iter().for_each(warn);
        }
        let mut json = json!(policy_json::changes(outcome));
        let mut ending = Ok(());
        if self.waiting.is_wanted() {
            let services = outcome.changes.iter().filter_map(|one| one.service.clone());
            let found = status::wait(connection, services.collect(), &self.waiting).await;
            ending = found.and_then(|found| {
                json["status"] = found
                    .iter()
                    .map(|(key, one)| json!(policy_json::status(key, one)))
                    .collect();
                status::conclude(connection, &found, &self.waiting)
            });
        }
        if printer.format() == Format::Json {
            printer.json(&json)?;
        }
        let previews = outcome.previews.iter().map(|one| one.warnings.len());
        let warnings = outcome.warnings.len() + previews.sum::<usize>();
        if self.fail_on_warning && warnings > 0 {
            let why = format!("warnings of the dry run: {warnings}; nothing was changed");
            return Err(failed(why));
        }
        ending
    }

    fn describe(&self, change: &v1::PolicyChange) -> String {
        let name = name(change.service.as_ref());
        let (kind, revision) = (policy_json::kind_name(change.kind()), change.revision);
        match change.kind() {
            Kind::Unchanged => format!("{name}: unchanged (revision {revision})"),
            _ if self.dry_run => format!("{name}: would be {kind}{}", field_lines(change)),
            Kind::Updated => format!(
                "{name}: {kind} (revision {revision}){}",
                field_lines(change)
            ),
            _ => format!("{name}: {kind} (revision {revision})"),
        }
    }
}

/// An indented line for each field, each after a line break.
fn field_lines(change: &v1::PolicyChange) -> String {
    if change.fields.is_empty() {
        return "\n  no setting differs".to_owned();
    }
    let side = |json: &str| Some(policy_json::parsed(json)).filter(|_| !json.is_empty());
    let lines = change.fields.iter().map(|one| Change {
        field: one.field.clone(),
        before: side(&one.before),
        after: side(&one.after),
    });
    lines.fold(String::new(), |all, line| format!("{all}\n  {line}"))
}

fn print_preview(connection: &Connection, preview: &v1::PolicyPreview) -> Result<(), Failure> {
    let name = name(preview.service.as_ref());
    let total: f64 = preview.shifts.iter().map(|one| one.rate_before).sum();
    let window = duration(std::time::Duration::from_millis(preview.window_ms));
    let heading = match total > 0.0 {
        true => format!("\n{name}: calls per second, from the last {window}"),
        false => format!("\n{name}: no recent traffic"),
    };
    print(connection, &heading)?;
    let rate = |rate: f64| {
        Value::from((total > 0.0).then(|| format!("{rate:.1} ({:.0}%)", 100.0 * rate / total)))
    };
    let or_all = |name: &str| Value::from(Some(name).filter(|name| !name.is_empty()));
    let rows = preview.shifts.iter().map(|one| {
        vec![
            or_all(&one.route),
            or_all(&one.subset),
            one.instances.into(),
            rate(one.rate_before),
            rate(one.rate_after),
        ]
    });
    if !preview.shifts.is_empty() {
        Printer::new(connection.output).rows(
            &["route", "subset", "instances", "now", "after"],
            rows.collect(),
        )?;
    }
    let mut warnings = preview.warnings.iter();
    warnings.try_for_each(|warning| print(connection, &format!("warning: {warning}")))
}
