//! Retries of one request, for the HTTP and gRPC adapters.

use std::time::Duration;

use pyo3::prelude::*;
use quorate::exchange::{self, HedgeOffer, Retry};
use quorate_bridge::Inherited;

use crate::arguments::{duration, ids};
use crate::errors::raise;
use crate::pick::{Pick, outcome_of};

/// The named tuple `quorate._http.Verdict`.
#[derive(FromPyObject)]
pub(crate) struct Verdict(u8, Option<f64>, Option<u16>, bool);

impl Verdict {
    pub(crate) fn read(self) -> PyResult<exchange::Verdict> {
        let Self(outcome, retry_after, status, is_marked) = self;
        Ok(exchange::Verdict {
            outcome: outcome_of(outcome, retry_after.map(duration).transpose()?)?,
            status,
            is_marked,
        })
    }
}

#[pyclass(module = "quorate._quorate")]
pub(crate) struct Attempts {
    pub(crate) attempts: Inherited<exchange::Attempts>,
    #[pyo3(get, set)]
    pub(crate) is_idempotent: bool,
}

#[pymethods]
impl Attempts {
    fn pick(&mut self) -> PyResult<Pick> {
        let pick = self.attempts.get_mut().and_then(exchange::Attempts::pick);
        pick.map(Pick::from).map_err(|error| raise(&error))
    }

    fn another(&mut self, skipped: &Bound<'_, PyAny>) -> PyResult<Option<Pick>> {
        let skipped = ids(Some(skipped))?;
        let skipped: Vec<&str> = skipped.iter().map(|id| &**id).collect();
        let attempts = self.attempts.get_mut().map_err(|error| raise(&error))?;
        Ok(attempts.another(&skipped).map(Pick::from))
    }

    fn retry(
        &mut self,
        instance: &str,
        verdict: Verdict,
        has_expired: bool,
    ) -> PyResult<Option<Pick>> {
        let last = Retry {
            instance,
            verdict: verdict.read()?,
            is_idempotent: self.is_idempotent,
            has_expired,
        };
        let attempts = self.attempts.get_mut().map_err(|error| raise(&error))?;
        Ok(attempts.retry(last).map(Pick::from))
    }

    fn offer_hedge(&mut self, by_default: bool) -> PyResult<()> {
        let attempts = self.attempts.get_mut().map_err(|error| raise(&error))?;
        attempts.offer_hedge(HedgeOffer {
            is_idempotent: self.is_idempotent,
            by_default,
        });
        Ok(())
    }

    /// In seconds.
    fn hedge_delay(&self) -> PyResult<Option<f64>> {
        let attempts = self.attempts.get().map_err(|error| raise(&error))?;
        Ok(attempts.hedge_delay().map(|delay| delay.as_secs_f64()))
    }

    fn hedge(&mut self) -> PyResult<Option<Pick>> {
        let attempts = self.attempts.get_mut().map_err(|error| raise(&error))?;
        Ok(attempts.hedge().map(Pick::from))
    }

    /// In seconds: the limit of an attempt that starts now, and that of the whole request.
    fn time_limits(&self) -> PyResult<(Option<f64>, Option<f64>)> {
        let attempts = self.attempts.get().map_err(|error| raise(&error))?;
        let seconds = |limit: Option<Duration>| limit.map(|limit| limit.as_secs_f64());
        Ok((
            seconds(attempts.attempt_timeout()),
            seconds(attempts.remaining()),
        ))
    }
}
