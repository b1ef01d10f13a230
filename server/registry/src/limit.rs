//! A limit that earlier releases did not have. Its default only logs a warning in an upgraded cluster, which may have
//! been above it all along.

use quorate_share::Usage;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_types::{Error, ErrorCode};

/// The maximum of some count, and the flag that sets it.
#[derive(Clone, Debug)]
pub struct Limit {
    flag: &'static str,
    max: usize,
    is_explicit: bool,
    /// The count at which to warn again.
    next_warning: Arc<AtomicUsize>,
}

impl Limit {
    /// A limit at its default value.
    #[must_use]
    pub fn new(flag: &'static str, default: usize) -> Self {
        Self {
            flag,
            max: default,
            is_explicit: false,
            next_warning: Arc::default(),
        }
    }

    /// The same limit with the operator's value, if there is one.
    #[must_use]
    pub fn set_to(self, explicit: Option<usize>) -> Self {
        Self {
            max: explicit.unwrap_or(self.max),
            is_explicit: explicit.is_some(),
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
    pub fn check_share(&self, what: &str, usage: Usage, is_upgraded: bool) -> Result<(), Error> {
        if (self.is_explicit || !is_upgraded) && usage.admits(1, self.max) {
            return Ok(());
        }
        self.check(what, usage.total, is_upgraded)
    }

    /// Admits one more `what` beside `count` others.
    ///
    /// # Errors
    /// `ResourceExhausted` at the limit, unless it is the default and the cluster `is_upgraded`. That is logged instead,
    /// and again whenever the count has grown by a tenth.
    pub fn check(&self, what: &str, count: usize, is_upgraded: bool) -> Result<(), Error> {
        let Self { flag, max, .. } = self;
        if !self.is_reached(count) {
            return Ok(());
        }
        if self.is_explicit || !is_upgraded {
            return Err(Error::new(
                ErrorCode::ResourceExhausted,
                format!("{what} limit reached ({max}); raise the server's {flag} to allow more"),
            ));
        }
        let advance = |next| (count >= next).then_some(count + count / 10 + 1);
        let advanced =
            self.next_warning
                .fetch_update(Ordering::Relaxed, Ordering::Relaxed, advance);
        if advanced.is_ok() {
            tracing::warn!(
                count,
                "the default {what} limit ({max}) is exceeded; an upgraded cluster enforces it only if {flag} is set"
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_default_limit_of_an_upgraded_cluster_admits_more() {
        for (explicit, is_upgraded) in [(Some(2), true), (Some(2), false), (None, false)] {
            let limit = Limit::new("--max-things", 2).set_to(explicit);
            limit.check("thing", 1, is_upgraded).unwrap();
            let error = limit.check("thing", 2, is_upgraded).unwrap_err();
            assert_eq!(error.code(), ErrorCode::ResourceExhausted);
            assert!(error.message().contains("--max-things"), "{error}");
        }
        let limit = Limit::new("--max-things", 100);
        let mut warned_at = Vec::new();
        for count in 0..130 {
            let before = limit.next_warning.load(Ordering::Relaxed);
            limit.check("thing", count, true).unwrap();
            if limit.next_warning.load(Ordering::Relaxed) != before {
                warned_at.push(count);
            }
        }
        assert_eq!(warned_at, [100, 111, 123]);
    }
}
