//! Lets the token of an edge node or a link outlast the CA that it names: each CA signs the key of the one that replaces it.

use quorate_proto::v1::CaSuccession;
use rustls::ProtocolVersion;

use super::certificate::Fields;

/// Maximum number of successions that a cluster keeps. The oldest are dropped.
pub(super) const MAX_SUCCESSIONS: usize = 16;

/// The bytes to sign. No certificate starts like this.
pub(super) fn statement(successor: &[u8]) -> Vec<u8> {
    [b"Quorate CA succession\0", successor].concat()
}

/// Whether both make the same statement. Their signatures can differ.
pub fn is_same(one: &CaSuccession, other: &CaSuccession) -> bool {
    (&one.certificate, &one.successor) == (&other.certificate, &other.successor)
}

/// Whether a chain of valid successions leads from one CA's pin to another's.
pub fn leads(successions: &[CaSuccession], from: &[u8], to: &[u8]) -> bool {
    let valid = successions.iter().take(MAX_SUCCESSIONS);
    let mut steps: Vec<_> = valid.filter_map(verified).collect();
    let mut reached = vec![from];
    // CAs that come from files can alternate while the members' files differ, so the order means nothing.
    while let Some(pin) = reached.pop() {
        if pin == to {
            return true;
        }
        let next = steps.extract_if(.., |(former, _)| former == pin);
        reached.extend(next.map(|(_, successor)| successor));
    }
    false
}

/// The pins of the former CA and of its successor.
fn verified(one: &CaSuccession) -> Option<(Vec<u8>, &[u8])> {
    quorate_tls::verify_signature(
        // Its rules allow every scheme that a CA signs with.
        ProtocolVersion::TLSv1_2,
        &statement(&one.successor),
        &one.certificate,
        u16::try_from(one.scheme).ok()?.into(),
        &one.signature,
    )
    .ok()?;
    Some((Fields::of(&one.certificate).ok()?.pin, &one.successor))
}
