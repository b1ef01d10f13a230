//! Request headers: how a call supplies them, which ones a policy reads, and which may never be propagated.

use std::collections::{BTreeMap, BTreeSet};

use crate::call::Attribute;
use crate::model::{Limit, Route};
use crate::{CALLER_HEADER, baggage};

/// The headers or gRPC metadata of a request. In a list of pairs, the first with a name counts, so join the values of
/// a repeated header with commas, as Envoy and gRPC do.
pub trait Headers: Sync {
    /// The value of the header `name`, which is in lower case. The header's own name may be in any case.
    fn header(&self, name: &str) -> Option<&str>;
}

fn find<'a, K: AsRef<str> + 'a, V: AsRef<str> + 'a>(
    mut pairs: impl Iterator<Item = (&'a K, &'a V)>,
    name: &str,
) -> Option<&'a str> {
    let pair = pairs.find(|(other, _)| other.as_ref().eq_ignore_ascii_case(name));
    pair.map(|(_, value)| value.as_ref())
}

impl<K: AsRef<str> + Sync, V: AsRef<str> + Sync, const N: usize> Headers for [(K, V); N] {
    fn header(&self, name: &str) -> Option<&str> {
        find(self.iter().map(|(key, value)| (key, value)), name)
    }
}

impl<K: AsRef<str> + Sync, V: AsRef<str> + Sync> Headers for &[(K, V)] {
    fn header(&self, name: &str) -> Option<&str> {
        find(self.iter().map(|(key, value)| (key, value)), name)
    }
}

impl<K: AsRef<str> + Sync, V: AsRef<str> + Sync> Headers for Vec<(K, V)> {
    fn header(&self, name: &str) -> Option<&str> {
        find(self.iter().map(|(key, value)| (key, value)), name)
    }
}

impl<K: AsRef<str> + Sync, V: AsRef<str> + Sync> Headers for BTreeMap<K, V> {
    fn header(&self, name: &str) -> Option<&str> {
        find(self.iter(), name)
    }
}

/// The headers that a policy names, so that an adapter passes no others. Each list is sorted, and in lower case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeaderNames {
    /// The headers that a caller's pick reads.
    pub routes: Vec<String>,
    /// The headers that a provider's admission reads.
    pub limits: Vec<String>,
    /// `propagate_headers`: a provider copies these from a request to the calls that it makes while serving it.
    pub propagated: Vec<String>,
}

impl HeaderNames {
    pub(crate) fn new<'a>(
        routes: &'a [Route],
        hash: Option<&'a Attribute>,
        limits: &'a [Limit],
        propagated: impl Iterator<Item = &'a str>,
    ) -> Self {
        fn sorted<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
            let names: BTreeSet<_> = names.collect();
            names.into_iter().map(str::to_owned).collect()
        }
        let routes = routes.iter().flat_map(Route::attributes).chain(hash);
        let limits = limits.iter().flat_map(Limit::attributes);
        Self {
            routes: sorted(routes.filter_map(Attribute::header)),
            limits: sorted(limits.filter_map(Attribute::header)),
            propagated: sorted(propagated),
        }
    }
}

/// Why a header, in lower case, must not be copied to another request.
pub(crate) fn why_not_propagated(name: &str) -> Option<&'static str> {
    // Some servers take `_` for `-`.
    Some(match name.replace('_', "-").as_str() {
        "authorization"
        | "proxy-authorization"
        | "cookie"
        | "cookie2"
        | "set-cookie"
        | "set-cookie2" => "credentials and cookies are never propagated",
        "connection" | "keep-alive" | "proxy-authenticate" | "proxy-connection" | "te"
        | "trailer" | "trailers" | "transfer-encoding" | "upgrade" | "http2-settings" => {
            "it is a hop-by-hop header"
        }
        CALLER_HEADER => "each caller sends its own name",
        baggage::HEADER => "the baggage is always propagated",
        name if matches!(name, "host" | "expect")
            || name.starts_with("content-")
            || name.starts_with("grpc-") =>
        {
            "it describes one request"
        }
        name if name.ends_with("-bin") => "binary metadata is not propagated",
        _ => return None,
    })
}
