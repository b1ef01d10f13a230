//! `quorate.v1.Certificates`: join tokens, client certificates, and replacing the CA.

mod edges;

use std::time::Duration;

use clap::ValueEnum as _;
use quorate_auth::{Actor, AuthState, Change, ROOT, service_role, service_user};
use quorate_proto::convert;
use quorate_proto::log::{Amendment, ServiceIdentity};
use quorate_proto::v1::certificate_subject::Kind;
use quorate_proto::v1::revoke_certificates_request::Target;
use quorate_proto::v1::{self, IssuedCertificate, RotationStep};
use quorate_server_base::authority::certificate::{Fields, requested_key};
use quorate_server_base::authority::records::Revocations;
use quorate_server_base::authority::{
    Authority, CA_LIFETIME, DAY, Holder, JoinToken, MEMBER_URI_PREFIX, User, hex, now, random,
    records, serial, sha256,
};
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::{ServiceError, from_error, invalid};
use quorate_server_catalog::catalog;
use quorate_server_catalog::holder;
use quorate_server_config::Role;
use quorate_server_node::auth::Identity;
use quorate_server_node::member::Member;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::time::Instant;

use super::{Caller, Service, audit};

const MAX_TOKEN_TTL: Duration = DAY.saturating_mul(30);
/// A joining server needs its first certificate only until it has received the CA with the log.
const ENROLLED_LIFETIME: Duration = Duration::from_secs(3600);
/// How long the members may take to apply the previous step of a rotation.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

impl Service {
    /// Open to everyone.
    pub async fn trust_bundle(
        &self,
        caller: &Caller,
        _: v1::TrustBundleRequest,
    ) -> Result<v1::TrustBundleResponse, ServiceError> {
        let catalog = self.admit_anyone(caller)?.catalog();
        Ok(v1::TrustBundleResponse {
            successions: records::successions(&catalog),
            ..authority(&catalog)?.bundle()
        })
    }

    /// Open to whoever has a join token.
    pub async fn enroll(
        &self,
        caller: &Caller,
        request: v1::EnrollRequest,
    ) -> Result<v1::EnrollResponse, ServiceError> {
        let member = self.admit_anyone(caller)?;
        if request.role == JoinToken::EDGE {
            return Box::pin(edges::enroll(member, caller, request)).await;
        }
        // A member that is cut off must not honour a token that was revoked meanwhile.
        member.require_quorum().await?;
        let catalog = member.catalog();
        let token = redeem(&catalog, &request)?;
        let key = requested_key(&request.csr)?;
        let authority = authority(&catalog)?;
        let name = printable(&request.name, 128);
        let action = format!(
            "admit server {name} as {} with join token {}",
            token.role, token.id
        );
        let certificate =
            authority.issue(&Holder::Member(Vec::new()), &key, ENROLLED_LIFETIME, now())?;
        let still_valid = |catalog: &Catalog| {
            records::redeem_token(catalog, &request.token_id, &request.secret, now())?;
            Ok((catalog::unchanged(catalog), ()))
        };
        amend(member, Actor::Server, action, still_valid).await?;
        let members = member.node().members().into_iter();
        let started = members.filter(|known| !known.client_urls.is_empty());
        Ok(v1::EnrollResponse {
            certificate,
            trusted: authority.trusted(),
            peer_urls: started.flat_map(|known| known.peer_urls).collect(),
            authority_revision: 0,
        })
    }

    pub async fn create_join_token(
        &self,
        caller: &Caller,
        request: v1::CreateJoinTokenRequest,
    ) -> Result<v1::CreateJoinTokenResponse, ServiceError> {
        let admin = self.admit_ca_admin(caller).await?;
        let is_for_edges = request.role == JoinToken::EDGE;
        let max_ttl = if is_for_edges {
            CA_LIFETIME
        } else {
            MAX_TOKEN_TTL
        };
        let ttl = lifetime(request.ttl_seconds, max_ttl)?;
        if is_for_edges {
            Box::pin(self.prepare_for_edges(admin.member, caller)).await?;
        } else if Role::from_str(&request.role, false).is_err() {
            let why = "the role must be voter, learner, proxy, read-only-proxy or edge";
            return Err(from_error(invalid(why)));
        }
        let secret = random::<{ JoinToken::SECRET_BYTES }>()?;
        let token = v1::JoinToken {
            id: hex(&random::<6>()?),
            secret_hash: sha256(&secret),
            role: request.role,
            expires: (now() + ttl).as_secs() as i64,
            signature: Some(signature(admin.identity.actor())),
        };
        let action = match is_for_edges {
            true => format!("create join token {} for edge nodes", token.id),
            false => format!("create join token {} for a {}", token.id, token.role),
        };
        let add = |catalog: &Catalog| Ok((records::add_token(catalog, &token, now())?, ()));
        admin.amend(action, add).await?;
        let options = admin.member.options();
        let mut members = admin.member.node().members();
        members.sort_by_key(|known| known.id != options.member_id);
        let urls = members.into_iter().flat_map(|known| known.client_urls);
        Ok(v1::CreateJoinTokenResponse {
            token: Some(without_hash(token)),
            secret: secret.to_vec(),
            ca_pin: admin.authority.signer_fields()?.pin,
            client_urls: urls.collect(),
            cluster_id: options.cluster_id,
        })
    }

    pub async fn list_join_tokens(
        &self,
        caller: &Caller,
        _: v1::ListJoinTokensRequest,
    ) -> Result<v1::ListJoinTokensResponse, ServiceError> {
        let admin = self.admit_ca_admin(caller).await?;
        let tokens = records::tokens(&admin.member.catalog(), now()).into_iter();
        Ok(v1::ListJoinTokensResponse {
            tokens: tokens.map(without_hash).collect(),
        })
    }

    pub async fn revoke_join_token(
        &self,
        caller: &Caller,
        request: v1::RevokeJoinTokenRequest,
    ) -> Result<v1::JoinToken, ServiceError> {
        let admin = self.admit_ca_admin(caller).await?;
        let action = format!("revoke join token {}", request.id);
        let remove = |catalog: &Catalog| records::remove_token(catalog, &request.id, now());
        let token = admin.amend(action, remove).await?;
        self.auth().revoke(Revocations::of(&admin.member.catalog()));
        Ok(without_hash(token))
    }

    pub async fn extend_join_token(
        &self,
        caller: &Caller,
        request: v1::ExtendJoinTokenRequest,
    ) -> Result<v1::JoinToken, ServiceError> {
        let admin = self.admit_ca_admin(caller).await?;
        let expires = (now() + lifetime(request.ttl_seconds, CA_LIFETIME)?).as_secs() as i64;
        let action = format!("extend join token {}", request.id);
        let extend = |catalog: &Catalog| records::extend_token(catalog, &request.id, expires);
        admin.amend(action, extend).await.map(without_hash)
    }

    pub async fn issue_certificate(
        &self,
        caller: &Caller,
        request: v1::IssueCertificateRequest,
    ) -> Result<v1::IssueCertificateResponse, ServiceError> {
        let admin = self.admit_ca_admin(caller).await?;
        let ttl = lifetime(request.ttl_seconds, CA_LIFETIME)?;
        let key = requested_key(&request.csr)?;
        let (service, name) = subject(request.subject)?;
        if let Some(service) = &service {
            let state = admin.member.auth_state();
            if state
                .user(&name)
                .is_some_and(|user| !user.roles().contains(&service_role(service)))
            {
                let why = format!(
                    "the user {name:?} exists, and is not this service's identity; for that user's certificate, use --for-user"
                );
                return Err(from_error(Error::new(ErrorCode::FailedPrecondition, why)));
            }
            let identity = ServiceIdentity {
                service: Some(service.into()),
                ..ServiceIdentity::default()
            };
            self.change_auth(caller, Change::AddServiceIdentity(identity))
                .await?;
        }
        let Some(created) = admin
            .member
            .auth_state()
            .user(&name)
            .map(|user| user.created())
        else {
            let why = format!("there is no user {name:?}; create it with 'quorate user add'");
            return Err(from_error(Error::new(ErrorCode::NotFound, why)));
        };
        let user = User { name, created };
        let holder = match service {
            Some(service) => Holder::Service(service, user),
            None => Holder::User(user),
        };
        let certificate = admin.authority.issue(&holder, &key, ttl, now())?;
        let record = admin.record(Fields::of(&certificate)?);
        let action = format!(
            "issue certificate {} for {}",
            hex(&record.serial),
            record.uri
        );
        let records = std::slice::from_ref(&record);
        let add = |catalog: &Catalog| Ok((records::put_certificates(catalog, records, now())?, ()));
        admin.amend(action, add).await?;
        Ok(v1::IssueCertificateResponse {
            certificate,
            trusted: admin.authority.trusted(),
            record: Some(record),
        })
    }

    pub async fn list_certificates(
        &self,
        caller: &Caller,
        _: v1::ListCertificatesRequest,
    ) -> Result<v1::CertificateList, ServiceError> {
        let admin = self.admit_ca_admin(caller).await?;
        let (catalog, state) = (admin.member.catalog(), admin.member.auth_state());
        let revocations = Revocations::of(&catalog);
        let mut certificates = records::certificates(&catalog, now());
        for one in &mut certificates {
            one.revoked |= !authenticates(one, &state, &revocations)
                || records::is_of_dropped_ca(&catalog, &one.serial);
        }
        Ok(v1::CertificateList { certificates })
    }

    pub async fn revoke_certificates(
        &self,
        caller: &Caller,
        request: v1::RevokeCertificatesRequest,
    ) -> Result<v1::CertificateList, ServiceError> {
        let admin = self.admit_ca_admin(caller).await?;
        let selection = admin.select(request.target)?;
        let action = match &selection {
            Selection::One(record) => format!("revoke certificate {}", hex(&record.serial)),
            Selection::AllOf(user) => format!("revoke all certificates of user {user}"),
        };
        let revoking = admin.amend(action, |catalog| {
            let mut found = match &selection {
                Selection::One(record) => vec![record.clone()],
                Selection::AllOf(user) => {
                    let all = records::certificates(catalog, now()).into_iter();
                    all.filter(|one| one.user == *user && !one.revoked)
                        .collect()
                }
            };
            found.iter_mut().for_each(|one| one.revoked = true);
            let mut amendment = records::put_certificates(catalog, &found, now())?;
            if matches!(&selection, Selection::AllOf(user) if user == ROOT) {
                amendment.put.push(records::revoke_root(catalog, now()));
            }
            Ok((amendment, found))
        });
        let certificates = revoking.await?;
        // In force at this member before the response.
        self.auth().revoke(Revocations::of(&admin.member.catalog()));
        Ok(v1::CertificateList { certificates })
    }

    pub async fn rotate_ca(
        &self,
        caller: &Caller,
        request: v1::RotateCaRequest,
    ) -> Result<v1::TrustBundleResponse, ServiceError> {
        let admin = self.admit_ca_admin(caller).await?;
        let step = request.step();
        let next = admin.authority.rotated(step, now())?;
        let action = match step {
            RotationStep::Switch => "sign with the new CA",
            RotationStep::Drop => "stop trusting the old CA",
            _ => "add a new CA",
        };
        if step != RotationStep::Add {
            until_all_caught_up(admin.member).await?;
        }
        let replacing = admin.amend(action.to_owned(), |catalog| {
            if authority(catalog)? != admin.authority {
                let why =
                    "the CA was changed at the same time; see its state with 'quorate cert ca'";
                return Err(Error::new(ErrorCode::Conflict, why));
            }
            let mut amendment = records::set_authority(catalog, next.clone());
            amendment
                .put
                .extend(records::note_rotation(catalog, step, now()));
            Ok((amendment, next.bundle()))
        });
        replacing.await
    }

    /// Admits root, on a member that has all changes so far.
    async fn admit_ca_admin(&self, caller: &Caller) -> Result<CaAdmin<'_>, ServiceError> {
        let (member, identity) = self.admit_root(caller).await?;
        member.require_quorum().await?;
        Ok(CaAdmin {
            authority: authority(&member.catalog())?,
            member,
            identity,
        })
    }
}

/// A request of root to a cluster that has a CA.
struct CaAdmin<'a> {
    member: &'a Member,
    identity: Identity,
    authority: Authority,
}

/// The certificates to revoke.
enum Selection {
    One(IssuedCertificate),
    AllOf(String),
}

impl CaAdmin<'_> {
    async fn amend<T>(
        &self,
        action: String,
        change: impl Fn(&Catalog) -> Result<(Amendment, T), Error>,
    ) -> Result<T, ServiceError> {
        amend(self.member, self.identity.actor(), action, change).await
    }

    fn record(&self, fields: Fields) -> IssuedCertificate {
        IssuedCertificate {
            serial: fields.serial,
            user: fields.common_name,
            uri: fields.uri,
            expires: fields.expires,
            revoked: false,
            signature: Some(signature(self.identity.actor())),
        }
    }

    fn select(&self, target: Option<Target>) -> Result<Selection, Error> {
        let recorded = records::certificates(&self.member.catalog(), now());
        let find = |serial: &[u8]| recorded.iter().find(|one| one.serial == serial).cloned();
        let not_found = |why: String| Error::new(ErrorCode::NotFound, why);
        match target.ok_or_else(|| invalid("the request names no certificate"))? {
            Target::Serial(serial) => find(serial::trim(&serial)).map(Selection::One).ok_or_else(|| {
                not_found(
                    "'quorate cert list' has no certificate with this serial number; for any other, use --file or \
                     --for-user root"
                        .to_owned(),
                )
            }),
            Target::Subject(holder) => {
                let (_, user) = subject(Some(holder))?;
                if user != ROOT && recorded.iter().all(|one| one.user != user) {
                    return Err(not_found(format!("'quorate cert list' has no certificate of user {user:?}")));
                }
                Ok(Selection::AllOf(user))
            }
            Target::Certificate(der) => {
                let fields = Fields::of(&der)?;
                if fields.is_ca || fields.uri.starts_with(MEMBER_URI_PREFIX) {
                    return Err(invalid(
                        "this is a member's or a CA's certificate; members hold the CA's key, so replace the CA with \
                         'quorate cert ca'",
                    ));
                }
                if !self.authority.trusts(&der) {
                    return Err(invalid("the certificate is not from this cluster's CA"));
                }
                let known = find(&fields.serial);
                Ok(Selection::One(known.unwrap_or_else(|| self.record(fields))))
            }
        }
    }
}

/// Changes the newest catalog, with an audit record in the same log entry.
pub(super) async fn amend<T>(
    member: &Member,
    by: Actor<'_>,
    action: String,
    change: impl Fn(&Catalog) -> Result<(Amendment, T), Error>,
) -> Result<T, ServiceError> {
    let signature = signature(by);
    let mut turn = member
        .catalog_turn(Some(holder::Holder::new(&signature.user, "")))
        .await;
    loop {
        let current = member.catalog();
        let (amendment, result) = change(&current)?;
        let amendment = catalog::audited(&current, amendment, action.clone(), &signature);
        if turn.amend(by, Vec::new(), amendment?).await? {
            audit::log(&action, &signature);
            return Ok(result);
        }
    }
}

fn signature(by: Actor<'_>) -> v1::Signature {
    let user = match by {
        Actor::User { name, .. } => name,
        Actor::Anonymous | Actor::Server => "",
    };
    v1::Signature {
        user: user.to_owned(),
        at_ms: now().as_millis() as u64,
        ..v1::Signature::default()
    }
}

fn authority(catalog: &Catalog) -> Result<Authority, Error> {
    records::authority(catalog).ok_or_else(|| {
        let why = "this cluster has no CA of its own; only one that was created with 'quorate serve --secure' issues \
                   certificates and join tokens";
        Error::new(ErrorCode::FailedPrecondition, why)
    })
}

/// The request's token, if that is valid and for the requested role.
fn redeem(catalog: &Catalog, request: &v1::EnrollRequest) -> Result<v1::JoinToken, Error> {
    let token = records::redeem_token(catalog, &request.token_id, &request.secret, now())?;
    if token.role != request.role {
        return Err(invalid(format!(
            "the join token is only for the role {}",
            token.role
        )));
    }
    Ok(token)
}

/// The service, if the subject is one, and the name of its user.
fn subject(subject: Option<v1::CertificateSubject>) -> Result<(Option<ServiceKey>, String), Error> {
    match subject.and_then(|subject| subject.kind) {
        None => Err(invalid("the request names neither a service nor a user")),
        Some(Kind::User(user)) => Ok((None, user)),
        Some(Kind::Service(service)) => {
            let service = convert::service_key(Some(&service))?;
            let user = service_user(&service);
            if user == ROOT {
                return Err(invalid(
                    "a service identity cannot be the user root; use another name or namespace",
                ));
            }
            Ok((Some(service), user))
        }
    }
}

fn authenticates(record: &IssuedCertificate, state: &AuthState, revocations: &Revocations) -> bool {
    let user = state.user(&record.user);
    user.is_some_and(|user| !revocations.contains(&record.user, user.created(), &record.serial))
}

/// A member that missed one step of a rotation would be cut off by the next.
async fn until_all_caught_up(member: &Member) -> Result<(), Error> {
    let wanted = member.node().status().applied;
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    loop {
        let statuses = member.member_statuses(CATCH_UP_TIMEOUT).await;
        let is_behind = |known: &&v1::MemberStatus| {
            let status = known
                .report
                .as_ref()
                .and_then(|report| report.status.as_ref());
            status.is_none_or(|status| status.raft_applied_index < wanted)
        };
        let Some(behind) = statuses.iter().find(is_behind) else {
            return Ok(());
        };
        if Instant::now() > deadline {
            let why = format!(
                "member {:x} {:?} is down or behind, and this step would cut it off; start it or remove it, then retry",
                behind.id, behind.name
            );
            return Err(Error::new(ErrorCode::FailedPrecondition, why));
        }
        tokio::time::sleep(CATCH_UP_TIMEOUT / 20).await;
    }
}

fn lifetime(seconds: u64, max: Duration) -> Result<Duration, Error> {
    if (1..=max.as_secs()).contains(&seconds) {
        return Ok(Duration::from_secs(seconds));
    }
    let days = max.as_secs() / DAY.as_secs();
    Err(invalid(format!("the TTL must be from 1s to {days}d")))
}

fn without_hash(token: v1::JoinToken) -> v1::JoinToken {
    v1::JoinToken {
        secret_hash: Vec::new(),
        ..token
    }
}
