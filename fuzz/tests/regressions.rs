//! Inputs that once crashed a parser, or the code that trusted its result. Each must be rejected.

use prost::encoding::encode_varint;
use quorate_fuzz::target;

fn varint(value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_varint(value, &mut bytes);
    bytes
}

/// A protobuf field with a number.
fn number(tag: u64, value: u64) -> Vec<u8> {
    [varint(tag << 3), varint(value)].concat()
}

/// A protobuf field with bytes or a message.
fn nested(tag: u64, fields: &[Vec<u8>]) -> Vec<u8> {
    let content = fields.concat();
    [varint(tag << 3 | 2), varint(content.len() as u64), content].concat()
}

#[test]
fn a_segment_cannot_start_at_the_last_sequence_number() {
    let accepts = |first: u64| {
        let mut segment = b"quowal\r\n\x01".to_vec();
        segment.resize(64, 0);
        segment[16..24].copy_from_slice(&first.to_le_bytes());
        (target("wal").run)(&nested(1, &[segment]))
    };
    assert!(accepts(1 << 40));
    assert!(!accepts(u64::MAX));
}

#[test]
fn a_log_cannot_be_truncated_or_purged_at_the_last_index() {
    let record = |kind, payload: &[Vec<u8>]| nested(1, &[number(1, kind), nested(2, payload)]);
    let accepts = |last: Vec<u8>| {
        let identity = record(1, &[number(1, 1), number(2, 2)]);
        (target("log").run)(&[identity, last].concat())
    };
    let truncation = |index| record(4, &[nested(1, &[number(3, index)])]);
    let purge = |index| record(6, &[number(3, index)]);
    assert!(accepts(truncation(1 << 40)));
    assert!(!accepts(truncation(u64::MAX)));
    assert!(!accepts(purge(u64::MAX)));
}

#[test]
fn a_snapshot_cannot_have_the_last_revision_or_key_version() {
    let accepts = |revision, version| {
        let head = nested(1, &[number(1, 2), number(2, revision)]);
        // A put of the key "a", created at revision 2, without a lease.
        let record = nested(3, &[vec![0, 2], varint(version), b"\0\x01a".to_vec()]);
        let rows = nested(3, &[nested(1, &[number(1, 2), record])]);
        let parts = [head, rows, nested(4, &[])].map(|part| nested(1, &[part]));
        (target("snapshot").run)(&parts.concat())
    };
    let last = i64::MAX.cast_unsigned();
    assert!(accepts(1 << 53, 1));
    assert!(!accepts(last, 1));
    assert!(!accepts(2, last));
}

#[test]
fn a_snapshot_cannot_have_the_last_log_index_or_catalog_version() {
    let accepts = |index, catalog_version| {
        let place = nested(7, &[number(1, index), number(4, catalog_version)]);
        let head = nested(1, &[number(1, 2), number(2, 1), place]);
        let parts = [head, nested(4, &[])].map(|part| nested(1, &[part]));
        (target("snapshot").run)(&parts.concat())
    };
    assert!(accepts(1, 1));
    assert!(!accepts(1, u64::MAX));
    assert!(!accepts(u64::MAX, 1));
}

#[test]
fn a_user_or_role_in_etcd_s_snapshot_has_the_name_of_its_key() {
    let (users, roles) = (4, 5);
    let accepts = |bucket, name: &[u8]| {
        let key = nested(2, &[b"name".to_vec()]);
        let value = nested(3, &[nested(1, &[name.to_vec()])]);
        (target("etcd-snapshot").run)(&nested(1, &[number(1, bucket), key, value]))
    };
    for bucket in [users, roles] {
        assert!(accepts(bucket, b"name"));
        assert!(!accepts(bucket, b""));
        assert!(!accepts(bucket, b"other"));
    }
}

#[test]
fn yaml_cannot_nest_deeply_or_multiply_its_aliases() {
    let accepts = |yaml: String| (target("config").run)(format!("yaml\n{yaml}").as_bytes());
    let lists = |depth| format!("unknown:\n  {}x", "- ".repeat(depth));
    assert!(accepts(lists(5)));
    assert!(!accepts(lists(40_000)));

    // Each level is nine times as large as the one before.
    let aliases = |levels| {
        let level = |n| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(9));
        let levels: String = (1..=levels).map(level).collect();
        format!("a0: &a0 x\n{levels}")
    };
    assert!(accepts(aliases(3)));
    assert!(!accepts(aliases(10)));
}
