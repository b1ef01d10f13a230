//! Turns the nodes, services and checks of a request into operations. Field names are in lower case.

use std::time::Duration;

use quorate_mapping::consul::{check_node_meta, node_id};
use quorate_proto::log::{ConsulOutcome, ConsulTxn};
use quorate_server_base::service_error::ServiceError;
use quorate_types::Error;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::api::check::duration;
use crate::api::error::invalid;
use crate::api::registration::ServiceDefinition;
use crate::api::request::{Query, named_origin};
use crate::node::{Node, ReportedCheck};
use crate::record::{CheckStatus, Locality, Metadata};
use crate::service::{Object, Operation, Outcome, Verb};
use crate::status::CheckState;

/// The fields of a check's definition. The first of `KINDS` that it has is its type.
const KINDS: [&str; 7] = ["HTTP", "TCP", "UDP", "GRPC", "H2PING", "OSService", "TTL"];
const TEXTS: [&str; 3] = ["Method", "Body", "TLSServerName"];
const FLAGS: [&str; 5] = [
    "TLSSkipVerify",
    "TCPUseTLS",
    "GRPCUseTLS",
    "H2PingUseTLS",
    "DisableRedirects",
];
const TIMES: [&str; 3] = ["Interval", "Timeout", "DeregisterCriticalServiceAfter"];

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct NodeBody {
    pub(super) node: String,
    id: String,
    address: String,
    datacenter: Option<String>,
    namespace: Option<String>,
    taggedaddresses: Metadata,
    #[serde(alias = "meta")]
    nodemeta: Metadata,
    locality: Option<Locality>,
    modifyindex: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct CheckBody {
    pub(super) node: String,
    checkid: Option<String>,
    name: String,
    status: CheckStatus,
    notes: String,
    output: String,
    serviceid: String,
    namespace: Option<String>,
    r#type: Option<String>,
    definition: Map<String, Value>,
    modifyindex: u64,
}

/// The operations of one request.
pub(in crate::api) struct Operations<'a> {
    pub(super) query: &'a Query,
    /// The namespace, if the body names one.
    namespace: Option<String>,
    pub(super) all: Vec<Operation>,
}

impl<'a> Operations<'a> {
    pub(crate) fn new(query: &'a Query) -> Self {
        Self {
            query,
            namespace: None,
            all: Vec::new(),
        }
    }

    pub(crate) async fn run(
        &self,
        keys: ConsulTxn,
        is_stale: bool,
    ) -> Result<(Outcome, ConsulOutcome), ServiceError> {
        let (consul, caller) = (&self.query.api.consul, &self.query.caller);
        Box::pin(consul.transact(caller, self.namespace(), &self.all, keys, is_stale)).await
    }

    fn namespace(&self) -> &str {
        self.namespace.as_ref().unwrap_or(&self.query.namespace)
    }

    fn use_namespace(&mut self, named: Option<&str>) -> Result<(), Error> {
        match named {
            Some(named) if self.namespace.get_or_insert_with(|| named.to_owned()) != named => {
                Err(invalid("a request can change only one namespace; split it"))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn push(
        &mut self,
        verb: Verb,
        index: Option<u64>,
        node: String,
        object: Object,
    ) -> Result<(), Error> {
        // A node can also be read by its ID.
        if node.is_empty() && verb != Verb::Get {
            return Err(invalid("Must provide node: set Node to its name"));
        }
        self.all.push(Operation {
            verb,
            index,
            node,
            object,
        });
        Ok(())
    }

    pub(super) fn read_node(&mut self, given: NodeBody) -> Result<Node, Error> {
        named_origin(&self.query.api, given.datacenter.as_deref(), false)?;
        self.use_namespace(given.namespace.as_deref())?;
        check_node_meta(&given.nodemeta)?;
        Ok(Node {
            id: node_id(&given.id)?,
            meta: given.nodemeta,
            tagged_addresses: given.taggedaddresses,
            locality: given.locality,
            ..Node::new(&given.node, &given.address)
        })
    }

    pub(super) fn node(&mut self, verb: Verb, is_cas: bool, given: NodeBody) -> Result<(), Error> {
        let index = is_cas.then_some(given.modifyindex);
        let node = self.read_node(given)?;
        if verb == Verb::Set && node.address.is_empty() {
            return Err(invalid(
                "Must provide address: set the node's Address, or SkipNodeUpdate",
            ));
        }
        self.push(verb, index, node.name.clone(), Object::Node(node))
    }

    pub(super) fn service(
        &mut self,
        verb: Verb,
        is_cas: bool,
        node: &str,
        given: ServiceDefinition,
    ) -> Result<(), Error> {
        let (id, namespace) = given.catalog_id();
        let namespace = namespace.unwrap_or(self.namespace()).to_owned();
        self.use_namespace(Some(&namespace))?;
        let (id, index) = (id.to_owned(), is_cas.then(|| given.modify_index()));
        let new = (verb == Verb::Set)
            .then(|| given.external(&namespace).map(Box::new))
            .transpose()?;
        self.push(verb, index, node.to_owned(), Object::Service { id, new })
    }

    pub(super) fn check(
        &mut self,
        verb: Verb,
        is_cas: bool,
        given: CheckBody,
    ) -> Result<(), Error> {
        self.use_namespace(given.namespace.as_deref())?;
        let id = given.checkid.unwrap_or_else(|| given.name.clone());
        if id.is_empty() {
            return Err(invalid("a check needs a CheckID or a Name"));
        }
        let definition = definition(given.definition)?;
        let kind = KINDS.iter().find(|kind| definition.contains_key(**kind));
        let new = ReportedCheck {
            status: given.status,
            name: given.name,
            notes: given.notes,
            output: CheckState::new(given.status, &given.output).output,
            kind: given
                .r#type
                .or(kind.map(|kind| kind.to_lowercase()))
                .unwrap_or_default(),
            definition,
            ..ReportedCheck::default()
        };
        let object = Object::Check {
            id,
            service: given.serviceid,
            new,
        };
        self.push(
            verb,
            is_cas.then_some(given.modifyindex),
            given.node,
            object,
        )
    }
}

/// Validates a check's definition, and returns it with Consul's spellings. A value of another type would make Go's
/// client fail on every list that has the check.
fn definition(given: Map<String, Value>) -> Result<Map<String, Value>, Error> {
    let mut all = Map::new();
    for (field, value) in given {
        let among = |names: &[&'static str]| {
            names
                .iter()
                .copied()
                .find(|name| name.eq_ignore_ascii_case(&field))
        };
        let is_texts = |one: &Value| {
            one.as_array()
                .is_some_and(|all| all.iter().all(Value::is_string))
        };
        if let Some(name) = among(&TIMES) {
            let time = duration(name, &value)?;
            all.extend((!time.is_zero()).then(|| (name.to_owned(), go_duration(time).into())));
            continue;
        }
        let name = match &value {
            Value::String(_) => among(&KINDS).or_else(|| among(&TEXTS)),
            Value::Bool(_) => among(&FLAGS),
            Value::Object(headers) if headers.values().all(is_texts) => among(&["Header"]),
            _ => None,
        };
        let name = name.ok_or_else(|| invalid(format!("the field {field:?} of a Definition is not supported, or has the wrong type; correct or remove it")))?;
        all.insert(name.to_owned(), value);
    }
    Ok(all)
}

/// Formats a duration as Go does, truncated to whole milliseconds.
fn go_duration(time: Duration) -> String {
    let ms = time.as_millis().min(i64::MAX as u128 / 1_000_000);
    let seconds = (ms % 60_000) as f64 / 1_000.0;
    match (ms / 3_600_000, ms / 60_000 % 60) {
        _ if ms < 1_000 => format!("{ms}ms"),
        (0, 0) => format!("{seconds}s"),
        (0, minutes) => format!("{minutes}m{seconds}s"),
        (hours, minutes) => format!("{hours}h{minutes}m{seconds}s"),
    }
}
