//! Where a reader of a service stands: what it was told last, so that it is only told what is newer.
//!
//! One word, opaque to clients. It holds a [`ViewVersion`] whole, so no server takes another's for its own, and none
//! takes one from before its restart for one of now: whoever brings such a one gets everything at once.

use quorate_proto::v1::ViewVersion;
use quorate_server_api::http::error::HttpError;

/// Writes it.
pub(super) fn write(version: &ViewVersion) -> String {
    let ViewVersion {
        epoch,
        revision,
        content_hash,
    } = version;
    format!("{epoch:x}-{revision:x}-{content_hash:x}")
}

/// Reads it; `0` and nothing are for who knows nothing yet.
///
/// # Errors
/// It is none of ours.
pub(super) fn read(text: &str) -> Result<Option<ViewVersion>, HttpError> {
    if text.is_empty() || text == "0" {
        return Ok(None);
    }
    let numbers = text.split('-').map(|part| u64::from_str_radix(part, 16));
    let numbers = numbers.collect::<Result<Vec<_>, _>>();
    let Ok(&[epoch, revision, content_hash]) = numbers.as_deref() else {
        return Err(not_ours(text));
    };
    Ok(Some(ViewVersion {
        epoch,
        revision,
        content_hash,
    }))
}

pub(super) fn not_ours(text: &str) -> HttpError {
    HttpError::invalid(format!(
        "invalid index {text:?}: pass the index from the previous response, or 0"
    ))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn what_is_written_is_read_back(epoch: u64, revision: u64, content_hash: u64) {
            let version = ViewVersion { epoch, revision, content_hash };
            prop_assert_eq!(read(&write(&version)).unwrap(), Some(version));
        }

        #[test]
        fn nothing_panics(text in ".*") {
            let _ = read(&text);
        }
    }

    #[test]
    fn one_starts_at_zero_and_not_at_nonsense() {
        assert_eq!(read("0").unwrap(), None);
        assert_eq!(read("").unwrap(), None);
        for bad in ["1", "1-2", "1-2-x", "1-2-3-4", "1-2-3-x", "17", "-1-2-3"] {
            assert!(read(bad).is_err(), "{bad}");
        }
    }
}
