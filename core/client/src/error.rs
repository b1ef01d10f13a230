//! From a gRPC status to the one error type: what went wrong, whether the request can have taken
//! effect, and which server and operation it was.

use std::error::Error as StdError;
use std::fmt;
use std::time::Duration;

use quorate_proto::calls::{has_done_nothing, size_limit};
pub use quorate_types::{Error, ErrorCode};
use tonic::{Code, Status};

/// Longest part of a key shown in a message, in bytes.
const SHOWN_KEY: usize = 64;
/// Longest pause a server may ask for.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(300);

/// An etcd learner rejects requests with this text before it handles them. The gRPC code depends on the release.
const LEARNER: &str = "etcdserver: rpc not supported for learner";

/// etcd's text for a request that a server rejects because it has no leader.
pub(crate) const NO_LEADER: &str = "etcdserver: no leader";
/// etcd's text for a write that was in flight when its server's leader was replaced.
pub(crate) const LEADER_CHANGED: &str = "etcdserver: leader changed";
/// The meaning of [`NO_LEADER`] once it has lasted until a deadline.
pub(crate) const NO_QUORUM: &str = "no quorum: the server cannot reach a majority of the voters";

/// etcd's text for a request without credentials.
const NO_USER: &str = "user name is empty";

/// What a call does to what, for messages: `put "config/a"`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Operation<'a> {
    verb: &'static str,
    subject: &'a [u8],
    /// Whether a missing leader explains a failure.
    pub(crate) needs_quorum: bool,
}

impl<'a> Operation<'a> {
    /// An operation on a key or a name.
    pub(crate) fn on(verb: &'static str, subject: &'a [u8]) -> Self {
        Self {
            verb,
            subject,
            needs_quorum: true,
        }
    }

    /// An operation that needs no subject.
    pub(crate) fn plain(verb: &'static str) -> Self {
        Self::on(verb, &[])
    }

    /// The same, for an operation that a server completes on its own.
    pub(crate) fn without_quorum(self) -> Self {
        Self {
            needs_quorum: false,
            ..self
        }
    }
}

impl fmt::Display for Operation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.verb)?;
        if self.subject.is_empty() {
            return Ok(());
        }
        let shown = &self.subject[..self.subject.len().min(SHOWN_KEY)];
        write!(f, " \"{}\"", shown.escape_ascii())?;
        if shown.len() < self.subject.len() {
            f.write_str("…")?;
        }
        Ok(())
    }
}

/// How far a failed request came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// It never left, or its server has done nothing about it and never will. Repeating it is always safe.
    NotTaken,
    /// It left, and whether it took effect is not known.
    Unknown,
    /// The server answered; this error is the outcome.
    Answered,
}

/// Why a client is not authenticated, which decides whether watches, locks and registrations wait for it to pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not authenticated")]
pub(crate) enum Rejection {
    /// TLS failed. This may be a server's fault, such as an expired certificate, so it counts as an outage.
    Tls,
    /// The server has no leader, so its copy of the users may be out of date.
    Stale,
    /// The password was rejected a short while ago, and its file may still be updated.
    PasswordFile,
    /// Nothing that the client can do will help.
    Final,
}

impl Rejection {
    /// Whether another server may accept the client.
    pub(crate) fn is_local(self) -> bool {
        matches!(self, Self::Tls | Self::Stale)
    }
}

/// A failed TLS handshake: its cause and fix.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct TlsFailure(pub(crate) String);

/// One failed attempt at a call.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) code: ErrorCode,
    pub(crate) reach: Reach,
    /// The cause alone, without server and operation.
    pub(crate) cause: String,
    /// How long the server asks to be left alone.
    pub(crate) retry_after: Option<Duration>,
    /// Set if the code is [`ErrorCode::Unauthenticated`].
    pub(crate) rejection: Option<Rejection>,
}

impl Failure {
    /// Reads a status, telling what a server said from what the connection did.
    pub(crate) fn from_status(status: &Status) -> Self {
        if let Some((rejection, cause)) = rejection(status) {
            return Self {
                code: ErrorCode::Unauthenticated,
                reach: if rejection.is_local() {
                    Reach::NotTaken
                } else {
                    Reach::Answered
                },
                cause,
                retry_after: None,
                rejection: Some(rejection),
            };
        }
        let transport = transport_failure(status);
        let (code, reach) = match transport {
            Some(broken) => broken,
            None if status.message() == LEARNER => (ErrorCode::Unavailable, Reach::NotTaken),
            None => {
                let code = code_of(status.code(), status.message());
                let reach = match code {
                    ErrorCode::Unavailable | ErrorCode::Timeout if has_done_nothing(status) => {
                        Reach::NotTaken
                    }
                    ErrorCode::Unavailable | ErrorCode::Timeout => Reach::Unknown,
                    _ => Reach::Answered,
                };
                (code, reach)
            }
        };
        Self {
            code,
            reach,
            cause: if transport.is_some() {
                root_cause(status)
            } else if let Some(limit) = size_limit(status) {
                format!(
                    "{} (the limit is {limit} bytes); send less in one request, or raise the servers' --max-request-size",
                    status.message()
                )
            } else {
                explained(status.message())
            },
            retry_after: retry_after(status),
            rejection: (code == ErrorCode::Unauthenticated).then_some(Rejection::Final),
        }
    }

    /// The same rejection, where another server or another login may succeed.
    pub(crate) fn retryable(self) -> Self {
        Self {
            code: ErrorCode::Unavailable,
            reach: Reach::NotTaken,
            rejection: None,
            ..self
        }
    }

    /// No answer within the time given to the attempt.
    pub(crate) fn no_answer(waited: Duration) -> Self {
        let cause = format!("no response within {} ms", waited.as_millis());
        Self::unknown(ErrorCode::Timeout, cause)
    }

    /// A failure after which the request may have taken effect.
    pub(crate) fn unknown(code: ErrorCode, cause: String) -> Self {
        Self {
            code,
            reach: Reach::Unknown,
            cause,
            retry_after: None,
            rejection: None,
        }
    }

    /// The same failure, explained by its server having no leader.
    pub(crate) fn for_lack_of_quorum(self) -> Self {
        Self {
            code: ErrorCode::Unavailable,
            cause: format!("{NO_LEADER}; {NO_QUORUM}"),
            ..self
        }
    }

    /// The error of a call that ends with this failure.
    pub(crate) fn into_error(self, operation: Operation<'_>, server: &str, writes: bool) -> Error {
        let outcome = if writes && self.reach == Reach::Unknown {
            UNKNOWN_OUTCOME
        } else {
            ""
        };
        Error::new(
            self.code,
            format!("{operation} at {server}: {}{outcome}", self.cause),
        )
    }
}

/// Follows the cause in the error of a write that may have reached a server.
pub(crate) const UNKNOWN_OUTCOME: &str = "; the outcome is unknown: it may have taken effect";

/// The error of a call, and how far its attempts came: `Unknown` if that is true of any.
#[derive(Debug)]
pub(crate) struct CallError {
    pub(crate) error: Error,
    pub(crate) reach: Reach,
}

impl CallError {
    /// An error from before the request was sent.
    pub(crate) fn not_taken(error: Error) -> Self {
        let reach = Reach::NotTaken;
        Self { error, reach }
    }
}

impl From<CallError> for Error {
    fn from(failed: CallError) -> Self {
        failed.error
    }
}

/// Whether no server has completed the request.
pub(crate) fn is_outage(error: &Error) -> bool {
    matches!(error.code(), ErrorCode::Unavailable | ErrorCode::Timeout)
}

/// Whether the cluster takes no writes until it or its standby is promoted.
pub(crate) fn is_standby(error: &Error) -> bool {
    error.code() == ErrorCode::FailedPrecondition
        && error.message().contains("this cluster is a standby")
}

/// The error of a status that rejects the client's certificate or credentials, or denies a permission.
#[must_use]
pub fn denial(status: &Status) -> Option<Error> {
    let Failure { code, cause, .. } = Failure::from_status(status);
    Some(Error::new(code, cause)).filter(is_denial)
}

pub(crate) fn is_denial(error: &Error) -> bool {
    matches!(
        error.code(),
        ErrorCode::Unauthenticated | ErrorCode::PermissionDenied
    )
}

/// The kind and cause of a TLS failure or a rejected login.
fn rejection(status: &Status) -> Option<(Rejection, String)> {
    if status.message().starts_with(quorate_tls::TLS_REQUIRED) {
        return Some((Rejection::Tls, status.message().to_owned()));
    }
    if status.metadata().contains_key("quorate-stale")
        && code_of(status.code(), status.message()) == ErrorCode::Unauthenticated
    {
        return Some((Rejection::Stale, explained(status.message())));
    }
    sources(status).find_map(|error| match error.downcast_ref::<TlsFailure>() {
        Some(failure) => Some((Rejection::Tls, failure.0.clone())),
        None => Some((*error.downcast_ref()?, status.message().to_owned())),
    })
}

/// A server's message, with its meaning where etcd's text hides that.
pub(crate) fn explained(message: &str) -> String {
    if message.ends_with(NO_USER) {
        return format!(
            "{message}; the server requires a user and password, a token or a client certificate"
        );
    }
    message.to_owned()
}

/// The code of what a server said. etcd's clients match on its strings; where a string says more
/// than the gRPC code, the string decides.
pub(crate) fn code_of(code: Code, message: &str) -> ErrorCode {
    let text = message.strip_prefix("etcdserver: ").unwrap_or(message);
    match code {
        Code::Ok | Code::Internal | Code::Unknown => {
            code_of_text(text).unwrap_or(ErrorCode::Internal)
        }
        // What tonic's servers say when the deadline in the request has passed.
        Code::Cancelled if text == "Timeout expired" => ErrorCode::Timeout,
        Code::Cancelled => code_of_text(text).unwrap_or(ErrorCode::Cancelled),
        Code::InvalidArgument if text == "key not found" => ErrorCode::NotFound,
        Code::InvalidArgument if text.starts_with("authentication failed") => {
            ErrorCode::Unauthenticated
        }
        Code::InvalidArgument if text == NO_USER => ErrorCode::Unauthenticated,
        Code::InvalidArgument if text.starts_with("revision of auth store is old") => {
            ErrorCode::Unauthenticated
        }
        Code::InvalidArgument => ErrorCode::InvalidArgument,
        Code::DeadlineExceeded => ErrorCode::Timeout,
        Code::NotFound => ErrorCode::NotFound,
        Code::AlreadyExists | Code::Aborted => ErrorCode::Conflict,
        Code::PermissionDenied => ErrorCode::PermissionDenied,
        Code::ResourceExhausted => ErrorCode::ResourceExhausted,
        Code::FailedPrecondition if text == "lease already exists" => ErrorCode::Conflict,
        Code::FailedPrecondition if text == "not leader" => ErrorCode::Unavailable,
        Code::FailedPrecondition => ErrorCode::FailedPrecondition,
        Code::OutOfRange if text == "too large lease TTL" => ErrorCode::InvalidArgument,
        // tonic's limit on a message. Repeating it does not help.
        Code::OutOfRange if text.contains("message length too large") => ErrorCode::InvalidArgument,
        Code::OutOfRange => ErrorCode::OutOfRange,
        Code::Unimplemented => ErrorCode::Unimplemented,
        Code::Unavailable => ErrorCode::Unavailable,
        Code::DataLoss => ErrorCode::Corrupt,
        Code::Unauthenticated => ErrorCode::Unauthenticated,
    }
}

/// The code of a message that came without a telling gRPC code, as a watch's cancel reason does.
pub(crate) fn code_of_text(text: &str) -> Option<ErrorCode> {
    // etcd puts `rpc error: code = ... desc = ` in front of a watch's denial.
    let text = text
        .split_once("etcdserver: ")
        .map_or(text, |(_, text)| text);
    Some(match text {
        text if text.starts_with("permission denied") => ErrorCode::PermissionDenied,
        NO_USER | "invalid auth token" | "revision of auth store is old" => {
            ErrorCode::Unauthenticated
        }
        // etcd 3.5.1 says this for a token of an old revision.
        "auth: revision in header is old" => ErrorCode::Unauthenticated,
        "requested lease not found" => ErrorCode::NotFound,
        "mvcc: required revision has been compacted"
        | "mvcc: required revision is a future revision" => ErrorCode::OutOfRange,
        "mvcc: watcher range is empty" | "mvcc: duplicate watch ID provided on the WatchStream" => {
            ErrorCode::InvalidArgument
        }
        "mvcc: database space exceeded" | "too many requests" => ErrorCode::ResourceExhausted,
        "no leader" | "leader changed" | "server stopped" | "unhealthy cluster" => {
            ErrorCode::Unavailable
        }
        text if text.starts_with("request timed out") => ErrorCode::Unavailable,
        _ => return None,
    })
}

/// The code, and how far the request came, if this side and not the server made this status.
fn transport_failure(status: &Status) -> Option<(ErrorCode, Reach)> {
    status.source()?;
    for error in sources(status) {
        if error.is::<tonic::ConnectError>() {
            return Some((ErrorCode::Unavailable, Reach::NotTaken));
        }
        // hyper cancels what was still in its queue when the connection closed.
        if let Some(hyper) = error.downcast_ref::<hyper::Error>()
            && hyper.is_canceled()
        {
            return Some((ErrorCode::Unavailable, Reach::NotTaken));
        }
        // A server that closes a connection says up to where it has taken requests; those behind have this error.
        // So has one that it refused.
        if let Some(h2) = error.downcast_ref::<h2::Error>()
            && h2.is_remote()
            && (h2.is_go_away() || h2.reason() == Some(h2::Reason::REFUSED_STREAM))
        {
            return Some((ErrorCode::Unavailable, Reach::NotTaken));
        }
        if error.is::<tonic::TimeoutExpired>() {
            return Some((ErrorCode::Timeout, Reach::Unknown));
        }
    }
    Some((ErrorCode::Unavailable, Reach::Unknown))
}

/// The innermost error: "connection refused" says more than "transport error".
pub(crate) fn root_cause(status: &Status) -> String {
    let root = sources(status).last();
    root.map_or_else(|| status.message().to_owned(), ToString::to_string)
}

fn sources(status: &Status) -> impl Iterator<Item = &(dyn StdError + 'static)> {
    std::iter::successors(status.source(), |&error| error.source())
}

/// The pause after which to repeat a request that an overloaded server has rejected without any effect.
pub(crate) fn pause_after_overload(status: &Status) -> Option<Duration> {
    let is_shed = status.code() == Code::ResourceExhausted && has_done_nothing(status);
    retry_after(status).filter(|_| is_shed)
}

/// The pause a server asks for: gRFC A6's pushback in milliseconds, or `retry-after` in seconds.
fn retry_after(status: &Status) -> Option<Duration> {
    let header = status.metadata().get("retry-after");
    let seconds = || header?.to_str().ok()?.parse().ok();
    quorate_proto::calls::pushback_ms(status)
        .map(Duration::from_millis)
        .or_else(|| seconds().map(Duration::from_secs))
        .map(|pause| pause.min(MAX_RETRY_AFTER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etcd_strings_have_codes() {
        for (code, message, expected) in [
            (
                Code::OutOfRange,
                "etcdserver: mvcc: required revision has been compacted",
                ErrorCode::OutOfRange,
            ),
            (
                Code::OutOfRange,
                "etcdserver: too large lease TTL",
                ErrorCode::InvalidArgument,
            ),
            (
                Code::NotFound,
                "etcdserver: requested lease not found",
                ErrorCode::NotFound,
            ),
            (
                Code::InvalidArgument,
                "etcdserver: key is not provided",
                ErrorCode::InvalidArgument,
            ),
            (
                Code::InvalidArgument,
                "etcdserver: key not found",
                ErrorCode::NotFound,
            ),
            (
                Code::FailedPrecondition,
                "etcdserver: lease already exists",
                ErrorCode::Conflict,
            ),
            (
                Code::ResourceExhausted,
                "etcdserver: mvcc: database space exceeded",
                ErrorCode::ResourceExhausted,
            ),
            (
                Code::InvalidArgument,
                "etcdserver: request is too large",
                ErrorCode::InvalidArgument,
            ),
            (
                Code::OutOfRange,
                "Error, decoded message length too large: found 3000008 bytes, the limit is: 2097152 bytes",
                ErrorCode::InvalidArgument,
            ),
            (
                Code::Unavailable,
                "etcdserver: no leader",
                ErrorCode::Unavailable,
            ),
            (
                Code::Unavailable,
                "etcdserver: request timed out",
                ErrorCode::Unavailable,
            ),
            (
                Code::DeadlineExceeded,
                "context deadline exceeded",
                ErrorCode::Timeout,
            ),
            (
                Code::PermissionDenied,
                "etcdserver: permission denied",
                ErrorCode::PermissionDenied,
            ),
            (
                Code::Unauthenticated,
                "etcdserver: invalid auth token",
                ErrorCode::Unauthenticated,
            ),
            (
                Code::DataLoss,
                "etcdserver: corrupt cluster",
                ErrorCode::Corrupt,
            ),
            (
                Code::Unknown,
                "etcdserver: leader changed",
                ErrorCode::Unavailable,
            ),
            (Code::Unknown, "whatever", ErrorCode::Internal),
            (Code::Unimplemented, "", ErrorCode::Unimplemented),
        ] {
            assert_eq!(code_of(code, message), expected, "{message}");
        }
    }

    #[test]
    fn what_the_server_answered_is_an_outcome_and_unavailable_is_not() {
        let answered =
            Failure::from_status(&Status::not_found("etcdserver: requested lease not found"));
        assert_eq!(answered.reach, Reach::Answered);
        let unknown = Failure::from_status(&Status::unavailable("etcdserver: leader changed"));
        assert_eq!(unknown.reach, Reach::Unknown);
        let late = Failure::from_status(&Status::deadline_exceeded("context deadline exceeded"));
        assert_eq!(
            (late.code, late.reach),
            (ErrorCode::Timeout, Reach::Unknown)
        );
    }

    #[test]
    fn a_failed_connection_was_not_sent() {
        let refused =
            std::io::Error::new(std::io::ErrorKind::ConnectionRefused, "connection refused");
        let status = Status::from_error(Box::new(tonic::ConnectError(Box::new(refused))));
        let failure = Failure::from_status(&status);
        assert_eq!(
            (failure.code, failure.reach),
            (ErrorCode::Unavailable, Reach::NotTaken)
        );
        assert_eq!(failure.cause, "connection refused");
    }

    #[test]
    fn a_server_can_say_that_it_did_nothing() {
        let mut status = Status::unavailable("etcdserver: no leader");
        assert_eq!(Failure::from_status(&status).reach, Reach::Unknown);
        let nothing = "nothing".parse().unwrap();
        status.metadata_mut().insert("quorate-done", nothing);
        assert_eq!(Failure::from_status(&status).reach, Reach::NotTaken);
    }

    #[test]
    fn a_broken_connection_leaves_the_outcome_open() {
        let reset = std::io::Error::new(
            std::io::ErrorKind::ConnectionReset,
            "connection reset by peer",
        );
        let failure = Failure::from_status(&Status::from_error(Box::new(reset)));
        assert_eq!(
            (failure.code, failure.reach),
            (ErrorCode::Unavailable, Reach::Unknown)
        );
        let error = failure.into_error(Operation::on("put", b"a\n"), "10.0.0.1:2379", true);
        assert_eq!(
            error.message(),
            "put \"a\\n\" at 10.0.0.1:2379: connection reset by peer; \
             the outcome is unknown: it may have taken effect"
        );
    }

    #[test]
    fn long_keys_are_cut_in_messages() {
        let text = Operation::on("get", &[b'x'; 100]).to_string();
        assert_eq!(text, format!("get \"{}\"…", "x".repeat(SHOWN_KEY)));
        assert_eq!(Operation::plain("status").to_string(), "status");
    }

    #[test]
    fn servers_may_ask_for_a_pause() {
        let mut status = Status::unavailable("draining");
        assert_eq!(Failure::from_status(&status).retry_after, None);
        status
            .metadata_mut()
            .insert("retry-after", "7".parse().unwrap());
        assert_eq!(
            Failure::from_status(&status).retry_after,
            Some(Duration::from_secs(7))
        );
        status
            .metadata_mut()
            .insert("grpc-retry-pushback-ms", "250".parse().unwrap());
        assert_eq!(
            Failure::from_status(&status).retry_after,
            Some(Duration::from_millis(250))
        );
        status
            .metadata_mut()
            .insert("grpc-retry-pushback-ms", "99999999".parse().unwrap());
        assert_eq!(
            Failure::from_status(&status).retry_after,
            Some(MAX_RETRY_AFTER)
        );
        status
            .metadata_mut()
            .insert("grpc-retry-pushback-ms", "-1".parse().unwrap());
        assert_eq!(
            Failure::from_status(&status).retry_after,
            Some(Duration::from_secs(7))
        );
    }
}
