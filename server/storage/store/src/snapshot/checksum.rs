//! The checksum that ends a snapshot.
//!
//! etcd's tools expect SHA-256 of a file. Without the processor's SHA extensions, that limits the speed of a transfer. So
//! members use XXH3 between them, which the head announces.

use quorate_proto::snapshot::Head;
use sha2::{Digest, Sha256};
use xxhash_rust::xxh3::Xxh3;

use super::CHECKSUM;

#[derive(Default)]
pub(super) struct Checksum {
    sha256: Sha256,
    xxh3: Xxh3,
    /// Both are computed until the head is known.
    is_xxh3: Option<bool>,
}

impl Checksum {
    pub(super) fn choose(&mut self, head: &Head) {
        let place = head.place.as_ref();
        self.is_xxh3 = Some(place.is_some_and(|place| place.has_xxh3_checksum));
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        if self.is_xxh3 != Some(true) {
            self.sha256.update(bytes);
        }
        if self.is_xxh3 != Some(false) {
            self.xxh3.update(bytes);
        }
    }

    pub(super) fn finish(&mut self) -> [u8; CHECKSUM] {
        let mut checksum = [0; CHECKSUM];
        if self.is_xxh3 == Some(true) {
            checksum[..16].copy_from_slice(&self.xxh3.digest128().to_be_bytes());
        } else {
            checksum.copy_from_slice(&self.sha256.finalize_reset());
        }
        checksum
    }
}
