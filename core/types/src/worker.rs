//! Several processes behind one port.
//!
//! Each worker of a web server registers an instance with the id `ADDRESS#PID`, so that none replaces or removes
//! another's. A caller cannot choose among them, so they are one *endpoint*, whose id is the address. An instance that
//! has the address as its id belongs to it too. Any other instance is an endpoint by itself.

use std::borrow::{Borrow, Cow};
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::origin::STANDBY_METADATA;
use crate::{Instance, InstanceList, InstanceStatus};

/// In place of a process id: the instance that keeps an address listed while a worker is replaced.
pub const PLACEHOLDER: &str = "0";

/// The parts of `ADDRESS#PID`, or of `ADDRESS#PID@ORIGIN` for a [copy](crate::origin::copy_id).
#[derive(Clone, Copy, Debug)]
pub struct WorkerId<'a> {
    address: &'a str,
    pid: &'a str,
    origin: &'a str,
}

impl<'a> WorkerId<'a> {
    /// `None` unless the instance with this id, address and zone is a worker. A Nacos client's instance has the id
    /// `ADDRESS#ZONE`.
    #[must_use]
    pub fn of(id: &'a str, address: &str, zone: &str) -> Option<Self> {
        Self::parse(id).filter(|worker| worker.address == address && worker.pid != zone)
    }

    fn parse(id: &'a str) -> Option<Self> {
        let (address, rest) = id.split_once('#')?;
        let (pid, origin) = rest.split_at(rest.find('@').unwrap_or(rest.len()));
        let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
        (is_number(pid) && is_number(address.rsplit_once(':')?.1)).then_some(Self {
            address,
            pid,
            origin,
        })
    }

    /// Whether no process is behind it: see [`PLACEHOLDER`].
    #[must_use]
    pub fn is_placeholder(self) -> bool {
        self.pid == PLACEHOLDER
    }

    /// The id of its endpoint.
    #[must_use]
    pub fn endpoint(self) -> Cow<'a, str> {
        match self.origin {
            "" => self.address.into(),
            origin => [self.address, origin].concat().into(),
        }
    }
}

/// The [`Instance::endpoint_id`] of an instance of which only the id is known. Traffic statistics and ejections use it.
#[must_use]
pub fn endpoint_id(id: &str) -> Cow<'_, str> {
    WorkerId::parse(id).map_or(id.into(), WorkerId::endpoint)
}

impl Instance {
    /// The id that all workers at an address have in common; for any other instance, its own.
    #[must_use]
    pub fn endpoint_id(&self) -> Cow<'_, str> {
        (self.worker()).map_or(self.id.as_str().into(), WorkerId::endpoint)
    }

    fn worker(&self) -> Option<WorkerId<'_>> {
        WorkerId::of(&self.id, &self.address, &self.zone)
    }

    /// The workers with the highest rank describe their endpoint.
    fn rank(&self) -> (u8, bool) {
        let status = match self.status {
            InstanceStatus::Up => 4,
            InstanceStatus::Starting if self.metadata.contains_key(STANDBY_METADATA) => 3,
            InstanceStatus::Down => 2,
            InstanceStatus::Starting => 1,
            InstanceStatus::Draining => 0,
        };
        (status, !self.worker().is_some_and(WorkerId::is_placeholder))
    }
}

/// One instance for each endpoint: the newest of its healthiest workers, with their mean weight. The number of workers
/// therefore changes neither an address's share of the calls nor its sticky keys.
pub fn endpoints<'a, T>(instances: impl Into<Cow<'a, [T]>>) -> Cow<'a, [T]>
where
    T: Borrow<Instance> + From<Instance> + Clone,
{
    let instances = instances.into();
    if !instances.iter().any(|one| one.borrow().worker().is_some()) {
        return instances;
    }
    let mut by_endpoint: BTreeMap<_, Vec<&T>> = BTreeMap::new();
    for one in instances.iter() {
        let endpoint = one.borrow().endpoint_id();
        by_endpoint.entry(endpoint).or_default().push(one);
    }
    let merge = |workers: Vec<&T>| {
        let all = workers.iter().map(|one| (*one, T::borrow(one)));
        let (shared, best) = all
            .clone()
            .max_by_key(|(_, one)| (one.rank(), one.revision))?;
        let equals = all.filter(|(_, one)| one.rank() == best.rank());
        let weights = equals.map(|(_, one)| u64::from(one.weight));
        let weight = weights
            .clone()
            .sum::<u64>()
            .div_ceil(weights.count() as u64) as u16;
        Some(match weight == best.weight {
            true => shared.clone(),
            false => T::from(Instance {
                weight,
                ..best.clone()
            }),
        })
    };
    by_endpoint.into_values().filter_map(merge).collect()
}

/// The result of [`endpoints`] for one endpoint.
#[must_use]
pub fn endpoint(instances: &InstanceList, id: &str) -> Option<Arc<Instance>> {
    let prefix = [id.split_once('@').map_or(id, |parts| parts.0), "#"].concat();
    let workers = instances
        .iter_from(&prefix)
        .take_while(|one| one.id.starts_with(&prefix));
    let mut all = Vec::from_iter(
        workers
            .chain(instances.get(id))
            .filter(|one| one.endpoint_id() == id)
            .cloned(),
    );
    all.sort_by(|a, b| a.id.cmp(&b.id));
    endpoints(all).first().cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at_h(id: &str) -> Instance {
        Instance {
            id: id.to_owned(),
            ..Instance::new("h:80")
        }
    }

    #[test]
    fn only_the_address_with_a_number_names_a_worker() {
        assert_eq!(at_h("h:80#17").endpoint_id(), "h:80");
        assert_eq!(at_h("h:80#17@region:eu").endpoint_id(), "h:80@region:eu");
        for own in ["h:80", "h:80#", "h:80#blue", "h:80#1#2", "web#1", "g:80#1"] {
            assert_eq!(at_h(own).endpoint_id(), own);
        }
    }

    #[test]
    fn the_newest_healthy_worker_describes_its_endpoint() {
        use InstanceStatus::{Down, Up};
        let all = [
            ("h:80#1", Up, 100, 1),
            ("h:80#2", Up, 0, 2),
            ("h:80#3", Down, 7, 3),
            ("h:80#0", Up, 9, 4),
            ("own", Up, 5, 5),
        ];
        let all = all.map(|(id, status, weight, revision)| Instance {
            status,
            weight,
            revision,
            ..at_h(id)
        });
        let shown = |instances: &[Instance]| {
            let show = |one: &Instance| format!("{} {}", one.id, one.weight);
            Vec::from_iter(endpoints(instances).iter().map(show))
        };
        assert_eq!(shown(&all), ["h:80#2 50", "own 5"]);
        assert_eq!(shown(&all[2..]), ["h:80#0 9", "own 5"]);
    }
}
