//! Splits a PEM file into its blocks as Go does: whatever is around them, and any damaged one, is skipped.

use quorate_types::input::text;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject as _;

/// A block of a PEM file.
pub struct Block {
    /// Such as `CERTIFICATE`.
    pub label: Vec<u8>,
    pub(crate) is_encrypted: bool,
    /// `None` if it is damaged or has no end.
    pub der: Option<Vec<u8>>,
}

impl Block {
    pub(crate) fn is_key(&self) -> bool {
        self.label.ends_with(b"PRIVATE KEY")
    }
}

/// The blocks of a text in UTF-8 or UTF-16; none if it is DER.
#[must_use]
pub fn blocks(bytes: &[u8]) -> Vec<Block> {
    // The comments around the blocks may be in any code page.
    let decoded = text::decode(bytes);
    let text = decoded.as_ref().map_or(bytes, String::as_bytes);
    let (mut blocks, mut body) = (Vec::new(), None);
    // A byte order mark ends up anywhere when files are joined.
    let lines = text.split(|byte| matches!(byte, b'\n' | b'\r'));
    for line in lines.map(|line| line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(line)) {
        if let Some(label) = boundary(line, b"-----BEGIN ") {
            let is_encrypted = label.starts_with(b"ENCRYPTED");
            blocks.push(Block {
                label: label.to_vec(),
                is_encrypted,
                der: None,
            });
            body = Some(Vec::new());
        } else if let (Some(block), Some(base64)) = (blocks.last_mut(), &mut body) {
            if let Some(label) = boundary(line, b"-----END ") {
                block.der = decode(base64).filter(|_| label == block.label);
                body = None;
            } else if line.contains(&b':') {
                block.is_encrypted |= line.starts_with(b"Proc-Type: 4,ENCRYPTED");
            } else {
                base64.extend(line.iter().filter(|byte| !byte.is_ascii_whitespace()));
            }
        }
    }
    blocks
}

fn boundary<'a>(line: &'a [u8], start: &[u8]) -> Option<&'a [u8]> {
    line.trim_ascii_end()
        .strip_prefix(start)?
        .strip_suffix(b"-----")
}

/// rustls has a decoder that takes constant time, but offers it only for the labels that it knows.
fn decode(base64: &[u8]) -> Option<Vec<u8>> {
    let parts: [&[u8]; 3] = [
        b"-----BEGIN PRIVATE KEY-----\n",
        base64,
        b"\n-----END PRIVATE KEY-----\n",
    ];
    let decoded = PrivatePkcs8KeyDer::from_pem_slice(&parts.concat()).ok()?;
    Some(decoded.secret_pkcs8_der().to_vec())
}
