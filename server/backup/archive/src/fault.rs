//! Why a file could not be used. The kind decides what a caller may do next.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// The location has not responded properly, and may at the next attempt. The file may be intact.
    Transient,
    /// The location refuses the request, or the settings are wrong. The file may be intact.
    Refused,
    /// A retention rule of the storage protects the file.
    Locked,
    /// No identity that was given opens the file.
    Encrypted,
    Missing,
    Damaged,
}

#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Fault {
    pub(crate) kind: FaultKind,
    pub(crate) message: String,
}

impl FaultKind {
    /// The kind of any error of this crate.
    pub fn of(error: &anyhow::Error) -> Self {
        use std::io::ErrorKind::{NotFound, PermissionDenied};
        if let Some(fault) = error.downcast_ref::<Fault>() {
            return fault.kind;
        }
        match error
            .downcast_ref::<std::io::Error>()
            .map(std::io::Error::kind)
        {
            Some(NotFound) => Self::Missing,
            Some(PermissionDenied) | None => Self::Refused,
            Some(_) => Self::Transient,
        }
    }

    pub(crate) fn because(self, why: impl ToString) -> Fault {
        Fault {
            kind: self,
            message: why.to_string(),
        }
    }
}
