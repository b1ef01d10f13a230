//! Which response a query gets.

use std::net::IpAddr;

use fastrand::Rng;
use hickory_proto::rr::{DNSClass, RecordType};

use crate::name::{self, Domain, Lookup, Subject};
use crate::query::{Query, Question};
use crate::records::{Records, SRV_FIELDS, address_record};
use crate::response::{Code, HEADER, Rejection, Response, Section, Writer, pointer};

/// A pointer to the question's name.
const QUESTION: &[u8] = &[0xc0, HEADER as u8];
/// The SOA record's serial, refresh, retry and expiry. They are constant, because the zone has no secondary servers.
const SOA_TIMERS: [u32; 4] = [1, 3600, 600, 86_400];

/// The settings of the zone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Zone {
    /// The domain at the zone's apex.
    pub domain: Domain,
    /// The TTL for every record and negative response, in seconds.
    pub ttl: u32,
}

/// The next step for a query.
#[derive(Debug)]
pub enum Route {
    /// The response needs no service.
    Respond(Response),
    /// Look this name up, and call [`Zone::answer`].
    Lookup(Lookup),
}

/// The meaning of an instance's host name.
#[derive(Debug)]
pub enum Host {
    /// A name outside the zone, with a final dot.
    Foreign(String),
    /// The name of a service or a node of the zone.
    Lookup(Lookup),
    /// The zone's name of an address.
    Address(IpAddr),
}

impl Zone {
    /// Responds to a query, or names the service that it is about.
    #[must_use]
    pub fn route(&self, query: &Query) -> Route {
        let question = match query.checked() {
            Ok(question) => question,
            Err(response) => return Route::Respond(response),
        };
        if !matches!(question.class, DNSClass::IN | DNSClass::ANY)
            || matches!(question.kind, RecordType::AXFR | RecordType::IXFR)
        {
            return Route::Respond(query.reject(Rejection::Unsupported));
        }
        // No label is long enough for its length to be a letter.
        let name = question.name.to_ascii_lowercase();
        let labels: Vec<&[u8]> = name::split(&name).collect();
        let wants = |kind| question.kind == kind || question.kind == RecordType::ANY;
        let mut writer = Writer::new(query);
        Route::Respond(match self.domain.subject(&labels) {
            None => writer.reject(Rejection::Foreign),
            Some(Subject::Lookup(lookup)) => return Route::Lookup(lookup),
            Some(Subject::Nothing) => {
                self.with_soa(writer, question, Section::Authority, Code::NxDomain)
            }
            Some(Subject::Apex) if wants(RecordType::SOA) => {
                self.with_soa(writer, question, Section::Answer, Code::NoError)
            }
            Some(Subject::Address(address)) if wants(address_record(address).0) => {
                let (kind, data) = address_record(address);
                writer.record(Section::Answer, QUESTION, kind, self.ttl, &data);
                writer.finish(Code::NoError)
            }
            Some(_) => self.with_soa(writer, question, Section::Authority, Code::NoError),
        })
    }

    /// The host names that stand in for the addresses of a service that has none. The first is drawn by its share.
    pub fn hosts<'a>(
        &'a self,
        records: &'a Records,
        rng: &mut Rng,
    ) -> impl Iterator<Item = Host> + use<'a> {
        let has_address = records.has(RecordType::A) || records.has(RecordType::AAAA);
        let names = (!has_address).then(|| records.names.rotated(rng));
        names.into_iter().flatten().filter_map(|entry| {
            let labels: Vec<&[u8]> = name::split(&entry.data).collect();
            match self.domain.subject(&labels) {
                None => Some(Host::Foreign(
                    String::from_utf8(labels.join(&b'.')).ok()? + ".",
                )),
                Some(Subject::Lookup(lookup)) => Some(Host::Lookup(lookup)),
                Some(Subject::Address(address)) => Some(Host::Address(address)),
                Some(_) => None,
            }
        })
    }

    /// The response for a name that has no records, but names below it. NXDOMAIN would deny those too (RFC 8020).
    #[must_use]
    pub fn no_data(&self, query: &Query) -> Response {
        match query.checked() {
            Ok(question) => self.with_soa(
                Writer::new(query),
                question,
                Section::Authority,
                Code::NoError,
            ),
            Err(response) => response,
        }
    }

    /// The response to a query about a service.
    #[must_use]
    pub fn answer(&self, query: &Query, records: &Records, rng: &mut Rng) -> Response {
        let question = match query.checked() {
            Ok(question) => question,
            Err(response) => return response,
        };
        let mut writer = Writer::new(query);
        if records.is_empty() {
            return self.with_soa(writer, question, Section::Authority, Code::NxDomain);
        }
        let kinds = match question.kind {
            // One set of records is enough (RFC 8482).
            RecordType::ANY => &[RecordType::SRV, RecordType::A, RecordType::AAAA],
            _ => std::slice::from_ref(&question.kind),
        };
        let Some((kind, set)) = kinds
            .iter()
            .find_map(|&kind| Some((kind, records.set(kind)?)))
        else {
            return self.no_data(query);
        };
        let mut targets = Vec::new();
        for entry in set.rotated(rng) {
            let written = writer.record(Section::Answer, QUESTION, kind, self.ttl, &entry.data);
            let Some(offset) = written else { break };
            if let Some(address) = entry.address {
                targets.push((address, offset + SRV_FIELDS, &entry.data[SRV_FIELDS..]));
            }
        }
        targets.sort_unstable();
        targets.dedup_by_key(|(address, ..)| *address);
        for (address, offset, name) in targets {
            let (pointer, (kind, data)) = (pointer(offset), address_record(address));
            let owner = pointer.as_ref().map_or(name, |pointer| &pointer[..]);
            writer.record(Section::Additional, owner, kind, self.ttl, &data);
        }
        writer.finish(Code::NoError)
    }

    /// Ends a response with the SOA record, from which a resolver takes the TTL of a negative response (RFC 2308).
    fn with_soa(
        &self,
        mut writer: Writer<'_>,
        question: &Question,
        section: Section,
        code: Code,
    ) -> Response {
        // The question ends with the apex.
        let below = question
            .name
            .len()
            .saturating_sub(self.domain.encoded_len());
        if let Some(apex) = pointer(HEADER + below) {
            let (timers, minimum) = (SOA_TIMERS.map(u32::to_be_bytes), self.ttl.to_be_bytes());
            let data = [
                &apex[..],
                b"\x0ahostmaster",
                &apex,
                timers.as_flattened(),
                &minimum,
            ];
            writer.record(section, &apex, RecordType::SOA, self.ttl, &data.concat());
        }
        writer.finish(code)
    }
}
