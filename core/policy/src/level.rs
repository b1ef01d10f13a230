//! The fields that came after the first version of the policy language, which older SDKs and members do not know.
//!
//! An SDK of level 0 skips a rule with `match.headers` or `per: headers.NAME`. It would take `sticky: headers.NAME` for
//! a label, so the canonical form of that is `sticky_header`, which it ignores like the other fields here.

use serde_json::Value;

use crate::{Attribute, Document, Policy};

/// The version of the policy language that this crate reads. An SDK declares it when it opens a session.
pub const LEVEL: u32 = 2;
/// The first level that reads request headers.
const HEADERS: u32 = 1;
/// The first level with `call.hedge` and `balance.hash`.
const HEDGING: u32 = 2;

impl Policy {
    /// The fields that a caller's SDK of this level does not obey.
    #[must_use]
    pub fn ignored_by_caller(&self, level: u32) -> Vec<String> {
        let mut fields = Vec::new();
        for route in self.routes.iter().filter(|_| level < HEADERS) {
            if has_header(route.condition.attributes()) {
                fields.push(format!("routes.{}", route.name));
            } else if has_header(route.sticky.iter()) {
                fields.push(format!("routes.{}.sticky", route.name));
            }
        }
        if level < HEDGING && self.hash.is_some() {
            fields.push("balance.hash".to_owned());
        }
        let is_ignored = |hedge| level < HEDGING && hedge == Some(true);
        if is_ignored(self.call.hedge) {
            fields.push("call.hedge".to_owned());
        } else {
            let routes = (self.routes.iter()).filter(|route| is_ignored(route.call.hedge));
            fields.extend(routes.map(|route| format!("routes.{}.call.hedge", route.name)));
        }
        fields
    }

    /// The fields that a provider's SDK of this level does not obey.
    #[must_use]
    pub fn ignored_by_provider(&self, level: u32) -> Vec<String> {
        if level >= HEADERS {
            return Vec::new();
        }
        let limits = self.limits.iter().filter(|it| has_header(it.attributes()));
        let flags = [
            (self.callers.verified, "callers.verified"),
            (!self.headers.propagated.is_empty(), "propagate_headers"),
        ];
        let flags = flags.into_iter().filter(|(is_set, _)| *is_set);
        (flags.map(|(_, field)| field.to_owned()))
            .chain(limits.map(|limit| format!("limits.{}", limit.name)))
            .collect()
    }
}

fn has_header<'a>(mut attributes: impl Iterator<Item = &'a Attribute>) -> bool {
    attributes.any(|attribute| attribute.header().is_some())
}

impl Document {
    /// A field that a reader of level 0 does not know: one that needs the newest members.
    #[must_use]
    pub fn extension(&self) -> Option<&'static str> {
        let document = self.value();
        let rules = |list: &str| document[list].as_array().into_iter().flatten();
        let in_rule = |list, pointer| rules(list).any(|rule| rule.pointer(pointer).is_some());
        let is_per_header = |limit: &Value| {
            (limit["per"].as_str()).is_some_and(|per| per.starts_with(Attribute::HEADERS))
        };
        let of_rules = [
            (in_rule("routes", "/match/headers"), "routes.match.headers"),
            (in_rule("routes", "/sticky_header"), "routes.sticky"),
            (in_rule("limits", "/match/headers"), "limits.match.headers"),
            (rules("limits").any(is_per_header), "limits.per"),
        ];
        let others = [
            "propagate_headers",
            "regions",
            "callers.verified",
            "rollout.max_error_rate",
            "rollout.max_latency",
            "rollout.percentile",
            "rollout.max_status_rate",
        ];
        let has = |field: &str| field.split('.').try_fold(document, Value::get).is_some();
        let others = others.map(|field| (has(field), field));
        let newest = [
            (
                has("call.hedge") || in_rule("routes", "/call/hedge"),
                "call.hedge",
            ),
            (has("balance.hash"), "balance.hash"),
            (has("alerts.success_rate"), "alerts.success_rate"),
        ];
        let mut all = newest.into_iter().chain(of_rules).chain(others);
        all.find_map(|(is_used, field)| is_used.then_some(field))
    }
}
