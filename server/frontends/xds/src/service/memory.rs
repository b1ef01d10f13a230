//! The memory of a member's translations and subscribed names. Each is bounded, but their number is not.

use quorate_server_service::{Charge, Holder, Pool};
use quorate_types::{Error, ErrorCode};

const MAX_BYTES: usize = 1 << 30;

/// A translation counts against the holder of the first stream that needs it.
#[derive(Clone)]
pub(super) struct Account {
    pub(super) pool: Pool,
    pub(super) holder: Holder,
}

pub(super) fn pool() -> Pool {
    Pool::new(MAX_BYTES)
}

impl Account {
    pub(super) fn charge(&self, bytes: usize) -> Result<Charge, Error> {
        self.pool.take(self.holder, bytes).ok_or_else(|| {
            let message = format!(
                "xDS memory limit reached ({} MiB per server); use fewer services or smaller policies, or connect to another member",
                MAX_BYTES >> 20
            );
            Error::new(ErrorCode::ResourceExhausted, message)
        })
    }
}
