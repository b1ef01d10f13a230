//! Watches of everything from the first revision on, which members may leave and come back under.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::etcdserverpb::watch_client::WatchClient;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use quorate_proto::mvccpb::Event;
use quorate_tests::credentials::Credentials;
use tokio::sync::watch::Receiver;

use crate::clients::channel;

/// While a member is away.
const PAUSE: Duration = Duration::from_millis(50);

/// All events until a revision, which may become known only later.
pub(crate) async fn follow(
    user: Credentials,
    address: String,
    mut until: Receiver<i64>,
) -> Vec<Event> {
    let mut events = Vec::new();
    while watch(&user, &address, &mut events, &mut until)
        .await
        .is_err()
    {
        tokio::time::sleep(PAUSE).await;
    }
    let last = *until.borrow();
    events.retain(|event| revision(event) <= last);
    events
}

/// Goes on after the events there are.
async fn watch(
    user: &Credentials,
    address: &str,
    events: &mut Vec<Event>,
    until: &mut Receiver<i64>,
) -> Result<()> {
    let last = |events: &[Event]| events.last().map_or(0, revision);
    let create = WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest {
            key: vec![0],
            range_end: vec![0],
            start_revision: last(events) + 1,
            ..WatchCreateRequest::default()
        })),
    };
    // The stream of requests stays open; the watch would end with it.
    let requests = futures::StreamExt::chain(tokio_stream::once(create), tokio_stream::pending());
    // A new channel each time, which has a new token.
    let member = channel(user, address)?;
    let mut messages = WatchClient::new(member).watch(requests).await?.into_inner();
    while last(events) < *until.borrow_and_update() {
        tokio::select! {
            message = messages.message() => {
                let message = message?.context("the watch ended")?;
                ensure!(!message.canceled, "the watch was canceled: {message:?}");
                events.extend(message.events);
            }
            Ok(()) = until.changed() => {}
        }
    }
    Ok(())
}

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}
