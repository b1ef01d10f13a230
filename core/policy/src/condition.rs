//! The `match` of a route or limit. Matching does not allocate.

use percent_encoding::percent_decode_str;

use crate::call::{Attribute, Call};
use crate::name;

/// Conditions that must all hold. Each holds if it is empty, or if one of its values matches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// Calling services.
    pub callers: Vec<CallerPattern>,
    /// HTTP methods, in upper case.
    pub methods: Vec<String>,
    /// Paths.
    pub paths: Vec<PathMatch>,
    /// Labels and headers, each with its values.
    pub values: Vec<(Attribute, Vec<String>)>,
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

    /// Whether the conditions on method, path, labels and headers hold.
    #[inline(always)]
    #[must_use]
    pub fn matches_request(&self, call: &Call<'_>) -> bool {
        // The path first: it is the likeliest to differ.
        (self.paths.is_empty() || self.paths.iter().any(|path| path.matches(call)))
            && self.matches_method(call.get_method().unwrap_or_default())
            && self.matches_values(call)
    }

    /// Whether the call [`matches`](Self::matches), or is a variant that web frameworks give to the same handler, so
    /// that `HEAD //EXPORT/` does not evade a limit on `GET /export`.
    pub(crate) fn covers(&self, call: &Call<'_>) -> bool {
        let method = call.get_method().unwrap_or_default();
        self.matches_caller(call.get_caller())
            && (self.matches_method(method) || self.matches_method(handler_method(call)))
            && (self.paths.is_empty() || self.paths.iter().any(|path| path.covers(call)))
            && self.matches_values(call)
    }

    #[inline]
    fn matches_method(&self, method: &str) -> bool {
        self.methods.is_empty() || self.methods.iter().any(|m| m.eq_ignore_ascii_case(method))
    }

    #[inline]
    fn matches_values(&self, call: &Call<'_>) -> bool {
        self.values.iter().all(|(attribute, values)| {
            let given = call.get(attribute);
            given.is_some_and(|given| values.iter().any(|value| value == given))
        })
    }

    pub(crate) fn attributes(&self) -> impl Iterator<Item = &Attribute> {
        self.values.iter().map(|(attribute, _)| attribute)
    }

    /// Whether there is no condition.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.callers.is_empty()
            && self.methods.is_empty()
            && self.paths.is_empty()
            && self.values.is_empty()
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
        if call.is_path_encoded {
            return self.matches_encoded(wanted, path);
        }
        // The byte after the wanted start rules most paths out, without a comparison.
        self.may_end_before(path.as_bytes().get(wanted.len()).copied())
            && path.starts_with(wanted.as_str())
    }

    #[cold]
    fn matches_encoded(&self, wanted: &str, path: &str) -> bool {
        let mut decoded = percent_decode_str(path);
        wanted.bytes().all(|byte| decoded.next() == Some(byte))
            && self.may_end_before(decoded.next())
    }

    fn covers(&self, call: &Call<'_>) -> bool {
        let (Self::Exact(wanted) | Self::Prefix(wanted)) = self;
        let mut path = handler_path(call);
        call.get_path().is_some()
            && fold(wanted.bytes()).all(|byte| path.next() == Some(byte))
            && self.may_end_before(path.next())
    }

    /// Whether a path matches that has the wanted start, and then this byte or its end.
    #[inline]
    fn may_end_before(&self, next: Option<u8>) -> bool {
        matches!((next, self), (None, _) | (Some(b'/'), Self::Prefix(_)))
    }
}

/// The method as limits see it: a `GET` handler also serves `HEAD`.
pub(crate) fn handler_method<'a>(call: &Call<'a>) -> &'a str {
    match call.get_method() {
        Some(method) if method.eq_ignore_ascii_case("HEAD") => "GET",
        method => method.unwrap_or_default(),
    }
}

/// The path as limits see it: decoded and [folded](fold).
pub(crate) fn handler_path<'a>(call: &Call<'a>) -> impl Iterator<Item = u8> + use<'a> {
    fold(percent_decode_str(call.get_path().unwrap_or_default()))
}

/// In lower case, with one `/` for each run of slashes and backslashes, and none at the end.
fn fold(path: impl Iterator<Item = u8>) -> impl Iterator<Item = u8> {
    let is_slash = |byte: &u8| matches!(byte, b'/' | b'\\');
    let mut path = path.peekable();
    std::iter::from_fn(move || {
        let byte = path.next()?;
        if !is_slash(&byte) {
            return Some(byte.to_ascii_lowercase());
        }
        while path.next_if(is_slash).is_some() {}
        path.peek().map(|_| b'/')
    })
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
