//! etcd's configuration file: its keys, and the YAML 1.1 types of their values.

use std::path::Path;

use quorate_yaml::Yaml;

use super::flag::{Flag, Given, Kind};
use super::yaml::{self, Node};
use super::{go, line};
use crate::file::{no_break_space, read_text};

/// The keys inside sections, and their flags. Any other key is a flag's name.
#[rustfmt::skip]
const NESTED: &[(&str, &str)] = &[
    ("client-transport-security.cert-file", "cert-file"),
    ("client-transport-security.key-file", "key-file"),
    ("client-transport-security.client-cert-file", "client-cert-file"),
    ("client-transport-security.client-key-file", "client-key-file"),
    ("client-transport-security.client-cert-auth", "client-cert-auth"),
    ("client-transport-security.trusted-ca-file", "trusted-ca-file"),
    ("client-transport-security.auto-tls", "auto-tls"),
    ("client-transport-security.allowed-cn", "client-cert-allowed-cn"),
    ("client-transport-security.allowed-hostname", "client-cert-allowed-hostname"),
    ("client-transport-security.skip-client-san-verification", "skip-client-san-verification"),
    ("peer-transport-security.cert-file", "peer-cert-file"),
    ("peer-transport-security.key-file", "peer-key-file"),
    ("peer-transport-security.client-cert-file", "peer-client-cert-file"),
    ("peer-transport-security.client-key-file", "peer-client-key-file"),
    ("peer-transport-security.client-cert-auth", "peer-client-cert-auth"),
    ("peer-transport-security.trusted-ca-file", "peer-trusted-ca-file"),
    ("peer-transport-security.auto-tls", "peer-auto-tls"),
    ("peer-transport-security.allowed-cn", "peer-cert-allowed-cn"),
    ("peer-transport-security.allowed-hostname", "peer-cert-allowed-hostname"),
    ("peer-transport-security.skip-client-san-verification", "peer-skip-client-san-verification"),
    ("socket-options.reuse-port", "socket-reuse-port"),
    ("socket-options.reuse-address", "socket-reuse-address"),
    ("discovery-config.token", "discovery-token"),
    ("discovery-config.client.endpoints", "discovery-endpoints"),
    ("discovery-config.client.dial-timeout", "discovery-dial-timeout"),
    ("discovery-config.client.request-timeout", "discovery-request-timeout"),
    ("discovery-config.client.keepalive-time", "discovery-keepalive-time"),
    ("discovery-config.client.keepalive-timeout", "discovery-keepalive-timeout"),
    ("discovery-config.client.max-request-bytes", "discovery-max-request-bytes"),
    ("discovery-config.client.max-recv-bytes", "discovery-max-recv-bytes"),
    ("discovery-config.client.secure.cert", "discovery-cert"),
    ("discovery-config.client.secure.key", "discovery-key"),
    ("discovery-config.client.secure.cacert", "discovery-cacert"),
    ("discovery-config.client.secure.server-name", "discovery-server-name"),
    ("discovery-config.client.secure.insecure-transport", "discovery-insecure-transport"),
    ("discovery-config.client.secure.insecure-skip-tls-verify", "discovery-insecure-skip-tls-verify"),
    ("discovery-config.client.auth.username", "discovery-user"),
    ("discovery-config.client.auth.password", "discovery-password"),
    ("discovery-config.client.auth.token", "discovery-auth-token"),
];

/// etcd ignores other keys in these sections. Here they are the flags with this prefix, so that a misplaced
/// `endpoints` does not make each member bootstrap a cluster of its own.
const PREFIXES: [(&str, &str); 3] = [
    ("discovery-config.", "discovery-"),
    ("client-transport-security.", ""),
    ("peer-transport-security.", "peer-"),
];

/// The key of a flag, with dots between sections.
pub fn key_of(flag: &'static str) -> &'static str {
    let nested = NESTED.iter().find(|(_, name)| *name == flag);
    nested.map_or(flag, |(key, _)| key)
}

/// Reads the settings of a file, and adds a warning for each unknown key.
///
/// # Errors
/// One sentence with the file's name in it.
pub(super) fn read(path: &Path, warnings: &mut Vec<String>) -> Result<Vec<Given>, String> {
    let mut given = Vec::new();
    let text = read_text(path)?;
    yaml::load(&text)
        .and_then(|root| section(&root, "", &mut given, warnings))
        .map_err(|error| {
            format!(
                "configuration file {}: {error}{}",
                path.display(),
                no_break_space(&text)
            )
        })?;
    Ok(given)
}

/// `path` is empty, or ends with a dot.
fn section(
    node: &Node,
    path: &str,
    given: &mut Vec<Given>,
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    let entries = match (node, path.strip_suffix('.')) {
        (Node::Mapping(entries), _) => entries,
        (Node::Null, _) => return Ok(()),
        (_, None) => return Err("expected a mapping of keys to values".to_owned()),
        (_, Some(key)) => return Err(format!("'{key}': expected a mapping of keys to values")),
    };
    for (name, value) in entries {
        let key = format!("{path}{name}");
        // Go matches the keys in any case.
        let (lower, below) = (key.to_lowercase(), format!("{}.", key.to_lowercase()));
        if NESTED.iter().any(|(nested, _)| nested.starts_with(&below)) {
            section(value, &format!("{key}."), given, warnings)?;
        } else if let Node::Null = value {
            // etcd's sample file leaves many keys without a value.
        } else if let Some(flag) = flag_of(&lower) {
            let text = text_of(value).ok_or_else(|| {
                format!("invalid value for '{key}': expected a scalar or a list of scalars")
            })?;
            given.push(Given {
                flag,
                source: format!("'{key}'"),
                decoded: decode(flag.kind, value, &text),
                text,
            });
        } else {
            warnings.push(format!(
                "ignoring the unknown key '{key}': {}",
                line::advice(name)
            ));
        }
    }
    Ok(())
}

fn flag_of(key: &str) -> Option<&'static Flag> {
    if let Some((_, name)) = NESTED.iter().find(|(nested, _)| *nested == key) {
        return Flag::find(name);
    }
    match PREFIXES
        .iter()
        .find(|(section, _)| key.starts_with(section))
    {
        Some((_, prefix)) => Flag::find(&format!("{prefix}{}", key.rsplit('.').next()?)),
        None => Flag::find(key),
    }
}

/// A value as a flag would have it.
fn text_of(value: &Node) -> Option<String> {
    let scalar = |value: &Node| match value {
        Node::Plain(text) => Some(match Yaml::from_str(text) {
            Yaml::Integer(number) => number.to_string(),
            Yaml::Boolean(yes) => yes.to_string(),
            _ => text.clone(),
        }),
        Node::Quoted(text) => Some(text.clone()),
        Node::Null => Some(String::new()),
        _ => None,
    };
    match value {
        Node::Sequence(items) => Some(
            items
                .iter()
                .map(scalar)
                .collect::<Option<Vec<_>>>()?
                .join(","),
        ),
        value => scalar(value),
    }
}

/// Decodes a YAML value like [`Kind::decode`]. `None` also if its YAML type does not match the flag's.
fn decode(kind: Kind, value: &Node, text: &str) -> Option<String> {
    let plain = match value {
        Node::Plain(plain) => plain.as_str(),
        _ => "",
    };
    let is_sequence = matches!(value, Node::Sequence(_));
    let whole = number(plain).filter(|number| number.fract() == 0.0 && number.abs() < 1e18);
    // A float cannot hold every integer.
    let whole = go::integer(&plain.replace('_', "")).or(whole.map(|number| number as i64));
    match kind {
        Kind::Switch => boolean(plain).map(|value| value.to_string()),
        Kind::Signed | Kind::Unsigned => kind.decode(&whole?.to_string()),
        Kind::Duration => Some(whole?.max(0).to_string()),
        Kind::List => is_sequence.then(|| text.to_owned()),
        _ if is_sequence
            || whole.is_some()
            || number(plain).is_some()
            || boolean(plain).is_some() =>
        {
            None
        }
        _ => kind.decode(text),
    }
}

fn boolean(plain: &str) -> Option<bool> {
    match plain {
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "true" | "True" | "TRUE" => {
            Some(true)
        }
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" | "false" | "False" | "FALSE" => {
            Some(false)
        }
        _ => None,
    }
}

fn number(plain: &str) -> Option<f64> {
    let number = plain.replace('_', "").parse::<f64>().ok();
    number.filter(|number| number.is_finite())
}
