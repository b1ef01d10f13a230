//! What waits to be sent. Everything that waits when the line has room becomes one message.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::executor;

/// Most items that wait.
const MOST_WAITING: usize = 16_384;
/// Most bytes that wait; one item may be larger.
const MOST_BYTES: usize = 128 << 20;
/// Most items in one message.
const MOST_AT_ONCE: usize = 1024;
/// Size from which a message is full; a larger item goes alone.
const MESSAGE_BYTES: usize = 1 << 20;

/// A queue with one reader.
#[derive(Debug)]
pub(crate) struct Outbox<T> {
    waiting: Mutex<Waiting<T>>,
    more: Arc<Notify>,
    less: Notify,
}

#[derive(Debug)]
struct Waiting<T> {
    /// Each with its size.
    items: VecDeque<(usize, T)>,
    bytes: usize,
}

impl<T> Waiting<T> {
    fn has_room(&self, bytes: usize) -> bool {
        let fits = self.items.len() < MOST_WAITING && self.bytes + bytes <= MOST_BYTES;
        fits || self.items.is_empty()
    }
}

impl<T> Outbox<T> {
    pub(crate) fn new() -> Self {
        let waiting = Waiting {
            items: VecDeque::new(),
            bytes: 0,
        };
        Self {
            waiting: Mutex::new(waiting),
            more: Arc::default(),
            less: Notify::new(),
        }
    }

    /// Queues an item of so many bytes; gives it back if there is no room.
    pub(crate) fn push(&self, bytes: usize, item: T) -> Result<(), T> {
        if !self.waiting.lock().has_room(bytes) {
            return Err(item);
        }
        self.push_anyway(bytes, item);
        Ok(())
    }

    /// Queues an item of so many bytes. Whoever makes them waits for [room](Self::until_room) before.
    pub(crate) fn push_anyway(&self, bytes: usize, item: T) {
        let mut waiting = self.waiting.lock();
        waiting.bytes += bytes;
        waiting.items.push_back((bytes, item));
        drop(waiting);
        let more = Arc::clone(&self.more);
        executor::after_turn(move || more.notify_one());
    }

    /// Waits until there is room for something.
    pub(crate) async fn until_room(&self) {
        while !self.waiting.lock().has_room(0) {
            self.less.notified().await;
        }
    }

    /// Waits until there is something.
    pub(crate) async fn until_waiting(&self) {
        while self.waiting.lock().items.is_empty() {
            self.more.notified().await;
        }
    }

    /// Waits until there is something, and takes what fits into a message.
    pub(crate) async fn take(&self) -> Vec<T> {
        self.until_waiting().await;
        let mut waiting = self.waiting.lock();
        let mut taken = Vec::new();
        let mut size = 0;
        while let Some((bytes, _)) = waiting.items.front() {
            let is_full = taken.len() >= MOST_AT_ONCE || size + bytes > MESSAGE_BYTES;
            if is_full && !taken.is_empty() {
                break;
            }
            size += bytes;
            taken.extend(waiting.items.pop_front().map(|(_, item)| item));
        }
        waiting.bytes -= size;
        drop(waiting);
        self.less.notify_one();
        taken
    }

    /// Takes everything.
    pub(crate) fn drain(&self) -> Vec<T> {
        let items = {
            let mut waiting = self.waiting.lock();
            waiting.bytes = 0;
            std::mem::take(&mut waiting.items)
        };
        self.less.notify_one();
        items.into_iter().map(|(_, item)| item).collect()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn what_waits_becomes_messages_of_a_bounded_size() {
        let outbox = Outbox::new();
        assert!(outbox.take().now_or_never().is_none());
        for (bytes, item) in [(10, 1), (MESSAGE_BYTES, 2), (MESSAGE_BYTES * 2, 3), (1, 4)] {
            outbox.push(bytes, item).unwrap();
        }
        assert_eq!(outbox.take().now_or_never(), Some(vec![1]));
        assert_eq!(outbox.take().now_or_never(), Some(vec![2]));
        assert_eq!(outbox.take().now_or_never(), Some(vec![3]));
        assert_eq!(outbox.take().now_or_never(), Some(vec![4]));
        assert!(outbox.drain().is_empty());
    }

    #[test]
    fn it_is_bounded() {
        let outbox = Outbox::new();
        for item in 0..MOST_WAITING {
            outbox.push(1, item).unwrap();
        }
        assert_eq!(outbox.push(1, 7), Err(7));
        assert_eq!(outbox.take().now_or_never().unwrap().len(), MOST_AT_ONCE);
        assert_eq!(outbox.push(1, 7), Ok(()));
        outbox.drain();
        assert_eq!(outbox.push(MOST_BYTES, 1), Ok(()));
        assert_eq!(outbox.push(1, 2), Err(2), "bytes count too");
        assert!(outbox.until_room().now_or_never().is_some());
        outbox.push_anyway(1, 2);
        assert!(outbox.until_room().now_or_never().is_none());
        assert_eq!(outbox.take().now_or_never(), Some(vec![1]));
        assert!(outbox.until_room().now_or_never().is_some());
        outbox.take().now_or_never();
        assert_eq!(outbox.push(MOST_BYTES * 2, 3), Ok(()), "alone");
    }
}
