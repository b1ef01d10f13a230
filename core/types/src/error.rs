//! Errors with a stable code, whether a retry helps, and what to do next.

use std::fmt;

macro_rules! codes {
    ($(#[doc = $doc:literal] $variant:ident = $number:literal, $name:literal, retry $retry:literal, $next:literal;)*) => {
        /// What went wrong, as a number and a name that never change their meaning.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[repr(u16)]
        #[non_exhaustive]
        pub enum ErrorCode {
            $(#[doc = $doc] $variant = $number,)*
        }

        impl ErrorCode {
            /// All codes, in the order of their numbers.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// The stable number, as bindings and the wire carry it. Never 0: that is success.
            #[must_use]
            pub const fn number(self) -> u16 {
                self as u16
            }

            /// The code of a number; `None` if this version does not know it.
            #[must_use]
            pub const fn from_number(number: u16) -> Option<Self> {
                match number {
                    $($number => Some(Self::$variant),)*
                    _ => None,
                }
            }

            /// The stable name, in `snake_case`.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// The variant's doc comment, for the reference page.
            #[cfg(test)]
            fn meaning(self) -> &'static str {
                match self {
                    $(Self::$variant => $doc.trim(),)*
                }
            }

            /// Whether the same call may succeed later, without a change by the caller.
            #[must_use]
            pub const fn is_retryable(self) -> bool {
                match self {
                    $(Self::$variant => $retry,)*
                }
            }

            /// What the caller can do next, as one clause for a person.
            #[must_use]
            pub const fn next_step(self) -> &'static str {
                match self {
                    $(Self::$variant => $next,)*
                }
            }
        }
    };
}

codes! {
    /// An argument is invalid, whatever the state of the cluster.
    InvalidArgument = 1, "invalid_argument", retry false, "correct the arguments";
    /// No server is reachable, or the cluster has no leader; a write may or may not have taken effect.
    Unavailable = 2, "unavailable", retry true, "check the server addresses, that a server is up and that the cluster has a quorum, then retry";
    /// The caller's deadline passed; the call may or may not have taken effect.
    Timeout = 3, "timeout", retry true, "retry with a longer timeout";
    /// The request conflicts with another client, for example over a held lock or an id that is in use.
    Conflict = 4, "conflict", retry false, "read the current state before retrying";
    /// The key, lease, instance or member does not exist.
    NotFound = 5, "not_found", retry false, "check the name or id";
    /// The credentials are missing or were rejected, or TLS failed with every server.
    Unauthenticated = 6, "unauthenticated", retry false, "check the credentials and the TLS options";
    /// The caller lacks permission for the operation.
    PermissionDenied = 7, "permission_denied", retry false, "request the permission from an administrator";
    /// A lock or leadership is no longer held.
    LockLost = 8, "lock_lost", retry false, "stop the protected work, then acquire again";
    /// The session or lease behind a handle has ended.
    SessionExpired = 9, "session_expired", retry false, "open a new session or grant a new lease";
    /// The client was closed.
    Closed = 10, "closed", retry false, "open a new client";
    /// The handle was inherited across a fork; only the parent may use it.
    Forked = 11, "forked", retry false, "open a new client in the child process";
    /// The caller cancelled the call.
    Cancelled = 12, "cancelled", retry false, "no action is needed";
    /// A size, count, quota or queue limit was reached.
    ResourceExhausted = 13, "resource_exhausted", retry true, "reduce the load, free up space or raise the limit";
    /// The requested revision has been compacted or is in the future.
    OutOfRange = 14, "out_of_range", retry false, "start again from the current revision";
    /// The service has no instance to pick.
    NoEndpoints = 15, "no_endpoints", retry true, "wait for an instance, or check the service name";
    /// The server does not support the operation.
    Unimplemented = 16, "unimplemented", retry false, "check that the address is a server's client port, or use a newer server";
    /// The operation is not allowed in the current state.
    FailedPrecondition = 17, "failed_precondition", retry false, "resolve the condition in the message, then retry";
    /// Stored data is damaged.
    Corrupt = 18, "corrupt", retry false, "remove the member from its cluster and --join with an empty directory, or restore a snapshot as a new cluster";
    /// Reading or writing local files failed.
    Io = 19, "io", retry false, "check the path, its permissions and the free space";
    /// A bug in Quorate.
    Internal = 20, "internal", retry false, "report a bug and include the message";
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A code and a message for a person. The message says what and where; the code says what kind.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    code: ErrorCode,
    message: String,
    is_from_live_view: bool,
    has_retry_hint: bool,
}

impl Error {
    /// An error of this kind; `message` is one line, without a full stop.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            is_from_live_view: false,
            has_retry_hint: false,
        }
    }

    /// An error with the code [`ErrorCode::InvalidArgument`].
    #[doc(hidden)]
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidArgument, message)
    }

    /// Records whether the pick that has failed saw a live view of its service.
    #[doc(hidden)]
    #[must_use]
    pub fn with_live_view(mut self, is_live: bool) -> Self {
        self.is_from_live_view = is_live;
        self
    }

    /// Whether a pick has failed on a live view, so that waiting for the service's data will not help.
    #[doc(hidden)]
    #[must_use]
    pub fn is_from_live_view(&self) -> bool {
        self.is_from_live_view
    }

    /// Records that a server has rejected the request without any effect, and expects it again after a pause.
    #[doc(hidden)]
    #[must_use]
    pub fn with_retry_hint(mut self) -> Self {
        self.has_retry_hint = true;
        self
    }

    /// Whether it has a [retry hint](Self::with_retry_hint).
    #[doc(hidden)]
    #[must_use]
    pub fn has_retry_hint(&self) -> bool {
        self.has_retry_hint
    }

    /// What kind of error it is.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        self.code
    }

    /// The message, without the code.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Whether the same call may succeed later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.code.is_retryable()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn numbers_and_names_are_unique_and_read_back() {
        let names: HashSet<_> = ErrorCode::ALL.iter().map(|code| code.name()).collect();
        assert_eq!(names.len(), ErrorCode::ALL.len());
        for &code in ErrorCode::ALL {
            assert_eq!(ErrorCode::from_number(code.number()), Some(code));
            assert_ne!(code.number(), 0);
        }
    }

    const PAGE_INTRO: &str = "\
<!-- Generated from core/types/src/error.rs by `make docs`. Do not edit. -->

# Error codes

Every SDK error has a code, a one-line message, a retryable flag and a suggested next step. A code's number and name are
stable; messages and next steps are for people and can change, so match on the code. The [HTTP API](http-api.md) returns
the same names. [SDK operations](sdk-operations.md#error-codes) lists each code's class or constant in each language.

Retryable means that the same call may succeed later. It does not mean that repeating the call is safe: a write that fails
with `unavailable` or `timeout` may have taken effect, or may yet. See [guarantees](../guarantees.md).

| Number | Name | Meaning | Retryable | Next step |
| --- | --- | --- | --- | --- |
";

    #[test]
    fn reference_page_lists_every_code() {
        let mut page = PAGE_INTRO.to_owned();
        for &code in ErrorCode::ALL {
            let (number, meaning, step) = (code.number(), code.meaning(), code.next_step());
            let retryable = if code.is_retryable() { "yes" } else { "no" };
            page += &format!("| {number} | `{code}` | {meaning} | {retryable} | {step} |\n");
        }
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../docs/reference/errors.md"
        );
        expect_test::expect_file![path].assert_eq(&page);
    }

    #[test]
    fn an_unknown_number_has_no_code() {
        assert_eq!(ErrorCode::from_number(0), None);
        assert_eq!(ErrorCode::from_number(9999), None);
    }
}
