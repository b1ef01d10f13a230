//! A service's `ContentHash`. It is Consul's, so a client that has kept one sees no change when it moves to Quorate.
//!
//! Consul hashes its Go struct with github.com/mitchellh/hashstructure: FNV-1 of each value, combined in order for a
//! list, and by XOR for a map or a struct.

use serde_json::Value;

/// `service` is a response of `agent/service/{id}`.
pub fn content_hash(service: &Value) -> String {
    let texts = ["Kind", "ID", "Service", "Address", "SocketPath", "PeerName"];
    let tags = service["Tags"].as_array().into_iter().flatten();
    let address = |one: &Value| {
        fields(
            "ServiceAddress",
            [
                ("Address", text(&one["Address"])),
                ("Port", number(&one["Port"])),
            ],
        )
    };
    let weights = ["Passing", "Warning"].map(|name| (name, number(&service["Weights"][name])));
    let others = [
        ("Tags", tags.map(text).fold(0, pair)),
        ("Meta", map(&service["Meta"], text)),
        ("Port", number(&service["Port"])),
        ("TaggedAddresses", map(&service["TaggedAddresses"], address)),
        ("Weights", fields("AgentWeights", weights)),
        (
            "EnableTagOverride",
            fnv(&[u8::from(
                service["EnableTagOverride"].as_bool() == Some(true),
            )]),
        ),
        ("ContentHash", fnv(b"")),
    ];
    let unset =
        ["CreateIndex", "ModifyIndex", "Proxy", "Connect"].map(|name| (name, number(&Value::Null)));
    let all = texts
        .map(|name| (name, text(&service[name])))
        .into_iter()
        .chain(others)
        .chain(unset);
    format!("{:x}", fields("AgentService", all))
}

fn fnv(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        hash.wrapping_mul(0x0100_0000_01b3) ^ u64::from(*byte)
    })
}

fn pair(first: u64, second: u64) -> u64 {
    fnv([first, second].map(u64::to_le_bytes).as_flattened())
}

fn text(value: &Value) -> u64 {
    fnv(value.as_str().unwrap_or_default().as_bytes())
}

fn number(value: &Value) -> u64 {
    fnv(&value.as_u64().unwrap_or_default().to_le_bytes())
}

fn map(value: &Value, of: impl Fn(&Value) -> u64) -> u64 {
    let entries = value.as_object().into_iter().flatten();
    entries.fold(0, |hash, (key, value)| {
        hash ^ pair(fnv(key.as_bytes()), of(value))
    })
}

fn fields(name: &str, all: impl IntoIterator<Item = (&'static str, u64)>) -> u64 {
    all.into_iter()
        .fold(fnv(name.as_bytes()), |hash, (name, value)| {
            hash ^ pair(fnv(name.as_bytes()), value)
        })
}
