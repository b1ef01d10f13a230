//! The `match` of a route or limit. Matching does not allocate.

use percent_encoding::percent_decode_str;

use crate::call::Call;
use crate::name;

/// Conditions that must all hold. Each holds if it is empty, or if one of its values matches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// Calling services.
    pub callers: Vec<CallerPattern>,
    /// In upper case.
    pub methods: Vec<String>,
    /// Paths.
    pub paths: Vec<PathMatch>,
    /// Label keys, each with its values.
    pub labels: Vec<(String, Vec<String>)>,
}

impl Condition {
    /// Whether the call meets all conditions.
    #[must_use]
    pub fn matches(&self, call: &Call<'_>) -> bool {
        self.matches_caller(call.get_caller()) && self.matches_request(call)
    }

    /// Whether the condition on the caller holds.
    #[must_use]
    pub fn matches_caller(&self, caller: Option<&str>) -> bool {
        self.callers.is_empty() || self.callers.iter().any(|pattern| pattern.matches(caller))
    }

    /// Whether the conditions on method, path and labels hold.
    #[inline]
    #[must_use]
    pub fn matches_request(&self, call: &Call<'_>) -> bool {
        self.matches_with(call, |path| path.matches(call))
    }

    /// As [`matches`](Self::matches), but paths may differ in letter case and a final `/`. Some frameworks ignore
    /// both, so a limit on `/export` must also cover `/EXPORT/`.
    pub(crate) fn covers(&self, call: &Call<'_>) -> bool {
        self.matches_caller(call.get_caller()) && self.matches_with(call, |path| path.covers(call))
    }

    #[inline]
    fn matches_with(&self, call: &Call<'_>, matches_path: impl Fn(&PathMatch) -> bool) -> bool {
        let method = call.get_method().unwrap_or_default();
        (self.methods.is_empty() || self.methods.iter().any(|m| m.eq_ignore_ascii_case(method)))
            && (self.paths.is_empty() || self.paths.iter().any(matches_path))
            && self.labels.iter().all(|(key, values)| {
                let label = call.label(key);
                label.is_some_and(|label| values.iter().any(|value| value == label))
            })
    }

    /// Whether there is no condition.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.callers.is_empty()
            && self.methods.is_empty()
            && self.paths.is_empty()
            && self.labels.is_empty()
    }
}

/// A condition on the path. Both sides are compared percent-decoded, so that `/%61` cannot evade a limit on `/a`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathMatch {
    /// The whole path.
    Exact(String),
    /// Whole segments at the start, without a final `/`: `/a` matches `/a` and `/a/b`, but not `/ab`.
    Prefix(String),
}

impl PathMatch {
    #[inline]
    fn matches(&self, call: &Call<'_>) -> bool {
        let Some(path) = call.get_path() else {
            return false;
        };
        let (Self::Exact(wanted) | Self::Prefix(wanted)) = self;
        let next = if call.is_path_encoded {
            let mut decoded = percent_decode_str(path);
            let has_start = wanted.bytes().all(|byte| decoded.next() == Some(byte));
            has_start.then(|| decoded.next())
        } else {
            let rest = path.as_bytes().strip_prefix(wanted.as_bytes());
            rest.map(|rest| rest.first().copied())
        };
        next.is_some_and(|next| self.may_end_before(next))
    }

    fn covers(&self, call: &Call<'_>) -> bool {
        let (Self::Exact(wanted) | Self::Prefix(wanted)) = self;
        let mut wanted = wanted.trim_end_matches('/').bytes();
        call.get_path().map(folded).is_some_and(|mut path| {
            wanted.all(|byte| path.next() == Some(byte.to_ascii_lowercase()))
                && self.may_end_before(path.next())
        })
    }

    /// Whether a path matches that has the wanted start, and then this byte or its end.
    #[inline]
    fn may_end_before(&self, next: Option<u8>) -> bool {
        matches!((next, self), (None, _) | (Some(b'/'), Self::Prefix(_)))
    }
}

/// A path as limits see it: decoded, in lower case, and without a final `/`.
pub(crate) fn folded(path: &str) -> impl Iterator<Item = u8> {
    percent_decode_str(path.trim_end_matches('/')).map(|byte| byte.to_ascii_lowercase())
}

/// An entry of a list of callers. Namespaces are spelled as in [`qualified_name`](crate::qualified_name).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallerPattern {
    /// `*`: every caller, unnamed ones included.
    Everyone,
    /// `*/*`: every caller that has a name.
    Named,
    /// `NAMESPACE/*`.
    Namespace(String),
    /// `NAMESPACE/NAME`.
    Service(String, String),
}

impl CallerPattern {
    /// From the spelling in a canonical document.
    pub(crate) fn from_canonical(text: &str) -> Self {
        match name::split(text) {
            _ if text == "*" => Self::Everyone,
            ("*", _) => Self::Named,
            (namespace, "*") => Self::Namespace(namespace.to_owned()),
            (namespace, name) => Self::Service(namespace.to_owned(), name.to_owned()),
        }
    }

    /// Whether it covers this caller; `None` is an unnamed one.
    #[must_use]
    pub fn matches(&self, caller: Option<&str>) -> bool {
        match (self, caller.map(name::split)) {
            (Self::Everyone, _) | (Self::Named, Some(_)) => true,
            (_, None) => false,
            (Self::Namespace(wanted), Some((namespace, _))) => wanted == namespace,
            (Self::Service(namespace, name), Some(caller)) => caller == (namespace, name),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::{Call, Policy};

    fn matches(condition: &Value, call: Call<'_>) -> bool {
        let document = json!({"service": "shop/a", "routes": [{"name": "r", "match": condition}]});
        let policy = Policy::from_json(&document.to_string()).unwrap();
        assert_eq!(policy.skipped, [""; 0]);
        policy.route_of(&call).is_some()
    }

    #[test]
    fn a_prefix_matches_whole_segments() {
        for prefix in ["/reports", "/reports/", "/r%65ports"] {
            let condition = json!({"path": {"prefix": prefix}});
            for (path, expected) in [
                ("/reports", true),
                ("/reports/", true),
                ("/reports/2024", true),
                ("/reports?x=%20", true),
                ("/reports#x", true),
                ("/%72eports/a", true),
                ("/%72eportsx", false),
                ("/reportsx", false),
                ("/report", false),
                ("/Reports", false),
                ("", false),
            ] {
                let call = Call::new().path(path);
                assert_eq!(matches(&condition, call), expected, "{prefix} {path}");
            }
        }
        let root = json!({"path": {"prefix": "/"}});
        assert!(matches(&root, Call::new().path("/")));
        assert!(matches(&root, Call::new().path("/a")));
        assert!(!matches(&root, Call::new()));
    }

    #[test]
    fn an_exact_path_matches_nothing_below_it() {
        let condition = json!({"path": {"exact": "/café"}});
        assert!(matches(&condition, Call::new().path("/café?q")));
        assert!(matches(&condition, Call::new().path("/caf%C3%A9")));
        assert!(!matches(&condition, Call::new().path("/café/")));
        assert!(!matches(&condition, Call::new().path("/caf%C3%A9/a")));
    }

    #[test]
    fn conditions_are_anded_and_their_values_ored() {
        let condition = json!({"method": ["get", "HEAD"], "labels": {"a": ["1", "2"], "b": "x"}});
        let call = Call::new().method("Get").labels(&[("b", "x"), ("a", "2")]);
        assert!(matches(&condition, call));
        assert!(matches(&condition, call.method("HEAD")));
        assert!(!matches(&condition, call.method("PUT")));
        assert!(!matches(&condition, call.method("")));
        assert!(!matches(&condition, call.labels(&[("a", "2")])));
        assert!(!matches(&condition, call.labels(&[("a", "3"), ("b", "x")])));
    }

    #[test]
    fn caller_patterns() {
        let callers = ["shop/web", "web", "shop/a/b", "shop%2Fa/b", "not valid", ""];
        for (pattern, expected) in [
            ("*", &callers[..]),
            ("*/*", &callers[..4]),
            ("web", &["shop/web"]),
            ("default/web", &["web"]),
            ("shop/*", &["shop/web", "shop/a/b"]),
            ("shop%2fa/*", &["shop%2Fa/b"]),
        ] {
            let condition = json!({"caller": pattern});
            let mut found = callers.to_vec();
            found.retain(|caller| matches(&condition, Call::new().caller(caller)));
            assert_eq!(found, expected, "{pattern}");
        }
    }
}
