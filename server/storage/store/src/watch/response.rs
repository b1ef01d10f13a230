//! From changes to responses: previous versions, headers, fragments.

use prost::Message;
use quorate_proto::etcdserverpb::WatchResponse;
use quorate_proto::mvccpb::{Event, KeyValue};

use super::change::Change;
use super::queue::Delivery;
use crate::error::StoreFault;
use crate::range::header;
use crate::revision::Revision;
use crate::view::{View, read_row};

/// The version before an event's change, where that is still kept.
pub(crate) fn previous_of(
    view: &View,
    event: &Event,
    previous: Option<Revision>,
) -> Result<Option<KeyValue>, StoreFault> {
    let before = event.kv.as_ref().map_or(0, |kv| kv.mod_revision) - 1;
    let kept = previous.filter(|_| before >= view.standing.compacted);
    let read = |at| read_row(&view.layers, at, |record| record.to_key_value(at));
    kept.map(read).transpose()
}

fn changes(deliveries: &[Delivery]) -> impl Iterator<Item = &Change> {
    deliveries.iter().flat_map(|delivery| {
        delivery
            .picks
            .iter()
            .map(|pick| &delivery.transaction.changes[pick])
    })
}

/// Makes one response of deliveries to one watcher.
pub(crate) fn of_deliveries(deliveries: &[Delivery]) -> WatchResponse {
    let (id, revision) = deliveries
        .last()
        .map_or((0, 0), |last| (last.id, last.transaction.main));
    let events = changes(deliveries).map(Change::to_event);
    of_events(id, revision, events.collect())
}

/// Adds the previous versions to the response [of deliveries](of_deliveries).
pub(crate) fn add_previous(
    view: &View,
    deliveries: &[Delivery],
    response: &mut WatchResponse,
) -> Result<(), StoreFault> {
    for (event, change) in response.events.iter_mut().zip(changes(deliveries)) {
        event.prev_kv = previous_of(view, event, change.previous)?;
    }
    Ok(())
}

/// A response with events. Its header has the last one's revision: a client may resume behind
/// the header without missing anything.
pub(crate) fn of_events(id: i64, revision: i64, events: Vec<Event>) -> WatchResponse {
    WatchResponse {
        header: header(revision),
        watch_id: id,
        events,
        ..WatchResponse::default()
    }
}

/// Splits a response that is larger than `limit` bytes, if its watcher allows it; all parts but
/// the last say that more follow.
pub(crate) fn fragments(
    mut response: WatchResponse,
    fragment: bool,
    limit: usize,
) -> Vec<WatchResponse> {
    if !fragment || response.events.len() < 2 || response.encoded_len() <= limit {
        return vec![response];
    }
    let events = std::mem::take(&mut response.events);
    let empty = WatchResponse {
        fragment: true,
        ..response
    };
    let mut parts = Vec::new();
    let mut size = empty.encoded_len();
    let mut part = empty.clone();
    for event in events {
        // Tag and length of an event in its list take no more than this.
        let length = event.encoded_len() + 11;
        if !part.events.is_empty() && size + length > limit {
            parts.push(std::mem::replace(&mut part, empty.clone()));
            size = empty.encoded_len();
        }
        size += length;
        part.events.push(event);
    }
    part.fragment = false;
    parts.push(part);
    parts
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorate_proto::mvccpb::KeyValue;

    use super::*;

    fn response(events: usize, value: usize) -> WatchResponse {
        let event = |number: usize| Event {
            kv: Some(KeyValue {
                key: Bytes::from(number.to_string()),
                value: Bytes::from(vec![0; value]),
                ..KeyValue::default()
            }),
            ..Event::default()
        };
        of_events(3, 9, (0..events).map(event).collect())
    }

    #[test]
    fn fragments_stay_under_the_limit_and_only_the_last_ends() {
        let parts = fragments(response(20, 100), true, 512);
        assert!(parts.len() > 3);
        for (number, part) in parts.iter().enumerate() {
            assert!(part.encoded_len() <= 512);
            assert_eq!(part.fragment, number + 1 < parts.len());
            assert_eq!((part.watch_id, part.header.unwrap().revision), (3, 9));
        }
        let events: Vec<_> = parts.into_iter().flat_map(|part| part.events).collect();
        assert_eq!(events, response(20, 100).events);
    }

    #[test]
    fn what_fits_or_may_not_be_split_stays_whole() {
        assert_eq!(fragments(response(20, 100), false, 512).len(), 1);
        assert_eq!(fragments(response(2, 10), true, 512).len(), 1);
        // One event can't be split.
        let single = fragments(response(1, 1000), true, 512);
        assert!(single.len() == 1 && !single[0].fragment);
    }
}
