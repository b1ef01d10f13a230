//! `catalog/register` and `catalog/deregister`, each of which is one transaction. `objects` has the parts of their
//! bodies, and `txn` the same operations in `/v1/txn`.

mod objects;
pub(super) mod txn;

use axum::Json;
use axum::body::Body;
use quorate_proto::log::ConsulTxn;
use quorate_server_base::service_error::to_error;
use serde::Deserialize;

use self::objects::{CheckBody, NodeBody, Operations};
use super::body::read;
use super::error::{Rejection, invalid};
use super::registration::ServiceDefinition;
use super::request::Query;
use crate::node::ReportedCheck;
use crate::service::{Object, Verb};

/// Maximum number of checks in one request. Each is planned against all registrations of its node.
const MAX_CHECKS: usize = 64;

type Reply = Result<Json<bool>, Rejection>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Registration {
    #[serde(flatten)]
    node: NodeBody,
    skipnodeupdate: bool,
    service: Option<ServiceDefinition>,
    check: Option<CheckBody>,
    checks: Vec<CheckBody>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Deregistration {
    #[serde(flatten)]
    node: NodeBody,
    serviceid: Option<String>,
    checkid: Option<String>,
}

pub(super) async fn register(query: Query, body: Body) -> Reply {
    let given: Registration = read(&query.api, body).await?;
    if given.checks.len() > MAX_CHECKS {
        return Err(invalid(format!(
            "a registration may have {MAX_CHECKS} checks; remove some"
        ))
        .into());
    }
    let (mut operations, node) = (Operations::new(&query), given.node.node.clone());
    let verb = match given.skipnodeupdate {
        true => Verb::Ensure,
        false => Verb::Set,
    };
    operations.node(verb, false, given.node)?;
    if let Some(service) = given.service {
        operations.service(Verb::Set, false, &node, service)?;
    }
    for mut check in given.check.into_iter().chain(given.checks) {
        if !check.node.is_empty() && !check.node.eq_ignore_ascii_case(&node) {
            return Err(invalid("a check's Node must be that of its registration").into());
        }
        check.node.clone_from(&node);
        operations.check(Verb::Set, false, check)?;
    }
    run(operations).await
}

pub(super) async fn deregister(query: Query, body: Body) -> Reply {
    let given: Deregistration = read(&query.api, body).await?;
    let mut operations = Operations::new(&query);
    let node = operations.read_node(given.node)?;
    let name = node.name.clone();
    let object = match (given.serviceid, given.checkid) {
        (Some(id), _) => Object::Service { id, new: None },
        (None, Some(id)) => Object::Check {
            id,
            service: String::new(),
            new: ReportedCheck::default(),
        },
        (None, None) => Object::Node(node),
    };
    operations.push(Verb::Delete, None, name, object)?;
    run(operations).await
}

async fn run(operations: Operations<'_>) -> Reply {
    let done = operations.run(ConsulTxn::default(), false).await;
    done.map_err(|error| to_error(&error))?.0.into_result()?;
    Ok(Json(true))
}
