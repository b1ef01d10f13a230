//! The gateway's routes and the fields of their messages. `build.rs` generates the values.

/// A path of the gateway, and the RPC that serves it.
pub struct Route {
    /// Below `/v3/`, such as `kv/put`.
    pub path: &'static str,
    /// gRPC's path, such as `/etcdserverpb.KV/Put`.
    pub rpc: &'static str,
    /// The type of the requests.
    pub request: &'static Message,
    /// The type of the responses.
    pub response: &'static Message,
    /// Whether a call has any number of requests.
    pub streams_requests: bool,
    /// Whether a call has any number of responses.
    pub streams_responses: bool,
}

/// A message type.
pub struct Message {
    pub(crate) name: &'static str,
    /// The message's fields, at most 64.
    pub(crate) fields: &'static [Field],
}

pub(crate) struct Field {
    pub(crate) number: u32,
    pub(crate) name: &'static str,
    /// The field's name in camel case, which requests may also use.
    pub(crate) camel_case: &'static str,
    pub(crate) kind: Kind,
    pub(crate) is_repeated: bool,
    /// The index of its `oneof` in the message.
    pub(crate) oneof: Option<u8>,
}

/// The field types that etcd's messages use.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Bool,
    Uint32,
    Int64,
    Uint64,
    String,
    Bytes,
    Enum(&'static [(&'static str, i32)]),
    Message(&'static Message),
}

include!(concat!(env!("OUT_DIR"), "/schema.rs"));

/// The rest of a URL's path after `/v3/` or `/v3beta/`. `None` if the path is not the gateway's.
#[must_use]
pub fn relative_path(path: &str) -> Option<&str> {
    let rest = path.strip_prefix("/v3")?;
    rest.strip_prefix("beta").unwrap_or(rest).strip_prefix('/')
}

/// The route of a URL's path.
#[must_use]
pub fn route(path: &str) -> Option<&'static Route> {
    let path = relative_path(path)?;
    ROUTES.iter().find(|route| route.path == path)
}
