//! A limit on a count, whose error names the flag that raises it.

use quorate_share::Usage;
use quorate_types::{Error, ErrorCode};

/// The maximum of some count, and the flag that sets it.
#[derive(Clone, Debug)]
pub struct Limit {
    flag: &'static str,
    max: usize,
}

impl Limit {
    /// A limit at its default value.
    #[must_use]
    pub fn new(flag: &'static str, default: usize) -> Self {
        Self { flag, max: default }
    }

    /// The same limit with the operator's value, if there is one.
    #[must_use]
    pub fn set_to(self, explicit: Option<usize>) -> Self {
        Self {
            max: explicit.unwrap_or(self.max),
            ..self
        }
    }

    /// Whether adding one to `count` exceeds the limit.
    #[must_use]
    pub fn is_reached(&self, count: usize) -> bool {
        count >= self.max
    }

    /// Admits one more `what` like [`check`](Self::check), for a limit that holders share.
    ///
    /// # Errors
    /// Those of `check`, if the holder has its share.
    pub fn check_share(&self, what: &str, usage: Usage) -> Result<(), Error> {
        if usage.admits(1, self.max) {
            return Ok(());
        }
        self.check(what, usage.total)
    }

    /// Admits one more `what` beside `count` others.
    ///
    /// # Errors
    /// `ResourceExhausted` at the limit.
    pub fn check(&self, what: &str, count: usize) -> Result<(), Error> {
        let Self { flag, max } = self;
        if !self.is_reached(count) {
            return Ok(());
        }
        Err(Error::new(
            ErrorCode::ResourceExhausted,
            format!("{what} limit reached ({max}); raise the server's {flag} to allow more"),
        ))
    }
}
