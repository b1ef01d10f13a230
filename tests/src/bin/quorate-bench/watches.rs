//! Watches: how fast a change reaches all who watch its key, and what one who does not read costs the others.
//!
//! Each round is a put that everybody must have seen before the next: events per second without a backlog.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use anyhow::{Result, ensure};
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use tokio::sync::watch;

use crate::generator::{Connection, Exchange, Generator};
use crate::kv::{self, put_request};
use crate::load::{Load, Measure, side_by_side};
use crate::side::Side;

const KEY: &[u8] = b"watched";

/// 16 streams with 64 watches each.
pub(crate) async fn multiplexed(side: &Side, load: Load) -> Result<Measure> {
    rounds(side, load, 16, 64).await
}

/// 256 streams with a watch each.
pub(crate) async fn with_a_stream_each(side: &Side, load: Load) -> Result<Measure> {
    rounds(side, load, 256, 1).await
}

/// 1,000 watches on 20 streams.
pub(crate) async fn one_thousand(side: &Side, load: Load) -> Result<Measure> {
    rounds(side, load, 20, 50).await
}

/// 10,000 watches on 200 streams.
pub(crate) async fn ten_thousand(side: &Side, load: Load) -> Result<Measure> {
    rounds(side, load, 200, 50).await
}

/// Puts while somebody watches all of them and reads nothing.
pub(crate) async fn put_beside_a_sleeper(side: &Side, load: Load) -> Result<Measure> {
    let _unread = sleeper(side).await?;
    kv::put(side, load).await
}

/// Watches every key. With tonic, whatever the generator: the lean one reads on whether it is asked or not.
pub(crate) async fn sleeper(side: &Side) -> Result<Exchange<WatchRequest>> {
    let connections = Generator::Tonic
        .connect(&[side.url()], 1, side.credentials())
        .await?;
    open(connections.of(0), b"\0", b"\0", 1).await
}

async fn rounds(side: &Side, load: Load, streams: usize, watches: usize) -> Result<Measure> {
    let connections = side.at_leader().await?;
    let left = Arc::new(AtomicUsize::new(0));
    let (all_seen, is_over) = watch::channel(());
    let mut readers = tokio::task::JoinSet::new();
    for number in 0..streams {
        let mut events = open(connections.of(number), KEY, b"", watches).await?;
        let (left, all_seen) = (Arc::clone(&left), all_seen.clone());
        readers.spawn(async move {
            while let Ok(response) = events.answer().await {
                let seen = response.events.len();
                if seen > 0 && left.fetch_sub(seen, Ordering::AcqRel) == seen {
                    all_seen.send_replace(());
                }
            }
        });
    }
    let writer = side.at_leader().await?;
    let measured = side_by_side(
        1,
        load.duration,
        || side.cpu(),
        move |_, mut record| {
            let (left, writer, mut is_over) = (Arc::clone(&left), writer.clone(), is_over.clone());
            async move {
                while !record.is_over() {
                    left.store(streams * watches, Ordering::Release);
                    is_over.mark_unchanged();
                    let began = Instant::now();
                    writer.of(0).call(put_request(KEY.to_vec())).await?;
                    is_over.changed().await?;
                    record.count(began, (streams * watches) as u64);
                }
                Ok(record)
            }
        },
    );
    measured.await
}

/// Opens a stream with so many watches, and waits until they stand.
async fn open(
    connection: &Connection,
    key: &[u8],
    range_end: &[u8],
    watches: usize,
) -> Result<Exchange<WatchRequest>> {
    let create = WatchCreateRequest {
        key: key.to_vec(),
        range_end: range_end.to_vec(),
        ..WatchCreateRequest::default()
    };
    let request = WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(create)),
    };
    let mut events = connection.exchange(request.clone()).await?;
    for _ in 1..watches {
        events.send(request.clone());
    }
    for _ in 0..watches {
        let created = events.answer().await?;
        ensure!(created.created, "unexpected response {created:?}");
    }
    Ok(events)
}
