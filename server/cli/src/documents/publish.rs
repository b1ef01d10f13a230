//! `quorate config publish`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use quorate_documents::json::{Change, full_name};
use quorate_documents::secrets::MAX_SECRET_BYTES;
use quorate_documents::{format_named, format_of_file};
use quorate_proto::v1::{
    ConfigChange, ConfigFormat, ConfigParents, ConfigPublication, ConfigVersionState,
    PublishConfigRequest,
};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::printable::printable;
use quorate_types::input;
use serde_json::json;

use super::actions::{Force, Plan};
use super::caution::InUse;
use super::status::Waiting;
use super::{files, key, print_diff, print_warnings, send};
use crate::admin::Signing;
use crate::input_file::read_text;
use crate::output::Format;
use crate::{Context, Ending, usage};

#[derive(Args, Debug)]
pub struct Publish {
    /// The content, in UTF-8; - reads stdin. Without it, only the other settings of --name change
    #[arg(required_unless_present = "name")]
    file: Option<PathBuf>,
    /// The document: NAME in --namespace, or NAMESPACE/NAME [default: the file's name]
    #[arg(long)]
    name: Option<String>,
    /// yaml, json, toml, properties, env or text [default: as before, or by the suffix]
    #[arg(long, value_parser = format_named)]
    format: Option<ConfigFormat>,
    /// Documents whose values it starts from; a later one overrides an earlier one. '' removes them [default: as before]
    #[arg(long, value_name = "DOCUMENTS")]
    inherit: Option<Vec<String>>,
    /// A JSON Schema that this version and later ones must pass [default: as before]
    #[arg(long, value_name = "FILE")]
    schema: Option<PathBuf>,
    /// Remove the schema
    #[arg(long, conflicts_with = "schema")]
    no_schema: bool,
    /// The value of the content's ${secret:NAME}, from a file, from stdin for -, or from env:VARIABLE [default: as before]
    #[arg(long, value_name = "NAME=FILE")]
    secret: Vec<String>,
    /// Exit with 8 unless this is the newest version, or 0 and the document is new
    #[arg(long, value_name = "VERSION", value_parser = input::count::<u64>)]
    if_version: Option<u64>,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    plan: Plan,
}

#[derive(Args, Debug)]
#[group(id = "publishing")]
pub(super) struct Options {
    /// Store a draft, which no program gets until 'quorate config release'
    #[arg(long, conflicts_with = "wait")]
    pub(super) draft: bool,
    /// Check it and show the diff, and store nothing
    #[arg(long, conflicts_with = "wait")]
    pub(super) dry_run: bool,
    #[command(flatten)]
    force: Force,
    #[command(flatten)]
    waiting: Waiting,
    #[command(flatten)]
    signing: Signing,
}

pub(super) async fn publish(context: &Context, given: Publish) -> Ending<()> {
    let file_name = given
        .file
        .as_deref()
        .and_then(Path::file_name)
        .map(|name| name.to_string_lossy());
    let name = given
        .name
        .as_deref()
        .or(file_name.as_deref().filter(|name| *name != "-"));
    let document = key(
        name.ok_or_else(|| usage("stdin has no name; give the document's with --name"))?,
        &context.connection.namespace,
    )?;
    let stdin = Path::new("-");
    let from_stdin = given
        .file
        .iter()
        .chain(&given.schema)
        .filter(|path| *path == stdin)
        .count();
    if from_stdin
        + given
            .secret
            .iter()
            .filter(|one| one.ends_with("=-"))
            .count()
        > 1
    {
        return Err(usage(
            "only one of the content, the schema and the secrets can come from stdin",
        ));
    }
    let parents = given.inherit.map(|lists| {
        let names = lists.iter().flat_map(|list| input::list(list));
        names
            .map(|name| key(name, &document.namespace))
            .collect::<Result<_, _>>()
    });
    let schema = given.schema.as_deref().map(files::read).transpose()?;
    if schema
        .as_ref()
        .is_some_and(|schema| schema.trim().is_empty())
    {
        return Err(usage(
            "the schema's file is empty; to remove the schema, use --no-schema",
        ));
    }
    let by_file = || {
        file_name
            .as_deref()
            .and_then(format_of_file)
            .filter(|_| format_of_file(&document.name).is_none())
    };
    let publication = ConfigPublication {
        content: given.file.as_deref().map(files::read).transpose()?,
        format: given.format.or_else(by_file).unwrap_or_default().into(),
        inherits: parents
            .transpose()?
            .map(|documents| ConfigParents { documents }),
        schema: schema.or(given.no_schema.then(String::new)),
        secrets: given
            .secret
            .iter()
            .map(|one| secret(one))
            .collect::<Result<BTreeMap<_, _>, _>>()?,
        if_version: given.if_version,
        merged_version: 0,
        document: Some(document),
        foreign: None,
    };
    submit(
        context,
        PublishConfigRequest {
            documents: vec![publication],
            plan: given.plan.given(),
            ..PublishConfigRequest::default()
        },
        given.options,
        &InUse::new(),
        |_| Ok(()),
    )
    .await
}

/// Reads `NAME=SOURCE`. No error repeats the source, since it may be the secret itself.
fn secret(argument: &str) -> Result<(String, String), Failure> {
    let (name, source) = argument
        .split_once('=')
        .ok_or_else(|| usage("--secret takes NAME=FILE, NAME=- or NAME=env:VARIABLE"))?;
    let value = match source.strip_prefix("env:") {
        Some(variable) => std::env::var(variable).ok(),
        None => read_text(Path::new(source), "secret", 2 * MAX_SECRET_BYTES)
            .ok()
            .map(|text| {
                let line = text
                    .strip_suffix('\n')
                    .map_or(&*text, |line| line.strip_suffix('\r').unwrap_or(line));
                // A key in PEM keeps its last line break.
                if line.contains('\n') {
                    text.clone()
                } else {
                    line.to_owned()
                }
            }),
    };
    let unreadable = || {
        usage(format!(
            "cannot read the secret {name}; give a text file of up to 16 KiB, - for stdin, or env:VARIABLE that is set"
        ))
    };
    Ok((name.to_owned(), value.ok_or_else(unreadable)?))
}

/// `stored` gets the changes before any waiting, unless this is a dry run.
pub(super) async fn submit(
    context: &Context,
    request: PublishConfigRequest,
    options: Options,
    in_use: &InUse,
    stored: impl FnOnce(&[ConfigChange]) -> Result<(), Failure>,
) -> Ending<()> {
    let Options {
        draft,
        dry_run,
        force: Force { force },
        mut waiting,
        signing,
    } = options;
    for key in request.documents.iter().flat_map(|one| &one.document) {
        waiting.count_listeners(context, key).await;
    }
    let request = PublishConfigRequest {
        draft,
        dry_run,
        force,
        signature: Some(signing.into()),
        awaits_release: waiting.wait && request.plan.is_none(),
        ..request
    };
    let deletions = request.deletions.clone();
    let response = send(context, |server| server.publish_config(request)).await?;
    for warning in &response.warnings {
        warn(printable(warning, 2_000));
    }
    let (skipped, changes): (Vec<_>, Vec<_>) =
        response.changes.into_iter().partition(|one| one.is_skipped);
    for change in &changes {
        print_warnings(
            &change.document.clone().unwrap_or_default(),
            &change.warnings,
        );
        if context.printer.format() == Format::Json {
            context.printer.json(&json!(Change::from(change.clone())))?;
            continue;
        }
        if dry_run && change.is_new {
            print_diff(context, &change.diff)?;
        }
        context.printer.line(&outcome(change, dry_run))?;
    }
    let verb = if dry_run {
        "dry run: would be deleted"
    } else {
        "deleted"
    };
    let (state, when) = match response.defers_deletions {
        true => ("deleting", " when the release succeeds"),
        false => ("deleted", ""),
    };
    for deletion in deletions {
        let key = deletion.document.unwrap_or_default();
        let text = format!("{}: {verb}{when}", full_name(&key));
        let warnings = in_use.iter().filter(|(used, _)| *used == key);
        let mut json = json!(Change::from(ConfigChange {
            warnings: warnings.map(|(_, warning)| warning.clone()).collect(),
            document: Some(key),
            version: deletion.if_version,
            is_new: true,
            ..ConfigChange::default()
        }));
        json["state"] = json!(state);
        context.printer.step(&[&text], &json)?;
    }
    if !dry_run {
        stored(&changes)?;
    }
    // A file that was left as it is does not wait for somebody else's release.
    let is_own = |change: &ConfigChange| {
        change.is_new || change.warnings.is_empty() || change.state() != ConfigVersionState::Current
    };
    let versions = changes.into_iter().filter(is_own);
    let versions = versions.map(|change| (change.document.unwrap_or_default(), change.version));
    waiting.wait_for(context, &Vec::from_iter(versions)).await?;
    match Vec::from_iter(skipped.iter().flat_map(|one| &one.document).map(full_name)).join(", ") {
        names if names.is_empty() => Ok(()),
        names => Err(Failure::new(
            Exit::NotAcquired,
            format!(
                "not published, because another version is being released: {names}; push again when that has ended"
            ),
        )),
    }
}

fn outcome(change: &ConfigChange, is_dry_run: bool) -> String {
    let state = match change.state() {
        ConfigVersionState::Draft => "a draft",
        ConfigVersionState::Releasing => "being released",
        _ => "current",
    };
    let name = full_name(&change.document.clone().unwrap_or_default());
    let version = change.version;
    match (change.is_new, is_dry_run) {
        (false, _) => format!("{name}: unchanged; version {version} is {state}"),
        (true, false) => format!("{name}: version {version} is {state}"),
        (true, true) => format!("{name}: dry run: version {version} would be {state}"),
    }
}
