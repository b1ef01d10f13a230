//! Ends a stream's retries when TLS has failed for so long that no renewed certificate is on its way.

use std::time::{Duration, Instant};

use tonic::Status;

use super::login::FILE_GRACE;
use crate::error::{Failure, Rejection};

/// Failures that are further apart than this belong to different outages.
const MAX_GAP: Duration = Duration::from_secs(60);

/// The first and the last TLS failure since a server responded.
#[derive(Debug, Default)]
pub(super) struct TlsOutage(Option<(Instant, Instant)>);

impl TlsOutage {
    /// Records the status that ended a stream. Returns a final rejection once TLS has failed for [`FILE_GRACE`], even if
    /// some servers are down instead.
    pub(super) fn failed(&mut self, status: &Status, now: Instant) -> Option<Failure> {
        let failure = Failure::from_status(status);
        if failure.rejection != Some(Rejection::Tls) {
            return None;
        }
        let ongoing = self.0.filter(|&(_, last)| now < last + MAX_GAP);
        let first = ongoing.map_or(now, |(first, _)| first);
        self.0 = Some((first, now));
        (now >= first + FILE_GRACE).then_some(Failure {
            rejection: Some(Rejection::Final),
            ..failure
        })
    }

    pub(super) fn end(&mut self) {
        self.0 = None;
    }
}
