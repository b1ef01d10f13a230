//! The values of the `api` and `method` labels. They are a fixed list, so no request can create another.

use std::sync::OnceLock;

use http::Request;

use super::grpc::UNARY;

/// The RPCs that the `Calls` stream carries.
const CALLS: [&str; 7] = [
    "etcdserverpb.KV/Put",
    "etcdserverpb.KV/Range",
    "etcdserverpb.KV/Txn",
    "etcdserverpb.KV/DeleteRange",
    "etcdserverpb.Lease/LeaseGrant",
    "etcdserverpb.Lease/LeaseRevoke",
    "quorate.v1.Queues/ChangeQueue",
];

/// The requests that one front end serves.
#[derive(Clone, Copy, Default)]
pub struct Methods {
    /// The gRPC methods. They are searched in order, so the frequent ones come first.
    pub rpcs: &'static [&'static str],
    /// The RPCs that are timed until their stream ends, each with its `grpc_type`.
    pub streams: &'static [(&'static str, &'static str)],
    /// The HTTP routes. The first match counts; `?NAME` matches only a request with that query parameter.
    pub routes: &'static [&'static str],
    /// The RPC that it transcodes the requests for a path into.
    pub transcoded: Option<fn(&str) -> Option<&'static str>>,
}

/// The methods of all front ends.
#[derive(Default)]
struct Labels {
    rpcs: Vec<&'static str>,
    routes: Vec<&'static str>,
    all: Vec<Methods>,
}

static LABELS: OnceLock<Labels> = OnceLock::new();

/// Sets the labels of this process, before its first request.
pub fn label(all: Vec<Methods>) {
    LABELS.get_or_init(|| Labels {
        rpcs: all.iter().flat_map(|one| one.rpcs).copied().collect(),
        routes: all.iter().flat_map(|one| one.routes).copied().collect(),
        all,
    });
}

fn labels() -> &'static Labels {
    LABELS.get_or_init(Labels::default)
}

/// The label `grpc_type` of an RPC.
pub fn rpc_type(rpc: &str) -> &'static str {
    let mut streams = labels().all.iter().flat_map(|one| one.streams);
    streams
        .find(|(name, _)| *name == rpc)
        .map_or(UNARY, |(_, kind)| kind)
}

/// How a request arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Api {
    Grpc,
    /// One of the calls batched in a message of the SDKs' `Calls` stream.
    Calls,
    Http,
    /// A JSON request to etcd's gateway.
    Gateway,
}

impl Api {
    pub(crate) const ALL: [Self; 4] = [Self::Grpc, Self::Calls, Self::Http, Self::Gateway];

    pub fn name(self) -> &'static str {
        match self {
            Self::Grpc => "grpc",
            Self::Calls => "calls",
            Self::Http => "http",
            Self::Gateway => "gateway",
        }
    }

    pub(super) fn methods(self) -> &'static [&'static str] {
        match self {
            Self::Grpc | Self::Gateway => &labels().rpcs,
            Self::Calls => &CALLS,
            Self::Http => &labels().routes,
        }
    }
}

/// The RPC or HTTP route of a request, and the API that it arrived through.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Method {
    pub api: Api,
    /// Position in the API's list of methods. The list's length stands for any unlisted method.
    pub(super) index: u16,
}

impl Method {
    pub const CALL_PUT: Self = Self::call(0);
    pub const CALL_RANGE: Self = Self::call(1);
    pub const CALL_TXN: Self = Self::call(2);
    pub const CALL_DELETE_RANGE: Self = Self::call(3);
    pub const CALL_LEASE_GRANT: Self = Self::call(4);
    pub const CALL_LEASE_REVOKE: Self = Self::call(5);
    pub const CALL_QUEUE: Self = Self::call(6);
    pub const CALL_OTHER: Self = Self::call(CALLS.len() as u16);

    const fn call(index: u16) -> Self {
        Self {
            api: Api::Calls,
            index,
        }
    }

    pub fn of<B>(request: &Request<B>) -> Self {
        let path = request.uri().path().strip_prefix('/').unwrap_or_default();

        let Labels { rpcs, routes, all } = labels();
        let transcoded = || {
            all.iter()
                .find_map(|one| one.transcoded?(request.uri().path()))
        };
        let (api, index) = match rpcs.iter().position(|rpc| *rpc == path) {
            Some(index) => (Api::Grpc, index),
            None if crate::http::is_grpc(request.headers()) => (Api::Grpc, rpcs.len()),
            None => match transcoded() {
                Some(name) => {
                    let found = rpcs.iter().position(|rpc| *rpc == name);
                    (Api::Gateway, found.unwrap_or(rpcs.len()))
                }
                None => {
                    let found = routes.iter().position(|route| matches(route, request));
                    (Api::Http, found.unwrap_or(routes.len()))
                }
            },
        };
        let index = index as u16;
        Self { api, index }
    }

    /// The RPC's name; `None` for an HTTP route or an unknown RPC.
    pub(super) fn rpc(self) -> Option<&'static str> {
        let name = self.api.methods().get(usize::from(self.index));
        name.copied().filter(|_| self.api != Api::Http)
    }

    pub fn name(self) -> &'static str {
        let name = self.api.methods().get(usize::from(self.index));
        name.copied().unwrap_or("other")
    }
}

fn matches<B>(route: &str, request: &Request<B>) -> bool {
    let rest = route.strip_prefix(request.method().as_str());
    let Some(template) = rest.and_then(|rest| rest.strip_prefix(' ')) else {
        return false;
    };
    // Most routes differ in their first bytes, which are much cheaper to compare than segments.
    let literal = template
        .bytes()
        .take_while(|byte| !matches!(byte, b'{' | b'?'));
    if literal
        .zip(request.uri().path().bytes())
        .any(|(expected, given)| expected != given)
    {
        return false;
    }
    let (template, parameter) = template.split_once('?').unwrap_or((template, ""));
    let uri = request.uri();
    // This ignores one trailing slash, as the registry's routes do.
    let mut segments = uri.path().split_terminator('/');
    let mut query = uri.query().unwrap_or_default().split('&');
    template.split('/').all(|expected| {
        if expected.starts_with("{*") {
            segments.by_ref().for_each(drop);
            return true;
        }
        let segment = segments.next();
        segment.is_some_and(|segment| segment == expected || expected.starts_with('{'))
    }) && segments.next().is_none()
        && (parameter.is_empty() || query.any(|pair| pair.split('=').next() == Some(parameter)))
}
