//! A session's ID, its definition and its document.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use prost::Message as _;
use quorate_proto::log::{ConsulSession, ConsulSessionCheck, ConsulSessionId};
use quorate_types::{DEFAULT_NAMESPACE, input};
use serde::{Deserialize, Serialize};

use super::{Invalid, from_value, parse};
use crate::node::AGENT_CHECK;

const MAX_TTL: Duration = Duration::from_secs(86_400);
const TTLS: RangeInclusive<Duration> = Duration::from_secs(10)..=MAX_TTL;
const DEFAULT_LOCK_DELAY: Duration = Duration::from_secs(15);
const MAX_SESSION_BYTES: usize = 1_024;

pub(crate) fn uuid(id: ConsulSessionId) -> String {
    let hex = format!("{:016x}{:016x}", id.nonce, id.lease);
    [0..8, 8..12, 12..16, 16..20, 20..32]
        .map(|part| &hex[part])
        .join("-")
}

/// Text that is no UUID gives an ID that no session has.
pub(crate) fn session_id(text: &str) -> ConsulSessionId {
    let bits = u128::from_str_radix(&text.replace('-', ""), 16).unwrap_or(0);
    let id = ConsulSessionId {
        nonce: (bits >> 64) as u64,
        lease: bits as i64,
    };
    Some(id)
        .filter(|id| uuid(*id).eq_ignore_ascii_case(text))
        .unwrap_or_default()
}

/// Consul's text, which Patroni matches.
pub(crate) fn no_session(id: &str) -> String {
    match id {
        "" => "missing session".to_owned(),
        _ => format!("invalid session {id:?}"),
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Definition {
    name: String,
    node: String,
    ttl: String,
    behavior: String,
    lockdelay: Option<LockDelay>,
    checks: Option<Vec<String>>,
    nodechecks: Option<Vec<String>>,
    servicechecks: Vec<ServiceCheck>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct ServiceCheck {
    #[serde(rename(serialize = "ID"))]
    id: String,
    #[serde(rename(serialize = "Namespace"))]
    namespace: String,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum LockDelay {
    Text(String),
    Number(f64),
}

impl LockDelay {
    fn duration(&self) -> Option<Duration> {
        match *self {
            Self::Text(ref text) => input::duration(text, None).ok(),
            Self::Number(number) if number < 0.0 => None,
            // Consul drops the fraction, and takes a small number for seconds.
            Self::Number(seconds) if seconds < 1_000.0 => Some(Duration::from_secs(seconds as u64)),
            Self::Number(nanoseconds) => Some(Duration::from_nanos(nanoseconds as u64)),
        }
    }
}

/// The session that a body defines, without an ID. An empty body has the defaults.
pub(crate) fn new_session(
    body: &[u8],
    default_node: &str,
    namespace: &str,
) -> Result<ConsulSession, Invalid> {
    let given: Definition = if body.trim_ascii().is_empty() {
        Definition::default()
    } else {
        from_value(parse(body)?)?
    };
    let reject = |why: &str| Invalid::Request(why.to_owned());
    let of_node = BTreeSet::from_iter(given.checks.iter().chain(&given.nodechecks).flatten());
    let of_node = of_node
        .into_iter()
        .filter(|id| *id != AGENT_CHECK)
        .map(|id| (id, "", false));
    let of_services = given
        .servicechecks
        .iter()
        .map(|one| (&one.id, one.namespace.as_str(), true));
    let checks = Vec::from_iter(
        of_node
            .chain(of_services)
            .map(|(id, named, is_of_service)| ConsulSessionCheck {
                namespace: if named.is_empty() { namespace } else { named }.to_owned(),
                id: id.clone(),
                instance: String::new(),
                is_of_service,
            }),
    );
    let lock_delay = given
        .lockdelay
        .as_ref()
        .map_or(Some(DEFAULT_LOCK_DELAY), LockDelay::duration);
    let lock_delay =
        lock_delay.ok_or_else(|| reject("LockDelay must be a duration such as \"15s\""))?;
    let session = ConsulSession {
        lease_ttl_seconds: (2 * ttl(&given.ttl)?).as_millis().div_ceil(1_000) as i64,
        lock_delay_ns: lock_delay.as_nanos().min(i64::MAX as u128) as u64,
        deletes_keys: match given.behavior.as_str() {
            "" | "release" => false,
            "delete" => true,
            _ => return Err(reject("Behavior must be \"release\" or \"delete\"")),
        },
        name: given.name,
        node: if given.node.is_empty() {
            default_node.to_owned()
        } else {
            given.node
        },
        ttl: given.ttl,
        checks,
        node_checks: given
            .nodechecks
            .or(given.checks)
            .unwrap_or_else(|| vec![AGENT_CHECK.to_owned()]),
        ..ConsulSession::default()
    };
    if session.encoded_len() > MAX_SESSION_BYTES {
        return Err(Invalid::Request(format!(
            "the session exceeds {MAX_SESSION_BYTES} bytes; shorten its Name"
        )));
    }
    Ok(session)
}

/// A session without a TTL gets the longest, because not every host has an agent whose failure can end it.
fn ttl(text: &str) -> Result<Duration, Invalid> {
    match input::duration(text, None) {
        _ if text.is_empty() => Ok(MAX_TTL),
        Ok(ttl) if ttl.is_zero() => Ok(MAX_TTL),
        Ok(ttl) if TTLS.contains(&ttl) => Ok(ttl),
        Ok(ttl) => Err(Invalid::Ttl(format!(
            "Invalid Session TTL '{}', must be between [10s=24h0m0s]",
            ttl.as_nanos()
        ))),
        Err(error) => Err(Invalid::Request(format!(
            "invalid TTL: {}",
            error.message()
        ))),
    }
}

/// A session as reads return it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Session<'a> {
    #[serde(rename = "ID")]
    id: String,
    name: &'a str,
    node: &'a str,
    lock_delay: u64,
    behavior: &'static str,
    #[serde(rename = "TTL")]
    ttl: &'a str,
    node_checks: &'a [String],
    service_checks: Option<Vec<ServiceCheck>>,
    create_index: u64,
    modify_index: u64,
}

impl<'a> From<&'a ConsulSession> for Session<'a> {
    fn from(session: &'a ConsulSession) -> Self {
        let of_services = session
            .checks
            .iter()
            .filter(|one| one.is_of_service)
            .map(|one| ServiceCheck {
                id: one.id.clone(),
                namespace: Some(one.namespace.clone())
                    .filter(|it| it != DEFAULT_NAMESPACE)
                    .unwrap_or_default(),
            });
        Self {
            id: uuid(session.id.unwrap_or_default()),
            name: &session.name,
            node: &session.node,
            lock_delay: session.lock_delay_ns,
            behavior: if session.deletes_keys {
                "delete"
            } else {
                "release"
            },
            ttl: &session.ttl,
            node_checks: &session.node_checks,
            service_checks: Some(Vec::from_iter(of_services)).filter(|all| !all.is_empty()),
            create_index: session.create_index,
            modify_index: session.create_index,
        }
    }
}
