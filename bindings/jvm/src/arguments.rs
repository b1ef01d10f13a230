//! Java's signed numbers to and from the core's durations and counts.

use std::time::Duration;

use quorate::Error;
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

/// Optional arguments for the core's builders.
pub(crate) trait Optional: Sized {
    fn with<T>(self, value: Option<T>, set: impl FnOnce(Self, T) -> Self) -> Self {
        match value {
            Some(value) => set(self, value),
            None => self,
        }
    }

    fn with_flag(self, flag: bool, set: impl FnOnce(Self) -> Self) -> Self {
        if flag { set(self) } else { self }
    }

    fn with_duration(
        self,
        name: &str,
        nanos: Option<i64>,
        set: impl FnOnce(Self, Duration) -> Self,
    ) -> Result<Self, Error> {
        Ok(self.with(nanos.map(|nanos| duration(name, nanos)).transpose()?, set))
    }

    fn with_count<T: TryFrom<u64>>(
        self,
        name: &str,
        value: Option<i64>,
        set: impl FnOnce(Self, T) -> Self,
    ) -> Result<Self, Error> {
        Ok(self.with(value.map(|value| count(name, value)).transpose()?, set))
    }
}

impl<B> Optional for B {}
