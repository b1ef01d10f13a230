//! The metrics of quotas. Only users and namespaces that have one are labels, which bounds the series.

use std::fmt;

use quorate_server_api::sheet::Sheet;
use quorate_server_base::quota_terms::Resource;
use quorate_server_catalog::quotas::Coverage;
use quorate_server_node::quotas;
use quorate_server_service::User;
use quorate_store::Catalog;

use super::Watched;

impl Watched {
    pub(super) fn quotas(&self, user: Option<&User>, to: &mut Sheet<'_>) -> fmt::Result {
        let current = || {
            quotas::current(
                self.member.quotas(),
                Some(&self.member),
                &self.node.registry,
            )
        };
        write(user, &self.member.catalog(), current, to)
    }
}

/// Names only the quotas that the scraping user may see.
pub(crate) fn write(
    user: Option<&User>,
    catalog: &Catalog,
    current: impl FnOnce() -> Vec<quotas::CurrentUse>,
    to: &mut Sheet<'_>,
) -> fmt::Result {
    let mut all = user.map_or_else(Vec::new, |_| current());
    if let Some(user) = user.filter(|_| !all.is_empty()) {
        let coverage = Coverage::new(catalog);
        all.retain(|(subject, _)| user.may_see_quota(&coverage, subject));
    }
    let series = |column: usize| {
        all.iter().flat_map(move |(subject, amounts)| {
            Resource::ALL.into_iter().filter_map(move |resource| {
                let labels = [
                    ("subject", subject.kind()),
                    ("name", subject.name()),
                    ("resource", resource.name()),
                ];
                Some((labels, resource.of(amounts[column])?))
            })
        })
    };
    let gauges = |column| series(column).map(|(labels, amount)| (labels, amount as f64));
    to.gauges(
        "quorate_quota_limit",
        "Limit that the quota of a user or a namespace sets on a resource",
        gauges(0),
    )?;
    to.gauges(
            "quorate_quota_used",
            "Use of a resource by a user or a namespace that has a quota: in the cluster, but requests per second at this member",
            gauges(1),
        )?;
    to.labelled_counters(
        "quorate_quota_rejections",
        "Requests that this member has rejected because of a quota",
        series(2),
    )
}
