//! `quorate why`: shows an instance's state and history.

use std::time::Duration;

use clap::Args;
use quorate_proto::convert;
use quorate_proto::v1::r#override::Effect;
use quorate_proto::v1::{
    EdgeNode, FleetEjection, Instance, InstanceEvent, InstanceEventKind, InstanceOwner,
    InstanceStatus, InstanceStory, ListEdgesRequest, ProbeFailure, RemovalReason, Signature,
};
use quorate_server_base::clock::now_ms;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::instance_event;
use quorate_server_base::links::state::{LinkState, Links};
use quorate_server_base::readable::duration;
use quorate_server_catalog::catalog::{effect_text, target_text};
use quorate_types::origin::{DRAINED_METADATA, STALE_METADATA, region_in_id};
use serde_json::Value;

use super::output::Printer;
use super::registry_calls::{OUT_OF_SERVICE, PENDING, explain};
use super::services::links;
use super::{Connection, Ending, admin, edge_state};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate why 10.0.0.5:8080
      Show the history of the instance with this ID or address in every service of the namespace
  quorate why 8080 --service web --output json
      The same for the instances of web on this port, on any host

The history is kept in memory on the replicas. It covers the latest events of each service, and removals for \
ten minutes. The row with a status is the present; an ejection, overrides and the output of the last failed \
probe follow it. So do a drain of this region, and the state of the link for a copy from another region.";

#[derive(Args, Debug)]
pub struct WhyArguments {
    /// Instance ID, address or port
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

const COLUMNS: [&str; 8] = [
    "service",
    "seconds_ago",
    "at_ms",
    "event",
    "reason",
    "id",
    "status",
    "meaning",
];

pub(super) async fn run(arguments: WhyArguments) -> Ending<()> {
    let connection = arguments.connection;
    let answer = match explain(&connection, &arguments.service, &arguments.id).await {
        Ok(answer) => answer,
        Err(failure) => return Err(Box::pin(name_cut_off_edges(&connection, failure)).await),
    };
    super::auth::warn_if_filtered(answer.filtered);
    if answer.stories.is_empty() {
        let but = if answer.complete {
            "it was never registered, or its history has expired. Give an ID, HOST:PORT or a port; \
             'quorate instances SERVICE' lists them"
        } else {
            "the server's view is incomplete, as after a restart: retry shortly, or query another server with \
             --endpoints"
        };
        return Err(Failure::new(
            Exit::NotFound,
            format!("instance {:?} not found; {but}", arguments.id),
        ));
    }
    let now = now_ms();
    let services = answer.stories.chunk_by(|a, b| a.service == b.service);
    let (edges, links) = tokio::join!(
        Box::pin(owning_edges(&connection, &answer.stories)),
        Box::pin(links(&connection))
    );
    let edges = edges.unwrap_or_default();
    let rows = services.flat_map(|stories| rows(stories, &edges, links.as_ref(), now));
    Printer::new(connection.output).rows(&COLUMNS, rows.collect())
}

async fn name_cut_off_edges(connection: &Connection, failure: Failure) -> Failure {
    if failure.exit() != Exit::Unavailable {
        return failure;
    }
    edge_state::cut_off(connection).await.map_or(failure, |clause| {
        let why = format!(
            "{clause}, and only they have the history (unavailable); 'quorate instances SERVICE' shows its stale view"
        );
        Failure::new(Exit::Unavailable, why)
    })
}

/// The connected edge nodes, if the owner node of an instance is no member. The histories are valid without them.
async fn owning_edges(connection: &Connection, stories: &[InstanceStory]) -> Option<Vec<EdgeNode>> {
    let owners = || {
        stories
            .iter()
            .map(|one| one.owner_member_id)
            .filter(|id| *id != 0)
    };
    owners().next()?;
    let (server, slots) = admin::reach(connection).await.ok()?;
    owners().find(|id| slots.members.iter().all(|member| member.id != *id))?;
    let listing = server.list(ListEdgesRequest {});
    let listed = tokio::time::timeout(connection.request_timeout, listing).await;
    Some(listed.ok()?.ok()?.edges)
}

/// An event or a state of one instance.
#[derive(Default)]
struct Entry {
    at_ms: u64,
    event: &'static str,
    reason: Option<&'static str>,
    status: Option<&'static str>,
    meaning: String,
}

/// The table rows for the past events and the current state of one service's instances.
fn rows(
    stories: &[InstanceStory],
    edges: &[EdgeNode],
    links: Option<&Links>,
    now: u64,
) -> Vec<Vec<Value>> {
    let mut entries: Vec<(&InstanceStory, Entry)> = Vec::new();
    for story in stories {
        entries.extend(
            story
                .events
                .iter()
                .map(|event| (story, past(event, home_region(story)))),
        );
    }
    entries.sort_by_key(|(_, entry)| entry.at_ms);
    // An address is not gone while one of its instances is there.
    let exists = |story: &InstanceStory| {
        story.instance.is_some() || story.owner() == InstanceOwner::Persistent
    };
    let any_exists = stories.iter().any(exists);
    for story in stories.iter().filter(|one| exists(one) || !any_exists) {
        entries.push((story, present(story, edges, now)));
        let regional = links.and_then(|links| match home_region(story) {
            Some(region) => link(links, region, now),
            None => drain(links, now).filter(|_| story.instance.is_some()),
        });
        entries.extend(regional.map(|entry| (story, entry)));
        entries.extend(story.ejection.iter().map(|one| (story, ejection(one))));
        entries.extend(story.probe_failure.iter().map(|one| (story, probe(one))));
        entries.extend(story.updated.iter().map(|one| (story, update(one))));
        entries.extend(overrides(story).map(|entry| (story, entry)));
    }
    let row = |(story, entry): (&InstanceStory, Entry)| {
        vec![
            story.service.as_ref().map_or("", |key| &*key.name).into(),
            (now.saturating_sub(entry.at_ms) / 1_000).into(),
            entry.at_ms.into(),
            entry.event.into(),
            entry.reason.into(),
            story.id.as_str().into(),
            entry.status.into(),
            entry.meaning.into(),
        ]
    };
    entries.into_iter().map(row).collect()
}

/// The home region of an instance that was imported from another region.
fn home_region(story: &InstanceStory) -> Option<&str> {
    std::str::from_utf8(region_in_id(story.id.as_bytes())?).ok()
}

fn past(event: &InstanceEvent, home_region: Option<&str>) -> Entry {
    let (name, meaning) = instance_event::describe(event);
    let meaning = match (home_region, event.kind(), event.reason()) {
        (Some(region), InstanceEventKind::Registered, _) => format!("copied from region {region}"),
        (Some(region), InstanceEventKind::Removed, RemovalReason::Deregistered) => {
            format!("deregistered in region {region}, or no longer exported by it")
        }
        (Some(region), InstanceEventKind::Removed, RemovalReason::SessionLost) => {
            format!("evicted in region {region}, where it missed its heartbeats")
        }
        _ => meaning.to_owned(),
    };
    Entry {
        at_ms: event.at_ms,
        event: name,
        reason: convert::removal_name(event.reason),
        status: None,
        meaning,
    }
}

fn present(story: &InstanceStory, edges: &[EdgeNode], now: u64) -> Entry {
    let (event, status, meaning) = match (&story.instance, home_region(story)) {
        (None, _) if story.owner() == InstanceOwner::Persistent => {
            let meaning = "persistent, but not registered now; it awaits its first probe, or a heartbeat of its Consul TTL check";
            (PENDING, Some(PENDING), meaning.to_owned())
        }
        (None, _) => ("gone", None, "not registered now".to_owned()),
        (Some(instance), Some(region)) => {
            let (status, effect) = as_consumers_see(story, instance);
            let has = |key: &str| instance.metadata.contains_key(key);
            let stale = if has(STALE_METADATA) { "stale " } else { "" };
            let drained = if has(DRAINED_METADATA) {
                ", which is drained"
            } else {
                ""
            };
            let meaning = format!(
                "a {stale}copy from region {region}{drained}, for a failover or a drain; {effect}"
            );
            ("present", Some(status), meaning)
        }
        (Some(instance), None) => {
            let (status, effect) = as_consumers_see(story, instance);
            let (event, state) = match (story.silent, story.owner()) {
                (true, _) => (
                    "suspect",
                    "missing heartbeats; will be evicted unless they resume",
                ),
                (_, InstanceOwner::Session) => ("present", "registered now, by a session"),
                (_, InstanceOwner::Lease) => ("present", "registered now, with heartbeats"),
                (_, InstanceOwner::Persistent) => ("present", "registered now, as persistent"),
                (_, InstanceOwner::Unspecified) => ("present", "registered now"),
            };
            let edge = edges.iter().find(|edge| edge.id == story.owner_member_id);
            let place =
                edge.map_or_else(String::new, |edge| format!(", at edge node {}", edge.name));
            (event, Some(status), format!("{state}{place}; {effect}"))
        }
    };
    Entry {
        at_ms: now,
        event,
        reason: None,
        status,
        meaning,
    }
}

fn link(links: &Links, region: &str, now: u64) -> Option<Entry> {
    let link = links.imports.iter().find(|one| one.region == region)?;
    let [lag, keep] = [link.lag_ms, link.keep_ms].map(|ms| duration(Duration::from_millis(ms)));
    let state = match link.state {
        LinkState::Up => format!("is up, with a lag of {lag}"),
        LinkState::Syncing => "is connecting, or reading the region's services".to_owned(),
        LinkState::Down => {
            format!("has been down for {lag}, and its copies are removed after {keep}")
        }
    };
    let error = link
        .error
        .as_ref()
        .map_or_else(String::new, |error| format!(": {error}"));
    Some(Entry {
        at_ms: now,
        event: "link",
        reason: Some(link.state.name()),
        status: None,
        meaning: format!("the link from {region} {state}{error}"),
    })
}

fn drain(links: &Links, now: u64) -> Option<Entry> {
    let (region, percent) = (links.region.as_ref()?, links.drained_percent);
    (percent > 0).then(|| Entry {
        at_ms: now,
        event: "drained",
        reason: Some("operator"),
        status: None,
        meaning: format!(
            "region {region} is drained: {percent}% of the calls go to other regions, if they have instances of the \
             service; 'quorate link restore' ends it"
        ),
    })
}

/// An instance's status after overrides, and what follows from it.
fn as_consumers_see(story: &InstanceStory, instance: &Instance) -> (&'static str, String) {
    let own = convert::status(instance.status).map_or("unknown", |status| status.name());
    let mut weight = instance.weight;
    for effect in story.overrides.iter().filter_map(|one| one.effect) {
        match effect {
            Effect::OutOfService(_) => {
                return (OUT_OF_SERVICE, format!("{own}, but hidden by an override"));
            }
            Effect::Weight(given) => weight = given,
            Effect::EvictionPercent(_) => {}
        }
    }
    let effect = match (instance.status(), weight) {
        (InstanceStatus::Up, 0) => "up with weight 0, so it gets no requests".to_owned(),
        (InstanceStatus::Up, _) if story.ejection.is_some() => "up, but ejected".to_owned(),
        (InstanceStatus::Up, _) => format!("up with weight {weight}"),
        _ => format!("{own}, so it gets no requests"),
    };
    (own, effect)
}

fn ejection(ejection: &FleetEjection) -> Entry {
    let peers = match &*ejection.subset {
        "" => "the other instances".to_owned(),
        subset => format!("the others in {subset}"),
    };
    Entry {
        at_ms: ejection.since_ms,
        event: "ejected",
        reason: Some("outlier"),
        status: None,
        meaning: format!(
            "callers avoid it for {} more: at least {} of them saw it fail, and {:.0}% of its calls failed, against {:.0}% at {peers}",
            duration(Duration::from_millis(ejection.remaining_ms.into())),
            ejection.callers,
            ejection.error_ratio * 100.0,
            ejection.peer_error_ratio * 100.0,
        ),
    }
}

fn probe(failure: &ProbeFailure) -> Entry {
    let when = match failure.consecutive {
        0 => "the probe has passed since it last failed".to_owned(),
        1 => "the last probe failed".to_owned(),
        count => format!("the last {count} probes failed"),
    };
    Entry {
        at_ms: failure.at_ms,
        event: "probe_failed",
        meaning: format!("{when}: {}", failure.output),
        ..Entry::default()
    }
}

fn update(signature: &Signature) -> Entry {
    let user = match &*signature.user {
        "" => String::new(),
        user => format!(" by user {user:?}"),
    };
    Entry {
        at_ms: signature.at_ms,
        event: "nacos_update",
        meaning: format!(
            "updated through Nacos's API{user}; that outranks its registration until it has been gone for a minute"
        ),
        ..Entry::default()
    }
}

fn overrides(story: &InstanceStory) -> impl Iterator<Item = Entry> {
    story.overrides.iter().cloned().map(|one| {
        let Signature {
            by,
            why,
            at_ms,
            user,
        } = one.signature.unwrap_or_default();
        let effect = effect_text(one.effect);
        let target = target_text(&one.target.unwrap_or_default());
        let signed: String = [(", user ", user), (", by ", by), (": ", why)]
            .iter()
            .filter(|(_, text)| !text.is_empty())
            .map(|(label, text)| format!("{label}{text:?}"))
            .collect();
        Entry {
            at_ms,
            event: "override",
            reason: Some("operator"),
            status: None,
            meaning: format!("consumers see: {effect} ({target}{signed})"),
        }
    })
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::ServiceKey;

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
        let rows = rows(&[story], &[], None, 8_500);
        assert_eq!(rows.len(), 2);
        assert!(rows.iter().all(|row| row.len() == COLUMNS.len()));
        assert_eq!(rows[0][1], 3);
        assert_eq!(rows[0][3], "removed");
        assert_eq!(rows[0][4], "session_lost");
        assert_eq!(rows[1][3], "gone");
        assert!(rows[1][4].is_null());
    }
}
