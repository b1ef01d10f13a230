//! Redeems a join token for a member's first certificate, or for an edge node's.
//!
//! The server fetches the CA over a connection that it cannot verify yet, and compares it with the token's pin. It
//! sends the secret only on a second connection, whose certificate is a member's of that CA.

use std::time::Duration;

use quorate_proto::v1::certificates_client::CertificatesClient;
use quorate_proto::v1::{EnrollRequest, EnrollResponse};
use quorate_server_base::authority::JoinToken;
use quorate_server_base::authority::pinned::{self, Successors};
use quorate_server_base::dial::dial;
use quorate_tls::Connector;
use secrecy::ExposeSecret as _;
use tokio::time::{Instant, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};

/// How long members that are down, or have no quorum, are waited for.
const PATIENCE: Duration = Duration::from_secs(10);
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) const FOREIGN: &str =
    "does not have the token's CA, so it is of another cluster or the CA was replaced";

/// Why one address gave no certificate.
pub(crate) enum Failed {
    /// A verified member has rejected the request.
    Rejected(String),
    /// The server is not of the token's cluster.
    Foreign,
    Unavailable(String),
}

pub(crate) fn request(token: &JoinToken, name: &str, csr: Vec<u8>) -> EnrollRequest {
    EnrollRequest {
        token_id: token.id.clone(),
        secret: token.secret.expose_secret().to_vec(),
        role: token.role.clone(),
        csr,
        name: name.to_owned(),
        ..EnrollRequest::default()
    }
}

/// Tries the token's addresses in turn.
///
/// # Errors
/// One sentence.
pub(crate) async fn enroll(
    token: &JoinToken,
    name: &str,
    csr: Vec<u8>,
) -> Result<EnrollResponse, String> {
    let request = request(token, name, csr);
    let deadline = Instant::now() + PATIENCE;
    tracing::info!(addresses = ?token.addresses, "redeeming the join token");
    loop {
        let (mut reasons, mut may_change) = (Vec::new(), false);
        for address in &token.addresses {
            let late = Failed::Unavailable("no response".to_owned());
            let attempt =
                async { send(connect_pinned(address, token).await?, request.clone()).await };
            match timeout(ATTEMPT_TIMEOUT, attempt).await.unwrap_or(Err(late)) {
                Ok(response) => return Ok(response),
                Err(Failed::Rejected(why)) => return Err(why),
                Err(Failed::Foreign) => reasons.push(format!("{address} {FOREIGN}")),
                Err(Failed::Unavailable(why)) => {
                    may_change = true;
                    reasons.push(format!("{address}: {why}"));
                }
            }
        }
        if !may_change || Instant::now() > deadline {
            return Err(format!(
                "cannot join with the token: {}; check that the cluster has a quorum and that its client ports are \
                 reachable, or create a new token with 'quorate token create'",
                reasons.join("; ")
            ));
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

pub(crate) async fn connect_pinned(address: &str, token: &JoinToken) -> Result<Channel, Failed> {
    // A member's token ends with its CA.
    let successors = match token.role == JoinToken::EDGE {
        true => Successors::Trusted,
        false => Successors::Untrusted,
    };
    let tls = pinned::connector(Connector::default(), address, &token.pin, successors).await;
    let tls = tls.map_err(Failed::Unavailable)?.ok_or(Failed::Foreign)?;
    connect(address, &tls).await
}

pub(crate) async fn connect(address: &str, tls: &Connector) -> Result<Channel, Failed> {
    let channel = dial(address, Some(tls), |endpoint| endpoint).await;
    channel.map_err(Failed::Unavailable)
}

impl From<Status> for Failed {
    fn from(status: Status) -> Self {
        Self::Unavailable(status.message().to_owned())
    }
}

/// The other side must have been verified as a member.
pub(crate) async fn send(
    member: Channel,
    request: EnrollRequest,
) -> Result<EnrollResponse, Failed> {
    match CertificatesClient::new(member).enroll(request).await {
        Ok(response) => Ok(response.into_inner()),
        Err(status) if matches!(status.code(), Code::Unauthenticated | Code::InvalidArgument) => {
            Err(Failed::Rejected(status.message().to_owned()))
        }
        Err(status) => Err(status.into()),
    }
}
