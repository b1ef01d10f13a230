//! Every response parses with hickory, fits its limit, and is complete unless it has the TC flag.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use fastrand::Rng;
use hickory_proto::op::{self, Edns, Message};
use hickory_proto::rr::{Name, RData, RecordType};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use quorate_dns::{Domain, Query, Records, Route, Transport, Zone};

fn packet(name: &str, kind: RecordType, size: Option<u16>) -> Vec<u8> {
    let mut message = Message::query();
    message.add_query(op::Query::query(Name::from_ascii(name).unwrap(), kind));
    if let Some(size) = size {
        let mut edns = Edns::new();
        edns.set_max_payload(size);
        message.set_edns(edns);
    }
    message.to_vec().unwrap()
}

fn respond(packet: &[u8], transport: Transport, records: &Records, seed: u64) -> Option<Vec<u8>> {
    let (zone, query) = (Zone::default(), Query::parse(packet, transport)?);
    Some(match zone.route(&query) {
        Route::Respond(response) => response.bytes,
        Route::Lookup(..) => {
            zone.answer(&query, records, &mut Rng::with_seed(seed))
                .bytes
        }
    })
}

fn records(addresses: &BTreeSet<SocketAddr>) -> Records {
    let texts: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    Records::new(&Domain::default(), texts.iter().map(|text| (&**text, 1.0)))
}

fn addresses(count: std::ops::Range<usize>) -> impl Strategy<Value = BTreeSet<SocketAddr>> {
    let address = (any::<bool>(), 0..600u16, 1..3u16).prop_map(|(is_v4, host, port)| {
        let [high, low] = host.to_be_bytes();
        let v6 = IpAddr::from([0xfd00, 0, 0, 0, 0, 0, 0, host]);
        SocketAddr::new(if is_v4 { [10, 0, high, low].into() } else { v6 }, port)
    });
    prop::collection::btree_set(address, count)
}

proptest! {
    #![proptest_config(Config { cases: 64, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn an_answer_fits_and_is_complete_or_truncated(
        addresses in prop_oneof![addresses(1..30), addresses(200..500)],
        size in prop::option::of(0..10_000u16),
        is_tcp: bool,
        seed: u64,
    ) {
        let (transport, limit) = match is_tcp {
            true => (Transport::Tcp, 65_535),
            false => (Transport::Udp, usize::from(size.unwrap_or(0)).clamp(512, 8192)),
        };
        let hosts: BTreeSet<IpAddr> = addresses.iter().map(SocketAddr::ip).collect();
        let v4 = hosts.iter().filter(|host| host.is_ipv4()).count();
        let records = records(&addresses);
        for (kind, all) in [(RecordType::A, v4), (RecordType::AAAA, hosts.len() - v4), (RecordType::SRV, addresses.len())] {
            let bytes = respond(&packet("web.service.quorate.", kind, size), transport, &records, seed).unwrap();
            let response = Message::from_vec(&bytes).unwrap();
            prop_assert!(bytes.len() <= limit);
            prop_assert_eq!(response.edns.is_some(), size.is_some());
            let distinct: BTreeSet<String> = response.answers.iter().map(ToString::to_string).collect();
            prop_assert_eq!(distinct.len(), response.answers.len());
            prop_assert_eq!(response.metadata.truncation, distinct.len() < all);
            // The largest record has 65 bytes.
            prop_assert!(!response.metadata.truncation || bytes.len() + 65 > limit);
            if is_tcp && kind == RecordType::SRV {
                prop_assert_eq!(response.additionals.len(), hosts.len());
            }
            for record in &response.additionals {
                let label = match record.data {
                    RData::A(address) => format!("{:08x}", address.0.to_bits()),
                    RData::AAAA(address) => format!("{:032x}", address.0.to_bits()),
                    _ => unreachable!("{record}"),
                };
                prop_assert_eq!(record.name.to_ascii(), format!("{label}.addr.quorate."));
            }
        }
    }

    #[test]
    fn a_damaged_query_gets_a_valid_response_or_none(
        addresses in addresses(0..3),
        damages in prop::collection::vec((0..64usize, any::<u8>(), 30..120usize), 100),
    ) {
        let records = records(&addresses);
        for (position, byte, length) in damages {
            let mut packet = packet("_web._tcp.service.shop.ns.quorate.", RecordType::SRV, Some(512));
            let position = position % packet.len();
            packet[position] = byte;
            packet.truncate(length);
            if let Some(bytes) = respond(&packet, Transport::Udp, &records, 0) {
                prop_assert!(bytes.len() <= 8192 && bytes[..2] == packet[..2]);
                prop_assert!(Message::from_vec(&bytes).is_ok(), "{bytes:?}");
                prop_assert!(Query::parse(&bytes, Transport::Udp).is_none());
            }
        }
    }
}

#[test]
fn the_first_address_follows_the_shares() {
    let shares = [
        ("10.0.0.1:80", 0.45),
        ("10.0.0.1:81", 0.45),
        ("10.0.0.2:80", 0.1),
    ];
    let records = Records::new(&Domain::default(), shares);
    let packet = packet("web.service.quorate.", RecordType::A, None);
    let first = (0..2000).map(|seed| {
        let bytes = respond(&packet, Transport::Udp, &records, seed).unwrap();
        Message::from_vec(&bytes).unwrap().answers[0]
            .data
            .to_string()
    });
    let canary = first.filter(|address| address == "10.0.0.2").count();
    assert!((140..=260).contains(&canary), "{canary} of 2000");
}
