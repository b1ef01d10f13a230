//! `quorate doctor`: checks a cluster for common faults, and prints what to do about each.

use std::io::Write as _;

use clap::Args;
use quorate_server_base::authority;
use quorate_server_base::failure::{Exit, warn};
use quorate_server_base::printable::printable;
use quorate_server_diagnosis::{
    Finding, Note, Severity, check_documents, check_own_certificate, diagnose, note_outdated_grays,
};
use serde_json::json;

use super::output::Format;
use super::survey::{Direct, survey};
use super::{Context, Ending, documents, http_api, reach};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate doctor --endpoints 10.0.0.1:2379
      Check that server's whole cluster
  quorate doctor --strict --output json
      For a script: list the findings as JSON, and fail on warnings too

It checks the quorum, the number of voters, advertised addresses, replication lag, fsync latency, clock skew, quota and \
disk space, alarms, compaction, versions, the expiry of certificates and join tokens, obstacles to a restart, \
the registry's warm-up, ports without TLS or authentication, the services \
that you may discover, and the queues, schedules, partitions and documents that you may read. It changes nothing, needs no quorum, and takes at most twice --request-timeout.

It exits with 10 if it finds an error, with 7 if no endpoint responds, and with 0 otherwise. Notes, such as on a cluster \
without backups, go to stderr and never change the exit code.";

/// The problems of services and jobs that are listed.
const MAX_PROBLEMS: &str = "20";

#[derive(Args, Debug)]
pub struct DoctorArguments {
    /// Exit with 10 on warnings too
    #[arg(long)]
    strict: bool,
}

pub(super) async fn run(context: &Context, arguments: DoctorArguments) -> Ending {
    let connection = &context.connection;
    let drifting = tokio::time::timeout(
        connection.request_timeout,
        documents::all_with_drift(connection),
    );
    let (survey, problems, drifting) = tokio::join!(
        Box::pin(survey(context, Direct::All)),
        Box::pin(http_api::problems(connection, &[("limit", MAX_PROBLEMS)])),
        Box::pin(drifting)
    );
    survey.require_access()?;
    let failed = survey.endpoints.iter().filter_map(|endpoint| {
        let error = endpoint.result.as_ref().err()?;
        Some((endpoint.address.as_str(), error.message()))
    });
    let failed: Vec<_> = failed.collect();
    if survey.clusters.is_empty() {
        let last = failed.last().map(|(_, error)| *error);
        return Err(reach::no_server(last.unwrap_or("no member list in time")));
    }
    let mut findings = diagnose(&survey.clusters, &failed);
    if let Some(path) = connection.security.tls().cert.filter(|path| path.is_file())
        && let Ok([leaf, ..]) = quorate_tls::read_certificates(&path).as_deref()
    {
        let now = authority::now().as_secs().cast_signed();
        findings.extend(check_own_certificate(&path, leaf, now));
    }
    http_api::warn_of_unchecked(&problems);
    findings.extend(problems.findings());
    let mut notes = Vec::from_iter(survey.clusters.iter().flat_map(|cluster| cluster.notes()));
    match drifting {
        Ok(Ok(documents)) => {
            findings.extend(check_documents(&documents));
            notes.extend(note_outdated_grays(&documents));
        }
        // etcd has no documents, and the other checks report a server's trouble.
        Ok(Err(_)) => {}
        Err(_) => warn("documents were not checked: no list in time"),
    }
    let is_error = |finding: &&Finding| finding.severity == Severity::Error;
    let errors = findings.iter().filter(is_error).count();
    let warnings = findings.len() - errors;
    // On stderr, so that a script sees only findings.
    for Note {
        code,
        remark,
        advice,
    } in notes
    {
        let _ = writeln!(
            std::io::stderr(),
            "note [{code}] {}\n    Fix: {advice}",
            printable(&remark, 1_000)
        );
    }
    let printer = &context.printer;
    match printer.format() {
        Format::Json => printer.json(&json!(findings))?,
        Format::Table => {
            for finding in &findings {
                let (severity, code) = (finding.severity.name(), &finding.code);
                printer.line(&format!("{severity} [{code}] {}", finding.problem))?;
                printer.line(&format!("    Fix: {}", finding.advice))?;
            }
            let members = survey.clusters.iter().map(|one| one.members.len()).sum();
            let (members, errors) = (count(members, "member"), count(errors, "error"));
            let warnings = count(warnings, "warning");
            printer.line(&format!("Checked {members}: {errors}, {warnings}."))?;
        }
    }
    if errors > 0 || (arguments.strict && warnings > 0) {
        return Ok((Exit::Unhealthy as u8).into());
    }
    Ok(0.into())
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
