//! Puts a command's sender into the log, and proposes changes of users and roles.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_auth::{Actor, AuthError, AuthState, Change};
use quorate_proto::log::command::Op;
use quorate_proto::log::{Amendment, Attributed, AuthChange, Command};
use quorate_proto::v1::change_answer::Outcome;
use quorate_proto::v1::{ChangeAnswer, ServiceScope};
use quorate_raft::{PeerAnswer, PeerRequest, Reply};
use quorate_server_base::service_error::{ServiceError, no_leader};

use super::{Member, mismatch};

impl Member {
    /// The users and roles as they are applied here.
    pub fn auth_state(&self) -> Arc<AuthState> {
        self.store().auth().state()
    }

    /// Whether this member rejects requests until a quorum has confirmed its users and roles.
    pub fn awaits_users(&self) -> bool {
        self.0.awaits_users.load(Ordering::Relaxed)
    }

    pub(crate) fn set_awaits_users(&self, awaits: bool) {
        self.0.awaits_users.store(awaits, Ordering::Relaxed);
    }

    /// Changes users, roles or rights.
    pub async fn change_auth(&self, by: Actor<'_>, change: Change) -> Result<(), ServiceError> {
        quorate_auth::validate(&change)?;
        let change = Some(change);
        self.propose(by, Vec::new(), Op::Auth(AuthChange { change }))
            .await
            .map(drop)
    }

    /// Changes the catalog if the sender then still may operate all these services, or is root if there are none;
    /// `false` if somebody else was first.
    pub async fn amend_for(
        &self,
        by: Actor<'_>,
        operates: Vec<ServiceScope>,
        amendment: Amendment,
    ) -> Result<bool, ServiceError> {
        match self.propose(by, operates, Op::Amend(amendment)).await? {
            Reply::Amended(done) => Ok(done),
            other => Err(mismatch(&other)),
        }
    }

    /// Whether authentication is enabled, and the peer port accepts servers without a certificate.
    pub(crate) fn only_root_adds_members(&self) -> bool {
        let mut listeners = self.options().tls.listeners.iter();
        self.auth_state().is_enabled()
            && listeners.any(|one| one.purpose == "peer" && !one.requires_certificate)
    }

    /// Rejects a server that asks to be added, unless anybody may change the members or the peer port has verified its
    /// certificate.
    pub(crate) fn rejects_join(&self, from: u64, request: &PeerRequest) -> Option<PeerAnswer> {
        let PeerRequest::Change(_) = request else {
            return None;
        };
        let is_member = self
            .node()
            .status()
            .members
            .iter()
            .any(|known| known.id == from);
        (self.only_root_adds_members() && !is_member).then(|| {
            let outcome = Some(Outcome::Refused(AuthError::JoinNeedsRoot.to_string()));
            PeerAnswer::Change(ChangeAnswer { outcome })
        })
    }

    /// Waits for a linearizable read, and reports a missing leader as such.
    pub async fn require_quorum(&self) -> Result<(), ServiceError> {
        match self.read_barrier().await {
            Err(_) if !self.has_leader() => Err(no_leader()),
            passed => passed,
        }
    }

    /// Adds the sender to a command, unless no check can need it. A command without a sender is rejected if
    /// authentication is enabled when it is applied.
    pub(super) fn attribute(
        &self,
        by: Actor<'_>,
        operates: Vec<ServiceScope>,
        command: Command,
    ) -> Command {
        let is_enabled = || self.store().auth().with(AuthState::is_enabled);
        let (user, generation, serial) = match by {
            Actor::User {
                name,
                generation,
                serial,
            } if is_enabled() && !name.is_empty() => (name, generation, serial),
            Actor::Server => ("", 0, &[][..]),
            _ => return command,
        };
        let attributed = Attributed {
            user: user.to_owned(),
            generation,
            command: Some(Box::new(command)),
            operates,
            serial: serial.to_vec(),
        };
        Command {
            op: Some(Op::Attributed(Box::new(attributed))),
        }
    }
}
