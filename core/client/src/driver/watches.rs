//! The task behind all watches of a client: one stream, many readers.
//!
//! Progress responses advance idle watches. Quorate sends one at each compaction to a stream with the header
//! `quorate-progress: compaction`. From other servers, the task requests them periodically.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::OptionFuture;
use quorate_proto::etcdserverpb::watch_client::WatchClient;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{
    WatchCancelRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use quorate_types::{Error, ErrorCode};
use tokio::sync::{Notify, mpsc};
use tokio::time::{MissedTickBehavior, interval_at};
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataValue;

use super::call::{Calls, MAX_ANSWER, closed};
use super::channel::Channel;
use super::duplex::{Duplex, Event, Inbound, Outbound, inbound, requiring_leader};
use super::now;
use super::sites::Sites;
use super::watch_buffer::WatchBuffer;
use super::watch_starts::WatchStarts;
use crate::engine::watches::{Command, End, WatchKey, WatchSet, WatchSpec};
use crate::error::{Operation, Rejection, code_of_text};
use crate::watch::WatchBatch;

/// The longest wait before another attempt while something is watched.
const LONGEST_WAIT: Duration = Duration::from_secs(5);
/// Between two progress requests on the stream.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

/// Tells the task what to watch; cheap to clone. The queue holds at most a few messages for each
/// watch of the program.
#[derive(Clone, Debug)]
pub(crate) struct WatchHub {
    messages: mpsc::UnboundedSender<Message>,
    last_key: Arc<AtomicU64>,
    starts: WatchStarts,
    broken: Arc<Notify>,
}

#[derive(Debug)]
enum Message {
    Add {
        watch: WatchKey,
        spec: WatchSpec,
        revision: i64,
        buffer: Arc<WatchBuffer>,
    },
    Remove(WatchKey),
    Resume(WatchKey),
}

/// A reader's end of a watch; cancels it when dropped.
#[derive(Debug)]
pub(crate) struct Watching {
    hub: WatchHub,
    watch: WatchKey,
    pub(crate) buffer: Arc<WatchBuffer>,
}

impl WatchHub {
    /// The hub and its task, which ends with the gate of `calls`.
    pub(crate) fn new(calls: &Calls) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (messages, receiver) = mpsc::unbounded_channel();
        let hub = Self {
            messages,
            last_key: Arc::default(),
            starts: calls.watch_starts().clone(),
            broken: Arc::default(),
        };
        let task = Task {
            set: WatchSet::default(),
            is_rejected: false,
            broken: Arc::clone(&hub.broken),
            buffers: HashMap::new(),
            starts: calls.watch_starts().clone(),
            sites: calls.sites().clone(),
            stream: Duplex::new(calls, LONGEST_WAIT, open),
        };
        (hub, task.run(receiver, calls.gate().clone()))
    }

    /// Resolves when the stream next breaks, or fails to open. The watches themselves resume without notice.
    pub(crate) fn broken(&self) -> impl Future<Output = ()> {
        self.broken.notified()
    }

    /// Watches from `revision` on, or from now on if that is 0.
    pub(crate) fn watch(&self, spec: WatchSpec, revision: i64) -> Watching {
        let watch = self.last_key.fetch_add(1, Ordering::Relaxed) + 1;
        let buffer = Arc::new(WatchBuffer::default());
        let add = Message::Add {
            watch,
            spec,
            revision,
            buffer: buffer.clone(),
        };
        if revision == 0 {
            self.starts.add(watch);
        }
        if self.messages.send(add).is_err() {
            self.starts.remove(watch);
            buffer.end(end_of_client());
        }
        Watching {
            hub: self.clone(),
            watch,
            buffer,
        }
    }
}

impl Watching {
    /// The reader has room again.
    pub(crate) fn resume(&self) {
        // Refused only when the client was closed, which has ended the watch.
        let _ = self.hub.messages.send(Message::Resume(self.watch));
    }
}

impl Drop for Watching {
    fn drop(&mut self) {
        // Refused only when the client was closed, which has ended the watch.
        let _ = self.hub.messages.send(Message::Remove(self.watch));
    }
}

fn end_of_client() -> End {
    End {
        error: closed(Operation::plain("watch")),
        compacted: None,
    }
}

struct Task {
    set: WatchSet,
    /// Whether the last stream failed for TLS or the login.
    is_rejected: bool,
    broken: Arc<Notify>,
    buffers: HashMap<WatchKey, Arc<WatchBuffer>>,
    starts: WatchStarts,
    sites: Sites,
    stream: Duplex<WatchRequest, WatchResponse>,
}

/// What woke the task.
enum Wakeup {
    Message(Message),
    Stream(Event<WatchResponse>),
    Timer,
}

impl Task {
    async fn run(
        mut self,
        mut messages: mpsc::UnboundedReceiver<Message>,
        closing: CancellationToken,
    ) {
        let mut replaced = self.sites.active().cluster_replaced();
        let mut progress = interval_at((now() + PROGRESS_INTERVAL).into(), PROGRESS_INTERVAL);
        progress.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let wakeup = self.set.next_wakeup();
            let sleep = OptionFuture::from(wakeup.map(|at| tokio::time::sleep_until(at.into())));
            let woken = tokio::select! {
                biased;
                () = closing.cancelled() => break,
                message = messages.recv() => match message {
                    Some(message) => Wakeup::Message(message),
                    None => break,
                },
                _ = progress.tick(), if !self.set.is_empty() => {
                    self.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
                    continue;
                }
                event = self.stream.next() => Wakeup::Stream(event),
                () = replaced.cancelled() => Wakeup::Timer,
                Some(()) = sleep => Wakeup::Timer,
            };
            // First, so that a watch that was created on the new cluster does not end with the old ones.
            if replaced.is_cancelled() {
                replaced = self.sites.active().cluster_replaced();
                for watch in self.set.positioned() {
                    self.end_replaced(watch);
                }
            }
            let commands = match woken {
                Wakeup::Message(message) => Vec::from_iter(self.heard(message)),
                Wakeup::Stream(event) => self.happened(event),
                Wakeup::Timer => Vec::from_iter(self.set.poll(now())),
            };
            for command in commands {
                self.carry_out(command);
            }
            if self.set.wants_stream() {
                self.stream.open();
            } else if self.set.is_empty() {
                self.set.disconnected();
                self.stream.close();
            }
        }
        messages.close();
        while let Some(message) = messages.recv().await {
            self.heard(message);
        }
        for (watch, buffer) in self.buffers {
            self.starts.remove(watch);
            buffer.end(end_of_client());
        }
    }

    /// Ends a watch of a cluster that was replaced. It ends as after a compaction, which has the same remedy.
    fn end_replaced(&mut self, watch: WatchKey) {
        if let Some(cancel) = self.set.remove(watch) {
            self.carry_out(cancel);
        }
        let revision = self.sites.active().cluster().known().revision;
        let backup = self.sites.backup();
        let or_promoted = backup.map_or("", |_| " or its standby was promoted");
        let message = format!(
            "watch: the cluster was restored or replaced{or_promoted}, and is now at revision {revision}; read the keys again"
        );
        let end = End {
            error: Error::new(ErrorCode::OutOfRange, message),
            compacted: Some(revision),
        };
        self.carry_out(Command::End(watch, end));
    }

    fn heard(&mut self, message: Message) -> Option<Command> {
        match message {
            Message::Add {
                watch,
                spec,
                revision,
                buffer,
            } => {
                self.buffers.insert(watch, buffer);
                if std::mem::take(&mut self.is_rejected) {
                    // The new watch fails at once, unless the cause is gone.
                    self.stream.hurry();
                }
                self.set.add(watch, spec, revision, now())
            }
            Message::Remove(watch) => {
                self.buffers.remove(&watch);
                self.starts.remove(watch);
                self.set.remove(watch)
            }
            Message::Resume(watch) => self.set.resume(watch, now()),
        }
    }

    fn happened(&mut self, event: Event<WatchResponse>) -> Vec<Command> {
        match event {
            Event::Opened => self.set.connected(now()),
            Event::Message(response) if self.retry_with_login(&response) => {
                let error = Error::new(ErrorCode::PermissionDenied, response.cancel_reason);
                vec![Command::Rejected(error)]
            }
            Event::Message(response) => self.set.received(response),
            Event::Broken(failure) => {
                self.broken.notify_waiters();
                self.set.disconnected();
                self.is_rejected = failure.rejection.is_some();
                let error = Error::new(failure.code, format!("watch: {}", failure.cause));
                match (failure.code, failure.rejection) {
                    (_, Some(kind)) if kind != Rejection::Final => self.set.end_new(&error),
                    // An oversized request to create a watch would break every later stream too.
                    (ErrorCode::InvalidArgument, _) => self.set.end_new(&error),
                    // Asking again would be refused again.
                    (ErrorCode::Unimplemented | ErrorCode::PermissionDenied, _)
                    | (_, Some(Rejection::Final)) => self.set.end_all(&error),
                    _ => Vec::new(),
                }
            }
        }
    }

    /// Whether the response is a denial that a new login may lift.
    fn retry_with_login(&mut self, response: &WatchResponse) -> bool {
        response.canceled
            && code_of_text(&response.cancel_reason) == Some(ErrorCode::PermissionDenied)
            && self.stream.login().is_some_and(|login| {
                login.was_skipped() || login.is_by_password() && self.set.retry_denial(response)
            })
    }

    fn carry_out(&mut self, command: Command) {
        match command {
            Command::Create(request) => self.send(RequestUnion::CreateRequest(request)),
            Command::Cancel(watch_id) => {
                self.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
            }
            Command::Started(watch, revision) => match self.starts.remove(watch) {
                Some(pinned) if pinned.replaced.is_cancelled() => self.end_replaced(watch),
                Some(pinned) if pinned.revision < revision => {
                    for command in self.set.rewind(watch, pinned.revision, now()) {
                        self.carry_out(command);
                    }
                }
                _ => {
                    if let Some(buffer) = self.buffers.get(&watch) {
                        buffer.started(revision);
                    }
                }
            },
            Command::Deliver {
                watch,
                revision,
                events,
            } => {
                let batch = WatchBatch::from_wire(revision, events);
                let buffer = self.buffers.get(&watch);
                let full = buffer.is_some_and(|buffer| buffer.push(batch));
                if full && let Some(cancel) = self.set.park(watch) {
                    self.carry_out(cancel);
                }
            }
            Command::End(watch, end) => {
                self.starts.remove(watch);
                if let Some(buffer) = self.buffers.remove(&watch) {
                    buffer.end(end);
                }
            }
            Command::Reconnect => {
                self.stream.give_up();
                self.set.disconnected();
            }
            Command::Rejected(error) => {
                self.set.disconnected();
                if !self.stream.reject() {
                    for end in self.set.end_all(&error) {
                        self.carry_out(end);
                    }
                }
            }
        }
    }

    fn send(&mut self, request: RequestUnion) {
        self.stream.send(WatchRequest {
            request_union: Some(request),
        });
    }
}

fn open(channel: Channel, outbound: Outbound<WatchRequest>) -> Inbound<WatchResponse> {
    inbound(async move {
        let mut client = WatchClient::new(channel).max_decoding_message_size(MAX_ANSWER);
        let mut request = requiring_leader(outbound);
        // A Quorate server then sends the progress of idle watches after each compaction.
        let when = MetadataValue::from_static("compaction");
        request.metadata_mut().insert("quorate-progress", when);
        client.watch(request).await
    })
}
