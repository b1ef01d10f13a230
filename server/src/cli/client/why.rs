//! `quorate why`: why an instance is gone, or there.

use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use quorate_proto::convert;
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::{
    ExplainRequest, ExplainResponse, InstanceEvent, InstanceEventKind, InstanceStory, Signature,
};
use serde_json::Value;
use tonic::Response;
use tonic::transport::Channel;

use super::output::Printer;
use super::reach::first;
use super::{Connection, Ending};
use crate::failure::{Exit, Failure};
use crate::member::catalog::{effect_text, target_text};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate why 10.0.0.5:8080
      Show the history of the instance with this ID or address in every service of the namespace
  quorate why 10.0.0.5:8080 --service web --output json

The history is kept in memory on the replicas. It covers the latest events of each service, and removals for \
ten minutes.";

#[derive(Args, Debug)]
pub(crate) struct WhyArguments {
    /// Instance ID or address
    #[arg(value_name = "INSTANCE")]
    id: String,
    /// Search only this service [default: all services in the namespace]
    #[arg(
        long,
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    service: String,
    #[command(flatten)]
    connection: Connection,
}

const COLUMNS: [&str; 6] = [
    "service",
    "seconds_ago",
    "at_ms",
    "event",
    "reason",
    "meaning",
];

pub(super) async fn run(arguments: WhyArguments) -> Ending {
    let connection = arguments.connection;
    let request = ExplainRequest {
        namespace: connection.namespace.clone(),
        service: arguments.service,
        id: arguments.id,
    };
    let answer = explain(&connection, &request).await?;
    if answer.stories.is_empty() {
        let but = if answer.complete {
            "it was never registered, or its history has expired"
        } else {
            "the server's view is incomplete, as after a restart: retry shortly, or query another server with \
             --endpoints"
        };
        return Err(Failure::new(
            Exit::NotFound,
            format!("instance {:?} not found; {but}", request.id),
        ));
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = now.map_or(0, |now| now.as_millis() as u64);
    let rows = answer.stories.iter().flat_map(|story| rows(story, now));
    Printer::new(connection.output).rows(&COLUMNS, rows.collect())?;
    Ok(0.into())
}

pub(super) async fn explain(
    connection: &Connection,
    request: &ExplainRequest,
) -> Result<ExplainResponse, Failure> {
    let ask = |channel: Channel| async {
        let answer = RegistryClient::new(channel).explain(request.clone()).await;
        answer
            .map(Response::into_inner)
            .map_err(|status| status.message().to_owned())
    };
    first(&connection.endpoints, connection.request_timeout, ask).await
}

/// What happened, and how it is now.
fn rows(story: &InstanceStory, now: u64) -> Vec<Vec<Value>> {
    let service = story.service.as_ref().map_or("", |key| &*key.name);
    let row = |at: u64, event: &str, reason: Option<&str>, meaning: &str| -> Vec<Value> {
        vec![
            service.into(),
            (now.saturating_sub(at) / 1_000).into(),
            at.into(),
            event.into(),
            reason.into(),
            meaning.into(),
        ]
    };
    let events = story.events.iter();
    let mut rows: Vec<_> = events
        .map(|event| {
            let (name, meaning) = told(event);
            let reason = convert::removal_reason(event.reason);
            row(
                event.at_ms,
                name,
                reason.map(|reason| reason.name()),
                meaning,
            )
        })
        .collect();
    let (state, meaning) = match (&story.instance, story.silent) {
        (None, _) => ("gone", "not registered now"),
        (Some(_), false) => ("present", "registered now"),
        (Some(_), true) => (
            "suspect",
            "missing heartbeats; will be evicted unless they resume",
        ),
    };
    rows.push(row(now, state, None, meaning));
    for one in story.overrides.iter().cloned() {
        let Signature { by, why, at_ms } = one.signature.unwrap_or_default();
        let (effect, target) = (
            effect_text(one.effect),
            target_text(&one.target.unwrap_or_default()),
        );
        rows.push(row(
            at_ms,
            "override",
            Some("operator"),
            &format!("consumers see: {effect} ({target}, by {by:?}: {why:?})"),
        ));
    }
    rows
}

fn told(event: &InstanceEvent) -> (&'static str, &'static str) {
    use quorate_proto::v1::RemovalReason as Reason;
    match event.kind() {
        InstanceEventKind::Registered => ("registered", "registered by a client"),
        InstanceEventKind::Replaced => ("replaced", "another client registered the same ID"),
        InstanceEventKind::Removed => {
            let meaning = match event.reason() {
                Reason::Deregistered => "its client deregistered it or closed the session",
                Reason::LeaseExpired => "no heartbeat within the TTL",
                Reason::SessionLost => "its client's session had no heartbeat within the TTL",
                Reason::Operator => "removed by an operator",
                Reason::Moved => "ownership moved to another server",
                Reason::Replaced => "another client registered the same ID",
                Reason::Unselected | Reason::Unspecified => "",
            };
            ("removed", meaning)
        }
        InstanceEventKind::Preserved => (
            "preserved",
            "eviction budget exhausted; expired instances are kept until they return or the budget refills",
        ),
        InstanceEventKind::Complete => (
            "complete",
            "the server finished its warm-up and has the full instance list",
        ),
        InstanceEventKind::SlotTaken => (
            "slot_moved",
            "the service's slot moved to the server reporting this",
        ),
        InstanceEventKind::Overridden => (
            "overridden",
            "an operator set an override; see 'quorate audit'",
        ),
        InstanceEventKind::Restored => ("restored", "an operator cleared an override"),
        // Of a newer server.
        InstanceEventKind::Unspecified => ("unknown", ""),
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::{RemovalReason, ServiceKey};

    use super::*;

    #[test]
    fn a_story_ends_with_how_it_is_now() {
        let removed = InstanceEvent {
            at_ms: 5_000,
            kind: InstanceEventKind::Removed.into(),
            reason: RemovalReason::SessionLost.into(),
        };
        let story = InstanceStory {
            service: Some(ServiceKey {
                name: "web".to_owned(),
                ..Default::default()
            }),
            events: vec![removed],
            ..Default::default()
        };
        let rows = rows(&story, 8_500);
        assert_eq!(rows.len(), 2);
        assert!(rows.iter().all(|row| row.len() == COLUMNS.len()));
        assert_eq!(rows[0][1], 3);
        assert_eq!(rows[0][3], "removed");
        assert_eq!(rows[0][4], "session_lost");
        assert_eq!(rows[1][3], "gone");
        assert!(rows[1][4].is_null());
    }
}
