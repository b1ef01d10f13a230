//! The fields of Kubernetes's objects that the sync reads. The API server sends an empty list as `null`, or omits it.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};

/// The label that names an EndpointSlice's Service.
pub const SERVICE_LABEL: &str = "kubernetes.io/service-name";

/// A change that a list or a watch reports for one kind of object.
#[derive(Debug)]
pub enum Update<T> {
    /// All objects of a namespace, or of the cluster for `None`. They replace the earlier ones.
    Listed(Option<String>, Vec<T>),
    /// The object was added or modified.
    Changed(T),
    /// The object was deleted, or no longer matches the selector.
    Deleted(T),
}

/// A `discovery.k8s.io/v1` EndpointSlice.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EndpointSlice {
    pub(crate) metadata: Metadata,
    pub(crate) address_type: String,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) endpoints: Vec<Endpoint>,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) ports: Vec<Port>,
}

/// The metadata of a Pod.
#[derive(Debug, Deserialize)]
pub struct Pod {
    pub(crate) metadata: Metadata,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Metadata {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: Option<String>,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) labels: BTreeMap<String, String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Endpoint {
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) addresses: Vec<String>,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) conditions: Conditions,
    pub(crate) zone: Option<String>,
    target_ref: Option<Reference>,
}

#[derive(Debug, Default, Deserialize)]
pub(crate) struct Conditions {
    pub(crate) ready: Option<bool>,
    pub(crate) terminating: Option<bool>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Reference {
    kind: String,
    pub(crate) name: String,
    pub(crate) uid: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Port {
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) name: String,
    /// Absent if the slice stands for all ports. The API server does not check its range.
    pub(crate) port: Option<i32>,
    #[serde(default, deserialize_with = "nullable")]
    pub(crate) app_protocol: String,
}

impl Endpoint {
    pub(crate) fn pod(&self) -> Option<&Reference> {
        self.target_ref.as_ref().filter(|one| one.kind == "Pod")
    }
}

fn nullable<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}
