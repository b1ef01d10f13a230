//! The wire format of a response (RFC 1035, section 4), with EDNS (RFC 6891) and extended errors (RFC 8914).

use hickory_proto::rr::{DNSClass, RecordType};

use crate::query::{MAX_QUERY, Query};

pub(crate) const HEADER: usize = 12;
/// A record's type, class, TTL and data length.
const RECORD_FIELDS: usize = 10;
/// An OPT record without options.
const OPT: usize = 1 + RECORD_FIELDS;
const EXTENDED_ERROR: u16 = 15;
/// A compression pointer has 14 bits.
const MAX_POINTER: usize = 0x3fff;

/// An encoded response.
#[derive(Debug)]
pub struct Response {
    /// The message, without TCP's length prefix.
    pub bytes: Vec<u8>,
    /// The response code in the message.
    pub code: Code,
    /// Whether it lacks records of the answer.
    pub is_truncated: bool,
}

/// A response code, with its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// The name exists, though perhaps without records of the type.
    NoError = 0,
    /// The query is malformed.
    FormErr = 1,
    /// The server cannot respond now.
    ServFail = 2,
    /// The name does not exist.
    NxDomain = 3,
    /// The operation is not a query.
    NotImp = 4,
    /// The server will not respond.
    Refused = 5,
    /// The EDNS version is unknown.
    BadVers = 16,
}

/// The reason for an error response. A client that uses EDNS receives it as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The name is outside the zone.
    Foreign,
    /// A zone transfer, or a class other than IN.
    Unsupported,
    /// Authentication is enabled, and DNS has no user.
    NoUser,
    /// The user may not discover the service.
    Denied,
    /// An edge node's own user may not discover the service.
    DeniedAtEdge,
    /// The server's view is incomplete.
    Incomplete,
    /// The lookup of an instance's host name failed.
    Unresolved,
    /// A limit of the server is reached.
    Overloaded,
}

#[derive(Clone, Copy)]
pub(crate) enum Section {
    Answer,
    Authority,
    Additional,
}

/// Builds one response. Sections must be written in their order.
pub(crate) struct Writer<'a> {
    query: &'a Query,
    bytes: Vec<u8>,
    counts: [u16; 3],
    is_truncated: bool,
}

impl Code {
    /// Every code.
    pub const ALL: [Self; 7] = [
        Self::NoError,
        Self::FormErr,
        Self::ServFail,
        Self::NxDomain,
        Self::NotImp,
        Self::Refused,
        Self::BadVers,
    ];

    /// The name that `dig` prints.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::NoError => "NOERROR",
            Self::FormErr => "FORMERR",
            Self::ServFail => "SERVFAIL",
            Self::NxDomain => "NXDOMAIN",
            Self::NotImp => "NOTIMP",
            Self::Refused => "REFUSED",
            Self::BadVers => "BADVERS",
        }
    }
}

impl Rejection {
    /// The response code, the extended error's code, and its text.
    #[rustfmt::skip]
    fn parts(self) -> (Code, u16, &'static str) {
        match self {
            Self::Foreign => (Code::Refused, 20, "the name is outside --dns-domain, and this server does not recurse"),
            Self::Unsupported => (Code::Refused, 21, "only class IN is served, without zone transfers"),
            Self::NoUser => (Code::Refused, 18, "authentication is enabled; start the server with --dns-user"),
            Self::Denied => (Code::Refused, 18, "the user of --dns-user does not exist, or lacks the discover right"),
            Self::DeniedAtEdge => (Code::Refused, 18, "this edge node's user lacks the discover right, or the members reject it"),
            Self::Incomplete => (Code::ServFail, 14, "this server's view is incomplete; try again, or use another server"),
            Self::Unresolved => (Code::ServFail, 0, "cannot resolve the host names of the instances; check --dns-resolver"),
            Self::Overloaded => (Code::ServFail, 0, "this server is at one of its limits; try again, or use another server"),
        }
    }
}

impl<'a> Writer<'a> {
    pub(crate) fn new(query: &'a Query) -> Self {
        let mut bytes = Vec::with_capacity(512);
        bytes.extend(query.head);
        bytes.resize(HEADER, 0);
        if let Some(question) = &query.question {
            bytes[5] = 1;
            bytes.extend(&question.name);
            bytes.extend(u16::from(question.kind).to_be_bytes());
            bytes.extend(u16::from(question.class).to_be_bytes());
        }
        Self {
            query,
            bytes,
            counts: [0; 3],
            is_truncated: false,
        }
    }

    /// Appends a record, and returns the offset of its data; `None` if it does not fit.
    pub(crate) fn record(
        &mut self,
        section: Section,
        owner: &[u8],
        kind: RecordType,
        ttl: u32,
        data: &[u8],
    ) -> Option<usize> {
        let offset = self.bytes.len() + owner.len() + RECORD_FIELDS;
        let reserved = self.query.edns.map_or(0, |_| OPT);
        if offset + data.len() + reserved > self.query.limit {
            // Missing additional records are no truncation (RFC 2181, section 9).
            self.is_truncated |= !matches!(section, Section::Additional);
            return None;
        }
        self.append(section, owner, kind, DNSClass::IN.into(), ttl, data);
        Some(offset)
    }

    pub(crate) fn reject(self, rejection: Rejection) -> Response {
        let (code, info, text) = rejection.parts();
        let fields = [EXTENDED_ERROR, 2 + text.len() as u16, info].map(u16::to_be_bytes);
        self.end(code, &[fields.as_flattened(), text.as_bytes()].concat())
    }

    pub(crate) fn finish(self, code: Code) -> Response {
        self.end(code, &[])
    }

    fn end(mut self, code: Code, options: &[u8]) -> Response {
        let number = code as u8;
        if let Some(edns) = self.query.edns {
            let flags = u32::from_be_bytes([number >> 4, 0, u8::from(edns.dnssec_ok) << 7, 0]);
            let (kind, size) = (RecordType::OPT, MAX_QUERY as u16);
            self.append(Section::Additional, &[0], kind, size, flags, options);
        }
        let is_authoritative = matches!(code, Code::NoError | Code::NxDomain);
        // QR, AA and TC are ours; the opcode, RD and CD are the query's.
        let own = 0x80 | u8::from(is_authoritative) << 2 | u8::from(self.is_truncated) << 1;
        self.bytes[2] = self.bytes[2] & 0x79 | own;
        self.bytes[3] = self.bytes[3] & 0x10 | number & 0x0f;
        self.bytes[6..HEADER].copy_from_slice(self.counts.map(u16::to_be_bytes).as_flattened());
        Response {
            bytes: self.bytes,
            code,
            is_truncated: self.is_truncated,
        }
    }

    fn append(
        &mut self,
        section: Section,
        owner: &[u8],
        kind: RecordType,
        class: u16,
        ttl: u32,
        data: &[u8],
    ) {
        self.bytes.extend(owner);
        self.bytes.extend(u16::from(kind).to_be_bytes());
        self.bytes.extend(class.to_be_bytes());
        self.bytes.extend(ttl.to_be_bytes());
        self.bytes.extend((data.len() as u16).to_be_bytes());
        self.bytes.extend(data);
        self.counts[section as usize] += 1;
    }
}

/// A compression pointer to the name at `offset`, if one reaches that far.
pub(crate) fn pointer(offset: usize) -> Option<[u8; 2]> {
    (offset <= MAX_POINTER).then(|| (0xc000 | offset as u16).to_be_bytes())
}
