//! The clients and services that JNI calls name by number. A stale number is an error, never a dangling pointer.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};

use antidote::RwLock;
use quorate::{Client, Error, ErrorCode, ServiceHandle};

use crate::error::invalid;

pub(crate) enum Target {
    Client(Client),
    Service(ServiceHandle),
}

static TARGETS: RwLock<BTreeMap<i64, Target>> = RwLock::new(BTreeMap::new());

/// Keeps a target's number valid until it is dropped.
pub(crate) struct Listed(i64);

impl Listed {
    pub(crate) fn new(target: Target) -> Self {
        static NEXT: AtomicI64 = AtomicI64::new(1);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        TARGETS.write().insert(number, target);
        Self(number)
    }

    pub(crate) fn number(&self) -> i64 {
        self.0
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        // Dropped after the lock is released.
        let _target = TARGETS.write().remove(&self.0);
    }
}

/// Calls `call`, which must not wait, with the target of this number.
pub(crate) fn with<T>(number: i64, call: impl FnOnce(&Target) -> T) -> Result<T, Error> {
    let found = TARGETS.read().get(&number).map(call);
    found.ok_or_else(|| Error::new(ErrorCode::Closed, "the client or service is closed"))
}

/// Calls `call` with the client of this number, like [`with`]. Fails for a service's number.
pub(crate) fn with_client<T>(number: i64, call: impl FnOnce(&Client) -> T) -> Result<T, Error> {
    with(number, |target| match target {
        Target::Client(client) => Ok(call(client)),
        Target::Service(_) => Err(invalid("the number is not that of a client")),
    })?
}
