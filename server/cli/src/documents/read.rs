//! The commands that read documents and their versions.

use std::path::PathBuf;

use clap::Args;
use quorate_documents::format_name;
use quorate_documents::json::{Document, Source, Version, full_name, secrets_key, state_name};
use quorate_documents::state::{candidate, state_of};
use quorate_proto::v1::{
    ConfigDocument, ConfigPublication, ConfigVersion, DiffConfigRequest, GetConfigRequest,
    GetConfigResponse, ListConfigVersionsRequest, ListConfigsRequest, ListConfigsResponse,
    PublishConfigRequest, ReadConfigRequest, ServiceKey,
};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use serde_json::{Value, json};

use super::{Name, Profiles, files, print_diff, signer, version};
use crate::admin::{print_signed, query};
use crate::output::{Field, Format};
use crate::{Connection, Context, Ending, usage};

#[derive(Args, Debug)]
pub struct Get {
    #[command(flatten)]
    name: Name,
    /// Print this version [default: the current one]
    #[arg(long, value_parser = version)]
    version: Option<u64>,
    /// Print its JSON Schema instead
    #[arg(long)]
    schema: bool,
    /// Print what programs get: with inherited values, and with secrets in clear text
    #[arg(long, conflicts_with_all = ["version", "schema"])]
    effective: bool,
    #[command(flatten)]
    profiles: Profiles,
}

#[derive(Args, Debug)]
pub struct Diff {
    #[command(flatten)]
    name: Name,
    /// Check this file, and compare the current version with it; - reads stdin
    #[arg(conflicts_with_all = ["from", "to"])]
    file: Option<PathBuf>,
    /// The older version [default: the one that was current when the newer one was written]
    #[arg(long, value_name = "VERSION", value_parser = version)]
    from: Option<u64>,
    /// The newer version [default: the draft, the version in release, or the current one]
    #[arg(long, value_name = "VERSION", value_parser = version)]
    to: Option<u64>,
}

pub(super) async fn listing(context: &Context) -> Result<ListConfigsResponse, Failure> {
    let request = ListConfigsRequest {
        namespace: context.connection.namespace.clone(),
        compare_rules: false,
    };
    let listed = query(&context.connection, Admin::list_configs, request).await?;
    if listed.filtered {
        warn("you may not read every document, so some may be missing");
    }
    Ok(listed)
}

const DOCUMENT_FIELDS: [Field<ConfigDocument>; 7] = [
    ("document", |one| {
        full_name(&one.key.clone().unwrap_or_default()).into()
    }),
    ("format", |one| {
        let version = one.current.as_ref().or(one.draft.as_ref());
        version.map(|version| format_name(version.format())).into()
    }),
    ("current", |one| match one.deleted {
        Some(_) => "deleted".into(),
        None => number(one.current.as_ref()),
    }),
    ("releasing", |one| number(candidate(one))),
    ("draft", |one| number(one.draft.as_ref())),
    ("approval", |one| {
        one.requires_approval.then_some("required").into()
    }),
    ("key", |one| secrets_key(one).into()),
];

fn number(version: Option<&ConfigVersion>) -> Value {
    version.map(|version| version.number).into()
}

/// Lists the readable documents of all namespaces, each compared with the newest rules.
pub(crate) async fn all_with_drift(
    connection: &Connection,
) -> Result<Vec<ConfigDocument>, Failure> {
    let request = ListConfigsRequest {
        namespace: "*".to_owned(),
        compare_rules: true,
    };
    let listed = query(connection, Admin::list_configs, request);
    Ok(listed.await?.documents)
}

pub(super) async fn source(
    context: &Context,
    document: ServiceKey,
    version: u64,
) -> Result<GetConfigResponse, Failure> {
    let request = GetConfigRequest {
        document: Some(document),
        version,
    };
    query(&context.connection, Admin::get_config, request).await
}

pub(super) async fn list(context: &Context) -> Ending<()> {
    let documents = listing(context).await?.documents;
    if context.printer.format() == Format::Json {
        let documents = documents.into_iter().map(|one| json!(Document::from(one)));
        return context.printer.json(&documents.collect());
    }
    context.printer.list(&DOCUMENT_FIELDS, &documents)
}

pub(super) async fn get(context: &Context, given: Get) -> Ending<()> {
    let key = given.name.key(context)?;
    let is_json = context.printer.format() == Format::Json;
    if !given.effective && !given.profiles.profiles.is_empty() {
        return Err(usage("--profiles needs --effective"));
    }
    if given.effective {
        let request = ReadConfigRequest {
            document: Some(key),
            profiles: given.profiles.profiles,
            ..ReadConfigRequest::default()
        };
        let event = query(&context.connection, Admin::read_config, request).await?;
        if event.is_stale {
            warn("the server has no leader, so it may lack changes");
        }
        let update = event.update.unwrap_or_default();
        return match is_json {
            true => context.printer.json(&json!({"version": update.version, "content": String::from_utf8_lossy(&update.data)})),
            false => context.printer.exact(&update.data),
        };
    }
    let response = source(context, key, given.version.unwrap_or(0)).await?;
    if is_json {
        return context.printer.json(&json!(Source::from(response)));
    }
    let body = response
        .version
        .and_then(|version| version.body)
        .unwrap_or_default();
    let text = if given.schema {
        body.schema
    } else {
        body.content
    };
    if given.schema && text.is_empty() {
        return Err(Failure::new(
            Exit::NotFound,
            "the version has no schema; give one with 'quorate config publish --schema'",
        ));
    }
    context.printer.exact(text.as_bytes())
}

pub(super) async fn versions(context: &Context, name: Name) -> Ending<()> {
    let request = ListConfigVersionsRequest {
        document: Some(name.key(context)?),
    };
    let listed = query(&context.connection, Admin::list_config_versions, request).await?;
    let document = listed.document.unwrap_or_default();
    let versions = listed.versions.into_iter();
    if context.printer.format() == Format::Json {
        let versions = versions.map(|one| json!(Version::of(&document, &one)));
        return context.printer.json(&versions.collect());
    }
    let rows = versions.map(|one| {
        let approver = one.approval.map(signer);
        let notes = [
            (one.restores > 0).then(|| format!("copy of {}", one.restores)),
            approver.map(|name| format!("approved by {name}")),
        ];
        let notes = Value::from_iter(notes.into_iter().flatten());
        let state = state_name(state_of(&document, one.number));
        (vec![one.number.into(), state.into(), notes], one.signature)
    });
    print_signed(&context.connection, &["version", "state", "notes"], rows)
}

pub(super) async fn diff(context: &Context, given: Diff) -> Ending<()> {
    let document = Some(given.name.key(context)?);
    let (diff, json) = if let Some(file) = given.file {
        let publication = ConfigPublication {
            document,
            content: Some(files::read(&file)?),
            ..Default::default()
        };
        let request = PublishConfigRequest {
            documents: vec![publication],
            draft: true,
            dry_run: true,
            ..Default::default()
        };
        let planned = query(&context.connection, Admin::publish_config, request).await?;
        let diff = String::from_iter(planned.changes.into_iter().map(|change| change.diff));
        (diff.clone(), json!({"diff": diff}))
    } else {
        let request = DiffConfigRequest {
            document,
            from: given.from.unwrap_or(0),
            to: given.to.unwrap_or(0),
        };
        let compared = query(&context.connection, Admin::diff_config, request).await?;
        (
            compared.diff.clone(),
            json!({"from": compared.from, "to": compared.to, "diff": compared.diff}),
        )
    };
    match context.printer.format() {
        Format::Json => context.printer.json(&json),
        Format::Table if diff.is_empty() => context.printer.line("no difference"),
        Format::Table => print_diff(context, &diff),
    }
}
