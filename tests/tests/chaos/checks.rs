//! What must hold of all that was seen, however much went wrong.

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context, Result, anyhow, ensure};
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::etcdserverpb::{HashKvRequest, RangeRequest};
use quorate_proto::mvccpb::event::EventType;
use quorate_proto::mvccpb::{Event, KeyValue};
use quorate_tests::cluster::authorized;
use quorate_tests::linearizability::{self, Answer, Call, Operation};
use quorate_tests::server::Server;
use tokio::sync::watch;

use crate::locks::{FENCED, Held};
use crate::registers::{Record, value};
use crate::watches;

/// Every key behaved as one register would, up to what there was when all had stopped.
pub(crate) fn registers(records: &[Record], at_last: &[KeyValue]) -> Result<()> {
    let held: HashMap<&[u8], &KeyValue> = at_last.iter().map(|kv| (&kv.key[..], kv)).collect();
    let mut histories: BTreeMap<&str, Vec<Operation>> = BTreeMap::new();
    for record in records {
        let history = histories.entry(&record.key).or_default();
        history.push(record.operation);
    }
    for (key, mut history) in histories {
        let ends = history.iter().map(|operation| {
            operation
                .answer
                .map_or(operation.called, |answer| answer.at)
        });
        let end = ends.max().unwrap_or(0);
        // As if one more client had read it: a write that was lost last would go unnoticed.
        history.push(Operation {
            client: usize::MAX,
            call: Call::Get,
            called: end + 1,
            answer: Some(Answer {
                at: end + 2,
                found: value(held.get(key.as_bytes()).copied())?,
            }),
        });
        linearizability::check(&history).map_err(|violation| anyhow!("{key} is {violation}"))?;
    }
    Ok(())
}

/// No answer names an older revision than one that came before its question, and a write names a newer one.
pub(crate) fn revisions(records: &[Record]) -> Result<()> {
    let mut moments = BTreeMap::new();
    for record in records {
        if let Some((answer, revision)) = record.operation.answer.zip(record.revision) {
            moments.insert(record.operation.called, (record, None));
            moments.insert(answer.at, (record, Some(revision)));
        }
    }
    let mut newest = 0;
    let mut at_call = HashMap::new();
    for (record, answered) in moments.into_values() {
        let operation = &record.operation;
        let Some(revision) = answered else {
            at_call.insert(operation.called, newest);
            continue;
        };
        let found = operation.answer.and_then(|answer| answer.found);
        let writes = match operation.call {
            Call::Get => false,
            Call::Put(_) => true,
            Call::Delete => found.is_some(),
            Call::Swap { from, .. } => found == from,
        };
        let before = at_call.remove(&operation.called).unwrap_or(0);
        ensure!(
            revision >= before + i64::from(writes),
            "{}: {operation} names revision {revision}, and {before} was known before it was asked",
            record.key
        );
        newest = newest.max(revision);
    }
    Ok(())
}

/// What all members must agree on, up to a revision.
#[derive(Debug, PartialEq)]
pub(crate) struct Past {
    pub(crate) events: Vec<Event>,
    pub(crate) held: Vec<KeyValue>,
    hash: u32,
}

/// What a member tells of the past: every revision once, and together what it holds.
pub(crate) async fn past(member: &Server, revision: i64) -> Result<Past> {
    let (root, address) = (member.credentials().clone(), member.address().to_owned());
    let events = watches::follow(root, address, watch::channel(revision).1).await;
    let mut replayed: BTreeMap<&[u8], &KeyValue> = BTreeMap::new();
    let mut last = 1;
    for event in &events {
        let kv = event.kv.as_ref().context("an event without a key")?;
        let at = kv.mod_revision;
        ensure!(
            at == last || at == last + 1,
            "events of {last}, then of {at}"
        );
        last = at;
        if event.r#type() == EventType::Put {
            replayed.insert(&kv.key, kv);
        } else {
            replayed.remove(&kv.key[..]);
        }
    }
    ensure!(
        last == revision,
        "the last event is of {last}, not {revision}"
    );
    let all = RangeRequest {
        key: vec![0],
        range_end: vec![0],
        revision,
        ..RangeRequest::default()
    };
    let held = KvClient::new(authorized(member)?)
        .range(all)
        .await?
        .into_inner();
    ensure!(
        held.kvs.iter().eq(replayed.into_values()),
        "what was watched is not what there is at {revision}"
    );
    let mut maintenance = MaintenanceClient::new(authorized(member)?);
    let hashed = maintenance.hash_kv(HashKvRequest { revision }).await?;
    Ok(Past {
        events,
        held: held.kvs,
        hash: hashed.into_inner().hash,
    })
}

/// Each fencing token had one holder, and none wrote after a later one.
pub(crate) fn locks(held: &[Held], events: &[Event]) -> Result<()> {
    let mut holders = HashMap::new();
    for one in held {
        let first = holders.entry(one.token).or_insert(one);
        ensure!(*first == one, "two hold one token: {first:?}, {one:?}");
    }
    let mut last = 0;
    for kv in events.iter().filter_map(|event| event.kv.as_ref()) {
        if kv.key == FENCED.as_bytes() {
            let token: i64 = std::str::from_utf8(&kv.value)?.parse()?;
            ensure!(
                token >= last,
                "token {token} wrote at {}, after {last}",
                kv.mod_revision
            );
            last = token;
        }
    }
    Ok(())
}
