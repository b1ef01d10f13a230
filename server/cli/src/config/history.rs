//! The past changes of a configuration, replayed from the store's history by a watch.

use std::collections::VecDeque;
use std::time::Duration;

use clap::Args;
use futures::{StreamExt, stream};
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest};
use quorate_proto::mvccpb::event::EventType;
use quorate_proto::mvccpb::{Event, KeyValue};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::service_error::ServiceError;
use quorate_types::input;
use serde_json::Value;
use tokio::time::{interval, timeout};
use tokio_stream::wrappers::IntervalStream;

use super::super::output::bytes;
use super::super::reach::{self};
use super::super::{Context, progress};
use super::change::kind;
use super::{Stored, revision};
use crate::Ending;

/// Longer than the 100 ms in which etcd sends a lagging watch its next events.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(150);
/// Timeout for the whole replay on one server. The request timeout limits each wait for a response.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(3600);

#[derive(Args, Debug)]
#[group(id = "config-history")]
pub struct Options {
    /// Number of revisions to list
    #[arg(long, value_name = "COUNT", default_value = "20", value_parser = limit)]
    limit: usize,
    /// Leave out the revisions before this one, which is faster on a long history
    #[arg(long, value_name = "REVISION", value_parser = revision::<i64>)]
    since: Option<i64>,
    /// Also show the values
    #[arg(long)]
    values: bool,
}

fn limit(text: &str) -> Result<usize, String> {
    match input::count(text).map_err(|error| error.to_string())? {
        count @ 1..=10_000 => Ok(count),
        _ => Err("expected 1 to 10000 revisions".to_owned()),
    }
}

struct History {
    /// The newest revisions, oldest first. Each change has whether it is a put; its key is without the prefix.
    revisions: VecDeque<(i64, Vec<(bool, KeyValue)>)>,
    /// The first revision that was replayed.
    start: i64,
}

impl History {
    fn push(&mut self, event: Event, prefix: &str, options: &Options) {
        let is_put = event.r#type() == EventType::Put;
        let mut kv = event.kv.unwrap_or_default();
        let was_leased = event.prev_kv.is_some_and(|previous| previous.lease != 0);
        if kv.lease != 0 || (!is_put && was_leased) || !kv.key.starts_with(prefix.as_bytes()) {
            return;
        }
        // Copies, which do not keep the whole response in memory.
        kv.key = kv.key[prefix.len()..].to_vec().into();
        let value: &[u8] = if options.values { &kv.value } else { &[] };
        kv.value = value.to_vec().into();
        match self.revisions.back_mut() {
            Some((revision, changes)) if *revision == kv.mod_revision => changes.push((is_put, kv)),
            _ => self
                .revisions
                .push_back((kv.mod_revision, vec![(is_put, kv)])),
        }
        if self.revisions.len() > options.limit {
            self.revisions.pop_front();
        }
    }
}

pub(super) async fn list(context: &Context, prefix: &str, options: &Options) -> Ending<()> {
    let current = Stored::read(context, prefix, None).await?;
    let history = read(context, &current, options).await?;
    if history.start > options.since.unwrap_or(1) && history.revisions.len() < options.limit {
        warn(format!(
            "the history before revision {} is compacted",
            history.start
        ));
    }
    if history.revisions.is_empty() {
        current.existing("check the prefix; for a document, use 'quorate config versions'")?;
    }
    let columns = &["revision", "change", "key", "value"][..3 + usize::from(options.values)];
    let mut rows = Vec::new();
    for (revision, changes) in history.revisions.iter().rev() {
        for (is_put, kv) in changes {
            let change = kind(kv.version > 1, *is_put);
            let mut row: Vec<Value> = vec![(*revision).into(), change.into(), bytes(&kv.key)];
            if options.values {
                row.push(is_put.then(|| bytes(&kv.value)).into());
            }
            rows.push(row);
        }
    }
    context.printer.rows(columns, rows)
}

/// The revision of the latest change, which may be a deletion.
pub(super) async fn latest_change(context: &Context, current: &Stored) -> Result<i64, Failure> {
    let options = Options {
        limit: 1,
        since: Some(current.last_put.max(1)),
        values: false,
    };
    let history = read(context, current, &options).await?;
    let latest = history.revisions.back().map(|(revision, _)| *revision);
    latest.ok_or_else(|| {
        let message = format!(
            "no change under {:?} since revision {}, where the history begins; check the prefix, or import an export; for a document, use 'quorate config revert'",
            current.prefix, history.start
        );
        Failure::new(Exit::NotFound, message)
    })
}

async fn read(context: &Context, current: &Stored, options: &Options) -> Result<History, Failure> {
    let replay_on = |channel: Admin| async move {
        let mut history = History {
            revisions: VecDeque::new(),
            start: options.since.unwrap_or(1),
        };
        while let Some(compacted) =
            replay(channel.streaming(), context, current, options, &mut history).await?
        {
            history.revisions.clear();
            history.start = compacted.max(history.start + 1);
        }
        Ok(history)
    };
    let replayed = reach::first_within(&context.connection, REPLAY_TIMEOUT, replay_on);
    progress::during(|| "reading the history".to_owned(), replayed).await
}

/// Adds the changes up to the revision of `current`. Returns the compaction revision if the history starts later.
async fn replay(
    channel: Admin,
    context: &Context,
    current: &Stored,
    options: &Options,
    history: &mut History,
) -> Result<Option<i64>, ServiceError> {
    if history.start > current.revision {
        return Ok(None);
    }
    let prefix = current.prefix.as_str();
    let create = RequestUnion::CreateRequest(WatchCreateRequest {
        key: prefix.into(),
        // `0` follows `/`.
        range_end: format!("{}0", prefix.strip_suffix('/').unwrap_or(prefix)).into(),
        start_revision: history.start,
        prev_kv: true,
        fragment: true,
        ..WatchCreateRequest::default()
    });
    let progress = IntervalStream::new(interval(PROGRESS_INTERVAL))
        .map(|_| RequestUnion::ProgressRequest(WatchProgressRequest {}));
    let requests = (stream::iter([create]).chain(progress)).map(|request| WatchRequest {
        request_union: Some(request),
    });
    let silent = |_| {
        let limit = context.timeout;
        ServiceError::deadline_exceeded(format!(
            "no response within {limit:?} (a long history needs --since or --request-timeout)"
        ))
    };
    let call = timeout(
        context.timeout,
        channel.watch(reach::requiring_leader(requests)),
    )
    .await;
    let mut responses = call.map_err(silent)??;
    // Older etcd releases report progress ahead of the events that it covers, so it counts only when repeated.
    let mut had_progress = false;
    loop {
        let response = timeout(context.timeout, responses.message()).await;
        let response = response.map_err(silent)??;
        let response =
            response.ok_or_else(|| ServiceError::unavailable("the server ended the watch"))?;
        if response.compact_revision > 0 {
            return Ok(Some(response.compact_revision));
        }
        if response.canceled {
            return Err(ServiceError::unavailable(response.cancel_reason));
        }
        let is_progress = !response.created
            && response.events.is_empty()
            && (response.header).is_some_and(|header| header.revision >= current.revision);
        let mut reached = 0;
        for event in response.events {
            reached = event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
            if reached > current.revision {
                return Ok(None);
            }
            history.push(event, prefix, options);
        }
        if (is_progress && had_progress) || (reached == current.revision && !response.fragment) {
            return Ok(None);
        }
        had_progress = is_progress;
    }
}
