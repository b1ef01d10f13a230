//! Streams: service events, key changes, leaders; read one by one.

use futures::TryStreamExt;
use pyo3::prelude::*;
use quorate::{Error, ErrorCode};
use quorate_bridge::Delivery;

use crate::arguments::{Seconds, duration};
use crate::errors::raise;
use crate::operation::{Convert, IntoPython, Object, Operation, conversion};

/// A stream that ends when it is closed or its client is.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Stream {
    items: quorate_bridge::Stream<Convert>,
}

impl Stream {
    pub(crate) fn new(
        items: impl futures::Stream<Item = Result<impl IntoPython, Error>> + Send + 'static,
    ) -> Self {
        Self {
            items: quorate_bridge::Stream::new(items.map_ok(conversion)),
        }
    }
}

impl IntoPython for Delivery<Convert> {
    fn into_python(self, py: Python<'_>) -> Object {
        let item = self.take().transpose().map_err(raise)?;
        item.map_or_else(|| Ok(py.None()), |convert| convert(py))
    }
}

#[pymethods]
impl Stream {
    /// The next item; `None` at the end. An item whose reader was cancelled is not lost.
    #[pyo3(signature = (timeout = None))]
    fn next(&self, timeout: Option<Seconds>) -> PyResult<Operation> {
        let timeout = timeout.map(duration).transpose()?;
        let next = self.items.next().map_err(raise)?;
        Ok(Operation::new(async move {
            let Some(timeout) = timeout else {
                return Ok(next.await);
            };
            tokio::time::timeout(timeout, next).await.map_err(|_| {
                let message = format!("the stream had no item within {} ms", timeout.as_millis());
                Error::new(ErrorCode::Timeout, message)
            })
        }))
    }

    /// Ends it; who waits for its next item is told that there is none.
    fn close(&self) -> PyResult<()> {
        self.items.close().map_err(raise)
    }
}
