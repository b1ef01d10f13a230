//! Picks by key from a service whose instances are the workers of partitions.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwapOption;
use quorate_balance::PickContext;
use quorate_partition::routing::{METADATA, Owners};
use quorate_policy::Call;
use quorate_policy::router::{self, RoutedPick};
use quorate_types::{Error, ErrorCode, Instance, InstanceList, worker};

use super::service::Service;
use crate::engine::view::CacheState;
use crate::traffic::SeriesId;

/// The owners of a service's partitions, if it has any.
#[derive(Default)]
pub(super) struct Partitioned {
    /// Whether `current` is set: all that a pick from any other service reads.
    is_set: AtomicBool,
    current: ArcSwapOption<Workers>,
}

struct Workers {
    instances: InstanceList,
    /// The owners, by endpoint id. The first pick by key builds the table.
    owners: OnceLock<Option<Owners<String>>>,
}

fn is_worker(instance: &Instance) -> bool {
    instance.metadata.contains_key(METADATA)
}

impl Partitioned {
    #[inline]
    pub(super) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Relaxed)
    }

    /// Whether the new list has a worker. For other services, it reads only the changes.
    pub(super) fn applies(&self, old: &InstanceList, new: &InstanceList) -> bool {
        match self.is_set() {
            true => new.iter().any(|instance| is_worker(instance)),
            false => {
                (old.changes_to(new)).any(|change| change.new.is_some_and(|new| is_worker(new)))
            }
        }
    }

    pub(super) fn set(&self, instances: Option<&InstanceList>) {
        if self.is_set.swap(instances.is_some(), Ordering::Relaxed) || instances.is_some() {
            self.current.store(instances.cloned().map(|instances| {
                let owners = OnceLock::new();
                Arc::new(Workers { instances, owners })
            }));
        }
    }
}

impl Workers {
    /// Another region has a group of its own, which counts only if this region has none.
    fn owners(&self) -> Option<&Owners<String>> {
        let of_region = |is_local: bool| {
            let instances = self.instances.iter();
            let instances = instances.filter(|instance| instance.region().is_none() == is_local);
            Owners::new(instances.filter_map(|instance| {
                let statement = instance.metadata.get(METADATA)?.as_str();
                Some((instance.endpoint_id().into_owned(), statement))
            }))
        };
        let build = || of_region(true).or_else(|| of_region(false));
        self.owners.get_or_init(build).as_ref()
    }
}

/// `None` if the call has no key. A retry goes to the worker that waits for the partition, if there is one.
#[inline(never)]
pub(super) fn pick(
    service: &Service,
    state: CacheState,
    call: &Call<'_>,
    context: &PickContext<'_>,
) -> Option<Result<RoutedPick<SeriesId>, Error>> {
    let hash = router::key(&service.balancer, call, context)?;
    let workers = service.partitioned.current.load();
    let owners = workers.as_ref()?.owners()?;
    let candidates = owners.candidates(hash);
    let is_untried =
        |id: &&String| !(context.exclude.iter()).any(|tried| worker::endpoint_id(tried) == **id);
    let mut in_order = candidates
        .clone()
        .filter(is_untried)
        .chain(candidates.clone());
    let picked = in_order.find_map(|id| router::pick_only(&service.balancer, call, context, id));
    Some(picked.ok_or_else(|| {
        service.traffic.unrouted(SeriesId::PLAIN);
        let partition = match owners.index(hash) {
            Some(index) => format!("partition {index}"),
            None => "the partition that the key names".to_owned(),
        };
        let problem = match candidates.clone().next() {
            Some(id) => format!("belongs to {id}, which is not up with a weight above 0"),
            None => "has no owner; retry, or see 'quorate partitions'".to_owned(),
        };
        let message = format!(
            "service {}: {partition} {problem} (view: {state})",
            service.key
        );
        Error::new(ErrorCode::NoEndpoints, message).with_live_view(state == CacheState::Live)
    }))
}
