//! One service's policy as `admit` and `Client::policy` read it, without a lock.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use antidote::Mutex;
use arc_swap::ArcSwap;
use quorate_policy::{Admitter, Policy};
use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::sync::Notify;

use crate::engine::policies::{Readiness, Revision};
use crate::traffic::ServedCounts;

#[derive(Default)]
struct State {
    /// `None` while the policy is awaited.
    readiness: Option<Result<(), Error>>,
    /// The revision in force, if it has a policy.
    revision: Option<Arc<Revision>>,
}

pub(crate) struct Provider {
    pub(crate) key: ServiceKey,
    pub(crate) admitter: Admitter,
    pub(crate) served: ServedCounts,
    /// The id that was deregistered last. A worker sends its last report after that.
    pub(super) former_instance: Mutex<Option<String>>,
    state: ArcSwap<State>,
    changed: Notify,
    /// Whether `admit` has been called. Until then the process takes no share of a fleet limit.
    is_admitting: AtomicBool,
    admits_without_policy: bool,
}

impl Provider {
    pub(super) fn new(key: ServiceKey, admits_without_policy: bool) -> Self {
        Self {
            key,
            admitter: Admitter::default(),
            served: ServedCounts::default(),
            former_instance: Mutex::new(None),
            state: ArcSwap::default(),
            changed: Notify::new(),
            is_admitting: AtomicBool::new(false),
            admits_without_policy,
        }
    }

    /// Puts a revision in force; returns whether the policy has changed. The session's lock orders the calls.
    pub(super) fn install(&self, revision: Option<&Arc<Revision>>, readiness: Readiness) -> bool {
        let revision = revision.filter(|revision| revision.policy.is_some());
        let has_changed =
            revision.map(Arc::as_ptr) != self.state.load().revision.as_ref().map(Arc::as_ptr);
        if has_changed {
            let policy = revision.and_then(|revision| revision.policy.as_deref());
            self.admitter
                .set_policy(policy.unwrap_or(&Policy::default()));
        }
        let unavailable = |cause: &dyn Display| {
            let message = format!("cannot get the policy of service {}: {cause}", self.key);
            Some(Err(Error::new(ErrorCode::Unavailable, message)))
        };
        let readiness = match readiness {
            Readiness::Pending => None,
            Readiness::Ready => Some(Ok(())),
            Readiness::Unknown if self.admits_without_policy => Some(Ok(())),
            Readiness::Unknown => unavailable(
                &"no server is reachable, and the disk cache lacks it; to admit all calls meanwhile, \
                  set QUORATE_ADMIT_WITHOUT_POLICY=true",
            ),
            Readiness::Withheld(cause) => unavailable(&cause),
        };
        self.publish(readiness, revision.cloned());
        has_changed
    }

    pub(super) fn close(&self) {
        self.publish(Some(Err(super::closed())), None);
    }

    /// Whether `admit` can decide; `None` while the policy is awaited.
    pub(crate) fn readiness(&self) -> Option<Result<(), Error>> {
        self.state.load().readiness.clone()
    }

    pub(crate) async fn ready(&self) -> Result<(), Error> {
        loop {
            let changed = self.changed.notified();
            if let Some(readiness) = self.readiness() {
                return readiness;
            }
            changed.await;
        }
    }

    pub(crate) fn revision(&self) -> Result<Option<Arc<Revision>>, Error> {
        let state = self.state.load();
        match &state.readiness {
            Some(Err(error)) if error.code() == ErrorCode::Closed => Err(error.clone()),
            _ => Ok(state.revision.clone()),
        }
    }

    pub(crate) fn policy(&self) -> Option<Arc<Policy>> {
        self.state.load().revision.as_ref()?.policy.clone()
    }

    /// Notes a call of `admit`; returns whether it is the first.
    pub(crate) fn start_admitting(&self) -> bool {
        !self.is_admitting() && !self.is_admitting.swap(true, Ordering::Relaxed)
    }

    pub(super) fn is_admitting(&self) -> bool {
        self.is_admitting.load(Ordering::Relaxed)
    }

    fn publish(&self, readiness: Option<Result<(), Error>>, revision: Option<Arc<Revision>>) {
        self.state.store(Arc::new(State {
            readiness,
            revision,
        }));
        self.changed.notify_waiters();
    }
}
