//! Verifies that a client of an edge node has the key of a certificate, by what it has signed in its handshake.
//!
//! Anybody can get the signature of a server, and a service's certificate is for both sides. So the signed message must
//! be one that only a client signs. It must also cover the challenge of the edge node that presents it.

use std::any::Any;
use std::sync::Arc;

use quorate_proto::v1::CertificateProof;
use quorate_server_base::authority::EDGE_URI_PREFIX;
use ring::digest::{SHA256, SHA384, digest};
use rustls::ProtocolVersion;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier as _;

use super::{Acceptor, UserCertificate};

/// The context string of a client's signature, which follows 64 spaces. RFC 8446, section 4.4.3.
const CLIENT_CONTEXT: &[u8] = b"TLS 1.3, client CertificateVerify\0";
/// Types of handshake messages. RFC 5246, section 7.4.
const CLIENT_HELLO: u8 = 1;
const CERTIFICATE: u8 = 11;
const CLIENT_KEY_EXCHANGE: u8 = 16;
/// rustls limits each message to 64 KiB, and only three can be that large.
const MAX_TRANSCRIPT_BYTES: usize = 256 << 10;

impl Acceptor {
    /// Whether the holder of the chain's first certificate has signed the message, as a TLS client, in a handshake that has
    /// `challenge` and whose server had the certificate of an edge node.
    pub(crate) fn is_signed(proof: &CertificateProof, challenge: &str) -> bool {
        let (Some(leaf), Ok(scheme)) = (proof.chain.first(), u16::try_from(proof.scheme)) else {
            return false;
        };
        let version = match proof.is_tls13 {
            true => ProtocolVersion::TLSv1_3,
            false => ProtocolVersion::TLSv1_2,
        };
        let Some(transcript) = signed_by_client(proof, leaf) else {
            return false;
        };
        // Its place does not matter: nobody knew it before it was issued.
        let mut parts = transcript.windows(challenge.len().max(1));
        let is_edge =
            |der| quorate_tls::has_uri_prefix(&CertificateDer::from(der), EDGE_URI_PREFIX);
        parts.any(|part| part == challenge.as_bytes())
            && server_certificate(proof.is_tls13, transcript).is_some_and(is_edge)
            && quorate_tls::verify_signature(
                version,
                &proof.message,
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

/// The handshake messages that a proof's message covers, unless a server could have signed it.
fn signed_by_client<'a>(proof: &'a CertificateProof, leaf: &[u8]) -> Option<&'a [u8]> {
    let (message, transcript) = (&proof.message, &proof.transcript);
    if message.len().max(transcript.len()) > MAX_TRANSCRIPT_BYTES {
        return None;
    }
    if proof.is_tls13 {
        let hash = message
            .strip_prefix(&[b' '; 64])?
            .strip_prefix(CLIENT_CONTEXT)?;
        let algorithm = [&SHA256, &SHA384]
            .into_iter()
            .find(|one| one.output_len() == hash.len())?;
        return (digest(algorithm, transcript).as_ref() == hash).then_some(transcript);
    }
    // In TLS 1.2 a client signs all messages so far, and a server two random numbers and its key share.
    match handshake_messages(message)?[..] {
        [
            (CLIENT_HELLO, _),
            ..,
            (CERTIFICATE, chain),
            (CLIENT_KEY_EXCHANGE, _),
        ] => (first_certificate(false, chain)? == leaf).then_some(message),
        _ => None,
    }
}

/// The server's certificate in a transcript. The client has verified it, and that the server has its key.
fn server_certificate(is_tls13: bool, transcript: &[u8]) -> Option<&[u8]> {
    let mut messages = handshake_messages(transcript)?.into_iter();
    first_certificate(is_tls13, messages.find(|(kind, _)| *kind == CERTIFICATE)?.1)
}

fn first_certificate(is_tls13: bool, body: &[u8]) -> Option<&[u8]> {
    // TLS 1.3 starts with a context, which is empty in a handshake.
    let list = if is_tls13 {
        body.strip_prefix(&[0])?
    } else {
        body
    };
    Some(split_item(split_item(list)?.0)?.0)
}

/// An item that follows its length of three bytes, and the rest.
fn split_item(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (&[high, middle, low], rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u32::from_be_bytes([0, high, middle, low]) as usize)
}

/// Splits a transcript into the type and body of each handshake message.
fn handshake_messages(mut transcript: &[u8]) -> Option<Vec<(u8, &[u8])>> {
    let mut all = Vec::new();
    while let Some((&kind, rest)) = transcript.split_first() {
        let (body, rest) = split_item(rest)?;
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
        let is_of_client = |is_tls13, message: &[u8], leaf: &[u8]| {
            let proof = CertificateProof {
                is_tls13,
                message: message.to_vec(),
                ..CertificateProof::default()
            };
            signed_by_client(&proof, leaf).is_some()
        };
        let tls13 = |context: &[u8]| [&[b' '; 64], context, digest(&SHA256, b"").as_ref()].concat();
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
