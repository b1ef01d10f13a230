//! A call's `grpc-timeout` as one deadline for discovery and all attempts.

use std::time::Duration;

use http::HeaderMap;
use tokio::time::Instant;

const HEADER: &str = "grpc-timeout";

/// The end of a call that starts now; `None` without a valid timeout.
pub(super) fn of(headers: &HeaderMap) -> Option<Instant> {
    let text = headers.get(HEADER)?.to_str().ok()?;
    let (number, unit) = text.split_at(text.len().checked_sub(1)?);
    let unit = match unit {
        "H" => Duration::from_secs(3600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    Instant::now().checked_add(unit.checked_mul(number.parse().ok()?)?)
}

/// Sets the timeout to the time that is left.
pub(super) fn set(headers: &mut HeaderMap, deadline: Instant) {
    let mut request = tonic::Request::new(());
    request.set_timeout(deadline.saturating_duration_since(Instant::now()));
    headers.extend(request.into_parts().0.into_headers());
}
