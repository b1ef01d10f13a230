//! Maintenance.

pub(crate) mod defragment;
pub(crate) mod snapshot;
