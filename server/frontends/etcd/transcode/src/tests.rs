//! The transcoder against prost's encoding. `tests/etcd/test_gateway.py` compares the JSON with etcd's.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use prost::Message as _;
use quorate_proto::etcdserverpb::{self as pb, request_op, watch_request};
use serde_json::{Value, json};

use super::*;
use crate::schema::Kind;

fn request(path: &str) -> &'static Message {
    route(path).unwrap().request
}

fn encoded(message: &'static Message, json: &str) -> Result<Vec<u8>, String> {
    let mut output = Vec::new();
    parse(message, json.as_bytes(), &mut output).map_err(|error| error.to_string())?;
    Ok(output)
}

fn put(json: &str) -> Result<pb::PutRequest, String> {
    Ok(pb::PutRequest::decode(&*encoded(request("/v3/kv/put"), json)?).unwrap())
}

/// The JSON, written in pieces of this size.
fn written(
    message: &'static Message,
    input: Vec<u8>,
    piece: usize,
) -> Result<String, InvalidProtobuf> {
    let (mut writer, mut json) = (Writer::new(message, input.into()), Vec::new());
    while !writer.is_done() {
        let enough = json.len() + piece;
        writer.write(&mut json, enough)?;
    }
    Ok(String::from_utf8(json).unwrap())
}

#[test]
fn a_path_has_one_of_two_prefixes() {
    for path in ["/v3/kv/lease/revoke", "/v3beta/lease/revoke"] {
        assert_eq!(route(path).unwrap().rpc, "/etcdserverpb.Lease/LeaseRevoke");
    }
    for path in [
        "/v3lockpb.Lock/Lock",
        "/v3alpha/kv/put",
        "/v3betakv/put",
        "/v3",
    ] {
        assert_eq!(relative_path(path), None, "{path}");
    }
}

#[test]
fn integers_are_exact_in_every_spelling() {
    for (json, expected) in [
        ("9223372036854775807", i64::MAX),
        ("\"-9223372036854775808\"", i64::MIN),
        ("7.587869753155676421e18", 7_587_869_753_155_676_421),
        ("\"1E+2\"", 100),
        ("60.0", 60),
        ("-1200e-2", -12),
        ("null", 0),
    ] {
        assert_eq!(
            put(&format!(r#"{{"lease": {json}}}"#)).unwrap().lease,
            expected,
            "{json}"
        );
    }
    for json in [
        "9223372036854775808",
        "1.5",
        "1e99",
        "1e-2147483648",
        "\"\"",
        "\".-1\"",
        "\"0x1\"",
        "true",
        "[1]",
    ] {
        let error = put(&format!(r#"{{"lease": {json}}}"#)).unwrap_err();
        assert!(
            error.starts_with("invalid value for field lease"),
            "{json}: {error}"
        );
    }
}

#[test]
fn bytes_are_base64_in_either_alphabet() {
    for text in ["+/8=", "+/8", "-_8", r"+\/8=", r"+/\n8=\n", "+/9="] {
        assert_eq!(
            put(&format!(r#"{{"key": "{text}"}}"#)).unwrap().key,
            [0xfb, 0xff],
            "{text}"
        );
    }
    for text in ["a", "a!", "+_8=", "a b c"] {
        assert!(put(&format!(r#"{{"key": "{text}"}}"#)).is_err(), "{text}");
    }
}

#[test]
fn an_ambiguous_or_broken_request_is_rejected() {
    let deep = r#"{"success":[{"request_txn":"#.repeat(10_000);
    for (path, json, expected) in [
        (
            "/v3/kv/put",
            r#"{"prev_kv":true,"prevKv":false}"#,
            "duplicate field prev_kv",
        ),
        ("/v3/kv/put", r#"{"key":"YQ==""#, "unexpected EOF"),
        ("/v3/kv/put", "[]", "expected an object (PutRequest)"),
        (
            "/v3/kv/txn",
            r#"{"compare":[{"version":0,"lease":0}]}"#,
            "exclude each other",
        ),
        (
            "/v3/kv/txn",
            r#"{"compare":{}}"#,
            "an array for field compare",
        ),
        ("/v3/kv/txn", &deep, "recursion limit"),
    ] {
        let error = encoded(request(path), json).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let error = encoded(request("/v3/auth/authenticate"), r#"{"password":987654}"#);
    assert!(!error.unwrap_err().contains("987654"));
}

#[test]
fn a_zero_in_a_oneof_and_an_empty_message_are_set() {
    let json = r#"{"compare":[{"target":"CREATE","value":null,"createRevision":0}],"success":[{"request_txn":{}}]}"#;
    let txn = pb::TxnRequest::decode(&*encoded(request("/v3/kv/txn"), json).unwrap()).unwrap();
    assert_eq!(
        txn.compare[0].target_union,
        Some(pb::compare::TargetUnion::CreateRevision(0))
    );
    assert_eq!(
        txn.success[0].request,
        Some(request_op::Request::RequestTxn(Default::default()))
    );
}

#[test]
fn packed_enums_are_written_by_name_where_they_have_one() {
    let create = pb::WatchCreateRequest {
        filters: vec![1, -7],
        prev_kv: true,
        ..Default::default()
    };
    let watch = pb::WatchRequest {
        request_union: Some(watch_request::RequestUnion::CreateRequest(create)),
    };
    let json = written(request("/v3/watch"), watch.encode_to_vec(), 1).unwrap();
    assert_eq!(
        json,
        r#"{"create_request":{"filters":["NODELETE",-7],"prev_kv":true}}"#
    );
}

/// The canonical JSON of a message, with the values that `random` picks.
fn sample(message: &Message, depth: usize, random: &mut impl Iterator<Item = u64>) -> Value {
    let (mut object, mut oneofs) = (serde_json::Map::new(), Vec::new());
    for field in message.fields {
        let count = random.next().unwrap() % 3;
        if count == 0 || depth == 5 || field.oneof.is_some_and(|oneof| oneofs.contains(&oneof)) {
            continue;
        }
        oneofs.extend(field.oneof);
        let values = (0..count).map(|_| {
            let number = random.next().unwrap();
            match field.kind {
                Kind::Bool => json!(true),
                Kind::Uint32 => json!(number as u32),
                Kind::Uint64 => json!(number.to_string()),
                Kind::Int64 => json!(number.cast_signed().to_string()),
                Kind::String => json!(format!("\"}}\\é\n{number}\\")),
                Kind::Bytes => json!("/+ab".repeat(number as usize % 60) + "YQ=="),
                Kind::Enum(values) => json!(values[number as usize % values.len()].0),
                Kind::Message(inner) => sample(inner, depth + 1, random),
            }
        });
        let mut values: Vec<_> = values.collect();
        let value = if field.is_repeated {
            values.into()
        } else {
            values.swap_remove(0)
        };
        object.insert(field.name.into(), value);
    }
    object.into()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, rng_seed: RngSeed::Fixed(18), ..ProptestConfig::default() })]

    #[test]
    fn every_message_survives_a_round_trip(random in prop::collection::vec(any::<u64>(), 101), piece in 1..300_usize) {
        let mut random = random.into_iter().cycle();
        for message in ROUTES.iter().flat_map(|route| [route.request, route.response]) {
            let value = sample(message, 0, &mut random);
            let json = format!("{value:#}");
            let back = written(message, encoded(message, &json).unwrap(), piece).unwrap();
            prop_assert_eq!(serde_json::from_str::<Value>(&back).unwrap(), value);

            let (stream, mut splitter, mut scanned) = (json.repeat(2), Splitter::default(), 0);
            let end = stream.as_bytes().chunks(piece).find_map(|piece| {
                let start = scanned;
                scanned += piece.len();
                Some(start + splitter.end_of_object(piece)?)
            });
            prop_assert_eq!(end, Some(json.len()));
        }
    }

    #[test]
    fn damaged_input_never_panics(random in prop::collection::vec(any::<u64>(), 101), at: usize, byte: u8) {
        let mut random = random.into_iter().cycle();
        for message in ROUTES.iter().flat_map(|route| [route.request, route.response]) {
            let json = sample(message, 0, &mut random).to_string();
            let mut inputs = [encoded(message, &json).unwrap(), json.into_bytes()];
            for input in inputs.iter_mut().filter(|input| !input.is_empty()) {
                let at = at % input.len();
                input[at] = byte;
            }
            let [protobuf, json] = inputs;
            drop(written(message, protobuf, 64).ok());
            drop(parse(message, &json, &mut Vec::new()));
        }
    }
}
