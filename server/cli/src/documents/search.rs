//! `quorate config search`: the documents that mention a text, with their matching lines.

use clap::Args;
use quorate_documents::json::{full_name, state_name};
use quorate_documents::search::Matches;
use quorate_proto::v1::{ConfigMatch, SearchConfigsRequest, SearchConfigsResponse};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use serde_json::json;

use super::key;
use crate::admin::query;
use crate::output::Format;
use crate::{Context, Ending, positive};

#[derive(Args, Debug)]
pub struct Search {
    /// A part of one line, such as a host name. It is not a pattern, and never matches the value of a secret
    text: String,
    /// Distinguish upper and lower case
    #[arg(long)]
    match_case: bool,
    /// Stop after this many matching documents
    #[arg(long, value_name = "COUNT", default_value = "100", value_parser = limit)]
    limit: u32,
    /// Continue after this document
    #[arg(long, value_name = "DOCUMENT")]
    after: Option<String>,
}

fn limit(text: &str) -> Result<u32, String> {
    positive(text, "the limit must be at least 1")
}

pub(super) async fn search(context: &Context, given: Search) -> Ending<()> {
    let found = collect(context, given).await?;
    if found.filtered {
        warn("you may not read every document, so only the readable ones were searched");
    }
    if found.encrypted > 0 {
        let count = found.encrypted;
        warn(format!("encrypted documents were not searched: {count}"));
    }
    let (is_empty, next) = (found.documents.is_empty(), found.next.clone());
    match context.printer.format() {
        Format::Json => context.printer.json(&json!(Matches::new(found, full_name))),
        Format::Table => found
            .documents
            .iter()
            .try_for_each(|document| print(context, document)),
    }?;
    if let Some(next) = next {
        warn(format!(
            "the search is incomplete; raise --limit, or continue with --after {}",
            full_name(&next)
        ));
    }
    if is_empty {
        let message = match context.connection.namespace.as_str() {
            "*" => "no document has this text".to_owned(),
            namespace => {
                format!(
                    "no document of the namespace {namespace} has this text; -n '*' searches all"
                )
            }
        };
        return Err(Failure::new(Exit::NotFound, message));
    }
    Ok(())
}

/// Joins pages up to the limit. The server ends a page early to bound its work.
async fn collect(context: &Context, given: Search) -> Result<SearchConfigsResponse, Failure> {
    let namespace = &context.connection.namespace;
    let after = given.after.map(|name| key(&name, namespace));
    let mut found = SearchConfigsResponse {
        next: after.transpose()?,
        ..SearchConfigsResponse::default()
    };
    loop {
        let request = SearchConfigsRequest {
            namespace: namespace.clone(),
            text: given.text.clone(),
            match_case: given.match_case,
            limit: given.limit - found.documents.len() as u32,
            after: found.next.take(),
        };
        let page = query(&context.connection, Admin::search_configs, request).await?;
        found.documents.extend(page.documents);
        found.encrypted += page.encrypted;
        found.filtered |= page.filtered;
        found.next = page.next;
        if found.next.is_none() || found.documents.len() >= given.limit as usize {
            return Ok(found);
        }
    }
}

fn print(context: &Context, found: &ConfigMatch) -> Result<(), Failure> {
    let printer = &context.printer;
    let name = full_name(&found.document.clone().unwrap_or_default());
    for version in &found.versions {
        let (number, state) = (version.version, state_name(version.state()));
        printer.line(&format!("{name}, version {number} ({state})"))?;
        for matching in &version.lines {
            let text = matching.text.trim_start();
            printer.line(&format!("{:>6}: {text}", matching.number))?;
        }
        let (shown, total) = (version.lines.len(), version.total_lines);
        if total as usize > shown {
            let note = format!("        (the first {shown} of {total} matching lines)");
            printer.line(&note)?;
        }
    }
    Ok(())
}
