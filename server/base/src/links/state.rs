//! The state of a cluster's links, from its members' reports; and its JSON, for the command line and the HTTP API.

use std::collections::BTreeMap;

use quorate_proto::v1;
use serde::Serialize;
use utoipa::ToSchema;

use crate::printable::printable;

const MAX_ERROR: usize = 400;

/// The state of each import at all members together, by its region.
pub fn imports<'a>(
    reports: impl Iterator<Item = &'a v1::LinksReport>,
) -> BTreeMap<&'a str, v1::ImportState> {
    let mut all = BTreeMap::<_, v1::ImportState>::new();
    for part in reports.flat_map(|report| &report.imports) {
        let sum = all.entry(&*part.region).or_default();
        sum.region.clone_from(&part.region);
        sum.slots += part.slots;
        sum.current_slots += part.current_slots;
        sum.stale_slots += part.stale_slots;
        sum.copies += part.copies;
        sum.rejected += part.rejected;
        sum.lag_ms = sum.lag_ms.max(part.lag_ms);
        sum.is_drained |= part.is_drained;
        if sum.error.is_empty() {
            // Part of it is the other cluster's text.
            sum.error = printable(&part.error, MAX_ERROR).to_string();
        }
    }
    all
}

/// Whether the copies from a region are current.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LinkState {
    /// All copies are current.
    Up,
    /// The link is connecting, or reading the region's services.
    Syncing,
    /// The link is broken for some or all services. Their copies are stale, or have been removed.
    Down,
}

impl LinkState {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Syncing => "syncing",
            Self::Down => "down",
        }
    }

    pub fn of(state: &v1::ImportState) -> Self {
        match state {
            _ if state.stale_slots > 0 => Self::Down,
            _ if state.slots > 0 && state.current_slots == state.slots => Self::Up,
            _ => Self::Syncing,
        }
    }
}

/// A cluster's region and links.
#[derive(Debug, Serialize, ToSchema)]
pub struct Links {
    /// Null until `quorate link region` has named it.
    #[schema(required)]
    pub region: Option<String>,
    /// The percentage of this region's calls that a drain sends to other regions now.
    pub drained_percent: u32,
    /// The percentage that it is moving to.
    pub drain_target_percent: u32,
    pub imports: Vec<LinkImport>,
    pub exports: Vec<LinkExport>,
    /// The members that did not respond.
    pub unreachable: Vec<String>,
}

/// A region whose services are copied here.
#[derive(Debug, Serialize, ToSchema)]
pub struct LinkImport {
    pub region: String,
    pub state: LinkState,
    /// The copied instances.
    pub copies: u64,
    /// A round trip with all pending changes; for a broken link, the time since it last worked.
    pub lag_ms: u64,
    /// How long copies stay after the link has broken.
    pub keep_ms: u64,
    /// Whether that region is drained.
    pub drained: bool,
    /// The instances that could not be copied.
    pub rejected: u64,
    /// Why the link is not up, or why an instance was rejected.
    #[schema(required)]
    pub error: Option<String>,
    /// The addresses in the link's token. Only root sees them.
    pub addresses: Vec<String>,
    /// The stored addresses of that region's members and standbys. Only root sees them.
    pub learned_addresses: Vec<String>,
}

/// A region that may copy services of this one.
#[derive(Debug, Serialize, ToSchema)]
pub struct LinkExport {
    pub region: String,
    /// The exported services, as `NAMESPACE/NAME`, where `*` stands for any namespace, or for the rest of a name.
    pub services: Vec<String>,
    /// The open streams of that region's members. With none, it has not imported the link, or cannot connect.
    pub streams: u32,
}

pub fn scope_text(scope: &v1::ServiceScope) -> String {
    let rest = if scope.prefix { "*" } else { "" };
    format!("{}/{}{rest}", scope.namespace, scope.name)
}

impl From<v1::ListedImport> for LinkImport {
    fn from(listed: v1::ListedImport) -> Self {
        let state = listed.state.unwrap_or_default();
        Self {
            state: LinkState::of(&state),
            region: state.region,
            copies: state.copies,
            lag_ms: state.lag_ms,
            keep_ms: listed.keep_ms,
            drained: state.is_drained,
            rejected: state.rejected,
            error: Some(state.error).filter(|error| !error.is_empty()),
            addresses: listed.addresses,
            learned_addresses: listed.learned_addresses,
        }
    }
}

impl From<v1::LinkList> for Links {
    fn from(list: v1::LinkList) -> Self {
        let export = |one: v1::ListedExport| LinkExport {
            region: one.region,
            services: one.services.iter().map(scope_text).collect(),
            streams: one.streams,
        };
        Self {
            drained_percent: list.drained_percent,
            drain_target_percent: list.region.as_ref().map_or(0, |it| it.drain_percent),
            region: list.region.map(|settings| settings.name),
            imports: list.imports.into_iter().map(Into::into).collect(),
            exports: list.exports.into_iter().map(export).collect(),
            unreachable: list.unreachable,
        }
    }
}
