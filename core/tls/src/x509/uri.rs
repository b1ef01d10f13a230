//! The host of a URI among a certificate's names, as Go's `net/url` finds it.

use std::net::{IpAddr, Ipv6Addr};

/// The host with any port, unescaped; empty if there is none. `None` if the URI is malformed.
pub(super) fn host_and_port(uri: &str) -> Option<String> {
    let (uri, fragment) = uri.split_once('#').unwrap_or((uri, ""));
    unescape(fragment, |_| true)?;
    if uri.contains(char::is_control) {
        return None;
    }
    let uri = uri.split('?').next()?;
    let is_scheme = |text: &str| {
        text.starts_with(|first: char| first.is_ascii_alphabetic()) && has_only(text, "+-.")
    };
    let (scheme, rest) = match uri.split_once(':') {
        Some((scheme, rest)) if is_scheme(scheme) => (scheme, rest),
        Some((segment, _)) if !segment.contains('/') => return None,
        _ => ("", uri),
    };
    if !scheme.is_empty() && !rest.starts_with('/') {
        return Some(String::new());
    }
    unescape(rest, |_| true)?;
    let authority = rest.strip_prefix("//").unwrap_or("").split('/').next()?;
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    if !has_only(user, "-._:~!$&'()*+,;=%@") || host.rfind('[').is_some_and(|at| at > 0) {
        return None;
    }
    let plain = |text| unescape(text, |byte| byte == b'%');
    let (unescaped, port) = if let Some(literal) = host.strip_prefix('[') {
        let (address, port) = literal.rsplit_once(']')?;
        let (address, zone) = address.split_once("%25").unwrap_or((address, "none"));
        address.parse::<Ipv6Addr>().ok()?;
        unescape(zone, is_in_host).filter(|zone| !zone.is_empty())?;
        let port = port.strip_prefix(':').or(port.is_empty().then_some(""))?;
        (unescape(host, is_in_host)?, port)
    } else if ["http", "https"].contains(&&*scheme.to_ascii_lowercase()) {
        (plain(host)?, host.split_once(':').unwrap_or_default().1)
    } else {
        (plain(host)?, host.rsplit_once(':').unwrap_or_default().1)
    };
    let has_port = port.bytes().all(|byte| byte.is_ascii_digit());
    (has_port && host.bytes().all(is_in_host)).then_some(unescaped)
}

/// The host in lower case, unless it is absent or an IP address, which no name constraint can match.
pub(super) fn domain(uri: &str) -> Option<String> {
    let all = host_and_port(uri).filter(|all| !all.is_empty() && !all.starts_with('['))?;
    let host = match all.rsplit_once(':') {
        Some((host, _)) if host.contains([':', ']']) => return None,
        Some((host, _)) => host,
        None => &all,
    };
    host.parse::<IpAddr>()
        .is_err()
        .then(|| host.to_ascii_lowercase())
}

fn has_only(text: &str, punctuation: &str) -> bool {
    text.chars()
        .all(|letter| letter.is_ascii_alphanumeric() || punctuation.contains(letter))
}

fn is_in_host(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=:[]<>\"%".contains(&byte)
}

/// `None` if an escape is incomplete, or its byte is not allowed.
fn unescape(text: &str, is_allowed: fn(u8) -> bool) -> Option<String> {
    let (mut letters, mut plain) = (text.chars(), String::new());
    while let Some(letter) = letters.next() {
        let mut digit = || letters.next()?.to_digit(16);
        plain.push(match letter {
            '%' => {
                let byte = u8::try_from(digit()? * 16 + digit()?).ok()?;
                is_allowed(byte).then_some(byte.into())?
            }
            _ => letter,
        });
    }
    Some(plain)
}
