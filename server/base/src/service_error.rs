//! Why a request to a member has failed, in no protocol's terms. [`status`](crate::status) converts it for gRPC.

use quorate_auth::AuthError;
pub use quorate_store::EtcdError;
use quorate_types::{Error, ErrorCode};

/// The failure of a request. Code decides by its [`kind`](Self::kind) or its [`code`](Self::code), never by its message.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", .0.message)]
pub struct ServiceError(pub(crate) Box<Details>);

#[derive(Clone, Debug)]
pub(crate) struct Details {
    pub(crate) kind: Kind,
    pub(crate) code: ErrorCode,
    pub(crate) message: String,
    /// Whether clients get the name of `code` too. The errors of etcd's API have only gRPC's code.
    pub(crate) names_code: bool,
    pub(crate) has_done_nothing: bool,
    pub(crate) is_stale: bool,
    pub(crate) size_limit: Option<u32>,
    /// The status that it was received as, which has the connection's error and the metadata.
    pub(crate) received: Option<tonic::Status>,
}

/// The failures that callers tell apart although they share an [`ErrorCode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The store, or a check of rights, has rejected the request.
    Rejected(EtcdError),
    NoLeader,
    LeaderChanged,
    /// No quorum has responded in time. A write may still take effect.
    TimedOut,
    TooManyRequests,
    /// The request exceeds `--max-request-size`.
    TooLarge,
    /// A message exceeds the limit of the gRPC library that received it.
    MessageTooLarge,
    Stopped,
    ReadOnly,
    /// The port accepts only TLS.
    TlsRequired,
    /// etcd reports it without a code.
    UnknownMethod,
    Other,
}

/// Defines a constructor for each code that needs no [`Kind`].
macro_rules! constructors {
    ($($name:ident = $code:ident,)*) => {$(
        pub fn $name(message: impl Into<String>) -> Self {
            Self::new(Kind::Other, ErrorCode::$code, message)
        }
    )*};
}

impl ServiceError {
    pub fn new(kind: Kind, code: ErrorCode, message: impl Into<String>) -> Self {
        Self(Box::new(Details {
            kind,
            code,
            message: message.into(),
            names_code: false,
            has_done_nothing: false,
            is_stale: false,
            size_limit: None,
            received: None,
        }))
    }

    constructors! {
        corrupt = Corrupt,
        deadline_exceeded = Timeout,
        failed_precondition = FailedPrecondition,
        internal = Internal,
        invalid_argument = InvalidArgument,
        not_found = NotFound,
        out_of_range = OutOfRange,
        resource_exhausted = ResourceExhausted,
        unavailable = Unavailable,
        unimplemented = Unimplemented,
    }

    pub fn kind(&self) -> Kind {
        self.0.kind
    }

    /// Whether the store has rejected the request for this reason.
    pub fn is(&self, reason: EtcdError) -> bool {
        self.0.kind == Kind::Rejected(reason)
    }

    pub fn code(&self) -> ErrorCode {
        self.0.code
    }

    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// The same failure with another message.
    #[must_use]
    pub fn with_message(mut self, message: impl Into<String>) -> Self {
        (self.0.message, self.0.received) = (message.into(), None);
        self
    }

    /// Adds that the member could not confirm its copy of the users, so another member may accept the credentials.
    #[must_use]
    pub fn stale(mut self) -> Self {
        self.0.is_stale = true;
        self
    }

    /// Adds the size limit that the request exceeds.
    #[must_use]
    pub fn over_size_limit(mut self, bytes: usize) -> Self {
        self.0.size_limit = bytes.try_into().ok();
        self
    }
}

impl From<Error> for ServiceError {
    fn from(error: Error) -> Self {
        from_error(error)
    }
}

/// Adds that the request has done nothing and never will, so it can be sent again.
#[must_use]
pub fn nothing_done(mut error: ServiceError) -> ServiceError {
    error.0.has_done_nothing = true;
    error
}

/// A rejection, with etcd's code and exact text.
pub fn refused(error: EtcdError) -> ServiceError {
    let code = crate::status::error_code(tonic::Code::from(error.code() as i32));
    ServiceError::new(Kind::Rejected(error), code, error.message())
}

/// A rejected login or a missing right, with etcd's code and exact text.
pub fn denied(error: AuthError) -> ServiceError {
    let rejection = refused(EtcdError::Auth(error));
    if error.is_unavailable() {
        return nothing_done(rejection);
    }
    rejection
}

/// Defines a function for each kind that has one text. Released clients match these texts.
macro_rules! fixed {
    ($($(#[$doc:meta])* $name:ident = $kind:ident, $code:ident, $text:literal;)*) => {
        $($(#[$doc])*
        pub fn $name() -> ServiceError {
            ServiceError::new(Kind::$kind, ErrorCode::$code, $text)
        })*

        pub(crate) const FIXED_TEXTS: &[(Kind, &str)] = &[$((Kind::$kind, $text)),*];
    };
}

fixed! {
    /// This member knows no leader.
    no_leader = NoLeader, Unavailable, "etcdserver: no leader";
    leader_changed = LeaderChanged, Unavailable, "etcdserver: leader changed";
    timed_out = TimedOut, Unavailable, "etcdserver: request timed out";
    too_many_requests = TooManyRequests, ResourceExhausted, "etcdserver: too many requests";
    /// Larger than `max_request_bytes`, or than the log takes.
    too_large = TooLarge, InvalidArgument, "etcdserver: request is too large";
    /// This member is shutting down; another one will respond.
    server_stopped = Stopped, Unavailable, "etcdserver: server stopped";
    unknown_method = UnknownMethod, Internal, "etcdserver: unknown method";
    /// This member takes no writes.
    read_only = ReadOnly, FailedPrecondition, "this member is a read-only proxy; send writes to another member";
}

/// The client's deadline has passed.
pub fn too_late() -> ServiceError {
    ServiceError::deadline_exceeded("context deadline exceeded")
}

/// An operation that this version does not have.
pub fn unimplemented(name: &str) -> ServiceError {
    let version = env!("CARGO_PKG_VERSION");
    ServiceError::unimplemented(format!("quorate {version} does not implement {name}"))
}

/// An error for an argument that is wrong.
pub fn invalid(message: impl Into<String>) -> Error {
    Error::new(ErrorCode::InvalidArgument, message)
}

/// An error of Quorate's own API.
pub fn from_code(code: ErrorCode, message: &str) -> ServiceError {
    let mut error = ServiceError::new(Kind::Other, code, message);
    error.0.names_code = true;
    error
}

/// An error of Quorate's own API.
pub fn from_error(error: Error) -> ServiceError {
    if error.has_retry_hint() {
        return nothing_done(too_many_requests().with_message(error.message()));
    }
    from_code(error.code(), error.message())
}

/// The error for an API that has neither gRPC's codes nor etcd's texts.
pub fn to_error(error: &ServiceError) -> Error {
    let code = match crate::status::error_code(crate::status::grpc_code(error.code())) {
        ErrorCode::Cancelled | ErrorCode::Corrupt => ErrorCode::Internal,
        code => code,
    };
    let converted = Error::new(code, error.message().trim_start_matches("etcdserver: "));
    if error.kind() == Kind::TooManyRequests && error.0.has_done_nothing {
        return converted.with_retry_hint();
    }
    converted
}
