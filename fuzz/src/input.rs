//! The input of the targets that parse a checksummed file.

use prost::Message;

/// A file before its harness adds the framing and the checksums.
#[derive(Message)]
pub(crate) struct Input {
    /// The file's contents, in the pieces that the harness defines.
    #[prost(bytes = "vec", repeated, tag = "1")]
    pub(crate) parts: Vec<Vec<u8>>,
    /// The number of a bit to flip after the checksums are computed.
    #[prost(uint32, optional, tag = "2")]
    pub(crate) flipped_bit: Option<u32>,
}

impl Input {
    /// Encodes an undamaged input.
    pub(crate) fn seed(parts: Vec<Vec<u8>>) -> Vec<u8> {
        let flipped_bit = None;
        Self { parts, flipped_bit }.encode_to_vec()
    }

    /// Flips the input's bit in `file`, which must not be empty. Returns whether there was one.
    pub(crate) fn damage(&self, file: &mut [u8]) -> bool {
        if let Some(bit) = self.flipped_bit {
            file[bit as usize / 8 % file.len()] ^= 1 << (bit % 8);
        }
        self.flipped_bit.is_some()
    }
}

/// Writes a little-endian field.
pub(crate) fn set_u32(bytes: &mut [u8], at: usize, value: u32) {
    bytes[at..at + 4].copy_from_slice(&value.to_le_bytes());
}
