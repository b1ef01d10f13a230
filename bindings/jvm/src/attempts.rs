//! Retries of one request, for the adapters. Picks are returned as numeric tickets.

use std::sync::Arc;

use antidote::Mutex;
use quorate::exchange::{self, Attempts, Retry};

use crate::arguments::{count, nanos};
use crate::call::Description;
use crate::client::RawClient;
use crate::error::{Result, invalid};
use crate::pick::{PICKS, verdict};

#[derive(uniffi::Object)]
pub(crate) struct RawAttempts(Mutex<Attempts>);

#[uniffi::export]
impl RawClient {
    /// `call` names the service. `retries` applies if the policy has no `attempts`.
    fn attempts(&self, call: Vec<u8>, retries: i32) -> Result<Arc<RawAttempts>> {
        let described = Description::decode(&call)?;
        let service = self.client.service(described.service)?;
        let attempts = Attempts::new(service, described.owned(), Some(count("retries", retries)?));
        Ok(Arc::new(RawAttempts(Mutex::new(attempts))))
    }
}

#[uniffi::export]
impl RawAttempts {
    fn pick(&self) -> Result<i64> {
        Ok(PICKS.insert(self.0.lock().pick()?))
    }

    fn another(&self, skipped: Vec<String>) -> Option<i64> {
        let skipped: Vec<&str> = skipped.iter().map(String::as_str).collect();
        Some(PICKS.insert(self.0.lock().another(&skipped)?))
    }

    /// `status` is negative without a response.
    fn retry(
        &self,
        instance: String,
        outcome: i32,
        status: i32,
        is_marked: bool,
        is_idempotent: bool,
        has_expired: bool,
    ) -> Result<Option<i64>> {
        let unknown = || invalid(format!("{outcome} is not an outcome"));
        let pick = self.0.lock().retry(Retry {
            instance: &instance,
            verdict: verdict(outcome, -1, status, is_marked).ok_or_else(unknown)?,
            is_idempotent,
            has_expired,
        });
        Ok(pick.map(|pick| PICKS.insert(pick)))
    }

    fn remaining(&self) -> Option<i64> {
        self.0.lock().remaining().map(nanos)
    }

    fn attempt_timeout(&self) -> Option<i64> {
        self.0.lock().attempt_timeout().map(nanos)
    }
}

/// Whether a request with this HTTP method may run twice.
#[uniffi::export]
fn is_idempotent(method: String) -> bool {
    exchange::is_idempotent(&method)
}
