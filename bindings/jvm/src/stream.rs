//! Streams of events, read one item per operation.

use std::sync::Arc;

use futures::TryStreamExt;
use quorate::Error;

use crate::error::Result;
use crate::operation::eager_operation;
use crate::value::Value;

/// Converts an item on Java's thread: a large view would otherwise occupy one of the client's.
type Item = Box<dyn FnOnce() -> Value + Send>;

#[derive(uniffi::Object)]
pub(crate) struct RawStream(quorate_bridge::Stream<Item>);

impl RawStream {
    pub(crate) fn new<T: Into<Value> + Send + 'static>(
        items: impl futures::Stream<Item = Result<T, Error>> + Send + 'static,
    ) -> Arc<Self> {
        let items = items.map_ok(|item| Box::new(move || item.into()) as Item);
        Arc::new(Self(quorate_bridge::Stream::new(items)))
    }
}

#[uniffi::export]
impl RawStream {
    /// The next item, or `Empty` at the end. An item that is not taken is the next one again.
    fn next(&self) -> Result<i64> {
        eager_operation(self.0.next()?, |delivery| {
            Ok(delivery.take().transpose()?.map(|item| item()).into())
        })
    }

    /// Ends the stream, also for a reader that waits.
    fn stop(&self) {
        let _ = self.0.close();
    }
}
