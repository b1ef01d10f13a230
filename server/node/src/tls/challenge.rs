//! Binds the handshakes of an edge node's clients to that node and to a time.
//!
//! A member gives the edge node a challenge. The edge node lists it among the CAs of its certificate request, which the
//! client's signature covers. Clients ignore a CA that they have no certificate of.

use std::ops::RangeInclusive;

use quorate_proto::v1::EdgeChallenge;
use rustls::DistinguishedName;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// In seconds: how often an edge node gets a new challenge, and for how long the members accept one.
pub(crate) const INTERVAL: u64 = 3_600;
pub(crate) const LIFETIME: u64 = 24 * INTERVAL;
/// A connection is closed after a random number of intervals, so that not all clients reconnect at once.
const CONNECTION_INTERVALS: RangeInclusive<u64> = 12..=22;

/// The challenge of one connection.
#[derive(Debug)]
pub(crate) struct Binding {
    pub(super) challenge: EdgeChallenge,
    current: watch::Receiver<EdgeChallenge>,
    /// In seconds.
    max_age: u64,
    /// Cancelled if the members reject the certificate. After a change of CA, the client has another for its next connection.
    pub(crate) rejected: CancellationToken,
}

impl Binding {
    pub(super) fn new(current: watch::Receiver<EdgeChallenge>) -> Self {
        let challenge = current.borrow().clone();
        Self {
            challenge,
            current,
            max_age: fastrand::u64(CONNECTION_INTERVALS) * INTERVAL,
            rejected: CancellationToken::new(),
        }
    }

    /// `CN=MAC`, unless there is no challenge.
    pub(super) fn name(&self) -> Option<DistinguishedName> {
        let mac = self.challenge.mac.as_bytes();
        // The limit of a common name. Each length then takes one byte of DER.
        let length = (1..=64).contains(&mac.len()).then_some(mac.len() as u8)?;
        let header = [
            0x31,
            length + 9,
            0x30,
            length + 7,
            6,
            3,
            0x55,
            4,
            3,
            0x0c,
            length,
        ];
        Some(DistinguishedName::in_sequence(&[&header[..], mac].concat()))
    }

    /// Resolves when the client must shake hands again. Only a member causes that, so an edge node that is cut off
    /// keeps its clients, and its own clock does not matter.
    pub(super) async fn until_outdated(&self) {
        let mut changes = self.current.clone();
        let outdated = async {
            while !self.is_outdated_by(&changes.borrow_and_update()) {
                if changes.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        };
        self.rejected.run_until_cancelled(outdated).await;
    }

    fn is_outdated_by(&self, current: &EdgeChallenge) -> bool {
        !current.mac.is_empty()
            && (current.key_id != self.challenge.key_id
                || current.issued.saturating_sub(self.challenge.issued) >= self.max_age)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_outdated_before_its_challenge_expires() {
        let at = |issued| EdgeChallenge {
            issued,
            mac: "mac".to_owned(),
            key_id: "key".to_owned(),
        };
        let binding = Binding::new(watch::channel(at(LIFETIME)).1);
        assert!(binding.is_outdated_by(&at(2 * LIFETIME - INTERVAL)));
        for current in [at(0), at(LIFETIME + INTERVAL), EdgeChallenge::default()] {
            assert!(!binding.is_outdated_by(&current));
        }
    }
}
