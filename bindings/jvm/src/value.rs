//! The result of any operation or stream. One enum generates less Kotlin than a record and an accessor for each.

use std::collections::HashMap;
use std::sync::Arc;

use crate::client::RawServer;
use crate::discovery::{RawInstance, RawRemoved, RawSummary, RawView};
use crate::error::RawFailure;
use crate::guard::RawGuard;
use crate::kv::{RawKeyEvent, RawKeyValue};
use crate::queue::RawItem;
use crate::registration::{RawCheck, RawRegistration};

#[derive(uniffi::Enum)]
pub(crate) enum Value {
    /// No result, an absent one, or the end of a stream.
    Empty,
    Flag {
        value: bool,
    },
    Count {
        value: i64,
    },
    Text {
        value: String,
    },
    Texts {
        texts: Vec<String>,
    },
    Put {
        revision: i64,
        previous: Option<RawKeyValue>,
    },
    Range {
        kvs: Vec<RawKeyValue>,
        count: i64,
        more: bool,
        revision: i64,
    },
    Txn {
        succeeded: bool,
        revision: i64,
        results: Vec<Value>,
    },
    Batch {
        revision: i64,
        events: Vec<RawKeyEvent>,
    },
    /// Only a claim has an item, and only a scheduled run has a time, in milliseconds since 1970.
    Guard {
        guard: Arc<RawGuard>,
        name: String,
        key: Vec<u8>,
        token: i64,
        item: Option<RawItem>,
        scheduled: Option<i64>,
    },
    Lease {
        guard: Arc<RawGuard>,
        id: i64,
        ttl: i64,
    },
    Leader {
        value: Vec<u8>,
        key: Vec<u8>,
        token: i64,
    },
    LeaseInfo {
        id: i64,
        granted: i64,
        remaining: i64,
        keys: Vec<Vec<u8>>,
    },
    QueueStatus {
        ready: i64,
        claimed: i64,
        delayed: i64,
        dead: i64,
        waiting: i64,
        opened: bool,
        paused: bool,
    },
    Items {
        items: Vec<RawItem>,
    },
    Registration {
        registration: Arc<RawRegistration>,
        id: String,
        namespace: String,
        service: String,
        address: String,
    },
    Check {
        check: Arc<RawCheck>,
        patience: i64,
    },
    View {
        view: RawView,
    },
    Services {
        services: Vec<RawSummary>,
    },
    Servers {
        servers: Vec<RawServer>,
    },
    ServiceEvent {
        kind: String,
        view: RawView,
        added: Vec<RawInstance>,
        updated: Vec<RawInstance>,
        removed: Vec<RawRemoved>,
    },
    Policy {
        revision: i64,
        json: String,
    },
    Snapshot {
        revision: i64,
        values: HashMap<String, Vec<u8>>,
    },
    Freshness {
        state: String,
        age: i64,
        failure: Option<RawFailure>,
    },
    Rejection {
        revision: i64,
        key: Option<String>,
        reason: String,
    },
}

impl From<()> for Value {
    fn from((): ()) -> Self {
        Self::Empty
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Self::Flag { value }
    }
}

impl From<u64> for Value {
    fn from(count: u64) -> Self {
        let value = count.cast_signed();
        Self::Count { value }
    }
}

impl From<String> for Value {
    fn from(value: String) -> Self {
        Self::Text { value }
    }
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Empty, T::into)
    }
}

/// Converts each element.
pub(crate) fn list<T, U: From<T>>(items: impl IntoIterator<Item = T>) -> Vec<U> {
    items.into_iter().map(U::from).collect()
}
