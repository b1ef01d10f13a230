//! One spelling for a header's value, in every language and after any number of hops.

use std::fmt::Write;

/// The value without the whitespace around it, and with each byte outside printable ASCII percent-encoded: gRPC and
/// some HTTP libraries fail a request for those. A `%` stays, so the next hop changes nothing.
#[must_use]
pub fn header_text(value: &[u8]) -> String {
    let mut text = String::with_capacity(value.len());
    for &byte in value.trim_ascii() {
        if matches!(byte, b' '..=b'~') {
            text.push(byte.into());
        } else {
            let _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

/// The [`header_text`] of a value from a library that decodes headers as Latin-1. Other text comes from the program,
/// and counts as UTF-8.
#[must_use]
pub fn latin1_header_text(value: &str) -> String {
    let bytes: Result<Vec<u8>, _> = value.chars().map(u8::try_from).collect();
    header_text(bytes.as_deref().unwrap_or(value.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_decoding_and_every_hop_gives_the_same_text() {
        for (bytes, expected) in [
            ("José".as_bytes(), "Jos%C3%A9"),
            (b"Jos\xe9", "Jos%E9"),
            (b"\t100% a\tb ", "100% a%09b"),
        ] {
            let latin1: String = bytes.iter().copied().map(char::from).collect();
            assert_eq!(header_text(bytes), expected);
            assert_eq!(latin1_header_text(&latin1), expected);
            assert_eq!(header_text(expected.as_bytes()), expected);
        }
        assert_eq!(latin1_header_text("李"), "%E6%9D%8E");
    }
}
