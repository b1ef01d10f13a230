//! Finds where each request of a stream ends.
//!
//! Requests are JSON objects, one after the other with any whitespace, and arrive in arbitrary pieces. Trying the
//! parser after each piece would take quadratic time.

/// Scans a stream once, piece by piece.
#[derive(Debug, Default)]
pub struct Splitter {
    /// Open braces.
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl Splitter {
    /// Scans the next piece of an object, and returns how many of its bytes complete that object, if any do. The scan
    /// stops there, and the next one starts at the next object's opening brace.
    pub fn end_of_object(&mut self, piece: &[u8]) -> Option<usize> {
        let last = piece.iter().position(|&byte| {
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'"' => self.is_in_string = !self.is_in_string,
                _ if self.is_in_string => self.is_escaped = byte == b'\\',
                b'{' => self.depth += 1,
                b'}' => self.depth = self.depth.saturating_sub(1),
                _ => {}
            }
            self.depth == 0
        })?;
        Some(last + 1)
    }
}
