//! `quorate why`: why an instance is gone, or there.

use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use quorate_proto::convert;
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::{
    ExplainRequest, InstanceEvent, InstanceEventKind, InstanceStory, Signature,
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
      What happened to this instance, in any service of the namespace
  quorate why 10.0.0.5:8080 --service web --output json

The replicas tell what they remember: the newest events of each service, and removals for ten minutes.";

#[derive(Args, Debug)]
pub(crate) struct WhyArguments {
    /// The instance's id: its address, unless it was given another
    #[arg(value_name = "INSTANCE")]
    id: String,
    /// Only in this service
    #[arg(long, value_name = "NAME", default_value = "")]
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
        namespace: connection.namespace,
        service: arguments.service,
        id: arguments.id,
    };
    let ask = |channel: Channel| {
        let request = request.clone();
        async move {
            let answer = RegistryClient::new(channel).explain(request).await;
            answer
                .map(Response::into_inner)
                .map_err(|status| status.message().to_owned())
        }
    };
    let answer = first(&connection.endpoints, connection.request_timeout, ask).await?;
    if answer.stories.is_empty() {
        let but = if answer.complete {
            "it was never there, or its removal is forgotten"
        } else {
            "but it has just started: ask again in a moment, or another with --endpoints"
        };
        return Err(Failure::new(
            Exit::NotFound,
            format!("the server knows no instance {:?}; {but}", request.id),
        ));
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = now.map_or(0, |now| now.as_millis() as u64);
    let rows = answer.stories.iter().flat_map(|story| rows(story, now));
    Printer::new(connection.output).rows(&COLUMNS, rows.collect())?;
    Ok(0.into())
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
        (None, _) => ("gone", "it is not there now"),
        (Some(_), false) => ("present", "it is there now"),
        (Some(_), true) => (
            "suspect",
            "it is there, but nothing is heard of it: it goes unless it is back soon",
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
            &format!("but to consumers: {effect} ({target}, by {by:?}: {why:?})"),
        ));
    }
    rows
}

fn told(event: &InstanceEvent) -> (&'static str, &'static str) {
    use quorate_proto::v1::RemovalReason as Reason;
    match event.kind() {
        InstanceEventKind::Registered => ("registered", "a client registered it"),
        InstanceEventKind::Replaced => ("replaced", "another client registered the same id"),
        InstanceEventKind::Removed => {
            let meaning = match event.reason() {
                Reason::Deregistered => "its client asked for it, or closed its session",
                Reason::LeaseExpired => "no heartbeat came for its TTL",
                Reason::SessionLost => "its client was not heard for its TTL",
                Reason::Operator => "a person took it out",
                Reason::Moved => "another server is responsible for it",
                Reason::Replaced => "another client registered the same id",
                Reason::Unselected | Reason::Unspecified => "",
            };
            ("removed", meaning)
        }
        InstanceEventKind::Preserved => (
            "preserved",
            "too many were silent at once: some stay until they are back or their turn comes",
        ),
        InstanceEventKind::Complete => ("complete", "the server had started, and knew all again"),
        InstanceEventKind::SlotTaken => (
            "slot_moved",
            "its slot was handed over to the server that tells this",
        ),
        InstanceEventKind::Overridden => (
            "overridden",
            "an operator decided about it: see 'quorate audit'",
        ),
        InstanceEventKind::Restored => ("restored", "an operator ended an override"),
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
