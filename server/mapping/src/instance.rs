//! The parts of an instance that all protocols map in the same way.

use std::collections::BTreeMap;

use quorate_types::Instance;
use quorate_types::instance::MAX_LABEL;

pub type Metadata = BTreeMap<String, String>;

/// Whether a metadata entry is a front end's own record of an instance, which no other protocol's list needs.
pub fn is_record(key: &str) -> bool {
    [
        "eureka.instance",
        "nacos.instance",
        "nacos.weight",
        "nacos.disabled",
        "consul.registration",
        "consul.checks",
    ]
    .contains(&key)
}

/// An IPv6 host may come with or without brackets.
pub fn address(host: &str, port: u16) -> String {
    match host.trim_matches(['[', ']']) {
        host if host.contains(':') => format!("[{host}]:{port}"),
        host => format!("{host}:{port}"),
    }
}

/// The host has no brackets.
pub fn host_and_port(instance: &Instance) -> (&str, u16) {
    let (host, port) = instance
        .address
        .rsplit_once(':')
        .unwrap_or((&instance.address, ""));
    (host.trim_matches(['[', ']']), port.parse().unwrap_or(0))
}

/// A metadata entry as a zone or a version; empty if it is missing or too long.
pub fn label(metadata: &Metadata, key: &str) -> String {
    let text = metadata.get(key).filter(|text| text.len() <= MAX_LABEL);
    text.cloned().unwrap_or_default()
}
