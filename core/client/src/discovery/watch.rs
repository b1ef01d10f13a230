//! Following a service: what changed, as often as the program asks, never more than it can take.
//!
//! Nothing is queued. A watch remembers the view it last told of and compares it with the newest:
//! a slow program skips what happened in between and sees only the result.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::{Stream, StreamExt, future, stream};
use quorate_types::{Error, Instance, InstanceList, RemovalReason};
use tokio_stream::wrappers::WatchStream;

use super::service::{Published, Service};
use super::view::{Freshness, ListView, ServiceView};
use crate::client::Inner;

/// Something happened to a service.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ServiceEvent {
    /// The first event: everything known.
    Snapshot {
        /// The view.
        view: ServiceView,
    },
    /// Instances came, changed or went.
    Changed {
        /// The view after it.
        view: ServiceView,
        /// New instances.
        added: Vec<Arc<Instance>>,
        /// Changed instances, as they are now.
        updated: Vec<Arc<Instance>>,
        /// Instances that went, and why.
        removed: Vec<Removed>,
    },
    /// The thread of changes was lost and the service fetched whole: read the view anew.
    Resync {
        /// The view after it.
        view: ServiceView,
    },
    /// Only the freshness changed: contact with the servers was lost or found, or the view became
    /// complete.
    State {
        /// The freshness now.
        freshness: Freshness,
    },
    /// The client may not discover the service. It keeps what it has, picks continue from that, and the watch resumes
    /// if access is granted.
    Denied {
        /// `permission_denied` or `unauthenticated`.
        error: Error,
    },
}

/// An instance that is no longer there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removed {
    /// As it was last seen.
    pub instance: Arc<Instance>,
    /// Why it went; `None` if no server said.
    pub reason: Option<RemovalReason>,
}

/// For the bindings: a [`ServiceEvent`] that costs what has changed, with the view after it.
#[doc(hidden)]
#[derive(Debug)]
pub struct ServiceUpdate {
    pub kind: UpdateKind,
    pub view: ListView,
    pub added: Vec<Arc<Instance>>,
    pub updated: Vec<Arc<Instance>>,
    pub removed: Vec<Removed>,
}

/// The variant of [`ServiceEvent`] that an update stands for.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateKind {
    Snapshot,
    Changed,
    Resync,
    State,
}

impl UpdateKind {
    /// The name that the bindings show.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Snapshot => "snapshot",
            Self::Changed => "changed",
            Self::Resync => "resync",
            Self::State => "state",
        }
    }

    /// Whether the bindings list all instances as added.
    #[must_use]
    pub const fn is_whole(self) -> bool {
        matches!(self, Self::Snapshot | Self::Resync)
    }
}

impl From<ServiceUpdate> for ServiceEvent {
    fn from(update: ServiceUpdate) -> Self {
        let view = ServiceView::from(update.view);
        match update.kind {
            UpdateKind::Snapshot => Self::Snapshot { view },
            UpdateKind::Changed => Self::Changed {
                view,
                added: update.added,
                updated: update.updated,
                removed: update.removed,
            },
            UpdateKind::Resync => Self::Resync { view },
            UpdateKind::State => Self::State {
                freshness: view.freshness,
            },
        }
    }
}

/// A stream of [`ServiceEvent`]s: a snapshot first, then what changes. Ends when the client is
/// closed. Dropping it ends the watch.
#[must_use = "a watch does nothing until it is polled"]
pub struct ServiceWatch {
    service: Arc<Service>,
    publications: WatchStream<u64>,
    /// What the program was last told of.
    told: Option<Arc<Published>>,
    is_denied: bool,
    /// At most three: a change, the state after it, and a denial.
    ready: VecDeque<Result<ServiceUpdate, Error>>,
    /// Keeps the client's background work alive.
    _client: Arc<Inner>,
}

impl ServiceWatch {
    pub(crate) fn new(service: Arc<Service>, client: Arc<Inner>) -> Self {
        Self {
            publications: WatchStream::new(service.publications()),
            service,
            told: None,
            is_denied: false,
            ready: VecDeque::with_capacity(3),
            _client: client,
        }
    }

    /// The events, each with the view after it: one that tells only of the freshness goes with
    /// the instances told of before. [`ServiceEvent::Denied`] is left out.
    pub fn with_views(
        mut self,
    ) -> impl Stream<Item = (ServiceEvent, ServiceView)> + Send + 'static {
        stream::poll_fn(move |cx| self.poll_update(cx))
            .filter_map(|update| future::ready(update.ok().map(with_view)))
    }

    /// As [`with_views`](Self::with_views), but a denial is an error that ends the stream.
    pub fn try_with_views(
        self,
    ) -> impl Stream<Item = Result<(ServiceEvent, ServiceView), Error>> + Send + 'static {
        self.updates().map(|update| update.map(with_view))
    }

    /// For the bindings: as [`try_with_views`](Self::try_with_views), without a copy of the instances for each event.
    #[doc(hidden)]
    pub fn updates(self) -> impl Stream<Item = Result<ServiceUpdate, Error>> + Send + 'static {
        stream::unfold(Some(self), |watch| async move {
            let mut watch = watch?;
            let update = future::poll_fn(|cx| watch.poll_update(cx)).await?;
            let rest = update.is_ok().then_some(watch);
            Some((update, rest))
        })
    }

    fn poll_update(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<ServiceUpdate, Error>>> {
        loop {
            if let Some(update) = self.ready.pop_front() {
                return Poll::Ready(Some(update));
            }
            // The first poll gives the present count at once, so nothing published before is missed.
            if ready!(Pin::new(&mut self.publications).poll_next(cx)).is_none()
                || self.service.published().closed
            {
                return Poll::Ready(None);
            }
            self.catch_up();
        }
    }

    fn catch_up(&mut self) {
        let newest = self.service.published();
        self.compare(&newest);
        let was_denied = std::mem::replace(&mut self.is_denied, newest.denial().is_some());
        if let Some(error) = newest.denial().filter(|_| !was_denied).cloned() {
            self.ready.push_back(Err(error));
        }
    }

    /// Compares the newest view with the one last told of.
    fn compare(&mut self, newest: &Arc<Published>) {
        if newest.state.is_none() {
            return;
        }
        let mut tell = |kind, change: Difference| {
            self.ready.push_back(Ok(ServiceUpdate {
                kind,
                view: self.service.list(newest),
                added: change.added,
                updated: change.updated,
                removed: change.removed,
            }));
        };
        let Some(told) = self.told.replace(Arc::clone(newest)) else {
            return tell(UpdateKind::Snapshot, Difference::default());
        };
        if newest.resyncs != told.resyncs {
            return tell(UpdateKind::Resync, Difference::default());
        }
        let mut change = difference(&told.instances, &newest.instances);
        let any =
            !(change.added.is_empty() && change.updated.is_empty() && change.removed.is_empty());
        if any {
            for removed in &mut change.removed {
                removed.reason = newest
                    .departures
                    .iter()
                    .rfind(|departed| departed.instance.id == removed.instance.id)
                    .and_then(|departed| departed.reason);
            }
            tell(UpdateKind::Changed, change);
        }
        if newest.state != told.state || newest.complete != told.complete {
            tell(UpdateKind::State, Difference::default());
        }
    }
}

fn with_view(update: ServiceUpdate) -> (ServiceEvent, ServiceView) {
    let view = update.view.clone().into();
    (update.into(), view)
}

impl Stream for ServiceWatch {
    type Item = ServiceEvent;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<ServiceEvent>> {
        let denied = |error| ServiceEvent::Denied { error };
        (self.poll_update(cx)).map(|next| Some(next?.map_or_else(denied, ServiceEvent::from)))
    }
}

impl std::fmt::Debug for ServiceWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServiceWatch")
            .field("service", &self.service.key)
            .finish_non_exhaustive()
    }
}

#[derive(Debug, Default)]
struct Difference {
    added: Vec<Arc<Instance>>,
    updated: Vec<Arc<Instance>>,
    removed: Vec<Removed>,
}

/// What it takes to get from one sorted list to another.
fn difference(before: &InstanceList, after: &InstanceList) -> Difference {
    let mut difference = Difference::default();
    for change in before.changes_to(after) {
        match (change.old, change.new) {
            (Some(a), Some(b)) if a.same_content(b) => {}
            (Some(_), Some(b)) => difference.updated.push(Arc::clone(b)),
            (Some(a), None) => difference.removed.push(Removed {
                instance: Arc::clone(a),
                reason: None,
            }),
            (None, Some(b)) => difference.added.push(Arc::clone(b)),
            (None, None) => {}
        }
    }
    difference
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(entries: &[(&str, u16)]) -> InstanceList {
        let instance = |(id, weight): &(&str, u16)| {
            let mut instance = Instance::new("h:1");
            instance.id = (*id).to_owned();
            instance.weight = *weight;
            Arc::new(instance)
        };
        entries.iter().map(instance).collect()
    }

    fn ids(instances: &[Arc<Instance>]) -> Vec<&str> {
        instances.iter().map(|i| i.id.as_str()).collect()
    }

    #[test]
    fn the_difference_names_each_once() {
        let before = list(&[("a", 1), ("b", 1), ("c", 1), ("e", 1)]);
        let after = list(&[("b", 1), ("c", 2), ("d", 1), ("e", 1), ("f", 1)]);
        let change = difference(&before, &after);
        assert_eq!(ids(&change.added), ["d", "f"]);
        assert_eq!(ids(&change.updated), ["c"]);
        assert_eq!(change.removed.len(), 1);
        assert_eq!(change.removed[0].instance.id, "a");
        let none = difference(&after, &after);
        assert!(none.added.is_empty() && none.updated.is_empty() && none.removed.is_empty());
        assert_eq!(difference(&list(&[]), &after).added.len(), 5);
        assert_eq!(difference(&after, &list(&[])).removed.len(), 5);
    }
}
