//! The `Node`, `Service` and `Check` operations of `/v1/txn`, and their results.

use std::sync::Arc;

use quorate_types::Error;
use serde::Deserialize;
use serde_json::{Value, json};

pub(in crate::api) use super::objects::Operations;
use super::objects::{CheckBody, NodeBody};
use crate::api::body::decode;
use crate::api::error::invalid;
use crate::api::json::listed;
use crate::api::registration::ServiceDefinition;
use crate::service::{Object, Registration, Verb};

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Item {
    Node {
        verb: String,
        node: NodeBody,
    },
    Service {
        verb: String,
        node: String,
        service: Box<ServiceDefinition>,
    },
    Check {
        verb: String,
        check: CheckBody,
    },
}

impl Operations<'_> {
    pub(crate) fn add(&mut self, item: Value) -> Result<(), Error> {
        let item: Item = decode(&self.query.api, item)?;
        let (Item::Node { verb, .. } | Item::Service { verb, .. } | Item::Check { verb, .. }) =
            &item;
        let (verb, is_cas) = match verb.as_str() {
            "get" => (Verb::Get, false),
            "set" => (Verb::Set, false),
            "cas" => (Verb::Set, true),
            "delete" => (Verb::Delete, false),
            "delete-cas" => (Verb::Delete, true),
            _ => {
                return Err(invalid(
                    "unknown Verb; use one of get, set, cas, delete, delete-cas",
                ));
            }
        };
        match item {
            Item::Node { node, .. } => self.node(verb, is_cas, node),
            Item::Service { node, service, .. } => self.service(verb, is_cas, &node, *service),
            Item::Check { check, .. } => self.check(verb, is_cas, check),
        }
    }

    /// The result of the operation at a position among these, from the registration that has its object.
    pub(crate) async fn result(&self, position: usize, found: Arc<Registration>) -> Option<Value> {
        let mut view = self.query.api.consul.view_of_result(&found).await;
        if found.record.is_node && found.record.external.is_some() {
            // A later operation may have changed it.
            view.entries.first_mut()?.stored_node = Some(found);
        }
        let one = listed(&view, &self.query.api).next()?;
        Some(match &self.all[position].object {
            Object::Node(_) => json!({"Node": one.node()}),
            Object::Service { .. } => json!({"Service": one.node_service()}),
            Object::Check { id, .. } => {
                let check = one
                    .registered_checks()
                    .into_iter()
                    .find(|check| check.check_id == id.as_str());
                let mut result = json!({"Check": check});
                // Unlike Consul's queries, its transactions do not turn absent tags into a list.
                if one.entry.tags.is_empty() {
                    result["Check"]["ServiceTags"] = Value::Null;
                }
                result
            }
        })
    }
}
