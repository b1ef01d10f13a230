//! The certificates of edge nodes. A member issues them by its own copy of the catalog, and records nothing.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use quorate_auth::EDGE_ROLE;
use quorate_proto::v1::{EnrollRequest, EnrollResponse, RevokeJoinTokenRequest};
use quorate_server_base::address;
use quorate_server_base::authority::certificate::requested_key;
use quorate_server_base::authority::{Holder, MAX_EDGE_LIFETIME, User, canonical_host, now};
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::{ServiceError, from_code};
use quorate_server_catalog::handover;
use quorate_server_node::member::Member;
use quorate_server_node::tasks::installation::{locked_out_tokens, next_edge_user_change};
use quorate_types::{Error, ErrorCode};

use super::{authority, invalid, lifetime, redeem};
use crate::{Caller, Service};

const MAX_HOSTS: usize = 32;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum length of a token ID that an error quotes, since the request is unauthenticated.
const MAX_TOKEN_ID: usize = 32;

impl Service {
    /// Gives the user of edge nodes its role, and creates whichever is missing.
    pub(super) async fn prepare_for_edges(
        &self,
        member: &Member,
        caller: &Caller,
    ) -> Result<(), ServiceError> {
        for id in locked_out_tokens(&member.catalog()) {
            self.revoke_join_token(caller, RevokeJoinTokenRequest { id })
                .await?;
        }
        while let Some(change) = next_edge_user_change(&member.auth_state()) {
            let changed = self.change_auth(caller, change.clone()).await;
            // Another request may have made the same change.
            if next_edge_user_change(&member.auth_state()) == Some(change) {
                return changed;
            }
        }
        Ok(())
    }
}

/// A member that is cut off may honour a revoked token, but the other members reject that certificate.
pub(super) async fn enroll(
    member: &Member,
    caller: &Caller,
    request: EnrollRequest,
) -> Result<EnrollResponse, ServiceError> {
    let is_current = member.catch_up().await;
    let catalog = member.catalog();
    let awaits_promotion = || {
        let tokens = handover::pending(&catalog).unwrap_or_default().edge_tokens;
        tokens.iter().any(|token| token.id == request.token_id)
    };
    let token = match redeem(&catalog, &request) {
        Err(_) if awaits_promotion() => {
            let why = "this cluster is a standby, and accepts the join token after 'quorate standby promote'";
            return Err(from_code(ErrorCode::Unavailable, why));
        }
        Err(error) if error.code() == ErrorCode::Unauthenticated && !is_current => {
            let why = format!(
                "this member has no quorum, and by its own copy {}",
                error.message()
            );
            return Err(from_code(ErrorCode::Unavailable, &why));
        }
        Err(error) if error.code() == ErrorCode::Unauthenticated => {
            // The advice for a member would give this host the CA's key.
            let why = format!(
                "the join token is invalid: it was revoked, has expired, or is of another cluster; create a new one with \
                 'quorate token create --role edge', or if it has just expired, run 'quorate token extend {}'",
                printable(&request.token_id, MAX_TOKEN_ID)
            );
            return Err(from_code(error.code(), &why));
        }
        token => token?,
    };
    let Some(created) = member
        .auth_state()
        .user(EDGE_ROLE)
        .map(|user| user.created())
    else {
        let why = format!(
            "the user {EDGE_ROLE} was deleted; create a new token with 'quorate token create --role edge'"
        );
        return Err(from_code(ErrorCode::Unauthenticated, &why));
    };
    // An edge node could name any source for a request that it forwards.
    let source = caller.source.filter(|_| !caller.credentials.is_forwarded());
    let holder = Holder::Edge {
        hosts: permitted_hosts(&request.hosts, &member_hosts(member), source).await?,
        user: User {
            name: EDGE_ROLE.to_owned(),
            created,
        },
        token_id: token.id,
    };
    let (authority, key, now) = (authority(&catalog)?, requested_key(&request.csr)?, now());
    // The record of a token's revocation is kept only until the token would have expired.
    let left = Duration::from_secs(token.expires.unsigned_abs()).saturating_sub(now);
    let ttl = lifetime(request.ttl_seconds, MAX_EDGE_LIFETIME)?.min(left);
    Ok(EnrollResponse {
        certificate: authority.issue(&holder, &key, ttl, now)?,
        trusted: authority.trusted(),
        peer_urls: Vec::new(),
        authority_revision: authority.revision(),
    })
}

/// The host names and addresses that the members advertise, and those in this member's certificate.
fn member_hosts(member: &Member) -> BTreeSet<String> {
    let members = member.node().members().into_iter();
    let urls = members.flat_map(|known| [known.client_urls, known.peer_urls].concat());
    let advertised = urls.filter_map(|url| {
        // A URL may have no port.
        canonical_host(address::bare(&url)).or_else(|| canonical_host(address::split(&url).0))
    });
    let own = member
        .options()
        .tls
        .client
        .iter()
        .flat_map(|port| port.hosts());
    advertised.chain(own).collect()
}

/// Rejects a name with which an edge node could pass for a member or a service.
async fn permitted_hosts(
    requested: &[String],
    members: &BTreeSet<String>,
    source: Option<IpAddr>,
) -> Result<Vec<String>, Error> {
    if requested.len() > MAX_HOSTS {
        return Err(invalid(format!(
            "an edge node's certificate has at most {MAX_HOSTS} hosts; remove some from --tls-san"
        )));
    }
    let mut hosts = Vec::new();
    for given in requested {
        let host = canonical_host(given).unwrap_or_default();
        let is_loopback =
            host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let why = if host.is_empty() {
            "neither a DNS name nor an IP address"
        } else if host.starts_with('*') {
            "a wildcard"
        } else if format!(".{host}").ends_with(".quorate.internal") {
            "reserved for members and services"
        } else if members.contains(&host) && !is_loopback && !leads_to(&host, source).await {
            "a member's host, and the edge node does not connect from there"
        } else {
            hosts.push(host);
            continue;
        };
        return Err(invalid(format!(
            "an edge node's certificate cannot be for {}, which is {why}; remove it from --tls-san, \
             --advertise-client and --listen-client",
            printable(given, 256)
        )));
    }
    Ok(hosts)
}

async fn leads_to(host: &str, source: Option<IpAddr>) -> bool {
    let Some(source) = source else {
        return false;
    };
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((host, 0))).await;
    let mut found = found.into_iter().flatten().flatten();
    found.any(|address| address.ip().to_canonical() == source.to_canonical())
}
