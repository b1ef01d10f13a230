//! `quorate bridge status`: prints the reports of the leaders.

use std::collections::BTreeMap;

use quorate::kv::{KeyValue, RangeOptions};
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::printable::printable;
use quorate_server_cli::output::Format;
use quorate_server_cli::{Context, Ending, failure};
use serde_json::json;

use super::prefix;
use super::report::{Finding, Kind, Report};

const MAX_LINE: usize = 1024;

pub(super) async fn run(context: &Context, only: Option<&str>) -> Ending {
    let prefix = prefix(context, "leaders");
    let keys = Box::pin(context.client.range(RangeOptions::prefix(prefix.clone()))).await;
    let keys = keys.map_err(|error| failure(&error))?.kvs;
    let mut bridges = BTreeMap::<&str, Vec<&KeyValue>>::new();
    for key in &keys {
        let rest = str::from_utf8(&key.key[prefix.len()..]).unwrap_or_default();
        let name = rest.split('/').next().unwrap_or_default();
        if only.is_none_or(|only| only == name) {
            bridges.entry(name).or_default().push(key);
        }
    }
    if bridges.is_empty() {
        let which = only.map_or_else(String::new, |name| format!(" {name}"));
        let why = format!(
            "no bridge{which} is running in the namespace {} (not_found); start one with 'quorate bridge run'",
            context.connection.namespace
        );
        return Err(Failure::new(Exit::NotFound, why));
    }
    let (mut lines, mut objects, mut is_safe) = (Vec::new(), Vec::new(), true);
    for (name, processes) in bridges {
        let leader = processes.iter().min_by_key(|key| key.create_revision);
        let report = leader.and_then(|key| serde_json::from_slice(&key.value).ok());
        let report = report.unwrap_or_else(|| {
            let starting = Finding::problem("the leader has not compared the registries yet");
            Report::new("the old registry", [0, 0], vec![starting])
        });
        is_safe &= report.safe;
        lines.extend(describe(name, processes.len(), &report));
        let mut object = json!(report);
        (object["name"], object["processes"]) = (name.into(), processes.len().into());
        objects.push(object);
    }
    if context.printer.format() == Format::Json {
        context.printer.json(&objects.into())?;
    } else {
        let lines = Vec::from_iter(lines.iter().map(|line| printable(line, MAX_LINE)));
        context
            .printer
            .raw(lines.join("\n").trim_end().as_bytes())?;
    }
    Ok(if is_safe { 0 } else { Exit::Unhealthy as u8 }.into())
}

fn describe(name: &str, processes: usize, report: &Report) -> Vec<String> {
    let (old, here, there) = (
        &report.registry,
        report.copies_in_quorate,
        report.copies_in_old,
    );
    let mut lines = vec![format!(
        "Bridge {name}: processes {processes}, copies in Quorate {here}, copies in {old} {there}"
    )];
    for (&kind, &count) in &report.counts {
        let heading = match kind {
            Kind::Problem => "Problems".to_owned(),
            Kind::OnlyInOld => format!("Registered only in {old}"),
            Kind::Subscriber => format!("Subscribed in {old}"),
            Kind::ConfigConflict => "Configurations in conflict".to_owned(),
            Kind::ConfigNotCopied => "Configurations that cannot be copied".to_owned(),
            Kind::Unchecked => "Not checked".to_owned(),
            Kind::InBoth => "Registered in both".to_owned(),
            Kind::DiffersInQuorate => "Differences in Quorate".to_owned(),
            Kind::DiffersInOld => format!("Differences in {old}"),
            Kind::ConfigEdited => "Configurations edited in Quorate".to_owned(),
            Kind::ConfigDeleted => format!("Configurations deleted in {old}"),
        };
        lines.push(format!("{heading} ({count}):"));
        let shown = Vec::from_iter(report.findings.iter().filter(|one| one.kind == kind));
        for one in &shown {
            let fields = [&*one.name, &one.address, &one.detail].into_iter();
            let fields = Vec::from_iter(fields.filter(|field| !field.is_empty()));
            lines.push(format!("  {}", fields.join("  ")));
        }
        if count > shown.len() {
            lines.push(format!("  and {} more", count - shown.len()));
        }
    }
    lines.push(match report.safe {
        true => format!("It is safe to turn off {old}, apart from what is not checked."),
        false => format!("It is not safe to turn off {old}."),
    });
    lines.push(String::new());
    lines
}
