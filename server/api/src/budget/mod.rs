//! Bounds the memory of all responses that clients have not received yet.
//!
//! The limits are multiples of one *unit*, the largest response there can be. Reads and streams draw on separate pools,
//! so a queue of large reads never delays an event, and one connection can fill neither pool.
//!
//! | response | when there is no room | per connection | in all |
//! |---|---|---|---|
//! | large read | dropped, and built again when its size is reserved | ¼, or one response | 1¼ reserved |
//! | subscription | the stream is not polled | ¼ | 1¼ buffered |
//! | registry session | the same, but later: it carries heartbeats | ¼ | 1½ buffered |
//! | write | replaced by an error, since a write cannot be repeated | 1 | 2 buffered |
//!
//! Beyond the totals there is headroom for the senders that hold little, by the rule of [`quorate_share::Usage::admits`].
//! Lease renewals and other tiny responses never wait. Connections that keep a pool full by not reading are closed.
//!
//! - `account`: one connection's share; `scope`: how a handler finds it; `body`: counts and paces response bodies;
//! - `share`: one sender's connections; `gate`: waiting for room; `slow_readers`: which connections are closed.

mod account;
mod body;
mod gate;
mod scope;
mod share;
mod slow_readers;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use parking_lot::Mutex;
use prost::Message;
use quorate_server_base::service_error::ServiceError;
use tokio::sync::Semaphore;

pub(crate) use self::account::Account;
pub use self::account::Hold;
pub use self::body::{Chunk, Paced, Pacer};
use self::gate::Gate;
pub use self::scope::Scope;
use self::share::Shares;
use self::slow_readers::Reader;

/// A small `--max-answer-size` must not throttle ordinary traffic.
const MIN_UNIT: usize = 64 << 20;
/// A response up to this size costs less than its stream does, and is not checked.
const TINY: usize = 1 << 10;

/// Which limit pauses a stream.
#[derive(Clone, Copy, Debug)]
pub enum StreamKind {
    Subscription,
    Session,
}

/// The unsent responses of one server.
pub struct Budget {
    unit: usize,
    /// One permit per byte.
    reads: Semaphore,
    /// Bytes of reads that found no permits, and use the headroom.
    reads_in_headroom: Mutex<usize>,
    /// Bytes of all other responses, beyond each connection's allowance.
    buffered: AtomicUsize,
    subscriptions: Gate,
    sessions: Gate,
    readers: Mutex<Vec<Reader>>,
    shares: Mutex<Shares>,
}

impl Budget {
    pub fn new(max_response_bytes: usize) -> Arc<Self> {
        Self::with_unit(max_response_bytes.max(MIN_UNIT))
    }

    fn with_unit(unit: usize) -> Arc<Self> {
        Arc::new(Self {
            unit,
            reads: Semaphore::new(unit + unit / 4),
            reads_in_headroom: Mutex::default(),
            buffered: AtomicUsize::new(0),
            subscriptions: Gate::new(unit + unit / 4),
            sessions: Gate::new(unit + unit / 2),
            readers: Mutex::default(),
            shares: Mutex::default(),
        })
    }

    /// Opens the account of a new connection.
    pub fn open(self: &Arc<Self>) -> Arc<Account> {
        let account = Arc::new(Account::new(Arc::clone(self)));
        self.readers.lock().push(Reader::new(&account));
        account
    }

    fn gate(&self, kind: StreamKind) -> &Gate {
        match kind {
            StreamKind::Subscription => &self.subscriptions,
            StreamKind::Session => &self.sessions,
        }
    }
}

/// A response with the room that it takes.
pub struct Held<R>(pub R, pub Hold);

impl<R> Held<R> {
    pub fn map<T>(self, convert: impl FnOnce(R) -> T) -> Held<T> {
        Held(convert(self.0), self.1)
    }

    /// Returns the response, to be encoded next. Its room stays taken until those bytes are sent.
    pub fn send(self) -> R {
        Scope::attach(self.1);
        self.0
    }
}

/// Runs a request that changes nothing. If its response has no room, waits for room and runs it again: the size is not
/// known in advance, and a response that waited would take the memory that it waits for.
pub async fn read<R: Message, E, F: Future<Output = Result<R, E>>>(
    mut handler: impl FnMut() -> F,
) -> Result<Held<R>, E> {
    let mut reserved = Hold::default();
    loop {
        let response = handler().await?;
        let size = response.encoded_len();
        // Data that grows must not make a read start over for ever. The excess counts as buffered.
        if size <= TINY || size <= 2 * reserved.bytes() {
            return Ok(Held(response, reserved));
        }
        drop(reserved);
        let Some(account) = Scope::account() else {
            return Ok(Held(response, Hold::default()));
        };
        if let Some(hold) = account.try_hold_read(size) {
            return Ok(Held(response, hold));
        }
        drop(response);
        reserved = Box::pin(account.reserve(size)).await;
    }
}

/// Takes room for the response of a request that may have changed something.
///
/// # Errors
/// `UNAVAILABLE`, which clients already treat as an unknown outcome, if there is no room.
pub fn written<R: Message>(response: R) -> Result<Held<R>, ServiceError> {
    let size = response.encoded_len();
    let Some(account) = (size > TINY).then(Scope::account).flatten() else {
        return Ok(Held(response, Hold::default()));
    };
    match account.try_hold_write(size) {
        Some(hold) => Ok(Held(response, hold)),
        None => Err(ServiceError::unavailable(format!(
            "the request was applied, but its response of {size} bytes was dropped because too many responses are \
             unread; read responses promptly, or send fewer such requests at a time"
        ))),
    }
}
