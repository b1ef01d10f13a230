//! Everything that a pick reads, replaced as a whole: the settings, the pools and the routing table.

use crate::config::BalancerConfig;
use crate::endpoint::Endpoint;
use crate::moment::Moment;
use crate::pool::{Member, Pool, Table};
use crate::stats::EndpointStats;
use std::collections::HashMap;
use std::sync::Arc;

/// Some endpoints of a service that a router sends calls to, such as one version in one zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// Identifies the group across updates, so that it keeps its round robin position and Maglev table.
    pub key: u64,
    /// Ascending positions among the endpoints sorted by id.
    pub endpoints: Vec<usize>,
}

/// The input of a snapshot that time and reports do not change.
pub(crate) struct Layout<P, R> {
    pub(crate) config: BalancerConfig,
    pub(crate) members: Arc<[Member<P>]>,
    routes: R,
    keys: Vec<u64>,
    groups: Vec<Arc<[Member<P>]>>,
}

impl<P, R> Layout<P, R> {
    /// `route` gives the routing table and the groups of these members.
    pub(crate) fn routed(
        config: BalancerConfig,
        members: Arc<[Member<P>]>,
        route: impl FnOnce(&[&Endpoint<P>]) -> (R, Vec<Group>),
    ) -> Self {
        let (routes, groups) = route(&members.iter().map(|m| &*m.endpoint).collect::<Vec<_>>());
        let select = |group: &Group| {
            let selected = group.endpoints.iter().filter_map(|&i| members.get(i));
            let mut group = Vec::with_capacity(group.endpoints.len());
            group.extend(selected.cloned());
            group.into()
        };
        Self {
            config,
            routes,
            keys: groups.iter().map(|group| group.key).collect(),
            groups: groups.iter().map(select).collect(),
            members,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Snapshot<P, R> {
    pub(crate) config: BalancerConfig,
    pub(crate) routes: R,
    pub(crate) all: Pool<P>,
    pub(crate) groups: Box<[Pool<P>]>,
    /// The earliest expiry of a pool.
    pub(crate) expires: Option<Moment>,
    /// The key of each group.
    keys: Vec<u64>,
    /// All statistics, also of endpoints that left while requests were in flight.
    pub(crate) slots: Arc<[Arc<EndpointStats>]>,
}

impl<P, R: Clone> Snapshot<P, R> {
    /// Builds the pools, reusing the costly tables of `previous`.
    pub(crate) fn build(
        layout: Layout<P, R>,
        slots: Arc<[Arc<EndpointStats>]>,
        previous: Option<&Self>,
        now: Moment,
    ) -> Self {
        let config = layout.config;
        let all = Pool::build(&config, layout.members, previous.map(|p| &p.all), now);
        // Groups leave this to their first pick: there can be many, and few may be in use.
        if layout.groups.is_empty() && matches!(all.table, Some(Table::Maglev)) {
            all.maglev();
        }
        let before: HashMap<&u64, &Pool<P>> = previous
            .iter()
            .flat_map(|previous| previous.keys.iter().zip(&previous.groups))
            .collect();
        let groups: Box<[Pool<P>]> = (layout.keys.iter().zip(layout.groups))
            .map(|(key, members)| Pool::build(&config, members, before.get(key).copied(), now))
            .collect();
        Self {
            expires: groups
                .iter()
                .chain([&all])
                .filter_map(|pool| pool.expires)
                .min(),
            config,
            routes: layout.routes,
            all,
            groups,
            keys: layout.keys,
            slots,
        }
    }

    pub(crate) fn layout(&self) -> Layout<P, R> {
        Layout {
            config: self.config.clone(),
            members: self.all.members.clone(),
            routes: self.routes.clone(),
            keys: self.keys.clone(),
            groups: self.groups.iter().map(|g| g.members.clone()).collect(),
        }
    }

    /// The gate of the endpoint in `slot` shut (1) or opened (−1) since this was built.
    pub(crate) fn count_shut(&self, slot: u32, change: isize) {
        for pool in self.groups.iter().chain([&self.all]) {
            pool.count_shut(slot, change);
        }
    }
}
