//! Verifies that a client of an edge node has the key of a certificate, by what it has signed in its handshake.
//!
//! Anybody can get the signature of a server, and a service's certificate is for both sides. So the signed message must
//! be one that only a client signs.

use std::any::Any;
use std::sync::Arc;

use quorate_proto::v1::CertificateProof;
use rustls::ProtocolVersion;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier as _;

use super::{Acceptor, UserCertificate};

/// It follows 64 spaces. RFC 8446, section 4.4.3.
const CLIENT_CONTEXT: &[u8] = b"TLS 1.3, client CertificateVerify\0";
/// Types of handshake messages. RFC 5246, section 7.4.
const CLIENT_HELLO: u8 = 1;
const CERTIFICATE: u8 = 11;
const CLIENT_KEY_EXCHANGE: u8 = 16;

impl Acceptor {
    /// Whether the holder of the chain's first certificate has signed the message, as a TLS client.
    pub(crate) fn is_signed(proof: &CertificateProof) -> bool {
        let (Some(leaf), Ok(scheme)) = (proof.chain.first(), u16::try_from(proof.scheme)) else {
            return false;
        };
        let version = match proof.is_tls13 {
            true => ProtocolVersion::TLSv1_3,
            false => ProtocolVersion::TLSv1_2,
        };
        let message = &proof.message;
        is_of_client(proof.is_tls13, message, leaf)
            && quorate_tls::verify_signature(
                version,
                message,
                leaf,
                scheme.into(),
                &proof.signature,
            )
            .is_ok()
    }

    /// The user of a chain that a handshake on this port would accept now, unless it is an edge node's own.
    pub(crate) fn user_of_chain(&self, chain: &[Vec<u8>]) -> Option<UserCertificate> {
        let chain: Vec<_> = chain
            .iter()
            .map(|der| CertificateDer::from(&der[..]))
            .collect();
        let (leaf, others) = chain.split_first()?;
        self.verifier()?
            .verify_client_cert(leaf, others, UnixTime::now())
            .ok()?;
        self.user(&chain, None)
            .filter(|user| user.token_serial.is_none())
    }

    /// The contents of the CA file and of the revocation list. A reload changes their addresses.
    pub(crate) fn trust(&self) -> Vec<Arc<dyn Any + Send + Sync>> {
        let mut all: Vec<Arc<dyn Any + Send + Sync>> = Vec::new();
        if let Some(authorities) = &self.authorities {
            all.push(authorities.get());
        }
        if let Some(revocations) = &self.revocations {
            all.push(revocations.file.get());
        }
        all
    }
}

fn is_of_client(is_tls13: bool, message: &[u8], leaf: &[u8]) -> bool {
    if is_tls13 {
        let context = message.strip_prefix(&[b' '; 64]);
        return context.is_some_and(|context| context.starts_with(CLIENT_CONTEXT));
    }
    // In TLS 1.2 a client signs all messages so far, and a server two random numbers and its key share.
    match handshake_messages(message).as_deref() {
        Some(
            [
                (CLIENT_HELLO, _),
                ..,
                (CERTIFICATE, chain),
                (CLIENT_KEY_EXCHANGE, _),
            ],
        ) => {
            // After the lengths of the list and of its first item.
            chain.get(6..).is_some_and(|first| first.starts_with(leaf))
        }
        _ => false,
    }
}

/// Their types and bodies.
fn handshake_messages(mut transcript: &[u8]) -> Option<Vec<(u8, &[u8])>> {
    let mut all = Vec::new();
    while !transcript.is_empty() {
        let (&[kind, high, middle, low], rest) = transcript.split_first_chunk()?;
        let length = u32::from_be_bytes([0, high, middle, low]);
        let (body, rest) = rest.split_at_checked(length as usize)?;
        all.push((kind, body));
        transcript = rest;
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_server_signs_proves_no_client() {
        let tls13 = |context: &[u8]| [&[b' '; 64], context, &[7; 32]].concat();
        let server = tls13(b"TLS 1.3, server CertificateVerify\0");
        assert!(is_of_client(true, &tls13(CLIENT_CONTEXT), b"leaf"));
        assert!(!is_of_client(true, &server, b"leaf") && !is_of_client(false, &server, b"leaf"));

        let transcript = b"\x01\0\0\0\x0b\0\0\x0a\0\0\x07\0\0\x04leaf\x10\0\0\x01k";
        assert!(is_of_client(false, transcript, b"leaf"));
        assert!(!is_of_client(false, transcript, b"else"));
        assert!(!is_of_client(
            false,
            &transcript[..transcript.len() - 1],
            b"leaf"
        ));
    }
}
