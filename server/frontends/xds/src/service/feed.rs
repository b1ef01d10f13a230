//! Follows one service in the registry, for all streams that use it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::v1::watch_service_response::Body;
use quorate_proto::{convert, v1};
use quorate_server_service::{FeedEvent, Permitted};
use quorate_types::{Error, Instance, InstanceStatus, ServiceKey, worker};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use super::state::State;

/// The states of one service. There is none until this member has had a complete view of it.
pub(super) struct Feed {
    /// Closed when the server stops.
    pub(super) states: watch::Receiver<Option<Arc<State>>>,
    _task: AbortOnDropHandle<()>,
}

impl Feed {
    pub(super) fn open(user: &Permitted, service: &ServiceKey) -> Result<Self, Error> {
        let (sender, states) = watch::channel(None);
        let following = follow(user.feed(service, true)?, service.clone(), sender);
        Ok(Self {
            states,
            _task: AbortOnDropHandle::new(tokio::spawn(following)),
        })
    }

    pub(super) fn state(&self) -> Option<Arc<State>> {
        self.states.borrow().clone()
    }
}

async fn follow(
    feed: quorate_server_service::Feed,
    service: ServiceKey,
    states: watch::Sender<Option<Arc<State>>>,
) {
    let mut instances = Instances::default();
    loop {
        let readmission = instances.ejected.values().min().copied();
        tokio::select! {
            event = feed.next() => match event {
                Ok(FeedEvent::Instances(response)) => instances.apply(response.body),
                Ok(FeedEvent::Governance(Some(list))) => instances.eject(list),
                Ok(FeedEvent::Governance(None)) => {}
                Err(_) => return,
            },
            () = sleep_until(readmission.unwrap_or_else(Instant::now)), if readmission.is_some() => {
                instances.ejected.retain(|_, until| *until > Instant::now());
            }
        }
        if instances.was_complete {
            let state = State::new(service.clone(), feed.policy(), instances.current());
            states.send_replace(Some(Arc::new(state)));
        }
    }
}

#[derive(Default)]
struct Instances {
    by_id: BTreeMap<String, Arc<Instance>>,
    was_complete: bool,
    /// The end of each fleet ejection, by instance id.
    ejected: HashMap<String, Instant>,
}

impl Instances {
    /// An incomplete snapshot removes only the instances that it has a tombstone for.
    fn apply(&mut self, body: Option<Body>) {
        let (upserted, removed) = match body {
            Some(Body::Snapshot(snapshot)) => {
                if snapshot.complete {
                    self.by_id.clear();
                    self.was_complete = true;
                }
                (snapshot.instances, snapshot.removed)
            }
            Some(Body::Delta(delta)) => (delta.upserted, delta.removed),
            None => return,
        };
        for removal in removed {
            // Revision 0: an override has taken the instance out of the view.
            let covers =
                |one: &Arc<Instance>| removal.revision == 0 || removal.revision >= one.revision;
            if self.by_id.get(&removal.id).is_some_and(covers) {
                self.by_id.remove(&removal.id);
            }
        }
        for instance in upserted {
            if let Ok(instance) = convert::instance(Some(instance)) {
                self.by_id.insert(instance.id.clone(), Arc::new(instance));
            }
        }
    }

    fn eject(&mut self, list: v1::FleetEjections) {
        let end = |remaining_ms: u32| Instant::now() + Duration::from_millis(remaining_ms.into());
        let ejections = list.instances.into_iter();
        self.ejected = ejections
            .map(|one| (one.id, end(one.remaining_ms)))
            .collect();
    }

    /// An ejected instance counts as down, and the workers at an address count as one.
    fn current(&self) -> Vec<Arc<Instance>> {
        let current = |(id, instance): (&String, &Arc<Instance>)| {
            if !self.ejected.contains_key(&*worker::endpoint_id(id)) {
                return instance.clone();
            }
            Arc::new(Instance {
                status: InstanceStatus::Down,
                ..Instance::clone(instance)
            })
        };
        worker::endpoints(Vec::from_iter(self.by_id.iter().map(current))).into_owned()
    }
}
