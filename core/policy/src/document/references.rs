//! The checks that involve several fields of a merged, canonical document.
//!
//! A null value has been reported already, and causes no further problem here.

use serde_json::Value;

use super::shape::Mode;
use super::{items, texts};
use crate::problem::{Problem, suggest};

pub(super) fn check(document: &Value, mode: Mode) -> Vec<Problem> {
    let mut checks = Checks {
        document,
        problems: Vec::new(),
    };
    checks.unique(&document["routes"], "routes", "name");
    checks.unique(&document["limits"], "limits", "name");
    for (index, route) in items(&document["routes"]).enumerate() {
        checks.route(route, &format!("routes[{index}]"));
    }
    for (index, limit) in items(&document["limits"]).enumerate() {
        checks.limit(limit, &format!("limits[{index}]"));
    }
    checks.rollout(&document["rollout"]);
    if mode == Mode::Strict {
        checks.reachable();
        checks.zones(&document["zones"]);
    }
    checks.problems
}

/// Checks that the route exists, and splits between the subset and at least one other.
pub(super) fn canary(document: &Value, route: &str, subset: Option<&str>) -> Result<(), Problem> {
    let routes = || items(&document["routes"]);
    let Some(found) = routes().find(|other| other["name"] == route) else {
        let fix = one_of(
            route,
            routes().map(|other| &other["name"]),
            "add it to routes",
        );
        return Err(Problem::new("rollout.route", unknown("route", route), fix));
    };
    let targets = || items(&found["to"]).map(|target| &target["subset"]);
    if targets().count() < 2 {
        let message = format!("route \"{route}\" has no split");
        let fix = "give its \"to\" the stable subset, and the canary with weight 0";
        return Err(Problem::new("rollout.route", message, fix));
    }
    match subset {
        Some(subset) if !targets().any(|name| name == subset || name.is_null()) => {
            let message = format!("{} in route \"{route}\"", unknown("target", subset));
            let fix = one_of(subset, targets(), "add it");
            Err(Problem::new("rollout.subset", message, fix))
        }
        _ => Ok(()),
    }
}

fn unknown(kind: &str, name: &str) -> String {
    format!("unknown {kind} \"{}\"", crate::problem::shown(name))
}

fn one_of<'a>(given: &str, known: impl Iterator<Item = &'a Value>, if_none: &str) -> String {
    let known: Vec<&str> = known.filter_map(Value::as_str).collect();
    if known.is_empty() {
        if_none.to_owned()
    } else {
        suggest(given, &known)
    }
}

fn has(object: &Value, key: &str) -> bool {
    object.get(key).is_some()
}

fn is_invalid(object: &Value, key: &str) -> bool {
    object.get(key).is_some_and(Value::is_null)
}

struct Checks<'a> {
    document: &'a Value,
    problems: Vec<Problem>,
}

impl Checks<'_> {
    fn report(&mut self, path: &str, key: &str, message: &str, fix: &str) {
        let field = format!("{path}.{key}");
        self.problems.push(Problem::new(&field, message, fix));
    }

    fn unique(&mut self, list: &Value, path: &str, key: &str) {
        for (index, item) in items(list).enumerate() {
            let Some(name) = item[key].as_str() else {
                continue;
            };
            if let Some(first) = items(list).take(index).position(|other| other[key] == name) {
                let message = format!("\"{name}\" is also the {key} of {path}[{first}]");
                let fix = "change or remove one of the two";
                self.report(&format!("{path}[{index}]"), key, &message, fix);
            }
        }
    }

    fn subset(&mut self, object: &Value, path: &str, key: &str) {
        let subsets = &self.document["subsets"];
        if let Some(name) = object[key].as_str()
            && !has(subsets, name)
            && !is_invalid(self.document, "subsets")
        {
            let known = subsets.as_object().into_iter().flat_map(|map| map.keys());
            let known: Vec<Value> = known
                .take(super::MAX_SUBSETS)
                .cloned()
                .map(Value::from)
                .collect();
            let fix = one_of(name, known.iter(), "define it in subsets");
            self.report(path, key, &unknown("subset", name), &fix);
        }
    }

    fn route(&mut self, route: &Value, path: &str) {
        let to = &route["to"];
        let count = items(to).count();
        self.unique(to, &format!("{path}.to"), "subset");
        for (index, target) in items(to).enumerate() {
            let path = format!("{path}.to[{index}]");
            self.subset(target, &path, "subset");
            if count > 1 && target.is_object() && !has(target, "weight") {
                let fix = "give each target of a split a weight";
                self.report(&path, "weight", "is missing", fix);
            }
        }
        if count > 0 && items(to).all(|target| target["weight"] == 0) {
            let fix = "give at least one target a weight above 0";
            self.report(path, "to", "all weights are 0", fix);
        }
        self.subset(route, path, "else");
        self.needs(route, path, "else", "to");
        if has(route, "sticky") && has(route, "sticky_header") {
            let message = "the route also has \"sticky_header\"";
            self.report(path, "sticky", message, "remove one of the two");
        }
    }

    fn needs(&mut self, object: &Value, path: &str, key: &str, other: &str) {
        if has(object, key) && !has(object, other) {
            let message = format!("has no effect without \"{other}\"");
            self.report(
                path,
                key,
                &message,
                &format!("add \"{other}\" or remove it"),
            );
        }
    }

    fn limit(&mut self, limit: &Value, path: &str) {
        self.needs(limit, path, "burst", "rate");
        self.needs(limit, path, "max_keys", "per");
        if limit["scope"] == "fleet" {
            for key in ["concurrency", "per"]
                .into_iter()
                .filter(|key| has(limit, key))
            {
                let message = format!("a limit with \"{key}\" is counted in each process");
                self.report(path, "scope", &message, "remove \"scope: fleet\"");
            }
        }
    }

    fn rollout(&mut self, rollout: &Value) {
        self.needs(rollout, "rollout", "route", "subset");
        self.needs(rollout, "rollout", "subset", "route");
        let routes = &self.document["routes"];
        let are_routes_valid = !is_invalid(self.document, "routes")
            && items(routes).all(|route| route["name"].is_string() && !is_invalid(route, "to"));
        if let Some(route) = rollout["route"].as_str().filter(|_| are_routes_valid) {
            let checked = canary(self.document, route, rollout["subset"].as_str());
            self.problems.extend(checked.err());
        }
        let steps = items(&rollout["steps"]).filter_map(Value::as_u64);
        if !steps.is_sorted_by(|one, next| one < next) {
            let fix = "write each share above the one before, as in [5, 25, 50, 100]";
            self.report("rollout", "steps", "the shares do not rise", fix);
        }
    }

    fn reachable(&mut self) {
        let is_empty = |value: &Value| value.as_object().is_some_and(|map| map.is_empty());
        // A null field may be a misspelled `match`.
        let matches_all = |route: &Value| {
            (route.as_object()).is_some_and(|fields| !fields.values().any(Value::is_null))
                && route.get("match").is_none_or(is_empty)
        };
        let routes = || items(&self.document["routes"]);
        if let Some(index) = routes().position(matches_all)
            && index + 1 < routes().count()
        {
            let message = "matches every call, so the routes after it never apply";
            let fix = "move it to the end, or give it a \"match\"";
            let problem = Problem::new(&format!("routes[{index}]"), message, fix);
            self.problems.push(problem);
        }
    }

    fn zones(&mut self, zones: &Value) {
        let has_next = texts(&zones["then"]).next().is_some() || is_invalid(zones, "then");
        if zones["prefer"] == "none" && zones["others"] == false && !has_next {
            let fix = "list zones in \"then\", or allow others";
            self.report("zones", "others", "no zone is left to call", fix);
        }
    }
}
