//! The attributes of one call that a policy can match, borrowed from the request.

use std::borrow::{Borrow, Cow};
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::hash::{BuildHasher, Hash};

use crate::{Headers, baggage, name};

/// The labels of a call: a map, or a list of pairs in which the first with a key counts.
pub trait Labels: Sync {
    /// The value of the label `key`.
    fn label(&self, key: &str) -> Option<&str>;
}

fn find<'a>(pairs: &'a [(impl AsRef<str>, impl AsRef<str>)], key: &str) -> Option<&'a str> {
    let pair = pairs.iter().find(|(other, _)| other.as_ref() == key);
    pair.map(|(_, value)| value.as_ref())
}

impl<K: AsRef<str> + Sync, V: AsRef<str> + Sync, const N: usize> Labels for [(K, V); N] {
    fn label(&self, key: &str) -> Option<&str> {
        find(self, key)
    }
}

impl<K: AsRef<str> + Sync, V: AsRef<str> + Sync> Labels for &[(K, V)] {
    fn label(&self, key: &str) -> Option<&str> {
        find(self, key)
    }
}

impl<K: AsRef<str> + Sync, V: AsRef<str> + Sync> Labels for Vec<(K, V)> {
    fn label(&self, key: &str) -> Option<&str> {
        find(self, key)
    }
}

impl<K: Borrow<str> + Ord + Sync, V: AsRef<str> + Sync> Labels for BTreeMap<K, V> {
    fn label(&self, key: &str) -> Option<&str> {
        self.get(key).map(V::as_ref)
    }
}

impl<K, V, S> Labels for HashMap<K, V, S>
where
    K: Borrow<str> + Eq + Hash + Sync,
    V: AsRef<str> + Sync,
    S: BuildHasher + Sync,
{
    fn label(&self, key: &str) -> Option<&str> {
        self.get(key).map(V::as_ref)
    }
}

/// A named value of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attribute {
    /// The label with this key.
    Label(String),
    /// The request header with this name, in lower case.
    Header(String),
}

impl Attribute {
    /// The prefixes of the two kinds in a document.
    pub(crate) const LABELS: &str = "labels.";
    pub(crate) const HEADERS: &str = "headers.";

    /// The header's name, if it is one.
    #[must_use]
    pub fn header(&self) -> Option<&str> {
        match self {
            Self::Label(_) => None,
            Self::Header(name) => Some(name),
        }
    }
}

/// `label KEY` or `header NAME`.
impl fmt::Display for Attribute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Label(key) => write!(f, "label {key}"),
            Self::Header(name) => write!(f, "header {name}"),
        }
    }
}

/// The attributes of a call that routes and limits match. An empty string is the same as none.
#[derive(Clone, Copy, Default)]
#[must_use]
pub struct Call<'a> {
    method: &'a str,
    path: &'a str,
    baggage: &'a str,
    caller: &'a str,
    labels: Option<&'a dyn Labels>,
    headers: Option<&'a dyn Headers>,
    is_verified: bool,
    /// Whether the path has a `%`.
    pub(crate) is_path_encoded: bool,
}

impl<'a> Call<'a> {
    /// A call without attributes.
    pub const fn new() -> Self {
        Self {
            method: "",
            path: "",
            baggage: "",
            caller: "",
            labels: None,
            headers: None,
            is_verified: false,
            is_path_encoded: false,
        }
    }

    /// Sets the HTTP method, in any letter case.
    #[inline]
    pub const fn method(mut self, method: &'a str) -> Self {
        self.method = method;
        self
    }

    /// Sets the path, as in the request line. A query or fragment is ignored.
    #[inline]
    pub fn path(mut self, path: &'a str) -> Self {
        self.path = path;
        self.is_path_encoded = false;
        for (at, byte) in path.bytes().enumerate() {
            match byte {
                b'%' => self.is_path_encoded = true,
                b'?' | b'#' => {
                    self.path = &path[..at];
                    break;
                }
                _ => {}
            }
        }
        self
    }

    /// Sets the labels, such as `&[("user", "42")]` or a reference to a map.
    #[inline]
    pub const fn labels(mut self, labels: &'a dyn Labels) -> Self {
        self.labels = Some(labels);
        self
    }

    /// Sets the request headers, such as `&[("x-user", "42")]`. Only those that the policy
    /// [names](crate::Policy::headers) are read.
    #[inline]
    pub const fn headers(mut self, headers: &'a dyn Headers) -> Self {
        self.headers = Some(headers);
        self
    }

    /// Sets the W3C `baggage` header. Join several headers with commas.
    #[inline]
    pub const fn baggage(mut self, baggage: &'a str) -> Self {
        self.baggage = baggage;
        self
    }

    /// Sets the calling service, for admission: `namespace/name`, or a name in the namespace `default`. A malformed
    /// name leaves the caller unnamed.
    pub fn caller(mut self, caller: &'a str) -> Self {
        let caller = caller.trim();
        self.caller = if name::is_caller(caller) { caller } else { "" };
        self
    }

    /// Sets whether the [`caller`](Self::caller) comes from a verified client certificate, and not from a header.
    #[inline]
    pub const fn verified(mut self, is_verified: bool) -> Self {
        self.is_verified = is_verified;
        self
    }

    /// Whether a verified certificate names the caller.
    #[inline]
    #[must_use]
    pub fn is_verified(&self) -> bool {
        self.is_verified && !self.caller.is_empty()
    }

    /// The method.
    #[inline]
    #[must_use]
    pub fn get_method(&self) -> Option<&'a str> {
        given(self.method)
    }

    /// The path, without query and fragment.
    #[inline]
    #[must_use]
    pub fn get_path(&self) -> Option<&'a str> {
        given(self.path)
    }

    /// The `baggage` header.
    #[inline]
    #[must_use]
    pub fn get_baggage(&self) -> Option<&'a str> {
        given(self.baggage)
    }

    /// The calling service.
    #[inline]
    #[must_use]
    pub fn get_caller(&self) -> Option<&'a str> {
        given(self.caller)
    }

    /// The value of the label `key`.
    #[inline]
    #[must_use]
    pub fn label(&self, key: &str) -> Option<&'a str> {
        given(self.labels?.label(key)?)
    }

    /// The value of the request header `name`, which must be in lower case.
    #[inline]
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&'a str> {
        given(self.headers?.header(name)?.trim_ascii())
    }

    #[inline]
    pub(crate) fn get(&self, attribute: &Attribute) -> Option<&'a str> {
        match attribute {
            Attribute::Label(key) => self.label(key),
            Attribute::Header(name) => self.header(name),
        }
    }

    /// The lane that the baggage names.
    #[inline]
    #[must_use]
    pub fn lane(&self) -> Option<Cow<'a, str>> {
        baggage::lane(self.get_baggage()?)
    }
}

#[inline]
fn given(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

/// Leaves out the labels, the headers and the baggage, which may identify users.
impl fmt::Debug for Call<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call")
            .field("method", &self.get_method())
            .field("path", &self.get_path())
            .field("caller", &self.get_caller())
            .field("lane", &self.lane())
            .finish_non_exhaustive()
    }
}
