//! Alternative names: how they match a host, and a CA's name constraints (RFC 5280, section 4.2.1.10).

use std::fmt;
use std::mem::discriminant;
use std::net::IpAddr;

use super::reader::{CONSTRUCTED, Reader, SEQUENCE, ascii};

/// An alternative name or a constraint on one.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Name<'a> {
    Email(&'a str),
    Dns(&'a str),
    /// As a constraint, only a domain.
    Uri(&'a str),
    /// As a constraint, followed by a mask.
    Ip(&'a [u8]),
}

impl<'a> Name<'a> {
    /// `Some(None)` for a name of another kind.
    pub(super) fn read(list: &mut Reader<'a>) -> Option<Option<Self>> {
        Some(match list.any()? {
            (0x81, text) => Some(Self::Email(ascii(text)?)),
            (0x82, text) => Some(Self::Dns(ascii(text)?)),
            (0x86, text) => Some(Self::Uri(ascii(text)?)),
            (0x87, bytes) => Some(Self::Ip(bytes)),
            _ => None,
        })
    }

    /// What every alternative name must satisfy. Name constraints require more.
    pub(super) fn is_well_formed(self) -> bool {
        match self {
            Self::Ip(bytes) => address(bytes).is_some(),
            Self::Uri(uri) => !uri.contains(char::is_control) && is_domain(authority(uri)),
            Self::Email(_) | Self::Dns(_) => true,
        }
    }

    fn is_constraint(self) -> bool {
        let is_suffix =
            |text: &str| text != "." && is_domain(text.strip_prefix('.').unwrap_or(text));
        match self {
            Self::Email(text) if text.contains('@') => mailbox(text).is_some(),
            Self::Email(text) | Self::Dns(text) => is_suffix(text),
            Self::Uri(text) => is_suffix(text) && text.parse::<IpAddr>().is_err(),
            Self::Ip(bytes) => {
                let mut mask = bytes[bytes.len() / 2..]
                    .iter()
                    .skip_while(|byte| **byte == 0xff);
                let last = mask.next().copied().unwrap_or_default();
                matches!(bytes.len(), 8 | 32)
                    && last.leading_ones() == last.count_ones()
                    && mask.all(|byte| *byte == 0)
            }
        }
    }
}

impl fmt::Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Email(text) | Self::Dns(text) | Self::Uri(text) => f.write_str(text),
            Self::Ip(bytes) => address(bytes).map_or(Ok(()), |address| write!(f, "{address}")),
        }
    }
}

/// The names that the certificates below a CA may have.
pub(super) struct Constraints<'a> {
    permitted: Vec<Name<'a>>,
    excluded: Vec<Name<'a>>,
}

impl<'a> Constraints<'a> {
    /// Also returns whether all are of the kinds in [`Name`].
    pub(super) fn parse(mut value: Reader<'a>) -> Option<(Self, bool)> {
        let (mut fields, mut is_complete) = (value.enter(SEQUENCE)?, true);
        let mut subtrees = |tag| {
            let list = Reader(fields.optional(tag)?.unwrap_or_default());
            let names = list.all(|list| Name::read(&mut list.enter(SEQUENCE)?))?;
            is_complete &= names.iter().all(Option::is_some);
            let names: Vec<Name<'a>> = names.into_iter().flatten().collect();
            names
                .iter()
                .all(|name| name.is_constraint())
                .then_some(names)
        };
        let all = Self {
            permitted: subtrees(CONSTRUCTED)?,
            excluded: subtrees(CONSTRUCTED + 1)?,
        };
        let has_any = all.count() > 0 || !is_complete;
        (has_any && value.0.is_empty() && fields.0.is_empty()).then_some((all, is_complete))
    }

    pub(super) fn count(&self) -> usize {
        self.permitted.len() + self.excluded.len()
    }

    /// A name that cannot be compared is not allowed, even if only other kinds are constrained.
    pub(super) fn allow(&self, name: Name<'_>) -> bool {
        let parts = match name {
            Name::Email(text) => mailbox(text),
            Name::Dns(text) => is_domain(text).then_some((String::new(), text)),
            Name::Uri(uri) => uri_domain(uri).map(|domain| (String::new(), domain)),
            Name::Ip(_) => Some((String::new(), "")),
        };
        let Some((user, domain)) = parts else {
            return false;
        };
        let covers = |constraint: &Name<'_>, is_excluded: bool| match (*constraint, name) {
            (Name::Ip(range), Name::Ip(address)) => {
                let (network, mask) = range.split_at(range.len() / 2);
                let mut bytes = address.iter().zip(network).zip(mask);
                address.len() == network.len() && bytes.all(|((a, b), mask)| (a ^ b) & mask == 0)
            }
            (Name::Email(text), Name::Email(_)) if text.contains('@') => mailbox(text)
                .is_some_and(|(own, host)| own == user && host.eq_ignore_ascii_case(domain)),
            (Name::Email(suffix), Name::Email(_))
            | (Name::Dns(suffix), Name::Dns(_))
            | (Name::Uri(suffix), Name::Uri(_)) => {
                // A wildcard is also excluded if one of the names that it stands for is.
                is_within(domain, suffix)
                    || (is_excluded && domain.starts_with('*') && have_one_parent(domain, suffix))
            }
            _ => false,
        };
        let is_same_kind = |other: &Name<'_>| discriminant(other) == discriminant(&name);
        let is_permitted = !self.permitted.iter().any(is_same_kind)
            || self.permitted.iter().any(|one| covers(one, false));
        is_permitted && !self.excluded.iter().any(|one| covers(one, true))
    }
}

pub(super) fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
    Some(address.ok()?.to_canonical())
}

/// A wildcard stands for the whole first label.
pub(super) fn matches_host(pattern: &str, host: &str) -> bool {
    let relative = host.strip_suffix('.').unwrap_or(host);
    let is_wildcard = pattern.starts_with("*.") && is_domain(relative);
    !relative.is_empty()
        && (pattern.eq_ignore_ascii_case(host)
            || pattern.eq_ignore_ascii_case(relative)
            || (is_wildcard && have_one_parent(pattern, relative)))
}

fn have_one_parent(one: &str, other: &str) -> bool {
    let both = one.split_once('.').zip(other.split_once('.'));
    both.is_some_and(|((_, one), (_, other))| one.eq_ignore_ascii_case(other))
}

/// A suffix that begins with a dot covers only subdomains, and an empty one everything.
fn is_within(domain: &str, suffix: &str) -> bool {
    let start = domain.len().checked_sub(suffix.len());
    let parts = start.and_then(|start| domain.split_at_checked(start));
    parts.is_some_and(|(head, tail)| {
        let is_at_label = head.is_empty() || head.ends_with('.') || tail.starts_with('.');
        suffix.is_empty() || (is_at_label && tail.eq_ignore_ascii_case(suffix))
    })
}

/// Empty, or labels of printable characters.
fn is_domain(text: &str) -> bool {
    let is_label =
        |label: &str| !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_graphic());
    text.is_empty() || text.split('.').all(is_label)
}

/// The host and port of a URI; empty if it has none.
fn authority(uri: &str) -> &str {
    let rest = uri
        .split_once(':')
        .filter(|(scheme, _)| !scheme.contains(['/', '?', '#']));
    let rest = rest.and_then(|(_, rest)| rest.strip_prefix("//"));
    let authority = rest.and_then(|rest| rest.split(['/', '?', '#']).next());
    authority
        .and_then(|all| all.rsplit('@').next())
        .unwrap_or_default()
}

/// The host of a URI, if that is a plain domain name.
fn uri_domain(uri: &str) -> Option<&str> {
    let authority = authority(uri);
    let (host, port) = authority.split_once(':').unwrap_or((authority, ""));
    let is_plain = !host.is_empty() && is_domain(host) && !host.contains(['[', '%', '\\']);
    let has_port = port.bytes().all(|byte| byte.is_ascii_digit());
    (is_plain && has_port && host.parse::<IpAddr>().is_err()).then_some(host)
}

/// The user of an e-mail address without any quoting, and its domain (RFC 2821, section 4.1.2).
fn mailbox(address: &str) -> Option<(String, &str)> {
    let (user, domain) = address.rsplit_once('@')?;
    let quoted = user
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    let (mut letters, mut plain) = (quoted.unwrap_or(user).chars(), String::new());
    while let Some(letter) = letters.next() {
        let is_atom = letter.is_ascii_graphic() && !"(),:;<>@[]".contains(letter);
        plain.push(match letter {
            '\\' => letters.next()?,
            _ if letter != '"' && (is_atom || quoted.is_some()) => letter,
            _ => return None,
        });
    }
    let is_valid = quoted.is_some() || !plain.split('.').any(str::is_empty);
    (is_valid && is_domain(domain)).then_some((plain, domain))
}
