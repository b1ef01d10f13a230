//! Connects to servers for the admin requests that the SDK does not offer.

use quorate_server_base::service_error::to_error;
use std::future::Future;
use std::time::Duration;

use quorate::raw::Dialer;
use quorate::{Error, ErrorCode};
use quorate_proto::etcdserverpb::{MemberListRequest, StatusRequest};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::service_error::{Kind, ServiceError};
use quorate_store::EtcdError;
use tonic::Request;
use tonic::metadata::MetadataValue;

use super::{Connection, failure};

/// The next step when a server has no leader.
pub(super) const QUORUM_ADVICE: &str = "see which voters are down with 'quorate status' and start them; 'quorate doctor' has more advice";
/// How long a server may take to report whether it has a leader, after a request to it has failed.
const LEADER_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Why no server completed a request.
pub(super) struct Unanswered {
    pub(super) failure: Failure,
    /// A server that is up, but has no leader.
    pub(super) leaderless: Option<Admin>,
}

/// Sends a request to each server in turn until one responds. The request must be safe to repeat.
///
/// # Errors
/// If none does: that one has no leader, that one rejected the client, or else the last one's reason. A denial
/// ends it at once.
pub(super) async fn first<T, Answer: Future<Output = Result<T, ServiceError>>>(
    connection: &Connection,
    ask: impl Fn(Admin) -> Answer,
) -> Result<T, Failure> {
    first_within(connection, connection.request_timeout, ask).await
}

/// Like [`first`], with another timeout for each server than `--request-timeout`.
pub(super) async fn first_within<T, Answer: Future<Output = Result<T, ServiceError>>>(
    connection: &Connection,
    timeout: Duration,
    ask: impl Fn(Admin) -> Answer,
) -> Result<T, Failure> {
    let answer = try_each(connection, timeout, ask).await;
    answer.map_err(|unanswered| unanswered.failure)
}

/// Tries each server like [`first`]. The error also holds a server that is up but has no leader, if one was found.
pub(super) async fn try_each<T, Answer: Future<Output = Result<T, ServiceError>>>(
    connection: &Connection,
    timeout: Duration,
    ask: impl Fn(Admin) -> Answer,
) -> Result<T, Unanswered> {
    let mut unanswered = Unanswered {
        failure: no_server("no endpoint given"),
        leaderless: None,
    };
    let at_once = |failure| Unanswered {
        failure,
        leaderless: None,
    };
    let dialer = connection.dialer().map_err(at_once)?;
    let mut untrusted = None;
    for endpoint in &connection.endpoints {
        let mut connected = None;
        let asked = async {
            let channel = dial(dialer, endpoint).await.map_err(|error| {
                if error.code() == ErrorCode::Unauthenticated {
                    untrusted = Some(rejected_by(endpoint, &error));
                }
                ServiceError::unavailable(error.to_string())
            })?;
            ask(connected.insert(channel).clone()).await
        };
        let error = match tokio::time::timeout(timeout, asked).await {
            Ok(Ok(answer)) => return Ok(answer),
            // The response to a service that the port does not have.
            Ok(Err(error)) if error.message().is_empty() => error.with_message("not a client port"),
            Ok(Err(error)) => error,
            Err(_) => ServiceError::deadline_exceeded(format!("no response within {timeout:?}")),
        };
        if let Some(error) = connected.as_ref().and_then(Admin::denial) {
            let failure = rejected_by(endpoint, &error);
            if error.code() == ErrorCode::PermissionDenied {
                return Err(at_once(failure));
            }
            // This member may not know of a new user yet.
            untrusted = Some(failure);
            continue;
        }
        if error.code() == ErrorCode::ResourceExhausted {
            return Err(at_once(rejected_by(endpoint, &to_error(&error))));
        }
        // Every member of a standby would say the same.
        if error.is(EtcdError::Standby) {
            let error = Error::new(ErrorCode::FailedPrecondition, error.message());
            return Err(at_once(rejected_by(endpoint, &error)));
        }
        if unanswered.leaderless.is_some() {
            continue;
        }
        unanswered.failure = no_server(&format!("{endpoint}: {error}"));
        if let Some(channel) = connected
            && lacks_leader(channel.clone()).await
        {
            unanswered.failure = no_quorum(endpoint);
            unanswered.leaderless = Some(channel);
        }
    }
    match untrusted {
        Some(failure) if unanswered.leaderless.is_none() => Err(at_once(failure)),
        _ => Err(unanswered),
    }
}

pub(super) fn no_server(why: &str) -> Failure {
    Failure::new(
        Exit::Unavailable,
        format!("no server is reachable: {why}; check --endpoints and that a server is running"),
    )
}

pub(super) fn no_quorum(server: &str) -> Failure {
    Failure::new(
        Exit::Unavailable,
        format!(
            "no quorum: {server} has no leader, because it cannot reach a majority of the voters; {QUORUM_ADVICE}"
        ),
    )
}

/// Whether the server responds, and has no leader.
pub(super) async fn lacks_leader(channel: Admin) -> bool {
    let status = channel.status(requiring_leader(StatusRequest {}));
    let status = tokio::time::timeout(LEADER_CHECK_TIMEOUT, status).await;
    matches!(status, Ok(Err(status)) if status.kind() == Kind::NoLeader)
}

/// A request that a server without a leader rejects at once.
pub fn requiring_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    let yes = MetadataValue::from_static("true");
    request.metadata_mut().insert("hasleader", yes);
    request
}

/// A MemberList that shows a future voter as the learner that it is, also under `quorate etcd`.
pub(super) fn exact_members(linearizable: bool) -> Request<MemberListRequest> {
    let mut request = Request::new(MemberListRequest { linearizable });
    let exact = MetadataValue::from_static("exact");
    request.metadata_mut().insert("quorate-roles", exact);
    request
}

/// Connects to one server, with TLS and the credentials of the command line. The error is a clause for people.
pub(super) async fn connect(connection: &Connection, address: &str) -> Result<Admin, String> {
    let dialer = connection.dialer().map_err(|failure| failure.to_string())?;
    let connected = dial(dialer, address).await;
    connected.map_err(|error| error.to_string())
}

/// Connects like [`connect`], but returns a typed error, which distinguishes a TLS failure from a server that is down.
pub async fn dial(dialer: &Dialer, address: &str) -> Result<Admin, Error> {
    // Some requests take long, but a server that is gone must not be waited for.
    let connecting = dialer.connect(address, |endpoint| {
        // With a name, the server words its errors as for an SDK.
        let named = endpoint.clone().user_agent("quorate");
        named
            .unwrap_or(endpoint)
            .http2_keep_alive_interval(Duration::from_secs(10))
            .keep_alive_timeout(Duration::from_secs(20))
    });
    Box::pin(connecting).await.map(Admin::new)
}

/// The failure of a server that rejected the client's certificate or credentials, or denied a permission.
pub(super) fn rejected_by(server: &str, error: &Error) -> Failure {
    failure(&Error::new(error.code(), format!("{server}: {error}")))
}
