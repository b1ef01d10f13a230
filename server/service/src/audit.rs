//! Records administrative and auth changes in the audit log, with their authenticated user.
//!
//! The registry's admin changes carry their record in the same log entry (`admin`). Other changes cannot, so their
//! record is written first: then no cancelled call, crash or removal of this member leaves a change without one.

use std::time::Duration;

use futures::FutureExt as _;
use prost::Message;
use quorate_auth::Actor;
use quorate_proto::log::{Amendment, Document};
use quorate_proto::v1;
use quorate_server_base::clock::now_ms;
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::catalog;
use quorate_server_catalog::holder::Holder;
use quorate_server_node::member::Member;
use quorate_store::Catalog;
use quorate_types::ErrorCode;
use tokio::time::timeout;

use super::registry_admission::User;
use super::{Caller, Service};

/// How long a change waits for its record. It must remain possible to repair a cluster that takes no writes.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum length of a recorded action, and of its failure reason, in characters.
const MAX_TEXT: usize = 512;

impl Service {
    /// Makes a change that the caller was admitted to, and records it. `action` must hold no secret.
    pub(super) async fn audited<T>(
        &self,
        caller: &Caller,
        action: String,
        change: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        self.audited_as(caller, action, None, change).await
    }

    /// Makes and records a change like [`audited`](Self::audited), with the author and the reason that the client has
    /// given.
    pub(super) async fn audited_as<T>(
        &self,
        caller: &Caller,
        action: String,
        signature: Option<v1::Signature>,
        change: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        let (admin, user) = self.admit_operator(caller)?;
        let signature = signed(signature, &user);
        catalog::check_signature(&signature)?;
        Self::recorded(&admin.member, action, signature, Box::pin(change)).await
    }

    /// Makes a change, and records it for the signature's user, who need not have a token yet.
    pub(super) async fn recorded<T>(
        member: &Member,
        action: String,
        signature: v1::Signature,
        change: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        let action = printable(&action, MAX_TEXT);
        log(&action, &signature);
        let name = timeout(RECORD_TIMEOUT, append(member, &action, &signature)).await;
        let result = change.await;
        let (name, failure) = (name.ok().flatten(), result.as_ref().err().map(outcome));
        if let Some(outcome) = failure {
            let action = format!("{action} ({outcome})");
            log(&action, &signature);
            if let Some(name) = name {
                let member = member.clone();
                finish(async move { replace(&member, name, action, signature).await }).await;
            }
        } else if name.is_none() {
            append_afterwards(member.clone(), action, signature).await;
        }
        result
    }

    /// Makes a change, and records it only while authentication is on. Otherwise there is no user to record.
    pub(super) async fn audited_if_enabled<T>(
        &self,
        caller: &Caller,
        action: String,
        change: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        if !self.auth().is_enabled() {
            return change.await;
        }
        self.audited(caller, action, change).await
    }
}

/// The audit information: the client's author and reason, plus the time and the user, which the server sets.
pub(super) fn signed(signature: Option<v1::Signature>, user: &User) -> v1::Signature {
    v1::Signature {
        at_ms: now_ms(),
        user: user.identity().name().unwrap_or_default().to_owned(),
        ..signature.unwrap_or_default()
    }
}

/// Writes a record to the process log, which is not bounded and needs no quorum.
pub(super) fn log(action: &str, signature: &v1::Signature) {
    tracing::info!(user = ?signature.user, ?action, "audit");
}

/// Records a change that was made without a quorum. Without a member or its leader, only the process log has it.
pub(super) async fn record(member: Option<&Member>, action: String, signature: v1::Signature) {
    let action = printable(&action, MAX_TEXT);
    log(&action, &signature);
    if let Some(member) = member {
        append_afterwards(member.clone(), action, signature).await;
    }
}

async fn append_afterwards(member: Member, action: String, signature: v1::Signature) {
    finish(async move {
        if append(&member, &action, &signature).await.is_none() {
            tracing::warn!(action, "cannot write a change to the audit log");
        }
    })
    .await;
}

fn outcome(status: &ServiceError) -> String {
    let word = match status.code() {
        ErrorCode::Unavailable | ErrorCode::Timeout => "outcome unknown",
        _ => "failed",
    };
    format!("{word}: {}", printable(status.message(), MAX_TEXT))
}

/// Waits briefly for a write, which then goes on waiting for its turn by itself.
async fn finish(write: impl Future<Output = ()> + Send + 'static) {
    drop(timeout(RECORD_TIMEOUT, tokio::spawn(write.boxed())).await);
}

/// Returns the name of the new record, if it was written.
async fn append(member: &Member, action: &str, signature: &v1::Signature) -> Option<String> {
    let written = amend(member, &signature.user, |catalog| {
        let nothing = catalog::unchanged(catalog);
        catalog::audited(catalog, nothing, action.to_owned(), signature).ok()
    });
    Some(written.await?.put.pop()?.name)
}

/// Replaces a record, unless newer ones have pushed it out.
async fn replace(member: &Member, name: String, action: String, signature: v1::Signature) {
    let (user, signature) = (signature.user.clone(), Some(signature));
    let content = v1::AuditRecord { signature, action }.encode_to_vec();
    let document = Document { name, content };
    let written = amend(member, &user, |catalog| {
        catalog.get(&document.name).map(|_| Amendment {
            version: catalog.version(),
            put: vec![document.clone()],
            delete: Vec::new(),
        })
    });
    written.await;
}

/// Returns the amendment that took effect.
async fn amend(
    member: &Member,
    user: &str,
    change: impl Fn(&Catalog) -> Option<Amendment>,
) -> Option<Amendment> {
    let mut turn = member.catalog_turn(Some(Holder::new(user, ""))).await;
    while member.has_leader() {
        let amendment = change(&member.catalog())?;
        let amending = turn.amend(Actor::Server, Vec::new(), amendment.clone());
        if Box::pin(amending).await.ok()? {
            return Some(amendment);
        }
    }
    None
}
