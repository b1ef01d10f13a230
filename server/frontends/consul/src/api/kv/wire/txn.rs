//! The request and the response of a transaction.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_proto::log::{
    ConsulFailure, ConsulOperation, ConsulOutcome, ConsulReason, ConsulTxn, ConsulVerb as Verb,
};
use quorate_server_service::consul::holder;
use serde::{Deserialize, Serialize};

use super::{Entry, Invalid, MAX_VALUE, decode, no_session, session_id, uuid};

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
    kv: Option<Operation>,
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
}

/// The operations as the client wrote them, for the texts of their failures.
pub(crate) struct Transaction(Vec<(Verb, Operation)>);

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response<'a> {
    results: Option<Vec<Returned<'a>>>,
    errors: Option<Vec<Failed>>,
}

#[derive(Serialize)]
struct Returned<'a> {
    #[serde(rename = "KV")]
    kv: Entry<'a>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Failed {
    op_index: u32,
    what: String,
}

impl Transaction {
    /// Also returns the command.
    pub(crate) fn parse(body: &[u8]) -> Result<(Self, ConsulTxn), Invalid> {
        let items: Vec<Item> = decode(body)?;
        if items.len() > MAX_OPERATIONS {
            return Err(Invalid::TooLarge(format!(
                "a transaction has at most {MAX_OPERATIONS} operations; split it"
            )));
        }
        let (mut given, mut operations) = (Vec::new(), Vec::new());
        for (position, item) in items.into_iter().enumerate() {
            let reject = |why: &str| Invalid::Request(format!("operation {position} {why}"));
            let mut one = item.kv.ok_or_else(|| {
                reject("has no KV; register services through /v1/agent/service/register")
            })?;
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
            let value = STANDARD.decode(std::mem::take(&mut one.value));
            let value = value.map_err(|_| reject("has a Value that is not base64"))?;
            if value.len() > MAX_VALUE {
                return Err(Invalid::TooLarge(format!(
                    "the value of operation {position} exceeds {MAX_VALUE} bytes; store less"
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
            given.push((verb, one));
        }
        let command = ConsulTxn {
            operations,
            returns_writes: true,
            ..ConsulTxn::default()
        };
        Ok((Self(given), command))
    }

    pub(crate) fn response<'a>(&self, outcome: &'a ConsulOutcome) -> impl Serialize + use<'a> {
        let named = outcome
            .results
            .iter()
            .filter(|kv| str::from_utf8(&kv.key).is_ok());
        let results = named.map(|kv| Returned { kv: kv.into() });
        let errors = outcome.failures.iter().filter_map(|failure| {
            let (verb, operation) = self.0.get(failure.operation as usize)?;
            Some(Failed {
                op_index: failure.operation,
                what: describe(*verb, operation, failure),
            })
        });
        let has_failed = !outcome.failures.is_empty();
        Response {
            results: (!has_failed).then(|| results.collect()),
            errors: has_failed.then(|| errors.collect()),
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
