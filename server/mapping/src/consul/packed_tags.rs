//! Tags that are too long for an instance's metadata, such as Traefik's. They repeat themselves, so they compress well.

use std::io::Read as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD as BASE64;
use flate2::Compression;
use flate2::read::{DeflateDecoder, DeflateEncoder};

use super::TAGS;
use crate::instance::Metadata;

/// In place of [`TAGS`]: its JSON array, compressed with DEFLATE, in base64.
pub const PACKED_TAGS: &str = "consul.packed-tags";
/// Maximum size of the unpacked array, which is also that of a registration's body. Any provider can set the entry.
const MAX_BYTES: u64 = 64 << 10;

/// Replaces the plain tags with packed ones.
pub fn pack(metadata: &mut Metadata) {
    let Some(text) = metadata
        .get(TAGS)
        .filter(|text| text.len() as u64 <= MAX_BYTES)
    else {
        return;
    };
    let mut packed = Vec::new();
    let mut encoder = DeflateEncoder::new(text.as_bytes(), Compression::best());
    if encoder.read_to_end(&mut packed).is_ok() {
        metadata.remove(TAGS);
        metadata.insert(PACKED_TAGS.to_owned(), BASE64.encode(packed));
    }
}

pub(super) fn unpack(metadata: &Metadata) -> Option<Vec<String>> {
    let packed = BASE64.decode(metadata.get(PACKED_TAGS)?).ok()?;
    let mut text = Vec::new();
    let mut decoder = DeflateDecoder::new(&packed[..]).take(MAX_BYTES);
    decoder.read_to_end(&mut text).ok()?;
    serde_json::from_slice(&text).ok()
}
