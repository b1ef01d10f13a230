//! Numbered groups of members, such as the pods of a StatefulSet: `web-0`, `web-1`, and so on.
//!
//! `quorate resize` records a group's size in a key before it removes the members beyond that size. Their supervisor
//! restarts them until it scales down as well, and the key keeps `--join-or-bootstrap` from adding them again.

use quorate_proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse};

/// The group and the number in a member's name, if it has the form `GROUP-NUMBER`.
pub fn split(name: &str) -> Option<(&str, u32)> {
    let (group, digits) = name.rsplit_once('-')?;
    let number: u32 = digits.parse().ok()?;
    (number.to_string() == digits).then_some((group, number))
}

fn key(group: &str) -> Vec<u8> {
    format!("/_quorate/group-size/{group}").into_bytes()
}

/// The request that reads a group's size.
pub fn size_request(group: &str) -> RangeRequest {
    RangeRequest {
        key: key(group),
        ..RangeRequest::default()
    }
}

/// The size in the response to a [`size_request`]. A group that has never shrunk has none.
pub fn size_in(found: &RangeResponse) -> Option<u32> {
    let value = &found.kvs.first()?.value;
    std::str::from_utf8(value).ok()?.parse().ok()
}

/// The request that records the size of a group.
pub fn set_size_request(group: &str, size: u32) -> PutRequest {
    PutRequest {
        key: key(group),
        value: size.to_string().into(),
        ..PutRequest::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_number_ends_a_name_in_a_group() {
        assert_eq!(split("a-0"), Some(("a", 0)));
        assert_eq!(split("a-1-data-12"), Some(("a-1-data", 12)));
        for name in ["", "a", "a1", "a-", "a-01", "a-+1", "a-1-data"] {
            assert_eq!(split(name), None, "{name}");
        }
    }
}
