//! Names that other registries accept and Quorate does not, written as valid names. The results are stored, so they never change.
//!
//! A valid name stays as it is. In any other, each run of invalid characters and `+` becomes `+xHEX+`, or `_+sHEX+` at the start.

use std::borrow::Cow;

use quorate_types::{DEFAULT_NAMESPACE, ServiceKey};
use sha2::{Digest as _, Sha256};

/// How much of a name that is too long precedes its hash.
const KEPT_BYTES: usize = 200;
const HASH_BYTES: usize = 16;

/// Another registry's `.env` is stored escaped, so it is not Quorate's `.env`.
fn is_valid(name: &str) -> bool {
    !name.starts_with('.') && ServiceKey::new(DEFAULT_NAMESPACE, name).is_ok()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The valid name for any name but the empty one. A result that would be too long ends in a hash, and cannot be unescaped.
pub fn escape(name: &str) -> Cow<'_, str> {
    if name.is_empty() || is_valid(name) {
        return name.into();
    }
    let is_start = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let is_plain = |byte: &u8| is_start(byte) || b".-:/@".contains(byte);
    let bytes = name.as_bytes();
    let (start, rest) = bytes.split_at(bytes.iter().position(is_start).unwrap_or(bytes.len()));
    let mut escaped = String::new();
    if !start.is_empty() {
        escaped.extend(["_+s", &hex(start), "+"]);
    }
    for run in rest.chunk_by(|one, next| is_plain(one) == is_plain(next)) {
        if is_plain(&run[0]) {
            escaped.extend(run.iter().copied().map(char::from));
        } else {
            escaped.extend(["+x", &hex(run), "+"]);
        }
    }
    if !is_valid(&escaped) {
        escaped.truncate(KEPT_BYTES);
        escaped.extend(["+h", &hex(&Sha256::digest(name)[..HASH_BYTES])]);
    }
    escaped.into()
}

/// The name that another registry's clients see. [`escape`] always leads back to `name`.
pub fn unescape(name: &str) -> Cow<'_, str> {
    let original = name.contains('+').then(|| decode(name)).flatten();
    original
        .filter(|original| escape(original) == name)
        .map_or(name.into(), Cow::Owned)
}

fn decode(name: &str) -> Option<String> {
    let mut bytes = Vec::new();
    let parts = name[usize::from(name.starts_with("_+s"))..].split('+');
    for (index, part) in parts.enumerate() {
        if index % 2 == 0 {
            bytes.extend(part.bytes());
            continue;
        }
        for at in (1..part.len()).step_by(2) {
            bytes.push(u8::from_str_radix(part.get(at..at + 2)?, 16).ok()?);
        }
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn stored_spellings_never_change() {
        for (given, stored) in [
            ("c++20", "c++20"),
            ("a+x41+", "a+x41+"),
            ("Cart Service", "Cart+x20+Service"),
            (".env", "_+s2e+env"),
            ("_ env", "_+x20+env"),
            ("shop:1+2:*", "shop:1+x2b+2:+x2a+"),
            ("订单", "_+se8aea2e58d95+"),
        ] {
            assert_eq!((&*escape(given), &*unescape(stored)), (stored, given));
        }
        assert_eq!(
            escape(&"a".repeat(256)),
            "a".repeat(200) + "+h02d7160d77e18c6447be80c2e355c7ed"
        );
    }

    proptest! {
        #[test]
        fn every_name_is_reachable_as_it_is_listed(name in "[a_+xs20 .*é]{1,12}|[a ]{100,300}") {
            let stored = escape(&name);
            let listed = unescape(&stored);
            prop_assert!(is_valid(&stored));
            prop_assert_eq!(&escape(&listed), &stored);
            prop_assert!(listed == name || is_valid(&name) || stored.contains("+h"));
        }
    }
}
