//! The maximum hold time and the health checks of one guard.

use antidote::Mutex;
use futures::StreamExt;
use pyo3::prelude::*;
use quorate::lock::HoldLimits;
use quorate_bridge::Optional;

use crate::arguments::{Seconds, duration};
use crate::stream::Stream;

/// A maximum hold time, health checks, and a way to stop.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Limits(Mutex<HoldLimits>);

impl Limits {
    pub(crate) fn get(&self) -> HoldLimits {
        self.0.lock().clone()
    }
}

#[pymethods]
impl Limits {
    #[new]
    fn new(max_hold: Option<Seconds>) -> PyResult<Self> {
        let limits = HoldLimits::new().try_with(max_hold, duration, HoldLimits::max_hold)?;
        Ok(Self(Mutex::new(limits)))
    }

    /// The health checks to run. They end with this object and its guard.
    fn checks(&self, interval: Seconds) -> PyResult<Stream> {
        let checks = self.0.lock().checks(duration(interval)?);
        Ok(Stream::new(checks.map(Ok)))
    }

    /// Cancels the wait, or signals the loss to the holder.
    fn stop(&self) {
        self.0.lock().stop();
    }
}
