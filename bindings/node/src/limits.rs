//! The maximum hold time and the health checks of one guard.

use futures::StreamExt;
use napi::Env;
use napi_derive::napi;
use quorate::lock::HoldLimits;

use crate::arguments::milliseconds;
use crate::delivery::Deliveries;
use crate::errors::Result;
use crate::stream::Stream;

/// A maximum hold time and health checks, for one call.
#[napi]
pub struct Limits {
    limits: HoldLimits,
}

/// Takes the limits out of their object, so that the checks end with the guard and not with a garbage collection.
pub(crate) fn take(limits: Option<&mut Limits>) -> HoldLimits {
    limits.map_or_else(HoldLimits::new, |given| std::mem::take(&mut given.limits))
}

#[napi]
impl Limits {
    /// Creates limits without health checks.
    #[napi(constructor)]
    pub fn new(max_hold_ms: Option<f64>) -> Result<Self> {
        let limits = match max_hold_ms {
            Some(max_hold) => HoldLimits::new().max_hold(milliseconds(max_hold)?),
            None => HoldLimits::new(),
        };
        Ok(Self { limits })
    }

    /// The health checks to run.
    #[napi]
    pub fn checks(&mut self, env: &Env, interval_ms: f64) -> Result<Stream> {
        let checks = self.limits.checks(milliseconds(interval_ms)?);
        Ok(Stream::new(&Deliveries::of(env)?, checks.map(Ok)))
    }
}
