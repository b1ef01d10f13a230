//! Runs a [`Protocol`] against the servers.

use std::sync::Arc;
use std::time::Duration;

use quorate_types::Error;

use crate::client::Inner;
use crate::engine::protocol::{Protocol, Step};
use crate::waiting::{event, patient_txn};

/// How long a protocol may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Waits neither for other clients nor for an outage to end.
    Try,
    /// Waits for other clients and through outages from the start: the caller has reached a server
    /// already.
    Continue,
}

impl Mode {
    /// `self`, unless the timeout is zero.
    pub(crate) fn within(self, timeout: Option<Duration>) -> Self {
        match timeout {
            Some(Duration::ZERO) => Self::Try,
            _ => self,
        }
    }
}

/// Returns the protocol's outcome, or `None` if it would have to wait in [`Mode::Try`].
pub(crate) async fn run<P: Protocol>(
    inner: &Arc<Inner>,
    mut protocol: P,
    mode: Mode,
) -> Result<Option<P::Outcome>, Error> {
    let mut txn = protocol.read();
    loop {
        let result = patient_txn(inner, &txn.into_wire()?, mode == Mode::Continue).await?;
        txn = match protocol.next(&result)? {
            Step::Send(txn) => txn,
            Step::Watch(_) if mode == Mode::Try => return Ok(None),
            Step::Watch(wake) => {
                event(inner, wake).await?;
                protocol.read()
            }
            Step::End(outcome) => return Ok(Some(outcome)),
        };
    }
}
