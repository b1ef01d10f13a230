//! The serial numbers of the cluster's own CA. They hold the time of issue and the user's creation, so that a whole class of certificates can be
//! rejected without a record of each.
//!
//! The layout is `FORMAT`, 6 bytes of Unix milliseconds, the low 4 bytes of the user's creation, and 8 random bytes.

use std::time::Duration;

const FORMAT: u8 = 0x51;
const LENGTH: usize = 19;

/// The serial number of a certificate that is issued now; `user_created` is 0 if it is bound to no user.
#[must_use]
pub fn new(now: Duration, user_created: u64, random: [u8; 8]) -> Vec<u8> {
    let millis = (now.as_millis() as u64).to_be_bytes();
    let created = (user_created as u32).to_be_bytes();
    [&[FORMAT], &millis[2..], &created[..], &random[..]].concat()
}

/// The time of issue, if the serial number is one of ours.
#[must_use]
pub fn issued_at(serial: &[u8]) -> Option<Duration> {
    let [FORMAT, a, b, c, d, e, f, ..] = <[u8; LENGTH]>::try_from(serial).ok()? else {
        return None;
    };
    let millis = u64::from_be_bytes([0, 0, a, b, c, d, e, f]);
    // From 2004 to 2109, which makes it unlikelier still that a random serial number passes for ours.
    (1..=3).contains(&a).then(|| Duration::from_millis(millis))
}

/// Whether the certificate was issued to another user of the same name, who has been deleted since.
#[must_use]
pub fn is_of_another_user(serial: &[u8], user_created: u64) -> bool {
    issued_at(serial).is_some()
        && ![[0; 4], (user_created as u32).to_be_bytes()]
            .iter()
            .any(|created| *created == serial[7..11])
}

/// The number without leading zeros, one of which DER adds before a high bit.
#[must_use]
pub fn trim(serial: &[u8]) -> &[u8] {
    let zeros = serial.iter().take_while(|byte| **byte == 0).count();
    &serial[zeros.min(serial.len().saturating_sub(1))..]
}
