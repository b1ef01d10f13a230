//! Why a snapshot can't be used.

use std::io;
use std::path::PathBuf;

use quorate_types::ErrorCode;

use crate::error::StoreFault;

/// A snapshot can't be read, or no store made of it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The file can't be read.
    #[error("cannot read {path}: {cause}")]
    Read {
        /// The file.
        path: PathBuf,
        /// What the system said.
        cause: io::Error,
    },
    /// The file is something else.
    #[error(
        "{path} is not a Quorate snapshot or an etcd snapshot; create one with 'quorate snapshot save' or 'etcdctl snapshot save'"
    )]
    Foreign {
        /// The file.
        path: PathBuf,
    },
    /// The file is not what was saved.
    #[error("{path} is damaged: {what}; use another copy of it")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        what: String,
    },
    /// The file was written by a newer version.
    #[error(
        "{path} has format {found}, but this version supports up to {known}; use the newer version"
    )]
    Newer {
        /// The file.
        path: PathBuf,
        /// The format of the file.
        found: u32,
        /// The newest format this version reads.
        known: u32,
    },
    /// An etcd database ends without the hash of a snapshot.
    #[error(
        "{path} is an etcd database without the hash that ends a snapshot; if it is a copy of member/snap/db, \
         pass --skip-hash-check, and otherwise use another copy of it"
    )]
    MissingHash {
        /// The file.
        path: PathBuf,
    },
    /// etcd has the database open.
    #[error("{path} is in use by a running etcd; stop it, or use 'etcdctl snapshot save'")]
    InUse {
        /// The file.
        path: PathBuf,
    },
    /// An etcd database holds something that this version cannot import.
    #[error(
        "cannot import {path}: {why}; copy the keys from a running cluster with 'quorate mirror'"
    )]
    Unsupported {
        /// The file.
        path: PathBuf,
        /// What it holds.
        why: String,
    },
    /// A converted snapshot can't be written.
    #[error("cannot write the converted snapshot: {0}; check the free space")]
    Write(io::Error),
    /// The new store can't be written.
    #[error(transparent)]
    Store(#[from] StoreFault),
}

impl SnapshotError {
    /// The same in Quorate's own list of codes.
    #[must_use]
    pub fn error_code(&self) -> ErrorCode {
        match self {
            Self::Read { .. } | Self::Write(_) => ErrorCode::Io,
            Self::Foreign { .. } | Self::MissingHash { .. } => ErrorCode::InvalidArgument,
            Self::Damaged { .. } => ErrorCode::Corrupt,
            Self::Newer { .. } | Self::InUse { .. } | Self::Unsupported { .. } => {
                ErrorCode::FailedPrecondition
            }
            Self::Store(fault) => fault.error_code(),
        }
    }
}
