//! Java's signed numbers to and from the core's durations and counts.

use std::time::Duration;

use quorate::Error;
use quorate_bridge::Optional;
use quorate_types::input;

use crate::error::invalid;

pub(crate) fn duration(name: &str, nanos: i64) -> Result<Duration, Error> {
    let nanos =
        u64::try_from(nanos).map_err(|_| invalid(format!("{name} must not be negative")))?;
    Ok(Duration::from_nanos(nanos))
}

pub(crate) fn timeout(nanos: Option<i64>) -> Result<Option<Duration>, Error> {
    nanos.map(|nanos| duration("timeout", nanos)).transpose()
}

/// A non-negative integer that fits `T`.
pub(crate) fn count<T: TryFrom<u64>>(name: &str, value: impl Into<i64>) -> Result<T, Error> {
    input::named(name, &value.into().to_string(), input::count)
}

pub(crate) fn nanos(duration: Duration) -> i64 {
    duration.as_nanos().try_into().unwrap_or(i64::MAX)
}

/// Optional durations and counts for the core's builders.
pub(crate) trait Numbers: Optional {
    fn with_duration(
        self,
        name: &str,
        nanos: Option<i64>,
        set: impl FnOnce(Self, Duration) -> Self,
    ) -> Result<Self, Error> {
        self.try_with(nanos, |nanos| duration(name, nanos), set)
    }

    fn with_count<T: TryFrom<u64>>(
        self,
        name: &str,
        value: Option<i64>,
        set: impl FnOnce(Self, T) -> Self,
    ) -> Result<Self, Error> {
        self.try_with(value, |value| count(name, value), set)
    }
}

impl<B> Numbers for B {}
