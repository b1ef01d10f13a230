//! The records of one service, and their weighted order.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use fastrand::Rng;
use hickory_proto::rr::RecordType;

use crate::name::{self, Domain};

/// An SRV record's priority, weight and port, which precede its target.
pub(crate) const SRV_FIELDS: usize = 6;
const SRV_PRIORITY: u16 = 1;

/// The encoded record data of one version of a service.
#[derive(Debug, Default)]
pub struct Records {
    pub(crate) a: RecordSet,
    pub(crate) aaaa: RecordSet,
    pub(crate) srv: RecordSet,
    /// The instances that are registered by host name.
    pub(crate) names: RecordSet,
}

#[derive(Debug, Default)]
pub(crate) struct RecordSet(Vec<Entry>);

#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) data: Box<[u8]>,
    /// The address of an SRV record's target.
    pub(crate) address: Option<IpAddr>,
    /// The sum of the shares up to and including this one.
    end: f64,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Host {
    Address(IpAddr),
    Name(Vec<u8>),
}

impl Records {
    /// Takes each instance's `host:port` and its share of the calls, on any scale. Equal addresses become one record,
    /// and a host that DNS cannot express is left out. Port 0 gets no SRV record.
    pub fn new<'a>(domain: &Domain, instances: impl IntoIterator<Item = (&'a str, f64)>) -> Self {
        let mut hosts: BTreeMap<Host, BTreeMap<u16, f64>> = BTreeMap::new();
        for (address, share) in instances {
            if let Some((host, port)) = parse(address) {
                *hosts.entry(host).or_default().entry(port).or_default() += share;
            }
        }
        let ports = hosts.values().flat_map(|ports| ports.range(1_u16..));
        let largest = ports.map(|(_, share)| *share).fold(0.0, f64::max);
        let mut records = Self::default();
        for (host, ports) in hosts {
            let share = ports.values().sum();
            let (target, address) = match host {
                Host::Address(address) => {
                    records.push_address(address, share);
                    (domain.name_of(address), Some(address))
                }
                Host::Name(name) => {
                    records.names.push(name.clone(), None, share);
                    (Some(name), None)
                }
            };
            let Some(target) = target else { continue };
            for (&port, &share) in ports.range(1_u16..) {
                // The whole range, because HAProxy divides weights by 256.
                let weight = ((share / largest * f64::from(u16::MAX)).round() as u16).max(1);
                let fields = [SRV_PRIORITY, weight, port].map(u16::to_be_bytes);
                let data = [fields.as_flattened(), &target].concat();
                records.srv.push(data, address, share);
            }
        }
        records
    }

    /// Addresses without ports, with equal shares.
    pub fn of_addresses(addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        let mut records = Self::default();
        for address in BTreeSet::from_iter(addresses) {
            records.push_address(address, 1.0);
        }
        records
    }

    fn push_address(&mut self, address: IpAddr, share: f64) {
        let set = match address {
            IpAddr::V4(_) => &mut self.a,
            IpAddr::V6(_) => &mut self.aaaa,
        };
        set.push(address_record(address).1, None, share);
    }

    /// The records of a type, if there are any.
    pub(crate) fn set(&self, kind: RecordType) -> Option<&RecordSet> {
        let set = match kind {
            RecordType::A => &self.a,
            RecordType::AAAA => &self.aaaa,
            RecordType::SRV => &self.srv,
            _ => return None,
        };
        (!set.is_empty()).then_some(set)
    }

    /// Whether there are records of a type.
    #[must_use]
    pub fn has(&self, kind: RecordType) -> bool {
        self.set(kind).is_some()
    }

    /// The number of distinct hosts, or of SRV records if that is larger.
    #[must_use]
    pub fn len(&self) -> usize {
        let hosts = self.a.0.len() + self.aaaa.0.len() + self.names.0.len();
        hosts.max(self.srv.0.len())
    }

    /// Whether no instance takes calls.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl RecordSet {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All entries, rotated to one that is drawn by its share: many clients use only the first record.
    pub(crate) fn rotated(&self, rng: &mut Rng) -> impl Iterator<Item = &Entry> + use<'_> {
        let point = rng.f64() * self.total();
        let first = self.0.partition_point(|entry| entry.end <= point);
        self.0[first..].iter().chain(&self.0[..first])
    }

    fn total(&self) -> f64 {
        self.0.last().map_or(0.0, |last| last.end)
    }

    fn push(&mut self, data: Vec<u8>, address: Option<IpAddr>, share: f64) {
        let (data, end) = (data.into(), self.total() + share);
        self.0.push(Entry { data, address, end });
    }
}

/// The type and the data of an address's record.
pub(crate) fn address_record(address: IpAddr) -> (RecordType, Vec<u8>) {
    match address {
        IpAddr::V4(address) => (RecordType::A, address.octets().into()),
        IpAddr::V6(address) => (RecordType::AAAA, address.octets().into()),
    }
}

fn parse(address: &str) -> Option<(Host, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']).trim_end_matches('.');
    let host = match host.parse::<IpAddr>() {
        Ok(address) => Host::Address(address.to_canonical()),
        // No resolver would look it up (RFC 6761).
        Err(_) if host.eq_ignore_ascii_case("localhost") => {
            Host::Address(Ipv4Addr::LOCALHOST.into())
        }
        Err(_) => Host::Name(name::encode(&host.to_ascii_lowercase())?),
    };
    Some((host, port.parse().ok()?))
}
