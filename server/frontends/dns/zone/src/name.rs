//! Domain names, and what each name in the zone means.

use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use quorate_types::{ServiceKey, input};

const MAX_LABEL: usize = 63;
const MAX_NAME: usize = 253;
/// Leaves room for the name of an IPv6 address below it.
const MAX_DOMAIN: usize = 200;

/// The apex of the zone, in lower case and without a final dot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Domain(String);

/// The meaning of a name in the zone.
pub(crate) enum Subject {
    Apex,
    /// A name without records that can have names below it. NXDOMAIN would deny those too (RFC 8020).
    Interior,
    Lookup(Lookup),
    Address(IpAddr),
    Nothing,
}

/// A name whose meaning depends on the server's state. Its parts are in lower case.
#[derive(Debug)]
pub struct Lookup {
    /// The name exists only if Consul's API knows this datacenter.
    pub datacenter: Option<String>,
    /// The meaning of the labels before the datacenter.
    pub target: Target,
}

/// The subject of a [`Lookup`].
#[derive(Debug)]
pub enum Target {
    /// A service, or its instances with a tag.
    Service(Box<ServiceName>),
    /// One of Consul's nodes.
    Node(String),
    /// A name without records that has names below it.
    Interior,
}

/// The service that a name stands for. The keys are in lower case, and match in any letter case.
#[derive(Debug)]
pub struct ServiceName {
    /// The service.
    pub service: ServiceKey,
    /// A service that takes precedence if it has records: `SERVICE.PORT` if the name has a port.
    pub preferred: Option<ServiceKey>,
    /// The name has names below it if a service's name ends with one of these.
    pub suffixes: [Option<ServiceKey>; 2],
    /// Consul's reading of the name, as a service and a tag. It applies if `service` does not exist.
    pub tagged: Option<(ServiceKey, String)>,
}

impl Default for Domain {
    fn default() -> Self {
        Self("quorate".to_owned())
    }
}

impl FromStr for Domain {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let name = input::trim(text).trim_matches('.').to_ascii_lowercase();
        if name.len() > MAX_DOMAIN || encode(&name).is_none() {
            return Err(format!(
                "expected a domain name of at most {MAX_DOMAIN} characters, such as quorate or discovery.example.com"
            ));
        }
        Ok(Self(name))
    }
}

impl Domain {
    /// The domain's length in wire format, in bytes.
    pub(crate) fn encoded_len(&self) -> usize {
        self.0.len() + 2
    }

    /// The name that resolves to an address, on the wire.
    pub(crate) fn name_of(&self, address: IpAddr) -> Option<Vec<u8>> {
        let mut name = String::new();
        match address {
            IpAddr::V4(address) => write!(name, "{:08x}", address.to_bits()).ok()?,
            IpAddr::V6(address) => write!(name, "{:032x}", address.to_bits()).ok()?,
        }
        encode(&format!("{name}.addr.{}", self.0))
    }

    /// `None` for a name outside the zone. The labels are in lower case.
    pub(crate) fn subject(&self, mut labels: &[&[u8]]) -> Option<Subject> {
        for own in self.0.rsplit('.') {
            let (last, rest) = labels.split_last()?;
            labels = (*last == own.as_bytes()).then_some(rest)?;
        }
        Some(match labels {
            [] => Subject::Apex,
            [b"addr" | b"svc" | b"dc"] => Subject::Interior,
            [hex, b"addr"] => address(hex).map_or(Subject::Nothing, Subject::Address),
            [name @ .., namespace, b"svc"] => lookup(service(name, &[namespace], false), None),
            [.., b"service" | b"ns" | b"node"] => lookup(target(labels), None),
            [rest @ .., datacenter, b"dc"] if !is_kind(datacenter) => {
                lookup(target(rest), Some(*datacenter))
            }
            [rest @ .., datacenter] => lookup(target(rest), Some(*datacenter)),
        })
    }
}

/// Tells `service.dc`, whose datacenter is named `dc`, from `eu.dc`.
fn is_kind(label: &[u8]) -> bool {
    matches!(label, b"service" | b"node")
}

fn lookup(target: Option<Target>, datacenter: Option<&[u8]>) -> Subject {
    match (target, datacenter) {
        (None, _) => Subject::Nothing,
        (Some(Target::Interior), None) => Subject::Interior,
        (Some(target), _) => Subject::Lookup(Lookup {
            datacenter: datacenter.map(|label| String::from_utf8_lossy(label).into_owned()),
            target,
        }),
    }
}

/// The meaning of a name in one of Consul's forms, without its datacenter.
fn target(labels: &[&[u8]]) -> Option<Target> {
    match labels {
        [] | [b"ns" | b"node"] => Some(Target::Interior),
        [name @ .., b"service"] => service(name, &[], true),
        [name @ .., b"node"] => text(name).map(Target::Node),
        [rest @ .., _, b"ns"] => match rest.iter().rposition(|label| *label == b"service") {
            Some(at) => service(&labels[..at], &labels[at + 1..labels.len() - 1], true),
            None => Some(Target::Interior),
        },
        _ => None,
    }
}

fn text(labels: &[&[u8]]) -> Option<String> {
    String::from_utf8(labels.join(&b'.')).ok()
}

fn service(name: &[&[u8]], namespace: &[&[u8]], may_have_tag: bool) -> Option<Target> {
    let key = |labels: &[&[u8]]| ServiceKey::new(&text(namespace)?, &text(labels)?).ok();
    let (service, preferred, suffixes) = match name {
        [] | [b"_tcp" | b"_udp", ..] => return Some(Target::Interior),
        // `_http._tcp.web`.
        [[b'_', port @ ..], b"_tcp" | b"_udp", rest @ ..] if !rest.is_empty() => {
            (key(rest), key(&[rest, &[port][..]].concat()), [None, None])
        }
        // RFC 2782: `_web._tcp` and `_ledger.v2._tcp`. The latter may also be the very name of a service.
        [[b'_', first @ ..], rest @ .., b"_tcp" | b"_udp"] => (
            key(&[&[first][..], rest].concat()),
            key(name).filter(|_| !rest.is_empty()),
            [key(name), key(&name[..name.len() - 1])],
        ),
        // `v2._tcp`, on the way to `_ledger.v2._tcp`.
        [rest @ .., b"_tcp" | b"_udp"] => (key(name), None, [key(name), key(rest)]),
        _ => {
            let service = key(name);
            (service.clone(), None, [service, None])
        }
    };
    let tagged = match name {
        _ if !may_have_tag => None,
        [] | [_] | [_, b"_tcp" | b"_udp", ..] | [.., b"_tcp" | b"_udp"] => None,
        // `_web._primary`.
        [[b'_', first @ ..], [b'_', tag @ ..]] => key(&[first]).zip(text(&[tag])),
        // `v1.2.web`: a tag may have dots.
        [tag @ .., last] => key(&[*last]).zip(text(tag)),
    };
    Some(Target::Service(Box::new(ServiceName {
        service: service?,
        preferred,
        suffixes,
        tagged,
    })))
}

fn address(hex: &[u8]) -> Option<IpAddr> {
    let digit = |all: u128, byte: &u8| Some(all << 4 | u128::from(char::from(*byte).to_digit(16)?));
    let bits = hex.iter().try_fold(0, digit)?;
    match hex.len() {
        8 => Some(Ipv4Addr::from_bits(bits as u32).into()),
        32 => Some(Ipv6Addr::from_bits(bits).into()),
        _ => None,
    }
}

/// A host name on the wire; `None` if it is not a valid one.
pub(crate) fn encode(name: &str) -> Option<Vec<u8>> {
    let is_valid = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        (1..=MAX_LABEL).contains(&label.len()) && label.bytes().all(is_allowed)
    };
    (name.len() <= MAX_NAME && name.split('.').all(is_valid))
        .then(|| join(name.split('.').map(str::as_bytes)))
}

/// The wire format of a name with these labels.
pub(crate) fn join<'a>(labels: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut name = Vec::with_capacity(64);
    for label in labels {
        name.push(label.len() as u8);
        name.extend_from_slice(label);
    }
    name.push(0);
    name
}

/// The inverse of [`join`].
pub(crate) fn split(mut name: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = name.split_first().filter(|(length, _)| **length > 0)?;
        let (label, rest) = rest.split_at_checked(usize::from(*length))?;
        name = rest;
        Some(label)
    })
}
