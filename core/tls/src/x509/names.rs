//! Alternative names: how they match a host, and a CA's name constraints (RFC 5280, section 4.2.1.10).

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use rustls::pki_types::DnsName;

use super::directory::{self, Directory};
use super::reader::{CONSTRUCTED, Reader, SEQUENCE, ascii};
use super::uri;

/// Tags of general names.
pub(super) const DNS: u8 = 0x82;
pub(super) const IP: u8 = 0x87;
pub(super) const DIRECTORY: u8 = 0xa4;

/// An alternative name or a constraint on one.
#[derive(Clone, Copy)]
pub(super) enum Name<'a> {
    Email(&'a str),
    Dns(&'a str),
    /// A URI; in a constraint, only a domain.
    Uri(&'a str),
    /// An IP address; in a constraint, followed by a mask.
    Ip(&'a [u8]),
}

impl<'a> Name<'a> {
    /// From a tag and its contents; `Some(None)` for a name of another kind.
    pub(super) fn new(element: (u8, &'a [u8])) -> Option<Option<Self>> {
        Some(match element {
            (0x81, text) => Some(Self::Email(ascii(text)?)),
            (DNS, text) => Some(Self::Dns(ascii(text)?)),
            (0x86, text) => Some(Self::Uri(str::from_utf8(text).ok()?)),
            (IP, bytes) => Some(Self::Ip(bytes)),
            _ => None,
        })
    }

    /// Whether this is valid as an alternative name. Name constraints require more.
    pub(super) fn is_well_formed(self) -> bool {
        match self {
            Self::Ip(bytes) => address(bytes).is_some(),
            Self::Uri(text) => {
                text.is_ascii() && uri::host_and_port(text).is_some_and(|host| is_domain(&host))
            }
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
    permitted: Subtrees<'a>,
    excluded: Subtrees<'a>,
    /// The tags of the constrained names.
    pub(super) kinds: BTreeSet<u8>,
    /// Whether a constraint has further fields, or [is loose](is_loose).
    pub(super) is_loose: bool,
}

impl<'a> Constraints<'a> {
    /// Also returns whether all are of the kinds in [`Name`].
    pub(super) fn parse(mut value: Reader<'a>) -> Option<(Self, bool)> {
        let (mut fields, mut is_complete, mut kinds) =
            (value.enter(SEQUENCE)?, true, BTreeSet::new());
        let mut has_loose = false;
        let mut subtrees = |tag| {
            let list = Reader(fields.optional(tag)?.unwrap_or_default());
            let mut subtrees = Subtrees::default();
            for mut subtree in list.all(|list| list.enter(SEQUENCE))? {
                let (kind, contents) = subtree.any()?;
                let base = contents.strip_prefix(b".").unwrap_or(contents);
                let is_any_host = kind == DNS && base.is_empty();
                has_loose |= !subtree.0.is_empty() || !is_any_host && is_loose(kind, base);
                kinds.insert(kind);
                match Name::new((kind, contents))? {
                    Some(name) => subtrees.add(name)?,
                    None => is_complete = false,
                }
                if kind == DIRECTORY {
                    subtrees.directories.push(directory::parse(contents));
                }
            }
            Some(subtrees)
        };
        let all = Self {
            permitted: subtrees(CONSTRUCTED)?,
            excluded: subtrees(CONSTRUCTED + 1)?,
            kinds,
            is_loose: has_loose,
        };
        (!all.kinds.is_empty() && value.0.is_empty() && fields.0.is_empty())
            .then_some((all, is_complete))
    }

    /// The comparisons that a name takes: domains are looked up, and ranges are scanned.
    pub(super) fn cost(&self, name: Name<'_>) -> usize {
        match name {
            Name::Ip(_) => self.permitted.ranges.len() + self.excluded.ranges.len(),
            _ => 1,
        }
    }

    pub(super) fn directory_cost(&self) -> usize {
        self.permitted.directories.len() + self.excluded.directories.len()
    }

    /// `name` is a distinguished name in DER.
    pub(super) fn allow_directory(&self, name: &[u8]) -> bool {
        directory::is_allowed(
            name,
            &self.permitted.directories,
            &self.excluded.directories,
        )
    }

    /// A name that cannot be compared is not allowed, even if only other kinds are constrained.
    pub(super) fn allow(&self, name: Name<'_>) -> bool {
        let parts = match name {
            Name::Email(text) => mailbox(text),
            Name::Dns(text) => Some((String::new(), text.to_ascii_lowercase())),
            Name::Uri(text) => uri::domain(text).map(|domain| (String::new(), domain)),
            Name::Ip(_) => Some(Default::default()),
        };
        let Some(parts) = parts.filter(|(_, domain)| is_domain(domain)) else {
            return false;
        };
        self.permitted.cover(name, &parts, false) != Some(false)
            && self.excluded.cover(name, &parts, true) != Some(true)
    }
}

/// The permitted or the excluded names of a CA. Domains are in lower case.
#[derive(Default)]
struct Subtrees<'a> {
    dns: Domains,
    uris: Domains,
    emails: Domains,
    directories: Vec<Option<Directory<'a>>>,
    mailboxes: BTreeSet<(String, String)>,
    /// Each is an address followed by a mask.
    ranges: Vec<&'a [u8]>,
}

impl<'a> Subtrees<'a> {
    /// `None` if the constraint is malformed.
    fn add(&mut self, constraint: Name<'a>) -> Option<()> {
        match constraint {
            _ if !constraint.is_constraint() => return None,
            Name::Email(text) if text.contains('@') => self.mailboxes.extend(mailbox(text)),
            Name::Email(suffix) => self.emails.add(suffix),
            Name::Dns(suffix) => self.dns.add(suffix),
            Name::Uri(suffix) => self.uris.add(suffix),
            Name::Ip(range) => self.ranges.push(range),
        }
        Some(())
    }

    /// `None` if there is no constraint of the name's kind. `parts` are its user and its domain.
    fn cover(&self, name: Name<'_>, parts: &(String, String), is_excluded: bool) -> Option<bool> {
        let by = |domains: &Domains| {
            (!domains.suffixes.is_empty()).then(|| domains.cover(&parts.1, is_excluded))
        };
        match name {
            Name::Dns(_) => by(&self.dns),
            Name::Uri(_) => by(&self.uris),
            Name::Email(_) if self.mailboxes.is_empty() => by(&self.emails),
            Name::Email(_) => {
                Some(self.mailboxes.contains(parts) || by(&self.emails) == Some(true))
            }
            Name::Ip(_) if self.ranges.is_empty() => None,
            Name::Ip(own) => Some(self.ranges.iter().any(|range| is_in_range(own, range))),
        }
    }
}

#[derive(Default)]
struct Domains {
    /// Domain suffixes. One that begins with a dot covers only subdomains, and an empty one everything.
    suffixes: BTreeSet<String>,
    /// The suffixes without their first labels.
    parents: BTreeSet<String>,
}

impl Domains {
    fn add(&mut self, suffix: &str) {
        let suffix = suffix.to_ascii_lowercase();
        self.parents.extend(parent(&suffix).map(str::to_owned));
        self.suffixes.insert(suffix);
    }

    /// A wildcard is also excluded if one of the names that it stands for is.
    fn cover(&self, domain: &str, is_excluded: bool) -> bool {
        let dots = domain.match_indices('.').flat_map(|(at, _)| [at, at + 1]);
        let mut starts = dots.chain([0, domain.len()]);
        let wildcard = parent(domain).filter(|_| is_excluded && domain.starts_with('*'));
        starts.any(|start| self.suffixes.contains(&domain[start..]))
            || wildcard.is_some_and(|parent| self.parents.contains(parent))
    }
}

/// Whether a general name has an unknown tag, or is a DNS name that is no relative host name.
pub(super) fn is_loose(tag: u8, name: &[u8]) -> bool {
    match tag {
        DNS => name.ends_with(b".") || DnsName::try_from(name).is_err(),
        _ => !matches!(tag, 0xa0 | 0x81 | 0xa3..=0xa5 | 0x86..=0x88),
    }
}

fn is_in_range(own: &[u8], range: &[u8]) -> bool {
    let (network, mask) = range.split_at(range.len() / 2);
    // An IPv6 range has no IPv4-mapped address, unless it has only those.
    let family = |bytes: &[u8]| (bytes.len(), address(bytes).map(|one| one.is_ipv4()));
    let mut bytes = own.iter().zip(network).zip(mask);
    family(own) == family(network) && bytes.all(|((a, b), mask)| (a ^ b) & mask == 0)
}

pub(super) fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
    Some(address.ok()?.to_canonical())
}

/// A wildcard stands for the whole first label.
pub(super) fn matches_host(pattern: &str, host: &str) -> bool {
    let relative = host.strip_suffix('.').unwrap_or(host);
    let is_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        !label.is_empty() && !label.starts_with('-') && label.bytes().all(is_allowed)
    };
    let wildcard = pattern.strip_prefix("*.").zip(parent(relative));
    match relative.split('.').all(is_label) {
        true if wildcard.is_some_and(|(one, other)| one.eq_ignore_ascii_case(other)) => true,
        true if pattern.eq_ignore_ascii_case(relative) => true,
        _ => !relative.is_empty() && pattern.eq_ignore_ascii_case(host),
    }
}

fn parent(domain: &str) -> Option<&str> {
    Some(domain.split_once('.')?.1)
}

/// Empty, or labels of printable characters.
fn is_domain(text: &str) -> bool {
    let is_label =
        |label: &str| !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_graphic());
    text.is_empty() || text.split('.').all(is_label)
}

/// The user of an e-mail address without any quoting, and its domain in lower case (RFC 2821, section 4.1.2).
fn mailbox(address: &str) -> Option<(String, String)> {
    let quoted = address.strip_prefix('"');
    let (mut letters, mut user) = (quoted.unwrap_or(address).chars(), String::new());
    let is_quotable = |letter: &char| !"\0\n\r".contains(*letter);
    let domain = loop {
        user.push(match (letters.next()?, quoted.is_some()) {
            ('"', true) => break letters.as_str().strip_prefix('@')?,
            ('@', false) => break letters.as_str(),
            ('\\', true) => letters.next().filter(is_quotable)?,
            ('\\', false) => letters.next()?,
            (letter, true) if is_quotable(&letter) && letter != '\t' => letter,
            (letter, false) if letter.is_ascii_graphic() && !"\"(),:;<>[]".contains(letter) => {
                letter
            }
            _ => return None,
        });
    };
    let is_valid = quoted.is_some() || !user.split('.').any(str::is_empty);
    (is_valid && is_domain(domain)).then(|| (user, domain.to_ascii_lowercase()))
}
