//! The sending half of an edge node's stream, on either side: messages, and requests that wait for their responses.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::v1::edge_message::Body;
use quorate_proto::v1::{
    EdgeMessage, EdgeRequest, EdgeResponse, RegistryAnswer, RegistryDetour, edge_request,
    edge_response,
};
use tokio::sync::{mpsc, oneshot};

/// Messages that wait for the connection.
const CAPACITY: usize = 256;
/// A queue with no more messages counts as idle.
const IDLE_LENGTH: usize = 16;
/// Timeout of a registry request, the same as between members.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Outbox {
    messages: mpsc::Sender<EdgeMessage>,
    next_number: AtomicU64,
    /// `None` once the stream has ended.
    waiting: Mutex<Option<HashMap<u64, oneshot::Sender<edge_response::Body>>>>,
}

impl Outbox {
    pub(crate) fn new() -> (Self, mpsc::Receiver<EdgeMessage>) {
        let (messages, receiver) = mpsc::channel(CAPACITY);
        let outbox = Self {
            messages,
            next_number: AtomicU64::new(1),
            waiting: Mutex::new(Some(HashMap::new())),
        };
        (outbox, receiver)
    }

    /// Waits for room. The reading half notices a stream that has ended.
    pub(crate) async fn send(&self, body: Body) {
        drop(self.messages.send(EdgeMessage { body: Some(body) }).await);
    }

    /// Waits until few messages are queued, so that statistics never fill the queue ahead of the registry's requests.
    pub(crate) async fn send_when_idle(&self, body: Body) {
        while self.messages.capacity() < CAPACITY - IDLE_LENGTH && !self.messages.is_closed() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        self.send(body).await;
    }

    pub(crate) async fn respond(&self, number: u64, body: Option<edge_response::Body>) {
        self.send(Body::Response(Box::new(EdgeResponse { number, body })))
            .await;
    }

    /// `None` without a response in time.
    pub(crate) async fn call(
        &self,
        body: edge_request::Body,
        timeout: Duration,
    ) -> Option<edge_response::Body> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let (sender, response) = oneshot::channel();
        self.waiting.lock().as_mut()?.insert(number, sender);
        let _waiting = Waiting(self, number);
        let request = Box::new(EdgeRequest {
            number,
            body: Some(body),
        });
        let exchange = async {
            self.send(Body::Request(request)).await;
            response.await.ok()
        };
        tokio::time::timeout(timeout, exchange).await.ok()?
    }

    pub(crate) async fn call_registry(&self, detour: RegistryDetour) -> Option<RegistryAnswer> {
        match self
            .call(edge_request::Body::Registry(detour), REGISTRY_TIMEOUT)
            .await?
        {
            edge_response::Body::Registry(answer) => Some(answer),
            _ => None,
        }
    }

    /// Completes the call that a response belongs to.
    pub(crate) fn complete(&self, response: EdgeResponse) {
        if let Some((caller, body)) = self.take(response.number).zip(response.body) {
            drop(caller.send(body));
        }
    }

    /// Fails all calls, now and later.
    pub(crate) fn close(&self) {
        *self.waiting.lock() = None;
    }

    fn take(&self, number: u64) -> Option<oneshot::Sender<edge_response::Body>> {
        self.waiting.lock().as_mut()?.remove(&number)
    }
}

/// Forgets a call that has ended, also by cancellation.
struct Waiting<'a>(&'a Outbox, u64);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.take(self.1);
    }
}
