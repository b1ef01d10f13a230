//! The counts behind the DNS metrics.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use quorate_dns::{Code, Response, Transport};

const TRANSPORTS: [&str; 2] = ["udp", "tcp"];

static RESPONSES: [[AtomicU64; Code::ALL.len()]; 2] =
    [const { [const { AtomicU64::new(0) }; Code::ALL.len()] }; 2];
static TRUNCATED: [AtomicU64; 2] = [const { AtomicU64::new(0) }; 2];
/// TCP connections that were closed at a limit.
pub(crate) static REJECTED_CONNECTIONS: AtomicU64 = AtomicU64::new(0);

pub(crate) fn count(transport: Transport, response: &Response) {
    let transport = usize::from(transport == Transport::Tcp);
    if let Some(code) = Code::ALL.iter().position(|code| *code == response.code) {
        RESPONSES[transport][code].fetch_add(1, Relaxed);
    }
    if response.is_truncated {
        TRUNCATED[transport].fetch_add(1, Relaxed);
    }
}

/// The responses by transport and code.
pub(crate) fn responses() -> impl Iterator<Item = (&'static str, &'static str, u64)> {
    let transports = TRANSPORTS.into_iter().zip(&RESPONSES);
    transports.flat_map(|(transport, counts)| {
        let codes = Code::ALL.into_iter().zip(counts);
        codes.map(move |(code, count)| (transport, code.name(), count.load(Relaxed)))
    })
}

/// The truncated responses by transport.
pub(crate) fn truncated() -> [(&'static str, u64); 2] {
    std::array::from_fn(|index| (TRANSPORTS[index], TRUNCATED[index].load(Relaxed)))
}
