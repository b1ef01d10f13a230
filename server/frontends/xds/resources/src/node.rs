//! Reads a client's description of itself: the `node` of its bootstrap file.

use quorate_policy::{Policy, parse_service, qualified_name};
use quorate_types::{DEFAULT_NAMESPACE, Error, ErrorCode, ServiceKey};

use crate::proto::core::Node;
use crate::proto::{Value, value};

/// The metadata key of the caller's own service.
pub const SERVICE: &str = "quorate.service";
/// The metadata key of the services in a plain Envoy's wildcard CDS.
pub const SERVICES: &str = "quorate.services";
/// The metadata key whose presence means that the node has a client certificate.
pub const CERTIFICATE_FILE: &str = "quorate.certificate_file";
/// The maximum number of entries in [`SERVICES`].
pub const MAX_SERVICES: usize = 1000;

/// The kinds of clients, which implement different parts of xDS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Dialect {
    /// Envoy, in any role.
    Envoy,
    /// The xDS client of a gRPC library.
    Grpc,
}

/// Everything about a client that a translation depends on. Clients with equal profiles can share one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Profile {
    /// The kind of client.
    pub dialect: Dialect,
    /// The client's own service, as `namespace/name`.
    pub caller: Option<String>,
    /// The zone that the client runs in.
    pub zone: Option<String>,
    /// Whether it can call sidecars with mutual TLS.
    pub mtls: bool,
}

impl Profile {
    /// The profile of a node.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`] if [`SERVICE`] is not the name of a service.
    pub fn of(node: &Node) -> Result<Self, Error> {
        let agent = node.user_agent_name.to_ascii_lowercase();
        let dialect = if agent.starts_with("grpc") {
            Dialect::Grpc
        } else {
            Dialect::Envoy
        };
        let caller = match entry(node, SERVICE).map(as_text) {
            None | Some(Some("")) => None,
            Some(name) => Some(qualified_name(&service(SERVICE, name)?)),
        };
        let zone = node.locality.as_ref().map(|locality| locality.zone.trim());
        Ok(Self {
            dialect,
            caller,
            zone: zone.filter(|zone| !zone.is_empty()).map(str::to_owned),
            mtls: dialect == Dialect::Envoy && text(node, CERTIFICATE_FILE).is_some(),
        })
    }

    /// The profile without the parts that `policy` does not read. It gets the same translation.
    #[must_use]
    pub fn reduced(&self, policy: &Policy) -> Self {
        let mut conditions = policy.routes.iter().map(|route| &route.condition);
        // Envoy's routes add the caller's name to each request.
        let reads_caller = self.dialect == Dialect::Envoy
            || conditions.any(|condition| !condition.callers.is_empty());
        let reads_zone = policy.zones.as_ref().is_some_and(|z| z.prefer_local);
        Self {
            caller: self.caller.clone().filter(|_| reads_caller),
            zone: self.zone.clone().filter(|_| reads_zone),
            ..*self
        }
    }
}

/// The services of [`SERVICES`], sorted. The value is a list, or names separated by commas.
///
/// # Errors
/// [`ErrorCode::InvalidArgument`] if an entry is not the name of a service, or if there are too many.
pub fn services(node: &Node) -> Result<Vec<ServiceKey>, Error> {
    let Some(entry) = entry(node, SERVICES) else {
        return Ok(Vec::new());
    };
    let mut names: Vec<Option<&str>> = match &entry.kind {
        Some(value::Kind::ListValue(list)) => list.values.iter().map(as_text).collect(),
        Some(value::Kind::StringValue(text)) => text.split(',').map(Some).collect(),
        _ => vec![None],
    };
    names.retain(|name| name.is_none_or(|name| !name.trim().is_empty()));
    if names.len() > MAX_SERVICES {
        let count = names.len();
        let problem = format!("{count} services; the maximum is {MAX_SERVICES}");
        return Err(invalid(SERVICES, &problem));
    }
    let keys = names.into_iter().map(|name| service(SERVICES, name));
    let mut keys = keys.collect::<Result<Vec<_>, _>>()?;
    keys.sort();
    keys.dedup();
    Ok(keys)
}

/// The value of a metadata key, if it is a string that is not empty.
#[must_use]
pub fn text<'a>(node: &'a Node, key: &str) -> Option<&'a str> {
    as_text(entry(node, key)?).filter(|text| !text.is_empty())
}

fn entry<'a>(node: &'a Node, key: &str) -> Option<&'a Value> {
    node.metadata.as_ref()?.fields.get(key)
}

fn as_text(value: &Value) -> Option<&str> {
    match &value.kind {
        Some(value::Kind::StringValue(text)) => Some(text),
        _ => None,
    }
}

fn service(key: &str, name: Option<&str>) -> Result<ServiceKey, Error> {
    let name = name.ok_or_else(|| invalid(key, "expected a string such as \"shop/orders\""))?;
    parse_service(name, DEFAULT_NAMESPACE).map_err(|error| invalid(key, error.message()))
}

fn invalid(key: &str, problem: &str) -> Error {
    let message = format!("node metadata {key}: {problem}");
    Error::new(ErrorCode::InvalidArgument, message)
}
