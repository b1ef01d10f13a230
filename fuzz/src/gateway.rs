//! Requests to the JSON gateway. The input is the JSON of a transaction.

use prost::Message;
use quorate_gateway::{Writer, parse, route};
use quorate_proto::etcdserverpb::TxnRequest;

use crate::Target;

pub(crate) static TARGET: Target = Target {
    name: "gateway",
    seeds,
    run,
    is_protobuf: false,
};

fn seeds() -> Vec<Vec<u8>> {
    let seeds = [
        r#"{"compare": [{"key": "YQ==", "target": "MOD", "result": 1, "modRevision": "-17"}], "other": [{"a": null}]}"#,
        r#"{"success": [{"request_put": {"key": "+\/8", "value": "-_8=", "lease": 1.5e3, "prev_kv": true}}]}"#,
        r#"{"failure": [{"request_txn": {"success": [{"request_range": {"key": "", "limit": null}}, {}]}}]}"#,
    ];
    seeds.map(Vec::from).into()
}

fn run(input: &[u8]) -> bool {
    let message = route("/v3/kv/txn").unwrap().request;
    let read = |json: &[u8]| {
        let mut encoded = Vec::new();
        parse(message, json, &mut encoded).ok()?;
        Some(TxnRequest::decode(&*encoded).expect("an accepted request is valid protobuf"))
    };
    let Some(request) = read(input) else {
        return false;
    };
    let mut json = Vec::new();
    let mut writer = Writer::new(message, request.encode_to_vec().into());
    writer.write(&mut json, usize::MAX).unwrap();
    assert_eq!(read(&json), Some(request));
    true
}
