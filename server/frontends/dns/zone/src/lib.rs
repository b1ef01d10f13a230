//! The registry as an authoritative DNS zone. Pure: the server brings packets in and looks services up.
//!
//! ```text
//! packet ── Query::parse ──> Query ── Zone::route ──> Response
//!                                          └──> a service ── its Records ── Zone::answer ──> Response
//! ```
//!
//! No response has a CNAME record, because a name that has one can have no SRV records (RFC 1034, section 3.6.2). The
//! server resolves the host names of `Zone::hosts` instead, and responds with their addresses.
//!
//! hickory parses queries. Responses are written here, from record data that is encoded once per version of a service,
//! so that their size is known exactly when they are truncated.
//!
//! | Module | Job |
//! |---|---|
//! | `query` | a parsed query |
//! | `name` | domain names, and what each name in the zone means |
//! | `records` | the records of one service, and their weighted order |
//! | `response` | the wire format of a response |
//! | `zone` | which response a query gets |

mod name;
mod query;
mod records;
mod response;
mod zone;

pub use name::{Domain, Lookup, ServiceName, Target};
pub use query::{MAX_QUERY, Query, Transport};
pub use records::Records;
pub use response::{Code, Rejection, Response};
pub use zone::{Host, Route, Zone};
