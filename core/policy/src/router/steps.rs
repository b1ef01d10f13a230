//! Describes a call's routing in words: the steps of `policy explain`, and the reason for
//! `no_endpoints`.

use super::decision::Draw;
use super::table::{BUCKETS, Route, Table};
use super::zones::Preference;
use super::{Destination, Fallback, Origin};
use crate::{Call, Condition, MissingLane, Policy};
use quorate_balance::BalancerConfig;

/// One step of an explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// `route`, `lane`, `split`, `zone`, `balancer` or `call`.
    pub stage: &'static str,
    /// One sentence. It contains names as their authors wrote them.
    pub text: String,
}

/// A call, and the router's decisions for it.
pub(super) struct Way<'a> {
    pub(super) policy: &'a Policy,
    pub(super) origin: Origin<'a>,
    pub(super) call: &'a Call<'a>,
    pub(super) table: &'a Table<()>,
    pub(super) route: &'a Route<()>,
    pub(super) empty_subsets: &'a [String],
    pub(super) destinations: &'a [Destination],
}

impl Way<'_> {
    pub(super) fn steps(&self) -> Vec<Step> {
        let stages = [
            ("route", self.routes()),
            ("lane", self.lane().into_iter().collect()),
            ("split", self.split()),
            ("zone", self.zone().into_iter().collect()),
            ("balancer", vec![self.balancer()]),
            ("call", self.rules().into_iter().collect()),
        ];
        let steps =
            |(stage, texts): (_, Vec<_>)| texts.into_iter().map(move |text| Step { stage, text });
        stages.into_iter().flat_map(steps).collect()
    }

    fn routes(&self) -> Vec<String> {
        let skipped = (self.policy.routes.iter())
            .take_while(|route| Some(&route.name) != self.route.name.as_ref());
        let skipped = skipped.map(|route| {
            let field = self.mismatch(&route.condition);
            format!("route {} does not match the {field}", route.name)
        });
        let matched = match &self.route.name {
            Some(name) => format!("route {name} matches"),
            None => "no route matches".to_owned(),
        };
        skipped.chain([matched]).collect()
    }

    /// The first part of a condition that the call fails.
    fn mismatch(&self, condition: &Condition) -> &'static str {
        if !condition.matches_caller(self.origin.caller) {
            return "caller";
        }
        let mut partial = condition.clone();
        partial.values.retain(|(it, _)| it.header().is_none());
        if partial.matches_request(self.call) {
            return "headers";
        }
        partial.values.clear();
        if partial.matches_request(self.call) {
            return "labels";
        }
        partial.paths.clear();
        if partial.matches_request(self.call) {
            "path"
        } else {
            "method"
        }
    }

    fn is_in_lane(&self) -> bool {
        self.destinations.iter().any(|to| to.lane.is_some())
    }

    fn lane(&self) -> Option<String> {
        Some(match (self.call.lane(), self.table.missing_lane) {
            (None, None) => return None,
            (Some(lane), None) => format!("the policy has no lanes, so lane {lane} is ignored"),
            (None, Some(_)) => {
                "the call has no lane, so it avoids the instances of all lanes".to_owned()
            }
            (Some(lane), _) if self.is_in_lane() => {
                format!("lane {lane} takes the call, which skips the split")
            }
            (Some(lane), Some(MissingLane::Fail)) => {
                format!("lane {lane} has no instance, and lanes.missing is fail")
            }
            (Some(lane), Some(MissingLane::Base)) => {
                format!(
                    "lane {lane} has no available instance, so the call goes to instances outside all lanes"
                )
            }
        })
    }

    fn split(&self) -> Vec<String> {
        let lane = self.table.lane(self.call);
        if self.is_in_lane() || lane.is_some_and(|lane| lane.missing == MissingLane::Fail) {
            return Vec::new();
        }
        let mut start = 0;
        let targets = self.route.targets.iter().map(|target| {
            let buckets = target.end - std::mem::replace(&mut start, target.end);
            let share = percent(f64::from(buckets) / f64::from(BUCKETS));
            match target.leaf.facts.subset() {
                Some(subset) => format!("{share} to subset {subset}"),
                None => format!("{share} to all instances"),
            }
        });
        let mut texts = vec![targets.collect::<Vec<_>>().join(", ")];
        texts.extend(self.sticky());
        let empty = self.empty_subsets.iter();
        texts.extend(empty.map(|subset| format!("subset {subset} has no available instance")));
        let moved = |why| self.destinations.iter().any(|to| to.fallback == Some(why));
        if moved(Fallback::EmptySubset) {
            texts.push("the share of an empty subset goes to the other targets".to_owned());
        }
        if moved(Fallback::Else) {
            let subset = self
                .route
                .otherwise
                .as_ref()
                .and_then(|leaf| leaf.facts.subset());
            texts.extend(
                subset.map(|subset| format!("the call goes to the route's else, subset {subset}")),
            );
        }
        texts
    }

    fn sticky(&self) -> Option<String> {
        let key = self.route.sticky.as_ref()?;
        let Some(hash) = self.table.sticky(self.route, self.call) else {
            return Some(format!("the call has no {key}, so the split is random"));
        };
        let bucket = Draw::new(hash, 0).bucket;
        let subset = self.route.target_of(bucket)?.leaf.facts.subset()?;
        Some(format!(
            "{key} hashes to bucket {bucket} of {BUCKETS}, which belongs to subset {subset}"
        ))
    }

    fn zone(&self) -> Option<String> {
        self.policy.zones.as_ref()?;
        let Some(preference) = Preference::of(self.policy, self.origin) else {
            return Some("the caller has no preferred zone".to_owned());
        };
        let others = if preference.others {
            "then all others"
        } else {
            "and no other"
        };
        let mut text = format!(
            "the call prefers zone {}, {others}",
            preference.zones.join(", then ")
        );
        let remote = self
            .destinations
            .iter()
            .filter(|to| to.fallback == Some(Fallback::Zone));
        let remote: f64 = remote.map(|to| to.share).sum();
        if remote > 0.0 {
            text += &format!("; {} of such calls leave the first", percent(remote));
        }
        Some(text)
    }

    fn balancer(&self) -> String {
        if self.destinations.is_empty() {
            return format!(
                "the pick fails with no_endpoints: {}",
                nothing(self.table, self.route, self.call)
            );
        }
        // The policy sets the algorithm if the result does not depend on the caller's.
        let [first, rest @ ..] = quorate_balance::Algorithm::ALL.map(|algorithm| {
            let code = BalancerConfig {
                algorithm,
                ..BalancerConfig::default()
            };
            self.policy.balancer.apply(&code).algorithm
        });
        if rest.contains(&first) {
            format!("{first} picks the instance")
        } else {
            "the caller's own algorithm picks the instance".to_owned()
        }
    }

    fn rules(&self) -> Option<String> {
        let rules = self.route.rules;
        let retry_on = rules.retry_on().map(|set| set.names().collect::<Vec<_>>());
        let parts = [
            rules.timeout().map(|time| format!("timeout {time:?}")),
            rules
                .try_timeout()
                .map(|time| format!("try_timeout {time:?}")),
            rules
                .attempts()
                .map(|attempts| format!("attempts {attempts}")),
            retry_on.map(|names| format!("retry_on [{}]", names.join(", "))),
            rules.hedge().map(|hedge| format!("hedge {hedge}")),
        ];
        let parts: Vec<_> = parts.into_iter().flatten().collect();
        (!parts.is_empty()).then(|| parts.join(", "))
    }
}

fn percent(share: f64) -> String {
    format!("{}%", (share * 10_000.0).round() / 100.0)
}

/// Why no instance can take a call.
#[cold]
pub(super) fn nothing<T>(table: &Table<T>, route: &Route<T>, call: &Call<'_>) -> String {
    if let (Some(lane), Some(MissingLane::Fail)) = (call.lane(), table.missing_lane) {
        return format!(
            "lane {lane:?} has no instance that this caller can use, and lanes.missing is fail"
        );
    }
    let leaves = route
        .targets
        .iter()
        .map(|target| &target.leaf)
        .chain(&route.otherwise);
    let subsets: Vec<_> = leaves.filter_map(|leaf| leaf.facts.subset()).collect();
    match &route.name {
        Some(name) if !subsets.is_empty() => format!(
            "route {name} has no instance that this caller can use in subset {}",
            subsets.join(" or ")
        ),
        _ => {
            "no instance is up outside all lanes and in a zone that this caller can use".to_owned()
        }
    }
}
