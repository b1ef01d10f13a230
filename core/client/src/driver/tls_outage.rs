//! Ends the retries of streams and waiting locks when TLS has failed for so long that no renewed certificate is on its way.

use std::time::{Duration, Instant};

use quorate_types::{Error, ErrorCode};
use tonic::Status;

use super::login::FILE_GRACE;
use crate::error::{Failure, NO_LEADER, Rejection};

/// Failures that are further apart than this belong to different outages.
const MAX_GAP: Duration = Duration::from_secs(60);

/// The first and the last TLS failure since a server responded.
#[derive(Debug, Default)]
pub(crate) struct TlsOutage(Option<(Instant, Instant)>);

impl TlsOutage {
    /// Records the status that ended a stream. Returns a final rejection once TLS has failed for [`FILE_GRACE`], even if
    /// some servers are down instead.
    pub(super) fn failed(&mut self, status: &Status, now: Instant) -> Option<Failure> {
        let failure = Failure::from_status(status);
        // This server accepts the certificate, so one that does not is at fault itself, or belongs to another cluster.
        if failure.cause == NO_LEADER {
            self.end();
        }
        (failure.rejection == Some(Rejection::Tls) && self.is_final(now)).then_some(Failure {
            rejection: Some(Rejection::Final),
            ..failure
        })
    }

    /// Records a TLS failure. Returns whether they have lasted for [`FILE_GRACE`].
    pub(crate) fn is_final(&mut self, now: Instant) -> bool {
        let ongoing = self.0.filter(|&(_, last)| now < last + MAX_GAP);
        let first = ongoing.map_or(now, |(first, _)| first);
        self.0 = Some((first, now));
        now >= first + FILE_GRACE
    }

    pub(super) fn end(&mut self) {
        self.0 = None;
    }
}

/// Whether a call failed in the handshake with every server that it reached. `core/tls` marks those messages.
pub(crate) fn is_tls_failure(error: &Error) -> bool {
    let Some((_, cause)) = error.message().split_once(": TLS: ") else {
        return false;
    };
    match error.code() {
        ErrorCode::Unauthenticated => true,
        // Some servers are down. A proxy without a backend also fails the handshake, but for no certificate.
        ErrorCode::Unavailable => cause.contains("certificate"),
        _ => false,
    }
}
