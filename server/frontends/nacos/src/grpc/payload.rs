//! Every message is a `Payload` with the name of a Java class, and its fields as JSON.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_types::Error;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::host::Host;
use crate::invalid;
use crate::names::Name;

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Payload {
    #[prost(message, required, tag = "2")]
    pub(crate) metadata: Metadata,
    #[prost(message, required, tag = "3")]
    pub(crate) body: Any,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Metadata {
    #[prost(string, tag = "3")]
    pub(crate) kind: String,
    #[prost(btree_map = "string, string", tag = "7")]
    pub(crate) headers: BTreeMap<String, String>,
    #[prost(string, tag = "8")]
    pub(crate) client_ip: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Any {
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) value: Bytes,
}

/// The fields of a setup and of naming requests. Any may be `null`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Fields {
    pub(crate) request_id: Option<String>,
    pub(crate) client_version: Option<String>,
    pub(crate) labels: Option<BTreeMap<String, Option<String>>>,

    /// The namespace of a configuration.
    pub(crate) tenant: Option<String>,
    pub(crate) namespace: Option<String>,
    group_name: Option<String>,
    service_name: Option<String>,
    #[serde(rename = "type")]
    pub(crate) kind: Option<String>,
    pub(crate) instance: Option<Host>,
    pub(crate) instances: Option<Vec<Host>>,
    pub(crate) subscribe: Option<bool>,
    pub(crate) clusters: Option<String>,
    pub(crate) cluster: Option<String>,
    pub(crate) healthy_only: Option<bool>,
    pub(crate) page_no: Option<usize>,
    pub(crate) page_size: Option<usize>,
}

pub(crate) fn name(parts: [&Option<String>; 3]) -> Name {
    let [namespace, group, name] = parts.map(|part| part.as_deref().unwrap_or_default());
    Name::new(namespace, group, name)
}

pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    serde_json::from_slice(body).map_err(|error| invalid(format!("invalid request: {error}")))
}

impl Fields {
    pub(crate) fn service(&self) -> Name {
        name([&self.namespace, &self.group_name, &self.service_name])
    }
}

/// The fields of a JSON object, each after a comma. Python's models reject `null`, so an absent field is left out.
#[derive(Default)]
pub(crate) struct Members(String);

impl Members {
    pub(crate) fn with(self, name: &str, value: impl Into<Value>) -> Self {
        self.with_json(name, &value.into().to_string())
    }

    pub(crate) fn with_json(mut self, name: &str, json: &str) -> Self {
        self.0.reserve(name.len() + json.len() + 4);
        self.0.extend([",\"", name, "\":", json]);
        self
    }

    pub(crate) fn of_config(name: &Name) -> Self {
        Self::default()
            .with("dataId", &*name.name)
            .with("group", &*name.group)
            .with("tenant", &*name.namespace)
    }

    pub(crate) fn object(&self) -> String {
        ["{", self.0.get(1..).unwrap_or_default(), "}"].concat()
    }

    pub(crate) fn into_payload(self, kind: &str) -> Payload {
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
    pub(crate) fn into_push(self, kind: &str) -> Payload {
        self.with_json("headers", "{}")
            .with("requestId", fastrand::u32(..).to_string())
            .into_payload(kind)
    }
}
