//! Live configuration. Java pulls each candidate, validates it, and accepts or rejects it.

use std::sync::Arc;

use futures::StreamExt;
use quorate::config::{Config, ConfigRequest, ConfigSnapshot};
use quorate_bridge::Optional;

use crate::arguments::{Numbers, nanos};
use crate::client::RawClient;
use crate::error::{RawFailure, Result};
use crate::operation::operation;
use crate::stream::RawStream;
use crate::value::Value;

#[uniffi::export]
impl RawClient {
    fn config(
        &self,
        prefix: String,
        document: bool,
        json: bool,
        has_validator: bool,
        timeout: Option<i64>,
    ) -> Result<RawConfig> {
        let request = self
            .client
            .config(prefix)
            .with_flag(document, ConfigRequest::document)
            .with_flag(json, ConfigRequest::json)
            .with_duration("timeout", timeout, ConfigRequest::timeout)?;
        Ok(RawConfig(request.start(has_validator)?))
    }
}

/// The keys under a prefix, kept up to date.
#[derive(uniffi::Object)]
pub(crate) struct RawConfig(Config);

#[uniffi::export]
impl RawConfig {
    fn prefix(&self) -> String {
        self.0.prefix().to_owned()
    }

    fn next_candidate(&self) -> Result<i64> {
        let config = self.0.clone();
        operation(async move { config.next_candidate().await })
    }

    fn accept(&self) {
        self.0.accept();
    }

    fn reject(&self, reason: String) {
        self.0.reject(reason);
    }

    /// Waits until the accepted snapshot is in the cache directory.
    fn saved(&self) -> Result<i64> {
        let config = self.0.clone();
        operation(async move {
            config.saved().await;
            Ok(())
        })
    }

    fn freshness(&self) -> Value {
        let freshness = self.0.freshness();
        Value::Freshness {
            state: freshness.state.name().to_owned(),
            age: nanos(freshness.age),
            failure: freshness.error.map(RawFailure::from),
        }
    }

    fn rejection(&self) -> Value {
        self.0
            .rejection()
            .map_or(Value::Empty, |rejection| Value::Rejection {
                revision: rejection.revision,
                key: rejection.key,
                reason: rejection.message,
            })
    }

    /// The accepted snapshot, and then each later one.
    fn changes(&self) -> Arc<RawStream> {
        RawStream::new(self.0.changes().map(Ok))
    }

    fn stop(&self) {
        self.0.close();
    }
}

impl From<ConfigSnapshot> for Value {
    fn from(snapshot: ConfigSnapshot) -> Self {
        let values = snapshot
            .iter()
            .map(|value| (value.key().to_owned(), value.bytes().to_vec()));
        Self::Snapshot {
            revision: snapshot.revision(),
            values: values.collect(),
        }
    }
}
