//! Tables of series with a bounded size. Series over the bound are added to one overflow series, so totals stay right.

use crate::pool::{Holder, Pool};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::Hash;

use quorate_proto::v1::{
    AdmissionTraffic, EdgeTraffic, InstanceTraffic, ServiceTraffic, TrafficCounts, TrafficName,
};

use crate::counts::Counts;

/// Maximum combinations of caller, route and subset per service.
pub(crate) const MAX_EDGES: usize = 2_000;
/// Maximum instances per service.
pub(crate) const MAX_INSTANCES: usize = 5_000;
/// Maximum combinations of caller and limit per service.
const MAX_ADMISSIONS: usize = 500;
/// Maximum series of all kinds per node.
pub(crate) const MAX_SERIES: usize = 100_000;
/// The part of them that instances and untrusted edges cannot take.
const KEPT_FOR_EVIDENCE: usize = MAX_SERIES / 4;
/// Untrusted edges cannot fill a service's table, which would hide its canary.
const MAX_UNTRUSTED_EDGES: usize = MAX_EDGES * 3 / 4;
/// The edges that a service has even on a full node, so that other services cannot hide its canary.
const RESERVED_EDGES: usize = 8;
/// Maximum services per node.
pub(crate) const MAX_SERVICES: usize = 50_000;

pub(crate) struct Table<K, V> {
    pub(crate) series: HashMap<K, V>,
    pub(crate) overflow: V,
}

impl<K, V: Default> Default for Table<K, V> {
    fn default() -> Self {
        Self {
            series: HashMap::new(),
            overflow: V::default(),
        }
    }
}

impl<K: Eq + Hash, V: Default> Table<K, V> {
    /// A key's series. A new one takes one of `room`; `None`, or no room in a table of `max`, gives the overflow series.
    pub(crate) fn entry(&mut self, key: Option<K>, max: usize, room: &mut usize) -> &mut V {
        find(&mut self.series, key, max, room).unwrap_or(&mut self.overflow)
    }
}

/// Finds or adds a series like [`Table::entry`], but returns `None` in place of the overflow series.
fn find<'a, K: Eq + Hash, V: Default>(
    series: &'a mut HashMap<K, V>,
    key: Option<K>,
    max: usize,
    room: &mut usize,
) -> Option<&'a mut V> {
    let has_room = series.len() < max && *room > 0;
    match series.entry(key?) {
        Entry::Occupied(entry) => Some(entry.into_mut()),
        Entry::Vacant(entry) if has_room => {
            *room -= 1;
            Some(entry.insert(V::default()))
        }
        Entry::Vacant(_) => None,
    }
}

impl<K: Clone + Eq + Hash, V: Default + PartialEq> Table<K, V> {
    /// Takes the values that are not zero. Their keys stay, so that new series cannot displace active ones.
    pub(crate) fn take(&mut self) -> impl Iterator<Item = (Option<K>, V)> {
        self.series.retain(|_, value| *value != V::default());
        self.series.shrink_to(2 * self.series.len());
        let series = self.series.iter_mut();
        let series = series.map(|(key, value)| (Some(key.clone()), std::mem::take(value)));
        let overflow = Some(std::mem::take(&mut self.overflow));
        let overflow = overflow.filter(|value| *value != V::default());
        series.chain(overflow.map(|value| (None, value)))
    }
}

/// Caller, route, subset, and whether it is untrusted.
type EdgeKey = (Option<TrafficName>, String, String, bool);

/// The series of one called service.
#[derive(Default)]
pub(crate) struct Sums {
    /// The overflow series is kept twice, trusted and untrusted, so that it makes no call evidence.
    edges: Table<EdgeKey, TrafficCounts>,
    untrusted_overflow: TrafficCounts,
    /// The calls to each instance, by its id and by whether they are untrusted.
    instances: Table<(String, bool), TrafficCounts>,
    /// The same as the instances report them.
    served: Table<(String, bool), TrafficCounts>,
    /// The denied, audited and limited calls, by caller and limit.
    admissions: Table<(String, String), [u64; 3]>,
    admitted: u64,
}

impl Sums {
    pub(crate) fn add(&mut self, traffic: ServiceTraffic, room: &mut usize) {
        self.add_within(traffic, room, KEPT_FOR_EVIDENCE);
    }

    /// Adds traffic like [`add`](Self::add), within a holder's share of a node's series. Its share of the headroom is
    /// for any kind.
    pub(crate) fn add_for(
        &mut self,
        holder: Holder,
        traffic: ServiceTraffic,
        pool: &mut Pool<MAX_SERIES>,
    ) {
        let headroom = pool.headroom(holder);
        pool.within(holder, |room| {
            let kept = KEPT_FOR_EVIDENCE.min(room.saturating_sub(headroom));
            self.add_within(traffic, room, kept);
        });
    }

    /// Instances and untrusted edges leave `kept` of the room.
    fn add_within(&mut self, traffic: ServiceTraffic, room: &mut usize, kept: usize) {
        let if_spare = |room: usize, max| if room > kept { max } else { 0 };
        for edge in traffic.edges {
            let max = match edge.untrusted {
                true => if_spare(*room, MAX_UNTRUSTED_EDGES),
                false => MAX_EDGES,
            };
            let key = (edge.caller, edge.route, edge.subset, edge.untrusted);
            let key = (!edge.overflow).then_some(key);
            let mut reserve = usize::from(self.edges.series.len() < RESERVED_EDGES);
            let room = if *room > 0 { &mut *room } else { &mut reserve };
            let sum = match find(&mut self.edges.series, key, max, room) {
                Some(sum) => sum,
                None if edge.untrusted => &mut self.untrusted_overflow,
                None => &mut self.edges.overflow,
            };
            sum.add(&edge.counts.unwrap_or_default());
        }
        for (table, instances) in [
            (&mut self.instances, traffic.instances),
            (&mut self.served, traffic.served),
        ] {
            for instance in instances {
                let max = match instance.untrusted {
                    true => if_spare(*room, MAX_INSTANCES * 3 / 4),
                    false => if_spare(*room, MAX_INSTANCES),
                };
                let key = Some((instance.id, instance.untrusted)).filter(|(id, _)| !id.is_empty());
                let sum = table.entry(key, max, room);
                sum.add(&instance.counts.unwrap_or_default());
            }
        }
        for one in traffic.admissions {
            let key = (!one.overflow).then_some((one.caller, one.limit));
            let sums = self.admissions.entry(key, MAX_ADMISSIONS, room);
            for (sum, more) in sums.iter_mut().zip([one.denied, one.audited, one.limited]) {
                *sum = sum.saturating_add(more);
            }
        }
        self.admitted = self.admitted.saturating_add(traffic.admitted);
    }

    /// Takes what was added, without the service's name.
    pub(crate) fn take(&mut self) -> ServiceTraffic {
        let edges = self.edges.take().map(|(key, counts)| {
            let overflow = key.is_none();
            let (caller, route, subset, untrusted) = key.unwrap_or_default();
            EdgeTraffic {
                route,
                subset,
                counts: Some(counts),
                caller,
                overflow,
                untrusted,
            }
        });
        let untrusted = Some(std::mem::take(&mut self.untrusted_overflow));
        let untrusted = untrusted.filter(|counts| *counts != TrafficCounts::default());
        let edges = edges.chain(untrusted.map(|counts| EdgeTraffic {
            counts: Some(counts),
            overflow: true,
            untrusted: true,
            ..EdgeTraffic::default()
        }));
        let instance = |(key, counts): (Option<(String, bool)>, TrafficCounts)| {
            let (id, untrusted) = key.unwrap_or_default();
            InstanceTraffic {
                id,
                counts: Some(counts),
                untrusted,
            }
        };
        let admissions = self.admissions.take().map(|(key, sums)| {
            let (overflow, [denied, audited, limited]) = (key.is_none(), sums);
            let (caller, limit) = key.unwrap_or_default();
            AdmissionTraffic {
                caller,
                limit,
                denied,
                audited,
                limited,
                overflow,
            }
        });
        ServiceTraffic {
            service: None,
            edges: edges.collect(),
            instances: self.instances.take().map(instance).collect(),
            served: self.served.take().map(instance).collect(),
            admissions: admissions.collect(),
            admitted: std::mem::take(&mut self.admitted),
        }
    }

    /// The room that it takes.
    pub(crate) fn series(&self) -> usize {
        self.edges.series.len()
            + self.instances.series.len()
            + self.served.series.len()
            + self.admissions.series.len()
    }
}
