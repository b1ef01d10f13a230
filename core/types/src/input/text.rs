//! The reader for text that people save in files or pipe into commands: its encoding, line ends and size limit.
//!
//! An error is a phrase with the cause and the fix. The caller adds the name of the source. No error quotes the text,
//! which may be a secret.

use std::borrow::Cow;
use std::io::{ErrorKind, Read};

/// Maximum size of a password or a token in a file.
pub const MAX_SECRET_BYTES: usize = 4096;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// UTF-16 or UTF-32.
#[derive(Clone, Copy)]
struct Wide {
    unit_bytes: usize,
    is_big_endian: bool,
    has_mark: bool,
}

impl Wide {
    /// Detects the encoding by its byte order mark, or UTF-16 by the zero bytes of two Latin characters.
    fn detect(bytes: &[u8]) -> Option<Self> {
        let (unit_bytes, is_big_endian, has_mark) = match bytes {
            [0xff, 0xfe, 0, 0, ..] => (4, false, true),
            [0, 0, 0xfe, 0xff, ..] => (4, true, true),
            [0xff, 0xfe, ..] => (2, false, true),
            [0xfe, 0xff, ..] => (2, true, true),
            [1..=255, 0, 1..=255, 0, ..] => (2, false, false),
            [0, 1..=255, 0, 1..=255, ..] => (2, true, false),
            _ => return None,
        };
        Some(Self {
            unit_bytes,
            is_big_endian,
            has_mark,
        })
    }

    /// `None` if the last unit is incomplete.
    fn units(self, bytes: &[u8]) -> Option<impl Iterator<Item = u32>> {
        let append = |unit: u32, byte: &u8| (unit << 8) | u32::from(*byte);
        let units = bytes.chunks_exact(self.unit_bytes);
        let is_complete = units.remainder().is_empty();
        is_complete.then_some(units.map(move |unit| match self.is_big_endian {
            true => unit.iter().fold(0, append),
            false => unit.iter().rev().fold(0, append),
        }))
    }

    fn decode(self, bytes: &[u8]) -> Option<String> {
        let units = self.units(bytes)?;
        if self.unit_bytes == 4 {
            return units.map(char::from_u32).collect();
        }
        let characters = char::decode_utf16(units.map(|unit| unit as u16));
        characters.map(Result::ok).collect()
    }
}

/// Converts UTF-16 and UTF-32 to UTF-8. Other bytes are unchanged.
fn transcode(bytes: &[u8]) -> Result<Cow<'_, [u8]>, String> {
    let Some(wide) = Wide::detect(bytes) else {
        return Ok(bytes.into());
    };
    let is_binary = |c: char| c.is_control() && !c.is_ascii_whitespace();
    match wide.decode(bytes) {
        Some(text) if wide.has_mark || !text.contains(is_binary) => Ok(text.into_bytes().into()),
        None if wide.has_mark => Err(format!(
            "invalid UTF-{}; convert the text to UTF-8",
            8 * wide.unit_bytes
        )),
        _ => Ok(bytes.into()),
    }
}

/// Decodes UTF-8, UTF-16, or UTF-32 with a byte order mark, and removes the mark.
///
/// # Errors
/// For any other encoding, since the code pages cannot be told apart.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    let bytes = transcode(bytes)?;
    let text = str::from_utf8(&bytes).map_err(|error| {
        let line = bytes[..error.valid_up_to()].split(|&byte| byte == b'\n');
        let line = line.count();
        format!("line {line} is not valid UTF-8; convert the text to UTF-8")
    })?;
    Ok(text.trim_start_matches(BYTE_ORDER_MARK).to_owned())
}

/// Reads a source to its end and decodes it.
fn read(source: impl Read, max_bytes: usize) -> Result<String, String> {
    // UTF-32 takes up to four times the bytes, and its mark.
    let (limit, mut bytes) = (4 * max_bytes + 4, Vec::new());
    let read = source.take(limit as u64 + 1).read_to_end(&mut bytes);
    if read.map_err(|error| error.to_string())? > limit {
        return Err(too_large(max_bytes));
    }
    decode(&bytes)
}

fn too_large(max_bytes: usize) -> String {
    format!("it is larger than {} KiB; shorten it", max_bytes >> 10)
}

/// Whether a text's lines end with CR alone. Beside LF, a CR is data or part of a CRLF.
fn has_cr_line_ends(text: &str) -> bool {
    !text.contains('\n') && text.contains('\r')
}

/// Reads a document for a parser that knows LF and CRLF. `max_bytes` bounds the memory; the parser has the exact limit.
///
/// # Errors
/// If the source fails, is far over the limit, or cannot be [decoded](decode).
pub fn document(source: impl Read, max_bytes: usize) -> Result<String, String> {
    let text = read(source, max_bytes)?;
    Ok(match has_cr_line_ends(&text) {
        true => text.replace('\r', "\n"),
        false => text,
    })
}

/// Reads a password or a token: all of the source but its last line breaks. Spaces and quotes are part of it.
///
/// # Errors
/// If the source fails, has over [`MAX_SECRET_BYTES`], or cannot be [decoded](decode).
pub fn secret(source: impl Read) -> Result<String, String> {
    let text = read(source, MAX_SECRET_BYTES)?;
    match text.trim_end_matches(['\r', '\n']) {
        secret if secret.len() > MAX_SECRET_BYTES => Err(too_large(MAX_SECRET_BYTES)),
        secret => Ok(secret.to_owned()),
    }
}

/// Reads the first line as a [`secret`]. It takes no byte after that line from the source.
///
/// # Errors
/// As [`secret`].
pub fn first_line(mut source: impl Read) -> Result<String, String> {
    let (mut line, mut byte) = (Vec::new(), [0]);
    while !ends_with_line_feed(&line) && line.len() <= 8 * MAX_SECRET_BYTES {
        match source.read_exact(&mut byte) {
            Ok(()) => line.extend(byte),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
            Err(error) => return Err(error.to_string()),
        }
    }
    secret(&line[..])
}

fn ends_with_line_feed(bytes: &[u8]) -> bool {
    let Some(wide) = Wide::detect(bytes) else {
        return bytes.ends_with(b"\n");
    };
    let last = &bytes[(bytes.len() - 1) / wide.unit_bytes * wide.unit_bytes..];
    wide.units(last)
        .is_some_and(|mut units| units.next() == Some('\n'.into()))
}

/// A list with one item on each line. Items are bytes: only UTF-16 and UTF-32 are converted.
pub struct Lines<'a>(Cow<'a, [u8]>);

impl<'a> Lines<'a> {
    /// # Errors
    /// If the text is not in the encoding that its byte order mark names.
    pub fn new(bytes: &'a [u8]) -> Result<Self, String> {
        transcode(bytes).map(Self)
    }

    /// The lines that are not empty, with their numbers.
    pub fn numbered(&self) -> impl Iterator<Item = (usize, &[u8])> {
        let end = match str::from_utf8(&self.0).is_ok_and(has_cr_line_ends) {
            true => b'\r',
            false => b'\n',
        };
        let lines = self.0.split(move |&byte| byte == end).map(|mut line| {
            // Concatenated files have a mark at the start of each.
            while let [0xef, 0xbb, 0xbf, rest @ ..] | [rest @ .., b'\r'] = line {
                line = rest;
            }
            line
        });
        (1..).zip(lines).filter(|(_, line)| !line.is_empty())
    }
}
