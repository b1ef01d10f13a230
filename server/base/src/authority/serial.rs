//! New serial numbers. Their layout is in `quorate_auth::serial`, because log commands are checked against it.

use std::time::Duration;

pub use quorate_auth::serial::{is_of_another_user, issued_at, trim};
use quorate_types::Error;

use super::random;

pub(super) fn new(now: Duration, user_created: u64) -> Result<Vec<u8>, Error> {
    Ok(quorate_auth::serial::new(now, user_created, random::<8>()?))
}
