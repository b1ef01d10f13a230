//! The reader for text that people save in files or pipe into commands: its encoding, line ends and size limit.
//!
//! An error is a phrase with the cause and the fix. The caller adds the name of the source. No error quotes the text,
//! which may be a secret.

use std::borrow::Cow;
use std::io::{ErrorKind, Read};

/// Maximum size of a password or a token in a file.
pub const MAX_SECRET_BYTES: usize = 4096;

const ZERO_BYTES: &str =
    "it has zero bytes, like UTF-32 or UTF-16 without a byte order mark; convert the text to UTF-8";

/// Converts UTF-16 with a byte order mark, which PowerShell 5 writes, to UTF-8. Other bytes are unchanged.
fn transcode(bytes: &[u8]) -> Result<Cow<'_, [u8]>, String> {
    let unit = match bytes {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return Ok(bytes.into()),
    };
    let (pairs, rest) = bytes.as_chunks();
    match String::from_utf16(&Vec::from_iter(pairs.iter().copied().map(unit))) {
        Ok(text) if text.contains('\0') => Err(ZERO_BYTES.to_owned()),
        Ok(text) if rest.is_empty() => Ok(text.into_bytes().into()),
        _ => Err("invalid UTF-16; convert the text to UTF-8".to_owned()),
    }
}

/// Decodes UTF-8, or UTF-16 with a byte order mark, and removes the mark.
///
/// # Errors
/// For any other encoding.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    let bytes = transcode(bytes)?;
    if bytes.contains(&0) {
        return Err(ZERO_BYTES.to_owned());
    }
    let text = str::from_utf8(&bytes).map_err(|error| {
        let line = bytes[..error.valid_up_to()].split(|&byte| byte == b'\n');
        let line = line.count();
        format!("line {line} is not valid UTF-8; convert the text to UTF-8")
    })?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

/// Reads a source to its end and decodes it.
fn read(source: impl Read, max_bytes: usize) -> Result<String, String> {
    // UTF-16 takes up to twice the bytes, plus its mark and a last CRLF.
    let (limit, mut bytes) = (2 * max_bytes + 6, Vec::new());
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
    while !ends_with_line_feed(&line) && line.len() <= 4 * MAX_SECRET_BYTES {
        match source.read_exact(&mut byte) {
            Ok(()) => line.extend(byte),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
            Err(error) => return Err(error.to_string()),
        }
    }
    secret(&line[..])
}

fn ends_with_line_feed(bytes: &[u8]) -> bool {
    let is_even = bytes.len().is_multiple_of(2);
    match bytes {
        [0xff, 0xfe, ..] => is_even && bytes.ends_with(b"\n\0"),
        [0xfe, 0xff, ..] => is_even && bytes.ends_with(b"\0\n"),
        _ => bytes.ends_with(b"\n"),
    }
}

/// A list with one item on each line. Items are bytes: only UTF-16 with a byte order mark is converted.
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
