//! The findings on the links to other regions.

use std::time::Duration;

use quorate_proto::v1::{ImportState, LinksReport};
use quorate_server_base::links::state::{self, LinkState};
use quorate_server_base::readable::duration;

use super::checks::{Finding, warning};
use super::view::ClusterView;

/// A link that is up takes a round trip.
const MAX_LAG: Duration = Duration::from_secs(5);

impl ClusterView {
    fn link_reports(&self) -> impl Iterator<Item = &LinksReport> {
        let members = self.members.iter();
        members.filter_map(|member| member.report.as_ref()?.links.as_ref())
    }

    /// The region's name, and the percentage by which it is drained.
    pub fn region(&self) -> Option<(&str, u32)> {
        let report = self.link_reports().max_by_key(|it| it.drained_percent)?;
        Some((&report.region, report.drained_percent))
    }

    pub fn imports(&self) -> Vec<ImportState> {
        state::imports(self.link_reports()).into_values().collect()
    }

    pub fn link_findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        if let Some((region, percent @ 1..)) = self.region() {
            findings.push(warning(
                "region_drained",
                format!("the region {region} is drained by {percent}%"),
                "when it can take its calls again, run 'quorate link restore'",
            ));
        }
        for import in self.imports() {
            let (region, error) = (&import.region, &import.error);
            let lag = Duration::from_millis(import.lag_ms);
            if LinkState::of(&import) == LinkState::Down {
                findings.push(warning(
                    "link_down",
                    format!("the link from {region} has been down for {}: {error}", duration(lag)),
                    "check that region's cluster, and that every member here reaches its client ports; local discovery is not affected",
                ));
            } else if import.rejected > 0 {
                findings.push(warning(
                    "link_rejects_instances",
                    format!(
                        "{} instances of {region} are not copied: {error}",
                        import.rejected
                    ),
                    "remove the cause; the link tries again every minute",
                ));
            } else if lag > MAX_LAG {
                findings.push(warning(
                    "link_lagging",
                    format!("the link from {region} is {} behind", duration(lag)),
                    "wait if it has just started; otherwise check the network between the regions, and the CPU use of both clusters",
                ));
            }
        }
        findings
    }
}
