//! The source's changes after a revision, from one watch: whole revisions, in order and without a gap.

use std::collections::VecDeque;
use std::time::Duration;

use futures::FutureExt;
use quorate_auth::AuthError;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use quorate_proto::mvccpb::Event;
use quorate_server_admin::{Admin, Responses};
use quorate_server_base::service_error::{Kind, ServiceError};
use quorate_server_cli::reach::requiring_leader;
use quorate_store::EtcdError;

use super::cluster::Cluster;
use super::lag::Lag;
use super::stop::Stop;

/// A source that is ahead and sends nothing for so long has raised its revision without a change.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct History<'a> {
    source: &'a Cluster,
    lag: &'a Lag,
    responses: Responses<WatchResponse>,
    /// Whether the watch starts at the last known revision, and not after it.
    overlaps: bool,
    /// The last revision returned.
    revision: i64,
    events: VecDeque<Event>,
}

impl<'a> History<'a> {
    pub(super) async fn after(
        source: &'a Cluster,
        lag: &'a Lag,
        revision: i64,
    ) -> Result<Self, Stop> {
        Ok(Self {
            source,
            lag,
            // Not one later: etcd before 3.5.16 drops the deletes of the revision that it has compacted to.
            responses: watch(source, revision).await?,
            overlaps: true,
            revision,
            events: VecDeque::new(),
        })
    }

    /// The next revision and its events. [`Stop::Compacted`] if the source no longer has it.
    pub(super) async fn next(&mut self) -> Result<(i64, Vec<Event>), Stop> {
        loop {
            if let Some(next) = self.pop()? {
                return Ok(next);
            }
            let is_behind = self.lag.source_revision() > self.revision;
            let taken = match tokio::time::timeout(SILENCE_TIMEOUT, self.responses.message()).await
            {
                Ok(response) => self.take(response),
                Err(_) if is_behind => return Err(Stop::Compacted),
                Err(_) => continue,
            };
            match taken {
                // A standby can be watched only from after its copy.
                Err(Stop::Compacted)
                    if self.overlaps && self.source.revision().await? == self.revision =>
                {
                    self.responses = watch(self.source, self.revision + 1).await?;
                    self.overlaps = false;
                }
                taken => taken?,
            }
        }
    }

    /// Returns the [`next`](Self::next) revision without waiting, if it has arrived.
    pub(super) fn next_ready(&mut self) -> Result<Option<(i64, Vec<Event>)>, Stop> {
        if self.events.is_empty()
            && let Some(response) = self.responses.message().now_or_never()
        {
            self.take(response)?;
        }
        self.pop()
    }

    fn take(&mut self, response: Result<Option<WatchResponse>, ServiceError>) -> Result<(), Stop> {
        // Also if the login is no longer valid: the next session logs in again.
        let response = response.map_err(|status| match Stop::of(self.source.name, &status) {
            Stop::Fatal(_) => Stop::Retry(format!("the source: {}", status.message())),
            stop => stop,
        })?;
        let response =
            response.ok_or_else(|| Stop::Retry("the source ended the watch".to_owned()))?;
        if response.compact_revision != 0 {
            return Err(Stop::Compacted);
        }
        if response.canceled {
            let why = format!("the source cancelled the watch: {}", response.cancel_reason);
            let is_denied =
                Kind::Rejected(EtcdError::Auth(AuthError::PermissionDenied)).is_quoted_in(&why);
            return Err(if is_denied {
                Stop::refused(why)
            } else {
                Stop::Retry(why)
            });
        }
        let events = response.events.into_iter();
        let known = self.revision;
        (self.events).extend(events.filter(|event| revision_of(event) > known));
        Ok(())
    }

    /// A response never ends within a revision, because the watch does not ask for fragments.
    fn pop(&mut self) -> Result<Option<(i64, Vec<Event>)>, Stop> {
        let Some(revision) = self.events.front().map(revision_of) else {
            return Ok(None);
        };
        if revision != self.revision + 1 {
            return Err(Stop::Compacted);
        }
        self.revision = revision;
        let count = (self.events).partition_point(|event| revision_of(event) == revision);
        Ok(Some((revision, self.events.drain(..count).collect())))
    }
}

async fn watch(source: &Cluster, start_revision: i64) -> Result<Responses<WatchResponse>, Stop> {
    let request_union = Some(RequestUnion::CreateRequest(WatchCreateRequest {
        key: vec![0],
        range_end: vec![0],
        start_revision,
        ..WatchCreateRequest::default()
    }));
    // The watch goes on when the client's side of the stream has ended.
    let requests = futures::stream::iter([WatchRequest { request_union }]);
    source.call(Admin::watch, requiring_leader(requests)).await
}

pub(super) fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}
