//! The handle of a live configuration.
//!
//! JavaScript pulls each candidate snapshot, decodes and validates it on its own thread, and keeps
//! the accepted one, so that a read does not cross the native boundary.

use std::rc::Rc;
use std::sync::Arc;

use antidote::Mutex;
use futures::StreamExt;
use napi::bindgen_prelude::{BufferSlice, PromiseRaw};
use napi::{Env, sys};
use napi_derive::napi;
use quorate::config::{self, ConfigSnapshot};

use crate::delivery::{Cancel, Deliveries, IntoJs, Pending, give};
use crate::errors::Result;
use crate::stream::Stream;
use crate::values::{buffer, milliseconds};

/// A snapshot that waits to be accepted or rejected.
#[napi(object, object_from_js = false)]
pub struct Candidate<'env> {
    /// The store's revision.
    pub revision: i64,
    /// All keys, in order.
    pub keys: Vec<String>,
    /// The value of each key; `null` if the accepted snapshot has the same.
    pub values: Vec<Option<BufferSlice<'env>>>,
}

/// The newest candidate, and the snapshot that JavaScript has already decoded.
#[derive(Default)]
struct Snapshots {
    offered: Option<ConfigSnapshot>,
    accepted: Option<ConfigSnapshot>,
}

/// A candidate and the accepted snapshot.
struct Offer(ConfigSnapshot, Option<ConfigSnapshot>);

impl IntoJs for Offer {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let Self(offered, accepted) = self;
        let values = offered.iter().map(|value| {
            let old = accepted.as_ref().and_then(|old| old.get(value.key()));
            let changed = old.is_none_or(|old| old.bytes() != value.bytes());
            changed.then(|| buffer(env, value.bytes())).transpose()
        });
        let candidate = Candidate {
            revision: offered.revision(),
            keys: offered.iter().map(|value| value.key().to_owned()).collect(),
            values: values.collect::<Result<_>>()?,
        };
        give(env, candidate)
    }
}

/// Why the servers cannot be watched.
#[napi(object, object_from_js = false)]
pub struct ConfigFailure {
    /// The stable name of the error's code.
    pub code: &'static str,
    /// The error's message.
    pub message: String,
}

/// How current the values are.
#[napi(object, object_from_js = false, use_nullable = true)]
pub struct ConfigState {
    /// The source of the values.
    #[napi(ts_type = "'live' | 'stale' | 'snapshot'")]
    pub state: &'static str,
    /// Milliseconds since the values were last confirmed as current.
    pub age_ms: f64,
    /// Why the servers cannot be watched now.
    pub error: Option<ConfigFailure>,
}

/// Why the newest values of a configuration are not in force.
#[napi(object, object_from_js = false, use_nullable = true)]
pub struct ConfigRejection {
    /// The revision of the rejected values.
    pub revision: i64,
    /// The key whose value is not JSON, if that is the reason.
    pub key: Option<String>,
    /// The reason, such as the message of the validator's error.
    pub message: String,
}

/// A live configuration.
#[napi]
pub struct Config {
    config: config::Config,
    snapshots: Arc<Mutex<Snapshots>>,
    deliveries: Rc<Deliveries>,
}

impl Config {
    pub(crate) fn new(deliveries: &Rc<Deliveries>, config: config::Config) -> Self {
        Self {
            config,
            snapshots: Arc::default(),
            deliveries: Rc::clone(deliveries),
        }
    }
}

#[napi]
impl Config {
    /// The prefix, with its trailing slash.
    #[napi(getter)]
    pub fn prefix(&self) -> &str {
        self.config.prefix()
    }

    /// Waits for the next candidate.
    #[napi]
    pub fn next_candidate<'env>(
        &self,
        env: &'env Env,
        background: bool,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Candidate<'env>>> {
        let (config, snapshots) = (self.config.clone(), Arc::clone(&self.snapshots));
        let next = async move {
            let offered = config.next_candidate().await?;
            let mut snapshots = snapshots.lock();
            snapshots.offered = Some(offered.clone());
            Ok(Offer(offered, snapshots.accepted.clone()))
        };
        self.deliveries
            .start(env, Pending::background(background), cancel, next)
    }

    /// Puts the candidate in force.
    #[napi]
    pub fn accept(&self) {
        let mut snapshots = self.snapshots.lock();
        snapshots.accepted = snapshots.offered.take();
        self.config.accept();
    }

    /// Keeps the last accepted snapshot in force.
    #[napi]
    pub fn reject(&self, message: String) {
        self.config.reject(message);
    }

    /// Waits until the accepted snapshot is on disk.
    #[napi]
    pub fn saved<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let config = self.config.clone();
        self.deliveries
            .start(env, Pending::KeepsAlive, cancel, async move {
                config.saved().await;
                Ok(())
            })
    }

    /// How current the values are.
    #[napi]
    pub fn freshness(&self) -> ConfigState {
        let freshness = self.config.freshness();

        ConfigState {
            state: freshness.state.name(),
            age_ms: milliseconds(freshness.age),
            error: freshness.error.map(|error| ConfigFailure {
                code: error.code().name(),
                message: error.message().to_owned(),
            }),
        }
    }

    /// Why the newest values are not in force.
    #[napi]
    pub fn rejection(&self) -> Option<ConfigRejection> {
        self.config.rejection().map(|rejection| ConfigRejection {
            revision: rejection.revision,
            key: rejection.key,
            message: rejection.message,
        })
    }

    /// One item now, and one after each accepted snapshot, coalesced.
    #[napi]
    pub fn changes(&self) -> Stream {
        Stream::new(&self.deliveries, self.config.changes().map(|_| Ok(true)))
    }

    /// Stops the updates.
    #[napi]
    pub fn close(&self) {
        self.config.close();
    }
}
