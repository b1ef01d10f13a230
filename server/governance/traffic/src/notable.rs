//! Selects the most notable edges from the pages of a call graph: unhealthy ones first, then the busiest.

use std::cmp::Reverse;

use serde::Serialize;
use utoipa::ToSchema;

use crate::name::name_matches;
use crate::remote::RemoteCalls;
use crate::view::{Graph, Row};

/// The most notable edges of a call graph.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct NotableEdges {
    /// The most notable first. Around a service, the edges into it come before those out of it.
    pub edges: Vec<Row>,
    /// The called services' calls to other regions, up to 16 regions for each. Absent without any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remote: Vec<RemoteCalls>,
    /// Edges that match, but exceed `limit`.
    pub omitted: usize,
    /// Why calls or edges may be missing; empty if the result is complete.
    pub partial: Vec<String>,
    /// Only calls to the services that the user may discover are included.
    pub filtered: bool,
}

/// Which edges to keep.
#[derive(Debug)]
pub struct EdgeFilter<'a> {
    /// The service whose neighbours the graph has, as `namespace/name`.
    pub center: Option<&'a str>,
    /// Words that must occur in the name of an end other than the center.
    pub search: &'a str,
    /// The most edges; with a center, in each direction.
    pub limit: usize,
}

impl NotableEdges {
    /// Takes in one page, and drops what exceeds the limit.
    pub fn add(&mut self, page: Graph, filter: &EdgeFilter<'_>) {
        let is_center = |name: &str| filter.center == Some(name);
        let matches = |edge: &Row| {
            let (from, to) = (edge.caller_label(), &*edge.service);
            let ends = [(from, to), (to, from)].into_iter();
            ends.filter(|(_, other)| filter.center.is_none() || is_center(other))
                .any(|(end, _)| name_matches(end, filter.search))
        };
        self.edges.extend(page.edges.into_iter().filter(matches));
        // The sort is stable, so equal edges stay in the order of their names.
        self.edges.sort_by_key(|edge| {
            let figures = &edge.figures;
            let bad = figures.errors.saturating_add(figures.refused);
            let rank = (figures.problem.map(|_| bad), figures.calls);
            (!is_center(&edge.service), Reverse(rank))
        });
        let (all, mut counts) = (self.edges.len(), [0, 0]);
        self.edges.retain(|edge| {
            let count = &mut counts[usize::from(is_center(&edge.service))];
            *count += 1;
            *count <= filter.limit
        });
        self.omitted += all - self.edges.len();
        self.filtered |= page.page.filtered;
        if self.partial.is_empty() {
            self.partial = page.page.partial;
        }
    }
}
