//! `quorate bridge status`: prints the reports of the leaders.

mod read;

use std::time::Duration;

use quorate_server_base::failure::Exit;
use quorate_server_base::printable::printable;
use quorate_server_cli::{Context, Ending};
use serde_json::json;

use self::read::{Status, UNKNOWN};
use super::report::Kind;

const MAX_LINE: usize = 1024;

pub(super) async fn run(context: &Context, only: Option<&str>, wait: Duration) -> Ending {
    let bridges = Box::pin(read::settled(context, only, wait)).await?;
    let (mut lines, mut objects, mut is_safe) = (Vec::new(), Vec::new(), true);
    for (name, status) in bridges {
        is_safe &= status.report.safe;
        lines.extend(describe(&name, &status));
        let mut object = json!(status.report);
        (object["name"], object["processes"]) = (name.into(), status.processes.into());
        object["was_safe"] = status.was_safe.into();
        objects.push(object);
    }
    let text = Vec::from_iter(lines.iter().map(|line| printable(line, MAX_LINE))).join("\n");
    let json = objects.into();
    context.printer.raw_or_json(text.trim_end(), &json)?;
    Ok(if is_safe { 0 } else { Exit::Unhealthy as u8 }.into())
}

fn describe(name: &str, status: &Status) -> Vec<String> {
    let (report, old) = (&status.report, &status.report.registry);
    let mut lines = vec![format!("Bridge {name}: processes {}", status.processes)];
    if old != UNKNOWN {
        let (here, there) = (report.copies_in_quorate, report.copies_in_old);
        lines[0] += &format!(", copies in Quorate {here}, copies in {old} {there}");
    }
    for (&kind, &count) in &report.counts {
        let heading = match kind {
            Kind::Problem => "Problems".to_owned(),
            Kind::OnlyInOld => format!("Registered only in {old}"),
            Kind::Subscriber => format!("Subscribed in {old}"),
            Kind::ConfigConflict => "Configurations in conflict".to_owned(),
            Kind::ConfigNotCopied => "Configurations that cannot be copied".to_owned(),
            Kind::Expiring => "Expiring copies, which may be programs".to_owned(),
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
        false if status.was_safe => format!(
            "It was safe to turn off {old} before these copies began to expire. It still is if no program has moved back since this command started."
        ),
        false if report.is_safe_but_for(&[Kind::Expiring]) => format!(
            "It is not safe to turn off {old} yet. By default, a copy expires in 35 s; try again, or raise --wait."
        ),
        false => format!("It is not safe to turn off {old}."),
    });
    lines.push(String::new());
    lines
}
