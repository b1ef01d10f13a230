//! What can go wrong: errors etcd's clients know by their text, and faults that stop the node.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_auth::AuthError;
use quorate_types::ErrorCode;

/// A gRPC status code; the number is the one on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(i32)]
pub enum GrpcCode {
    /// The request can never be right.
    InvalidArgument = 3,
    /// What the request names does not exist.
    NotFound = 5,
    /// The user lacks the right.
    PermissionDenied = 7,
    /// The state does not allow it.
    FailedPrecondition = 9,
    /// There is no room for it.
    ResourceExhausted = 8,
    /// A revision or a duration is outside of what is allowed.
    OutOfRange = 11,
    /// Not now; the same may be answered later.
    Unavailable = 14,
    /// Stored data is damaged.
    DataLoss = 15,
    /// The credentials are not valid.
    Unauthenticated = 16,
}

macro_rules! errors {
    ($($(#[$doc:meta])* $variant:ident = $grpc:ident, $code:ident, $message:literal;)*) => {
        /// A request was refused. The state is as if it had never been made.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
        #[error("{}", self.message())]
        #[non_exhaustive]
        pub enum EtcdError {
            $($(#[$doc])* $variant,)*
            /// The sender lacks a right, or a change of users or roles does not fit.
            Auth(AuthError),
        }

        impl EtcdError {
            /// Every error, for tables and tests.
            pub fn all() -> impl Iterator<Item = Self> {
                let auth = AuthError::ALL.iter().copied().map(Self::Auth);
                [$(Self::$variant,)*].into_iter().chain(auth)
            }

            /// etcd's exact text: its clients match on it.
            #[must_use]
            pub const fn message(self) -> &'static str {
                match self { $(Self::$variant => concat!("etcdserver: ", $message),)* Self::Auth(error) => error.message() }
            }

            /// The gRPC status etcd answers with.
            #[must_use]
            pub const fn code(self) -> GrpcCode {
                match self { $(Self::$variant => GrpcCode::$grpc,)* Self::Auth(error) => auth_code(error) }
            }

            /// The same in Quorate's own list of codes.
            #[must_use]
            pub const fn error_code(self) -> ErrorCode {
                match self { $(Self::$variant => ErrorCode::$code,)* Self::Auth(error) => error.error_code() }
            }
        }
    };
}

errors! {
    /// Earlier commands of the same log entry have used up the response size. Propose it again.
    EntryFull = ResourceExhausted, ResourceExhausted, "too many large responses at once; try again";
    /// A request whose response would be larger than [`crate::StoreOptions::most_answer_bytes`].
    AnswerTooLarge = InvalidArgument, InvalidArgument, "response is too large: set a limit and read the range in pages";
    /// A member is short of space: see [`crate::Store::alarms`].
    NoSpace = ResourceExhausted, ResourceExhausted, "mvcc: database space exceeded";
    /// The key is empty.
    EmptyKey = InvalidArgument, InvalidArgument, "key is not provided";
    /// `ignore_value` or `ignore_lease` on a key that does not exist, or an empty operation.
    KeyNotFound = InvalidArgument, InvalidArgument, "key not found";
    /// `ignore_value` together with a value.
    ValueProvided = InvalidArgument, InvalidArgument, "value is provided";
    /// `ignore_lease` together with a lease.
    LeaseProvided = InvalidArgument, InvalidArgument, "lease is provided";
    /// More than the allowed number of operations in a transaction.
    TooManyOps = InvalidArgument, InvalidArgument, "too many operations in txn request";
    /// A transaction that would change one key twice.
    DuplicateKey = InvalidArgument, InvalidArgument, "duplicate key given in txn request";
    /// An unknown sort order or target.
    InvalidSortOption = InvalidArgument, InvalidArgument, "invalid sort option";
    /// The revision is no longer kept.
    Compacted = OutOfRange, OutOfRange, "mvcc: required revision has been compacted";
    /// The revision does not exist yet.
    FutureRevision = OutOfRange, OutOfRange, "mvcc: required revision is a future revision";
    /// A lease longer than 9,000,000,000 s.
    LeaseTtlTooLarge = OutOfRange, OutOfRange, "too large lease TTL";
    /// The lease does not exist, or has expired.
    LeaseNotFound = NotFound, NotFound, "requested lease not found";
    /// The lease id is taken.
    LeaseExists = FailedPrecondition, Conflict, "lease already exists";
    /// There is no member with that id, or there is no more.
    MemberNotFound = NotFound, NotFound, "member not found";
    /// The id of a new member is another one's.
    MemberExists = FailedPrecondition, Conflict, "member ID already exist";
    /// An address for members is another member's.
    PeerUrlExists = FailedPrecondition, Conflict, "Peer URLs already exists";
    /// A member without an address, or with one that is none.
    BadMemberUrls = InvalidArgument, InvalidArgument, "given member URLs are invalid";
    /// The voters that would be left have not all run yet, and are no majority.
    NotEnoughStartedMembers = FailedPrecondition, FailedPrecondition, "re-configuration failed due to not enough started members";
    /// The voters that would be left do not all answer, and are no majority.
    Unhealthy = Unavailable, Unavailable, "unhealthy cluster";
    /// It votes already, or never will.
    NotALearner = FailedPrecondition, FailedPrecondition, "can only promote a learner member";
    /// It has not caught up, so it can't vote yet.
    LearnerNotReady = FailedPrecondition, FailedPrecondition, "can only promote a learner member which is in sync with leader";
    /// No more members without a vote.
    TooManyLearners = FailedPrecondition, ResourceExhausted, "too many learner members in cluster";
    /// It does not vote, so it can't lead.
    BadTransferee = FailedPrecondition, FailedPrecondition, "bad leader transferee";
    /// Only the leader knows how long leases have left.
    NotLeader = FailedPrecondition, Unavailable, "not leader";
    /// Another member's state took the place of the one that was being saved.
    TakenOver = Unavailable, Unavailable, "this member installed a snapshot from the leader during the request; try again";
    /// See [`crate::Store::suspend_snapshots`].
    SnapshotSuspended = Unavailable, Unavailable, "the snapshot gave way to a compaction, because the store is nearly out of space; try again";
    /// Only the mirror writes to a standby.
    Standby = FailedPrecondition, FailedPrecondition, "this cluster is a standby; write to the primary, or run 'quorate standby promote'";
    /// A standby has only a part of its source's keys.
    CopyIncomplete = Unavailable, Unavailable, "this standby's copy of its source is incomplete; wait for 'quorate mirror' to finish it";
    /// The request is for a standby.
    NotStandby = FailedPrecondition, FailedPrecondition, "this cluster is not a standby";
    /// The standby has attached to another cluster.
    OtherSource = FailedPrecondition, FailedPrecondition, "this standby follows another source";
    /// Another mirror has attached, or an operator has detached this one.
    MirrorReplaced = FailedPrecondition, Conflict, "this mirror is no longer attached to the standby";
    /// The request was made for another revision, or a part of its batch is missing.
    StandbyMoved = FailedPrecondition, Conflict, "the standby is not at the expected position";
    /// A mirrored event does not follow from the standby's state.
    MirrorDiverged = FailedPrecondition, FailedPrecondition, "the mirrored changes do not continue the standby's history";
    /// A malformed or oversized request of a mirror, or a revision bump out of range.
    InvalidStandbyChange = InvalidArgument, InvalidArgument, "invalid standby request";
    /// A catalog document is of no kind in [`crate::kinds::KINDS`].
    UnlistedDocument = InvalidArgument, InvalidArgument, "the kind of a catalog document is not listed; add it to the store's kinds.rs";
    /// The local state could not be read; see [`crate::Store::fault`].
    Corrupt = DataLoss, Corrupt, "corrupt cluster";
}

const fn auth_code(error: AuthError) -> GrpcCode {
    match (error, error.error_code()) {
        (AuthError::UserEmpty | AuthError::OldRevision | AuthError::AuthFailed, _)
        | (_, ErrorCode::InvalidArgument) => GrpcCode::InvalidArgument,
        (_, ErrorCode::Unauthenticated) => GrpcCode::Unauthenticated,
        (_, ErrorCode::PermissionDenied) => GrpcCode::PermissionDenied,
        (_, ErrorCode::Unavailable) => GrpcCode::Unavailable,
        (_, ErrorCode::ResourceExhausted) => GrpcCode::ResourceExhausted,
        _ => GrpcCode::FailedPrecondition,
    }
}

/// The state on the disk can't be read or written. The node must stop: a retry would run on
/// from a state that is not known.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreFault {
    /// Reading or writing failed.
    #[error("the store failed while {action}: {cause}")]
    Disk {
        /// What was being done.
        action: &'static str,
        /// What redb or the system said.
        cause: Arc<redb::Error>,
    },
    /// The file fails a checksum, or a row is not what this program writes.
    #[error("the store is damaged: {what}")]
    Damaged {
        /// Where, and what was found.
        what: String,
    },
    /// The file is not a store of Quorate's.
    #[error("{path} is not a Quorate store; choose another data directory")]
    Foreign {
        /// The file.
        path: PathBuf,
    },
    /// The file was written by a newer version.
    #[error(
        "{path} has format {found}, but this version supports up to {known}; run the newer version"
    )]
    Newer {
        /// The file.
        path: PathBuf,
        /// The format of the file.
        found: u32,
        /// The newest format this version reads.
        known: u32,
    },
    /// Another process has the file open.
    #[error("{path} is in use by another process")]
    InUse {
        /// The file.
        path: PathBuf,
    },
}

impl StoreFault {
    /// The same in Quorate's own list of codes.
    #[must_use]
    pub fn error_code(&self) -> ErrorCode {
        match self {
            Self::Disk { .. } => ErrorCode::Io,
            Self::Damaged { .. } => ErrorCode::Corrupt,
            Self::Foreign { .. } | Self::Newer { .. } | Self::InUse { .. } => {
                ErrorCode::FailedPrecondition
            }
        }
    }

    pub(crate) fn damaged(what: impl Into<String>) -> Self {
        Self::Damaged { what: what.into() }
    }

    pub(crate) fn damaged_file(path: &Path, what: &str) -> Self {
        Self::damaged(format!("{}: {what}", path.display()))
    }

    pub(crate) fn opening(path: &Path, error: redb::DatabaseError) -> Self {
        use std::io::ErrorKind::{InvalidData, UnexpectedEof};
        match redb::Error::from(error) {
            // redb's error for a file without its magic number.
            redb::Error::Io(error) if error.kind() == InvalidData => Self::Foreign {
                path: path.to_owned(),
            },
            redb::Error::Io(error) if error.kind() == UnexpectedEof => {
                Self::damaged_file(path, "the file is truncated")
            }
            redb::Error::Corrupted(what) => Self::damaged_file(path, &what),
            // No release has written an older format of redb's.
            redb::Error::UpgradeRequired(_) => Self::damaged_file(path, "its header is invalid"),
            other => disk("opening the database")(other),
        }
    }
}

/// Turns any of redb's errors into a fault that says what was being done.
pub(crate) fn disk<E: Into<redb::Error>>(action: &'static str) -> impl FnOnce(E) -> StoreFault {
    move |cause| {
        let cause = match cause.into() {
            // A checksum mismatch passes through redb as an I/O error.
            redb::Error::Io(error) => match error.downcast::<StoreFault>() {
                Ok(fault) => return fault,
                Err(error) => redb::Error::Io(error),
            },
            cause => cause,
        };
        let cause = Arc::new(cause);
        StoreFault::Disk { action, cause }
    }
}

/// The same for what the system said.
pub(crate) fn io_fault(action: &'static str) -> impl FnOnce(std::io::Error) -> StoreFault {
    move |error| disk(action)(redb::Error::Io(error))
}

/// Why an operation inside `apply` stopped: refused (the state is untouched), or a fault.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Stop {
    #[error(transparent)]
    Refused(#[from] EtcdError),
    #[error(transparent)]
    Fault(#[from] StoreFault),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_etcds() {
        assert_eq!(
            EtcdError::Compacted.message(),
            "etcdserver: mvcc: required revision has been compacted"
        );
        assert_eq!(EtcdError::Compacted.code() as i32, 11);
        assert_eq!(
            EtcdError::LeaseNotFound.to_string(),
            "etcdserver: requested lease not found"
        );
        assert_eq!(EtcdError::LeaseExists.code() as i32, 9);
        let mut texts: Vec<_> = EtcdError::all().map(EtcdError::message).collect();
        texts.sort_unstable();
        texts.dedup();
        assert_eq!(texts.len(), EtcdError::all().count());
    }
}
