//! Recognizes the permanent keys of queues and scheduled jobs, which an import or a rollback must not delete or restore.
//!
//! docs/reference/recipes.md has their layout.

use quorate_server_base::failure::Failure;

use super::Values;
use crate::usage;

const STATE_DIRECTORY: &str = "__quorate";
/// A queue item's tag is a random 63-bit number.
const MIN_TAG_DIGITS: usize = 8;

/// The first such key, with its prefix.
pub(super) fn find(prefix: &str, values: &Values) -> Option<String> {
    (values.keys())
        .map(|key| format!("{prefix}{}", String::from_utf8_lossy(key)))
        .find(|key| key.split('/').any(|segment| segment == STATE_DIRECTORY) || is_item(key))
}

/// Fails if there is such a key. `source` names the values in the message.
pub(super) fn refuse(prefix: &str, values: &Values, source: &str) -> Result<(), Failure> {
    let Some(key) = find(prefix, values) else {
        return Ok(());
    };
    let message = format!(
        "nothing was written: {source} has {key:?}, a key of a queue or a scheduled job; keep the configuration apart \
         from these, under a prefix such as shop/config, or change single keys with 'quorate put'"
    );
    Err(usage(message))
}

/// An unclaimed item is outside the state directory. One without a tag, as Go's, looks like any numeric id.
fn is_item(key: &str) -> bool {
    let is_number = |text: &str, digits: usize| {
        text.len() == digits && text.bytes().all(|byte| byte.is_ascii_digit())
    };
    let is_tag = |text: &str| text.len() >= MIN_TAG_DIGITS && u64::from_str_radix(text, 16).is_ok();
    let mut segments = key.rsplit('/');
    let mut parts = segments.next().unwrap_or_default().split('-');
    let number = parts.next().unwrap_or_default();
    let has_priority = segments.next().is_some_and(|parent| is_number(parent, 5));
    (is_number(number, 19) || (has_priority && is_number(number, 16)))
        && parts.next().is_some_and(is_tag)
}
