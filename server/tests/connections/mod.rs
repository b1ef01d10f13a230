//! How connections behave under backlogs: bursts that look like floods, and responses that are not read.

mod floods;
mod unread;

use std::time::Duration;

/// Longer than anything takes; never what is measured.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A message with gRPC's prefix.
fn prefixed(message: &impl prost::Message) -> Vec<u8> {
    let length = u32::try_from(message.encoded_len()).unwrap();
    [&[0][..], &length.to_be_bytes(), &message.encode_to_vec()].concat()
}
