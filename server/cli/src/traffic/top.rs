//! `quorate top`: rate, errors, overload, refusals and latency, the busiest first.

use std::io::{self, IsTerminal};
use std::time::Duration;

use clap::Args;
use quorate_proto::v1::TrafficQuery;
use quorate_server_base::failure::{Failure, MAX_MESSAGE, warn};
use quorate_server_base::printable::printable;
use quorate_server_base::readable::duration;
use quorate_traffic::view::{OTHER, Row, Service, Traffic, UNNAMED, percent, significant};
use rustix::termios::tcgetwinsize;
use serde_json::Value;

use super::{Scope, fetch, print_json};
use crate::auth::warn_if_filtered;
use crate::output::{Format, Printer, table};
use crate::{Connection, Ending, failure};

pub(crate) const EXAMPLES: &str = "\
Examples:
  quorate top
      Show every service in the namespace
  quorate top orders --by route,subset
      Compare a canary with the stable version
  quorate top orders --by instance --window 10m --output json
      Print each instance's figures of the last ten minutes

On a terminal the table refreshes until Ctrl-C. The figures come from the SDKs' reports, so they lag by up to two \
report intervals (--traffic-interval). Refusals of 'admit', ejected instances, and the traces of failed and slow calls \
follow the table, if there are any. Traces have links if the server has --trace-url.";

const REFRESH: Duration = Duration::from_secs(2);

type Cell = fn(&Row) -> Value;
type Group = (fn(&TrafficQuery) -> bool, &'static str, Cell);

/// The columns that name a row, each with whether a query has it.
const GROUPS: [Group; 5] = [
    (|_| true, "service", |row| row.service.as_str().into()),
    (
        |query| query.by_caller,
        "caller",
        |row| row.caller_label().into(),
    ),
    (
        |query| query.by_route,
        "route",
        |row| label(&row.route, row.overflow),
    ),
    (
        |query| query.by_subset,
        "subset",
        |row| label(&row.subset, row.overflow),
    ),
    (
        |query| query.by_instance,
        "instance",
        |row| label(&row.instance, row.overflow),
    ),
];

#[derive(Args, Debug)]
pub struct TopArguments {
    #[command(flatten)]
    scope: Scope,
    /// Split each service's row by any of caller, route and subset, or by instance
    #[arg(long, value_name = "LIST")]
    by: Vec<String>,
    /// Print once, also on a terminal
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(arguments: TopArguments) -> Ending<()> {
    let connection = &arguments.connection;
    let mut query = arguments.scope.query(connection)?;
    quorate_traffic::group_by(&mut query, &arguments.by.join(","))
        .map_err(|error| failure(&error))?;
    let traffic = Traffic::from(fetch(connection, &query).await?);
    let printer = Printer::new(connection.output);
    let is_dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");
    let is_live = io::stdout().is_terminal() && !is_dumb && !arguments.once;
    if is_live && printer.format() == Format::Table {
        return refresh(connection, &query, traffic).await;
    }
    warn_if_filtered(traffic.page.filtered);
    traffic.page.partial.iter().for_each(warn);
    untrusted(&traffic).iter().for_each(warn);
    match printer.format() {
        Format::Json => print_json(&printer, &traffic),
        Format::Table => printer.raw(tables(&query, &traffic).join("\n\n").as_bytes()),
    }
}

/// Redraws the screen until a signal ends the process. It changes no mode of the terminal, so nothing needs restoring.
async fn refresh(
    connection: &Connection,
    query: &TrafficQuery,
    mut traffic: Traffic,
) -> Ending<()> {
    let mut error: Option<Failure> = None;
    loop {
        let window = traffic
            .services
            .iter()
            .map(|one| one.to_ms.saturating_sub(one.from_ms));
        let window = duration(Duration::from_millis(window.max().unwrap_or(0)));
        let mut notes = vec![format!("Calls of the last {window}. Ctrl-C quits.")];
        notes.extend(error.map(|error| format!("out of date: {error}")));
        notes.extend(traffic.page.partial.iter().cloned());
        notes.extend(untrusted(&traffic));
        if traffic.page.filtered {
            notes.push("only the services that you may discover are shown".to_owned());
        }
        let notes = notes.iter().map(|note| printable(note, MAX_MESSAGE));
        let mut parts = vec![notes.collect::<Vec<_>>().join("\n")];
        parts.extend(tables(query, &traffic));
        let size = tcgetwinsize(io::stdout())
            .ok()
            .filter(|size| size.ws_row > 0);
        let (rows, columns) = size.map_or((24, 80), |size| (size.ws_row, size.ws_col));
        let screen = fit(&parts, rows.into(), columns.into());
        Printer::new(Format::Table).raw(format!("\x1b[H\x1b[J{screen}").as_bytes())?;
        tokio::time::sleep(REFRESH).await;
        let fetched = fetch(connection, query).await;
        error = fetched.map(|page| traffic = page.into()).err();
    }
}

/// A note on the calls that are no evidence, if there are any.
fn untrusted(traffic: &Traffic) -> Option<String> {
    let services = traffic
        .services
        .iter()
        .filter(|one| one.untrusted_calls > 0);
    let names: Vec<_> = services.map(|one| &*one.qualified_name).collect();
    let (first, others) = names.split_first()?;
    let more = match others.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    Some(format!(
        "untrusted callers of {first}{more} do not count for ejections and rollouts; a caller's user needs the right \
         to register the caller's name, and the caller lists must permit that name"
    ))
}

/// Shortens the longest parts until all fit on a screen, with a line left for the cursor.
fn fit(parts: &[String], rows: usize, columns: usize) -> String {
    let lengths = || parts.iter().map(|part| part.lines().count());
    let height = |each: usize| lengths().map(|lines| lines.min(each) + 1).sum::<usize>();
    let each = (2..rows).rev().find(|each| height(*each) <= rows);
    let mut lines: Vec<String> = Vec::new();
    for (part, length) in parts.iter().zip(lengths()) {
        let each = each.unwrap_or(2);
        let shown = if length > each { each - 1 } else { length };
        let cut = |line: &str| line.chars().take(columns).collect();
        lines.extend(part.lines().take(shown).map(cut));
        lines.extend((shown < length).then(|| format!("... {} more", length - shown)));
        lines.push(String::new());
    }
    lines.pop();
    lines.join("\n")
}

/// The calls, then the refusals, the ejections and the traces if there are any.
fn tables(query: &TrafficQuery, traffic: &Traffic) -> Vec<String> {
    let services = || traffic.services.iter();
    let mut tables = vec![calls(query, traffic)];
    let refusals: Vec<_> = services().flat_map(refusals).collect();
    if !refusals.is_empty() {
        let columns = ["service", "caller", "limit", "denied", "audited", "limited"];
        tables.push(table(&columns, &refusals));
    }
    let ejections: Vec<_> = services().flat_map(ejections).collect();
    if !ejections.is_empty() {
        let columns = [
            "service",
            "ejected",
            "remaining_ms",
            "errors",
            "peer_errors",
        ];
        tables.push(table(&columns, &ejections));
    }
    tables.extend(traces(query, traffic));
    tables
}

/// The table of sampled traces, with failed calls first.
fn traces(query: &TrafficQuery, traffic: &Traffic) -> Option<String> {
    let rows = traffic.services.iter().flat_map(|one| &one.rows);
    let mut traces =
        Vec::from_iter(rows.flat_map(|row| row.traces.iter().map(move |trace| (row, trace))));
    traces.sort_by_key(|(_, trace)| !trace.failed);
    let groups = || GROUPS.iter().filter(|(is_grouped, ..)| is_grouped(query));
    let cells = traces.iter().map(|(row, trace)| {
        let call = if trace.failed { "failed" } else { "slow" };
        let link = trace.url.as_deref().unwrap_or(&trace.trace_id);
        let own = [call.into(), trace.latency_ms.into(), link.into()];
        groups().map(|(.., cell)| cell(row)).chain(own).collect()
    });
    let names = groups()
        .map(|(_, name, _)| *name)
        .chain(["call", "latency_ms", "trace"]);
    (!traces.is_empty()).then(|| table(&Vec::from_iter(names), &Vec::from_iter(cells)))
}

fn calls(query: &TrafficQuery, traffic: &Traffic) -> String {
    let has_histogram = !query.by_instance;
    let mut rows: Vec<_> = traffic.services.iter().flat_map(|one| &one.rows).collect();
    let has_refusals = !(query.by_route || query.by_subset || query.by_instance)
        || rows.iter().any(|row| row.figures.refused > 0);
    let has_overload = rows.iter().any(|row| row.outcomes.overloaded > 0);
    let columns: [(bool, &str, Cell); 11] = [
        (true, "rate", |row| {
            format!("{}/s", significant(row.figures.rate)).into()
        }),
        (true, "errors", |row| {
            row.figures.shares.errors.map(percent).into()
        }),
        (has_overload, "overloaded", |row| {
            row.figures.shares.overloaded.map(percent).into()
        }),
        (has_refusals, "refused", |row| row.figures.refusals().into()),
        (true, "mean_ms", |row| row.figures.mean_ms.into()),
        (has_histogram, "p50_ms", |row| row.figures.p50_ms.into()),
        (has_histogram, "p99_ms", |row| row.figures.p99_ms.into()),
        (true, "calls", |row| row.figures.calls.into()),
        (has_histogram, "retries", |row| row.retries.into()),
        (has_histogram, "fallbacks", |row| row.fallbacks.into()),
        // The last, so that the others keep their places.
        (true, "unsuccessful", |row| {
            row.figures.unsuccessful_ratio().map(percent).into()
        }),
    ];
    let groups = GROUPS.map(|(is_grouped, name, cell)| (is_grouped(query), name, cell));
    let shown = || {
        groups
            .iter()
            .chain(&columns)
            .filter(|(is_shown, ..)| *is_shown)
    };
    let load = |row: &Row| row.figures.rate.max(row.figures.refusal_rate);
    rows.sort_by(|a, b| load(b).total_cmp(&load(a)));
    let cells = |row| shown().map(|(.., cell)| cell(row)).collect();
    let names: Vec<_> = shown().map(|(_, name, _)| *name).collect();
    table(&names, &rows.into_iter().map(cells).collect::<Vec<_>>())
}

fn refusals(service: &Service) -> impl Iterator<Item = Vec<Value>> {
    service.refusals.iter().map(|one| {
        vec![
            service.qualified_name.as_str().into(),
            label(
                if one.caller.is_empty() {
                    UNNAMED
                } else {
                    &one.caller
                },
                one.overflow,
            ),
            label(&one.limit, one.overflow),
            one.denied.into(),
            one.audited.into(),
            one.limited.into(),
        ]
    })
}

fn ejections(service: &Service) -> impl Iterator<Item = Vec<Value>> {
    service.ejections.iter().map(|one| {
        vec![
            service.qualified_name.as_str().into(),
            one.instance.as_str().into(),
            one.remaining_ms.into(),
            percent(one.error_ratio).into(),
            percent(one.peer_error_ratio).into(),
        ]
    })
}

fn label(text: &str, overflow: bool) -> Value {
    match text {
        _ if overflow => OTHER.into(),
        "" => Value::Null,
        _ => text.into(),
    }
}
