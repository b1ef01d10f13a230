//! The CA, the join tokens and the issued certificates as documents of the catalog, and the changes to them.
//!
//! | Name | Content |
//! |---|---|
//! | `authority/state` | the CAs and their keys |
//! | `authority/switched`, `authority/dropped` | the time of the last switch, and of the one whose old CA is dropped |
//! | `authority/successions` | each former CA's signature of the next, for edge nodes' join tokens |
//! | `cluster/token/ID` | a join token's hash; a saved snapshot omits it |
//! | `edge-token/ID` | the same for edge nodes; a snapshot has it |
//! | `certificate/SERIAL`, `revoked/SERIAL` | a client certificate, until it expires |
//! | `revoked/TOKEN_ID` | all certificates that edge nodes got with a join token, until that would have expired |
//! | `revoked/root` | the time up to which all of root's certificates are revoked |

use std::collections::HashSet;
use std::time::Duration;

use prost::Message;
use quorate_auth::{EDGE_ROLE, ROOT};
use quorate_proto::log::{Amendment, Document};
use quorate_proto::v1::{CaSuccession, CaSuccessions, IssuedCertificate, JoinToken, RotationStep};
use quorate_store::Catalog;
use quorate_store::kinds::HANDOVER;
use quorate_types::{Error, ErrorCode};
use subtle::ConstantTimeEq as _;

use super::succession::{self, MAX_SUCCESSIONS};
use super::{Authority, EDGE_URI_PREFIX, hex, serial, sha256};

const AUTHORITY: &str = "authority/state";
const SWITCHED: &str = "authority/switched";
const DROPPED: &str = "authority/dropped";
const SUCCESSIONS: &str = "authority/successions";
const TOKENS: &str = "cluster/token/";
const EDGE_TOKENS: &str = "edge-token/";
const ISSUED: &str = "certificate/";
const REVOKED: &str = "revoked/";
const ROOT_REVOKED: &str = "revoked/root";

const MAX_TOKENS: usize = 100;
/// Maximum number of unexpired certificates on record, revoked or not. Revoking still works up to twice this number.
const MAX_CERTIFICATES: usize = 20_000;

/// The cluster's CA; `None` unless it runs with `--secure`.
pub fn authority(catalog: &Catalog) -> Option<Authority> {
    Authority::decode(catalog.get(AUTHORITY)?)
}

pub fn has_authority(catalog: &Catalog) -> bool {
    catalog.get(AUTHORITY).is_some()
}

/// Whether the CA or the revocations differ between two versions.
pub fn trust_changed(before: &Catalog, now: &Catalog) -> bool {
    let mut names = now.changed_since(before).into_iter();
    names.any(|name| name == AUTHORITY || name.starts_with(REVOKED))
}

/// Also removes the members' join tokens: one that outlived its CA would lead to the key of the next.
pub fn set_authority(catalog: &Catalog, new: Authority) -> Amendment {
    let old = authority(catalog);
    let (of_edges, of_members): (Vec<_>, Vec<_>) =
        stored_tokens(catalog).partition(|(_, token)| is_for_edges(token));
    let mut put = Vec::new();
    let is_pinned = !of_edges.is_empty()
        || catalog.usage(crate::links::EXPORTS).0 > 0
        || catalog.get(HANDOVER).is_some();
    if is_pinned
        && let Some(step) = old
            .as_ref()
            .and_then(|old| old.endorse(new.signer_fields().ok()?.pin))
    {
        put.push(add_successions(catalog, &[step]));
    }
    put.push(Document {
        name: AUTHORITY.to_owned(),
        content: new
            .at_revision(old.map_or(0, |old| old.revision()) + 1)
            .encode(),
    });
    let tokens = of_members.into_iter().map(|(name, _)| name.to_owned());
    amendment(catalog, put, tokens.collect())
}

/// The stored CA successions, oldest first.
pub fn successions(catalog: &Catalog) -> Vec<CaSuccession> {
    let stored = CaSuccessions::decode(catalog.get(SUCCESSIONS).unwrap_or_default());
    stored.unwrap_or_default().successions
}

/// The document with these as the newest successions.
pub fn add_successions(catalog: &Catalog, new: &[CaSuccession]) -> Document {
    let mut successions = successions(catalog);
    successions.retain(|old| !new.iter().any(|new| succession::is_same(old, new)));
    successions.extend_from_slice(new);
    successions.drain(..successions.len().saturating_sub(MAX_SUCCESSIONS));
    document(SUCCESSIONS.to_owned(), &CaSuccessions { successions })
}

/// Records which certificates are the old CA's after a step of a rotation.
pub fn note_rotation(catalog: &Catalog, step: RotationStep, now: Duration) -> Option<Document> {
    let (name, at) = match step {
        RotationStep::Switch => (SWITCHED, now),
        RotationStep::Drop => (DROPPED, time(catalog, SWITCHED)),
        _ => return None,
    };
    Some(document(name.to_owned(), &(at.as_millis() as u64)))
}

/// Whether a certificate is of a CA that has been dropped. It is for listings: the handshake rejects it.
pub fn is_of_dropped_ca(catalog: &Catalog, serial: &[u8]) -> bool {
    serial::issued_at(serial).is_some_and(|at| at <= time(catalog, DROPPED))
}

/// The Unix time in a document; 0 if there is none.
fn time(catalog: &Catalog, name: &str) -> Duration {
    let millis = catalog
        .get(name)
        .and_then(|content| u64::decode(content).ok());
    Duration::from_millis(millis.unwrap_or(0))
}

/// The tokens that have not expired.
pub fn tokens(catalog: &Catalog, now: Duration) -> Vec<JoinToken> {
    let all = stored_tokens(catalog).map(|(_, token)| token);
    all.filter(|token| !is_past(token.expires, now)).collect()
}

/// Adds a token, and removes the expired ones.
pub fn add_token(catalog: &Catalog, token: &JoinToken, now: Duration) -> Result<Amendment, Error> {
    if tokens(catalog, now).len() >= MAX_TOKENS {
        let why = format!(
            "join token limit reached ({MAX_TOKENS}); remove some with 'quorate token revoke'"
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    }
    let expired = stored_tokens(catalog);
    let expired = expired.filter(|(_, old)| is_past(old.expires, now));
    let expired = expired.map(|(name, _)| name.to_owned()).collect();
    let new = token_document(token);
    Ok(amendment(catalog, vec![new], expired))
}

/// Also revokes the certificates that edge nodes got with it.
pub fn remove_token(
    catalog: &Catalog,
    id: &str,
    now: Duration,
) -> Result<(Amendment, JoinToken), Error> {
    let token = require_token(catalog, id)?;
    let mut change = amendment(catalog, Vec::new(), Vec::new());
    if is_for_edges(&token) {
        change = put_certificates(catalog, &[revocation(&token)], now)?;
    }
    change.delete.extend(token_names(id));
    Ok((change, token))
}

/// The record that revokes a token for edge nodes, and their certificates.
pub fn revocation(token: &JoinToken) -> IssuedCertificate {
    IssuedCertificate {
        serial: token_serial(&token.id),
        user: EDGE_ROLE.to_owned(),
        uri: format!("{EDGE_URI_PREFIX}{}", token.id),
        expires: token.expires,
        revoked: true,
        signature: token.signature.clone(),
    }
}

/// The revocations of edge nodes' tokens that would not have expired yet.
pub fn revoked_tokens(catalog: &Catalog, now: Duration) -> Vec<IssuedCertificate> {
    let all = decoded::<IssuedCertificate>(catalog, REVOKED).map(|(_, record)| record);
    all.filter(|one| revoked_token_id(one).is_some() && !is_past(one.expires, now))
        .collect()
}

fn revoked_token_id(record: &IssuedCertificate) -> Option<&str> {
    let id = record.uri.strip_prefix(EDGE_URI_PREFIX)?;
    (token_serial(id) == record.serial).then_some(id)
}

/// Never shortens a token: its revocation would then end before the certificates that it has issued.
pub fn extend_token(
    catalog: &Catalog,
    id: &str,
    expires: i64,
) -> Result<(Amendment, JoinToken), Error> {
    let mut token = require_token(catalog, id)?;
    if !is_for_edges(&token) {
        return Err(super::invalid(
            "only a token for edge nodes can be extended; for a member, run 'quorate token create'",
        ));
    }
    token.expires = token.expires.max(expires);
    let put = vec![token_document(&token)];
    Ok((amendment(catalog, put, token_names(id).into()), token))
}

/// Merges another cluster's tokens for edge nodes into this one's. A revocation in either wins, and else the later expiry.
pub fn merge_tokens(
    catalog: &Catalog,
    tokens: &[JoinToken],
    revoked: &[IssuedCertificate],
) -> Amendment {
    let mut change = amendment(catalog, Vec::new(), Vec::new());
    let name = |id: &str| format!("{REVOKED}{}", hex(&token_serial(id)));
    for record in revoked {
        if let Some(id) = revoked_token_id(record).filter(|id| catalog.get(&name(id)).is_none()) {
            change.put.push(document(name(id), record));
            change.delete.extend(token_names(id));
        }
    }
    for new in tokens.iter().filter(|new| is_for_edges(new)) {
        let is_newer = token(catalog, &new.id).is_none_or(|old| old.expires < new.expires);
        if is_newer && catalog.get(&name(&new.id)).is_none() {
            change.delete.extend(token_names(&new.id));
            change.put.push(token_document(new));
        }
    }
    change
}

/// Moves the edge nodes' tokens of cluster version 5 to the documents that a snapshot has; `None` if there are none.
pub fn upgrade_tokens(catalog: &Catalog) -> Option<Amendment> {
    let moves = decoded::<JoinToken>(catalog, TOKENS)
        .map(|(name, token)| (token_document(&token), name.to_owned()));
    let (put, delete): (Vec<_>, _) = moves.filter(|(new, old)| new.name != *old).unzip();
    (!put.is_empty()).then(|| amendment(catalog, put, delete))
}

fn stored_tokens(catalog: &Catalog) -> impl Iterator<Item = (&str, JoinToken)> {
    decoded(catalog, TOKENS).chain(decoded(catalog, EDGE_TOKENS))
}

fn token_names(id: &str) -> [String; 2] {
    [TOKENS, EDGE_TOKENS].map(|directory| format!("{directory}{id}"))
}

fn token_document(token: &JoinToken) -> Document {
    let directory = if is_for_edges(token) {
        EDGE_TOKENS
    } else {
        TOKENS
    };
    document(format!("{directory}{}", token.id), token)
}

fn require_token(catalog: &Catalog, id: &str) -> Result<JoinToken, Error> {
    token(catalog, id).ok_or_else(|| {
        let why = "no join token has this ID; 'quorate token list' shows them";
        Error::new(ErrorCode::NotFound, why)
    })
}

pub fn is_for_edges(token: &JoinToken) -> bool {
    token.role == super::JoinToken::EDGE
}

/// The serial number under which a join token's certificates are revoked together. Those of certificates are longer.
pub fn token_serial(id: &str) -> Vec<u8> {
    let number = u64::from_str_radix(id, 16).unwrap_or_default();
    serial::trim(&number.to_be_bytes()).to_vec()
}

/// The token with this ID and secret, if it is still valid.
///
/// # Errors
/// `Unauthenticated`. Only who knows the secret learns that a token exists.
pub fn redeem_token(
    catalog: &Catalog,
    id: &str,
    secret: &[u8],
    now: Duration,
) -> Result<JoinToken, Error> {
    let hash = sha256(secret);
    let why = match token(catalog, id).filter(|token| token.secret_hash.ct_eq(&hash).into()) {
        Some(token) if !is_past(token.expires, now) => return Ok(token),
        Some(_) => "the join token has expired",
        None => {
            "the cluster does not know the join token: it was revoked, has expired, or is of another cluster"
        }
    };
    let message = format!("{why}; create a new one with 'quorate token create'");
    Err(Error::new(ErrorCode::Unauthenticated, message))
}

fn token(catalog: &Catalog, id: &str) -> Option<JoinToken> {
    JoinToken::decode(token_names(id).iter().find_map(|name| catalog.get(name))?).ok()
}

/// The recorded certificates that have not expired, the oldest first.
pub fn certificates(catalog: &Catalog, now: Duration) -> Vec<IssuedCertificate> {
    let all = all_certificates(catalog).map(|(_, record)| record);
    let mut all: Vec<_> = all.filter(|one| !is_past(one.expires, now)).collect();
    all.sort_by(|a, b| a.serial.cmp(&b.serial));
    all
}

fn all_certificates(catalog: &Catalog) -> impl Iterator<Item = (&str, IssuedCertificate)> {
    let revoked = decoded(catalog, REVOKED).filter(|(name, _)| *name != ROOT_REVOKED);
    decoded(catalog, ISSUED).chain(revoked)
}

/// Adds or replaces the records of certificates, and removes those of expired ones.
pub fn put_certificates(
    catalog: &Catalog,
    records: &[IssuedCertificate],
    now: Duration,
) -> Result<Amendment, Error> {
    // A member whose clock is behind must not see a revoked certificate become valid again.
    let long_ago = now.saturating_sub(super::DAY);
    let expired = all_certificates(catalog).filter(|(_, old)| is_past(old.expires, long_ago));
    let mut delete: Vec<String> = expired.map(|(name, _)| name.to_owned()).collect();
    let count = (catalog.usage(ISSUED).0 + catalog.usage(REVOKED).0).saturating_sub(delete.len());
    let mut put = Vec::new();
    for record in records {
        let [issued, revoked] = [ISSUED, REVOKED].map(|at| format!("{at}{}", hex(&record.serial)));
        // Revoking has room of its own, so that it still works when issuing is at its limit.
        let (name, limit) = if record.revoked {
            delete.push(issued);
            (revoked, 2 * MAX_CERTIFICATES)
        } else {
            (issued, MAX_CERTIFICATES)
        };
        if count >= limit {
            let why = format!(
                "certificate limit reached ({limit} that have not expired); share one among a service's instances, \
                 and use a shorter --ttl"
            );
            return Err(Error::new(ErrorCode::ResourceExhausted, why));
        }
        put.push(document(name, record));
    }
    Ok(amendment(catalog, put, delete))
}

/// The document that revokes all of root's certificates so far. Members issue those without a record.
pub fn revoke_root(catalog: &Catalog, now: Duration) -> Document {
    let until = now.max(time(catalog, ROOT_REVOKED));
    document(ROOT_REVOKED.to_owned(), &(until.as_millis() as u64))
}

/// The certificates that no longer authenticate their user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Revocations {
    serials: HashSet<Vec<u8>>,
    root_until: Duration,
}

impl Revocations {
    pub fn of(catalog: &Catalog) -> Self {
        let records = decoded::<IssuedCertificate>(catalog, REVOKED);
        let records = records.filter(|(name, _)| *name != ROOT_REVOKED);
        Self {
            serials: records.map(|(_, record)| record.serial).collect(),
            root_until: time(catalog, ROOT_REVOKED),
        }
    }

    /// The revocations that are in either set.
    pub fn union(&self, other: &Self) -> Self {
        Self {
            serials: &self.serials | &other.serials,
            root_until: self.root_until.max(other.root_until),
        }
    }

    /// `created` is the auth revision that created the user who has this name now.
    pub fn contains(&self, user: &str, created: u64, serial: &[u8]) -> bool {
        let serial = serial::trim(serial);
        self.serials.contains(serial)
            || serial::is_of_another_user(serial, created)
            || (user == ROOT && serial::issued_at(serial).is_some_and(|at| at <= self.root_until))
    }
}

fn is_past(unix_seconds: i64, now: Duration) -> bool {
    unix_seconds < now.as_secs() as i64
}

fn decoded<'a, T: Message + Default>(
    catalog: &'a Catalog,
    prefix: &'a str,
) -> impl Iterator<Item = (&'a str, T)> {
    let documents = catalog.under(prefix);
    documents.filter_map(|(name, content)| Some((name, T::decode(content).ok()?)))
}

fn document(name: String, content: &impl Message) -> Document {
    Document {
        name,
        content: content.encode_to_vec(),
    }
}

fn amendment(catalog: &Catalog, put: Vec<Document>, delete: Vec<String>) -> Amendment {
    Amendment {
        version: catalog.version(),
        put,
        delete,
    }
}
