//! A parsed query.

use hickory_proto::op::{Message, OpCode};
use hickory_proto::rr::{DNSClass, RecordType};

use crate::name;
use crate::response::{Code, HEADER, Rejection, Response, Writer};

/// The largest query that the server has to read, which is also the UDP size that it advertises.
pub const MAX_QUERY: usize = 1232;
/// The size of a UDP response without EDNS.
const CLASSIC_UDP: usize = 512;
/// The largest UDP response, whatever the client offers. It bounds amplification.
const MAX_UDP: usize = 8192;

/// How a query arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// The response must fit the size that the client offers.
    Udp,
    /// The response may have 65,535 bytes.
    Tcp,
}

/// A query, with everything that its response repeats.
#[derive(Debug)]
pub struct Query {
    /// The id and the flags.
    pub(crate) head: [u8; 4],
    /// `None` if the query is malformed.
    pub(crate) question: Option<Question>,
    pub(crate) edns: Option<Edns>,
    /// The largest response.
    pub(crate) limit: usize,
    is_standard: bool,
}

#[derive(Debug)]
pub(crate) struct Question {
    /// The queried name in wire format, in the client's letter case.
    pub(crate) name: Vec<u8>,
    pub(crate) kind: RecordType,
    pub(crate) class: DNSClass,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Edns {
    version: u8,
    pub(crate) dnssec_ok: bool,
}

impl Query {
    /// `None` for a packet that gets no response: one without a header, or a response, which could start a loop.
    #[must_use]
    pub fn parse(packet: &[u8], transport: Transport) -> Option<Self> {
        let head: [u8; 4] = *packet.get(..HEADER)?.first_chunk()?;
        if head[2] & 0x80 != 0 {
            return None;
        }
        let message = Message::from_vec(packet).ok();
        let message = message.as_ref();
        let edns = message.and_then(|message| message.edns.as_ref());
        let offered = edns.map_or(0, |edns| usize::from(edns.max_payload()));
        Some(Self {
            head,
            question: message.and_then(|message| match &message.queries[..] {
                [only] => Some(Question {
                    name: name::join(only.name.iter()),
                    kind: only.query_type,
                    class: only.query_class,
                }),
                _ => None,
            }),
            edns: edns.map(|edns| Edns {
                version: edns.version(),
                dnssec_ok: edns.flags().dnssec_ok,
            }),
            limit: match transport {
                Transport::Udp => offered.clamp(CLASSIC_UDP, MAX_UDP),
                Transport::Tcp => usize::from(u16::MAX),
            },
            is_standard: head[2] >> 3 == u8::from(OpCode::Query),
        })
    }

    /// The query's type, if that is A or AAAA.
    #[must_use]
    pub fn address_type(&self) -> Option<RecordType> {
        let kind = self.question.as_ref()?.kind;
        matches!(kind, RecordType::A | RecordType::AAAA).then_some(kind)
    }

    /// An error response.
    #[must_use]
    pub fn reject(&self, rejection: Rejection) -> Response {
        Writer::new(self).reject(rejection)
    }

    /// The question, or the response to a query that no zone would accept.
    pub(crate) fn checked(&self) -> Result<&Question, Response> {
        let code = match &self.question {
            _ if !self.is_standard => Code::NotImp,
            None => Code::FormErr,
            _ if self.edns.is_some_and(|edns| edns.version > 0) => Code::BadVers,
            Some(question) => return Ok(question),
        };
        Err(Writer::new(self).finish(code))
    }
}
