//! The commands that read policies and files.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use quorate_proto::v1;
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::policy_json;
use quorate_server_catalog::policies::file;

use serde_json::{Value, json};

use super::{file_name, name, print, print_problems, read_file};
use crate::admin::{print_signed, query, service_key};
use crate::auth::warn_if_filtered;
use crate::output::{Format, Printer};
use crate::{Connection, Ending, rollout, usage};

#[derive(Args, Debug)]
pub struct ExplainArguments {
    /// The called service
    service: String,
    /// The calling service [default: an unnamed caller]
    #[arg(long, value_name = "SERVICE")]
    caller: Option<String>,
    /// The caller's zone
    #[arg(long)]
    zone: Option<String>,
    /// The call's method, such as GET
    #[arg(long)]
    method: Option<String>,
    /// The call's path, or /package.Service/Method for gRPC
    #[arg(long)]
    path: Option<String>,
    /// A label of the call; can be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// A request header of the call, also as 'NAME: VALUE'; can be repeated
    #[arg(long = "header", value_name = "NAME=VALUE")]
    headers: Vec<String>,
    /// The caller has no client certificate; matters with callers.verified
    #[arg(long)]
    unverified: bool,
    /// The call's lane
    #[arg(long)]
    lane: Option<String>,
    /// Use the document in this file instead of the stored one; - reads stdin
    #[arg(long)]
    file: Option<PathBuf>,
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

/// A policy at a revision; 0 is the current one.
pub(super) async fn fetch(
    connection: &Connection,
    service: &v1::ServiceKey,
    revision: u64,
) -> Result<v1::GetPolicyResponse, Failure> {
    let request = v1::GetPolicyRequest {
        service: Some(service.clone()),
        revision,
    };
    query(connection, Admin::get_policy, request).await
}

/// A policy's revisions, newest first.
pub(super) async fn revisions(
    connection: &Connection,
    service: &v1::ServiceKey,
) -> Result<Vec<v1::PolicyRevision>, Failure> {
    let request = v1::PolicyHistoryRequest {
        service: Some(service.clone()),
    };
    let history = query(connection, Admin::policy_history, request).await?;
    Ok(history.revisions)
}

pub(super) async fn get(
    connection: &Connection,
    service: v1::ServiceKey,
    revision: u64,
    effective: bool,
) -> Ending<()> {
    let found = fetch(connection, &service, revision).await?;
    let name = name(Some(&service));
    let printer = Printer::new(connection.output);
    match &found.document {
        _ if printer.format() == Format::Json => {
            printer.json(&json!(policy_json::policy(&service, &found)))
        }
        _ if effective => {
            let effective = policy_json::parsed(&found.effective);
            print(connection, &format!("{effective:#}"))
        }
        Some(document) if !document.deleted => {
            print(connection, &document.text)?;
            if let Some(split) = &document.split {
                warn(format!(
                    "a rollout keeps {}; --effective shows the weights in force",
                    split_text(split)
                ));
            }
            Ok(())
        }
        Some(_) => {
            let why = format!("revision {revision} is the deletion of {name}");
            Err(Failure::new(Exit::NotFound, why))
        }
        None => {
            let why = format!(
                "{name} has no document of its own; --effective shows the defaults that apply to it"
            );
            Err(Failure::new(Exit::NotFound, why))
        }
    }
}

pub(super) async fn list(connection: &Connection) -> Ending<()> {
    let mut all: Vec<v1::PolicyRevision> = Vec::new();
    loop {
        let request = v1::ListPoliciesRequest {
            namespace: connection.listed_namespace().to_owned(),
            after: all.last().and_then(|last| last.service.clone()),
            ..Default::default()
        };
        let page = query(connection, Admin::list_policies, request).await?;
        all.extend(page.policies);
        if !page.more {
            warn_if_filtered(page.filtered);
            break;
        }
    }
    if Printer::new(connection.output).format() == Format::Json {
        return print_json(connection, &all);
    }
    let rows = all.into_iter().map(|one| {
        let row = vec![
            name(one.service.as_ref()).into(),
            one.revision.into(),
            one.split.as_ref().map(split_text).into(),
        ];
        (row, one.signature)
    });
    print_signed(connection, &["policy", "revision", "rollout"], rows)
}

pub(super) async fn history(connection: &Connection, service: v1::ServiceKey) -> Ending<()> {
    let all = revisions(connection, &service).await?;
    if Printer::new(connection.output).format() == Format::Json {
        return print_json(connection, &all);
    }
    let revisions = all.into_iter().map(|one| {
        let row = vec![one.revision.into(), one.action.into()];
        (row, one.signature)
    });
    // Most services have no rollout, and the defaults of a namespace cannot have one.
    let latest = rollout::get(connection, &service).await.unwrap_or_default();
    let mut steps = latest.events.iter().rev().peekable();
    let step = |event: &v1::RolloutEvent| {
        let state = quorate_rollout::state_name(event.state());
        let share = event.percent.map(|percent| format!(" at {percent}%"));
        let action = format!(
            "rollout {}: {state}{}",
            latest.number,
            share.unwrap_or_default()
        );
        let signature = v1::Signature {
            at_ms: event.at_ms,
            why: event.reason.clone(),
            ..Default::default()
        };
        (vec![Value::Null, action.into()], Some(signature))
    };
    let mut rows = Vec::new();
    for (row, signature) in revisions {
        let at_ms = signature.as_ref().map_or(0, |one| one.at_ms);
        while let Some(event) = steps.next_if(|event| event.at_ms >= at_ms) {
            rows.push(step(event));
        }
        rows.push((row, signature));
    }
    rows.extend(steps.map(step));
    print_signed(connection, &["revision", "action"], rows.into_iter())
}

fn print_json(connection: &Connection, all: &[v1::PolicyRevision]) -> Ending<()> {
    let all = Vec::from_iter(all.iter().map(policy_json::revision));
    Printer::new(connection.output).json(&json!(all))
}

fn split_text(split: &v1::RolloutSplit) -> String {
    format!("{} at {}% of {}", split.subset, split.percent, split.route)
}

pub(super) async fn explain(connection: &Connection, arguments: ExplainArguments) -> Ending<()> {
    let caller = arguments
        .caller
        .map(|name| service_key(connection, &name))
        .transpose()?;
    let request = v1::ExplainPolicyRequest {
        service: Some(service_key(connection, &arguments.service)?),
        caller: policy_json::caller_name(caller.as_ref()),
        zone: arguments.zone.unwrap_or_default(),
        method: arguments.method.unwrap_or_default(),
        path: arguments.path.unwrap_or_default(),
        labels: arguments.labels.into_iter().collect(),
        headers: policy_json::headers(arguments.headers.iter().map(String::as_str))
            .map_err(usage)?,
        unverified: arguments.unverified,
        baggage: quorate_policy::baggage::with_lane("", arguments.lane.as_deref()),
        text: arguments
            .file
            .as_deref()
            .map(read_file)
            .transpose()?
            .unwrap_or_default(),
    };
    let way = query(connection, Admin::explain_policy, request).await?;
    let printer = Printer::new(connection.output);
    if printer.format() == Format::Json {
        return printer.json(&json!(policy_json::explanation(way)));
    }
    let is_gap =
        |step: &&v1::PolicyStep| quorate_xds::clients::XDS_STAGES.contains(&step.stage.as_str());
    let (gaps, steps): (Vec<_>, Vec<_>) = way.steps.iter().partition(is_gap);
    let print_step =
        |step: &v1::PolicyStep| print(connection, &format!("{:<9} {}", step.stage, step.text));
    steps.into_iter().try_for_each(print_step)?;
    print_destinations(connection, &way.destinations)?;
    if !gaps.is_empty() {
        print(
            connection,
            "\nClients that use xDS instead of an SDK differ:",
        )?;
        gaps.into_iter().try_for_each(print_step)?;
    }
    Ok(())
}

fn print_destinations(
    connection: &Connection,
    destinations: &[v1::PolicyDestination],
) -> Result<(), Failure> {
    if destinations.is_empty() {
        return print(connection, "\nThe call would fail with no_endpoints.");
    }
    let rows = destinations.iter().map(|one| {
        let subset = Some(&*one.subset).filter(|name| !name.is_empty());
        vec![
            subset.into(),
            format!("{:.1}%", 100.0 * one.share).into(),
            one.instances.into(),
            one.addresses.clone().into(),
        ]
    });
    print(connection, "")?;
    Printer::new(connection.output).rows(
        &["subset", "share", "instances", "addresses"],
        rows.collect(),
    )
}

pub(super) fn validate(connection: &Connection, paths: &[PathBuf]) -> Ending<()> {
    let texts: Vec<String> = paths
        .iter()
        .map(|path| read_file(path))
        .collect::<Result<_, _>>()?;
    let namespace = &connection.namespace;
    let defaults: BTreeMap<_, _> = texts
        .iter()
        .flat_map(|text| file::defaults_in(text, namespace))
        .collect();
    let printer = Printer::new(connection.output);
    let (mut results, mut is_valid) = (Vec::new(), true);
    for (path, text) in paths.iter().map(|path| file_name(path)).zip(&texts) {
        let (names, problems) =
            match file::read(text, namespace, |name| defaults.get(name).cloned()) {
                Ok(all) => (
                    all.iter()
                        .map(|one| one.document.scope().to_string())
                        .collect(),
                    String::new(),
                ),
                Err(error) => (Vec::<String>::new(), error.message().to_owned()),
            };
        is_valid &= problems.is_empty();
        print_problems(&path, &problems);
        if printer.format() == Format::Table && problems.is_empty() {
            print(connection, &format!("{path}: valid ({})", names.join(", ")))?;
        }
        results.push(
            json!({"file": path, "policies": names, "problems": Vec::from_iter(problems.lines())}),
        );
    }
    if printer.format() == Format::Json {
        printer.json(&results.into())?;
    }
    if is_valid {
        return Ok(());
    }
    Err(usage(""))
}
