//! The request and the response of a transaction.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_proto::log::{
    ConsulFailure, ConsulOperation, ConsulOutcome, ConsulReason, ConsulTxn, ConsulVerb as Verb,
};
use quorate_server_service::consul::holder;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Entry, Invalid, MAX_VALUE, from_value, no_session, parse, session_id, uuid};
use crate::api::kv::exchange::TOO_LARGE;

const MAX_OPERATIONS: usize = 64;
const VERBS: [(&str, Verb); 13] = [
    ("set", Verb::Set),
    ("cas", Verb::Cas),
    ("lock", Verb::Lock),
    ("unlock", Verb::Unlock),
    ("get", Verb::Get),
    ("get-or-empty", Verb::GetOrEmpty),
    ("get-tree", Verb::GetTree),
    ("check-index", Verb::CheckIndex),
    ("check-session", Verb::CheckSession),
    ("check-not-exists", Verb::CheckNotExists),
    ("delete", Verb::Delete),
    ("delete-cas", Verb::DeleteCas),
    ("delete-tree", Verb::DeleteTree),
];

#[derive(Deserialize)]
struct Item {
    kv: Operation,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Operation {
    verb: String,
    key: String,
    value: String,
    flags: u64,
    index: u64,
    session: String,
    namespace: String,
}

/// The operations as the client wrote them, each after its position.
pub(crate) struct Transaction {
    /// The operations on keys, kept for their failure messages.
    keys: Vec<(usize, Verb, Operation)>,
    /// The operations on the catalog: nodes, services and checks.
    pub(crate) others: Vec<(usize, Value)>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response<'a> {
    results: Option<Vec<Returned<'a>>>,
    errors: Option<Vec<Failed>>,
}

#[derive(Serialize)]
enum Returned<'a> {
    #[serde(rename = "KV")]
    Key(Entry<'a>),
    #[serde(untagged)]
    Other(Value),
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Failed {
    op_index: usize,
    what: String,
}

impl Transaction {
    /// Parses a request body into the transaction and its command.
    pub(crate) fn parse(body: &[u8]) -> Result<(Self, ConsulTxn), Invalid> {
        let Value::Array(items) = parse(body)? else {
            return Err(Invalid::Request(
                "the body must be a JSON array of operations".to_owned(),
            ));
        };
        if items.len() > MAX_OPERATIONS {
            return Err(Invalid::TooLarge(format!(
                "a transaction has at most {MAX_OPERATIONS} operations; split it (Transaction contains too many operations)"
            )));
        }
        let (mut keys, mut others, mut operations) = (Vec::new(), Vec::new(), Vec::new());
        for (position, item) in items.into_iter().enumerate() {
            let reject = |why: &str| Invalid::Request(format!("operation {position} {why}"));
            let is_key = |(name, value): (&String, &Value)| {
                name.eq_ignore_ascii_case("kv") && !value.is_null()
            };
            if !item
                .as_object()
                .is_some_and(|fields| fields.iter().any(is_key))
            {
                others.push((position, item));
                continue;
            }
            let Item { kv: mut one } = from_value(item)?;
            let known = VERBS.into_iter().find(|(name, _)| *name == one.verb);
            let (_, verb) = known.ok_or_else(|| {
                reject(&format!(
                    "has an unknown Verb; use one of {}",
                    VERBS.map(|(name, _)| name).join(", ")
                ))
            })?;
            if one.key.is_empty() && !matches!(verb, Verb::GetTree | Verb::DeleteTree) {
                return Err(reject("needs a Key"));
            }
            if !["", quorate_types::DEFAULT_NAMESPACE].contains(&&*one.namespace) {
                return Err(reject(&format!(
                    "has a Namespace, but {}",
                    crate::api::request::KEYS_HAVE_NO_NAMESPACE
                )));
            }
            let value = STANDARD.decode(std::mem::take(&mut one.value));
            let value = value.map_err(|_| reject("has a Value that is not base64"))?;
            if value.len() > MAX_VALUE {
                return Err(Invalid::TooLarge(format!(
                    "the value of operation {position} exceeds {MAX_VALUE} bytes; store less {TOO_LARGE}"
                )));
            }
            operations.push(ConsulOperation {
                verb: verb.into(),
                key: one.key.clone(),
                value,
                flags: one.flags,
                index: one.index,
                session: (!one.session.is_empty()).then(|| session_id(&one.session)),
            });
            keys.push((position, verb, one));
        }
        let command = ConsulTxn {
            operations,
            returns_writes: true,
            ..ConsulTxn::default()
        };
        Ok((Self { keys, others }, command))
    }

    /// `others` has the result or the failure of each operation on the catalog.
    pub(crate) fn response<'a>(
        &self,
        outcome: &'a ConsulOutcome,
        others: Vec<Result<Option<Value>, String>>,
    ) -> impl Serialize + use<'a> {
        let named = (0..)
            .zip(&outcome.results)
            .filter(|(_, kv)| str::from_utf8(&kv.key).is_ok());
        let mut results = Vec::from_iter(named.map(|(number, kv)| {
            let operation = outcome.result_ends.partition_point(|end| *end <= number);
            (
                self.keys.get(operation).map_or(0, |one| one.0),
                Returned::Key(kv.into()),
            )
        }));
        let mut errors = Vec::from_iter(outcome.failures.iter().filter_map(|failure| {
            let (position, verb, operation) = self.keys.get(failure.operation as usize)?;
            Some(Failed {
                op_index: *position,
                what: describe(*verb, operation, failure),
            })
        }));
        for (&(op_index, _), result) in self.others.iter().zip(others) {
            match result {
                Ok(found) => results.extend(found.map(|one| (op_index, Returned::Other(one)))),
                Err(what) => errors.push(Failed { op_index, what }),
            }
        }
        results.sort_by_key(|(position, _)| *position);
        errors.sort_by_key(|one| one.op_index);
        Response {
            results: errors
                .is_empty()
                .then(|| results.into_iter().map(|(_, one)| one).collect()),
            errors: Some(errors).filter(|errors| !errors.is_empty()),
        }
    }
}

/// Consul's texts: clients have nothing else to tell failures apart by.
fn describe(verb: Verb, operation: &Operation, failure: &ConsulFailure) -> String {
    let Operation {
        key,
        index,
        session,
        ..
    } = operation;
    match (failure.reason(), verb, &failure.found) {
        (ConsulReason::NoSession, ..) => no_session(session),
        (ConsulReason::LockDelay, ..) => format!("failed to lock key {key:?} due to lock delay"),
        (_, Verb::Lock, _) => format!("failed to lock key {key:?}, lock is already held"),
        (_, Verb::Unlock, _) => {
            format!("failed to unlock key {key:?}, lock isn't held, or is held by another session")
        }
        (_, Verb::Cas, _) => format!("failed to set key {key:?}, index is stale"),
        (_, Verb::DeleteCas, _) => format!("failed to delete key {key:?}, index is stale"),
        (_, Verb::CheckNotExists, _) => format!("key {key:?} exists"),
        (_, Verb::CheckIndex, None) => format!("failed to check index, key {key:?} doesn't exist"),
        (_, Verb::CheckIndex, Some(kv)) => {
            format!(
                "failed index check for key {key:?}, current modify index {} != {index}",
                kv.mod_revision
            )
        }
        (_, Verb::CheckSession, None) => {
            format!("failed to check session, key {key:?} doesn't exist")
        }
        (_, Verb::CheckSession, Some(kv)) => {
            let current = holder(kv).map(uuid).unwrap_or_default();
            format!(
                "failed session check for key {key:?}, current session {current:?} != {session:?}"
            )
        }
        _ => format!("key {key:?} doesn't exist"),
    }
}
