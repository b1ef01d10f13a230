//! Every message is a `Payload` with the name of a Java class, and its fields as JSON.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;

use crate::host::Host;
use crate::names::Name;

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Payload {
    #[prost(message, required, tag = "2")]
    pub(super) metadata: Metadata,
    #[prost(message, required, tag = "3")]
    pub(super) body: Any,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Metadata {
    #[prost(string, tag = "3")]
    pub(super) kind: String,
    #[prost(btree_map = "string, string", tag = "7")]
    pub(super) headers: BTreeMap<String, String>,
    #[prost(string, tag = "8")]
    pub(super) client_ip: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Any {
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) value: Bytes,
}

/// The fields of all requests. Any may be `null`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Fields {
    pub(super) request_id: Option<String>,
    pub(super) client_version: Option<String>,
    pub(super) labels: Option<BTreeMap<String, Option<String>>>,

    namespace: Option<String>,
    group_name: Option<String>,
    service_name: Option<String>,
    #[serde(rename = "type")]
    pub(super) kind: Option<String>,
    pub(super) instance: Option<Host>,
    pub(super) instances: Option<Vec<Host>>,
    pub(super) subscribe: Option<bool>,
    pub(super) clusters: Option<String>,
    pub(super) cluster: Option<String>,
    pub(super) healthy_only: Option<bool>,
    pub(super) page_no: Option<usize>,
    pub(super) page_size: Option<usize>,

    tenant: Option<String>,
    group: Option<String>,
    data_id: Option<String>,
    pub(super) tag: Option<String>,
    pub(super) content: Option<String>,
    pub(super) cas_md5: Option<String>,
    pub(super) addition_map: Option<BTreeMap<String, Option<String>>>,
    pub(super) listen: Option<bool>,
    pub(super) config_listen_contexts: Option<Vec<Listened>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Listened {
    tenant: Option<String>,
    group: Option<String>,
    data_id: Option<String>,
    pub(super) md5: Option<String>,
}

fn name(parts: [&Option<String>; 3]) -> Name {
    let [namespace, group, name] = parts.map(|part| part.as_deref().unwrap_or_default());
    Name::new(namespace, group, name)
}

impl Fields {
    pub(super) fn service(&self) -> Name {
        name([&self.namespace, &self.group_name, &self.service_name])
    }

    pub(super) fn config(&self) -> Name {
        name([&self.tenant, &self.group, &self.data_id])
    }
}

impl Listened {
    pub(super) fn config(&self) -> Name {
        name([&self.tenant, &self.group, &self.data_id])
    }
}

/// The fields of a JSON object, each after a comma. Python's models reject `null`, so an absent field is left out.
#[derive(Default)]
pub(super) struct Members(String);

impl Members {
    pub(super) fn with(self, name: &str, value: impl Into<Value>) -> Self {
        self.with_json(name, &value.into().to_string())
    }

    pub(super) fn with_json(mut self, name: &str, json: &str) -> Self {
        self.0.reserve(name.len() + json.len() + 4);
        self.0.extend([",\"", name, "\":", json]);
        self
    }

    pub(super) fn of_config(name: &Name) -> Self {
        Self::default()
            .with("dataId", &*name.name)
            .with("group", &*name.group)
            .with("tenant", &*name.namespace)
    }

    pub(super) fn object(&self) -> String {
        ["{", self.0.get(1..).unwrap_or_default(), "}"].concat()
    }

    pub(super) fn into_payload(self, kind: &str) -> Payload {
        Payload {
            metadata: Metadata {
                kind: kind.to_owned(),
                ..Metadata::default()
            },
            body: Any {
                value: self.object().into(),
            },
        }
    }

    /// A request from the server. The stream is reliable, so its acknowledgement is only a heartbeat.
    pub(super) fn into_push(self, kind: &str) -> Payload {
        self.with_json("headers", "{}")
            .with("requestId", fastrand::u32(..).to_string())
            .into_payload(kind)
    }
}
