//! Transcodes a response from protobuf to JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::bytes::Bytes;
use prost::encoding::{WireType, decode_key, decode_varint};

use crate::schema::{Field, Kind, Message};

/// The bytes are not a message of the given type.
#[derive(Debug, thiserror::Error)]
#[error("a response does not match its message type")]
pub struct InvalidProtobuf;

/// Writes the JSON of one message. It can pause, so that a large response never exists as JSON all at once.
///
/// The message must be encoded as prost does it: without default values, and each field's values next to each other.
pub struct Writer {
    input: Bytes,
    position: usize,
    /// The message's type, until its opening brace is written.
    unopened: Option<&'static Message>,
    /// The unfinished objects, innermost last.
    open: Vec<Object>,
}

struct Object {
    message: &'static Message,
    /// The offset in the input at which the object ends.
    end: usize,
    /// The field that was written last.
    last: Option<&'static Field>,
}

impl Writer {
    /// Starts at the beginning of an encoded message.
    #[must_use]
    pub fn new(message: &'static Message, input: Bytes) -> Self {
        Self {
            input,
            position: 0,
            unopened: Some(message),
            open: Vec::new(),
        }
    }

    /// Whether all of the JSON has been written.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.unopened.is_none() && self.open.is_empty()
    }

    /// Appends JSON until the message ends, or `output` has at least `enough` bytes. It pauses only between values.
    ///
    /// # Errors
    /// [`InvalidProtobuf`].
    pub fn write(&mut self, output: &mut Vec<u8>, enough: usize) -> Result<(), InvalidProtobuf> {
        // Base64 adds a third, and a response's header takes about 110 bytes.
        output.reserve(enough.min((self.input.len() - self.position) * 3 / 2 + 256));
        if let Some(message) = self.unopened.take() {
            self.open
                .push(Object::open(message, self.input.len(), output));
        }
        while output.len() < enough && !self.open.is_empty() {
            self.step(output).ok_or(InvalidProtobuf)?;
        }
        Ok(())
    }

    /// Writes the innermost object's next value, or its end.
    fn step(&mut self, output: &mut Vec<u8>) -> Option<()> {
        let object = self.open.last_mut()?;
        let mut rest = &self.input[self.position..object.end];
        if rest.is_empty() {
            object.end_field(output);
            output.push(b'}');
            self.open.pop();
            return Some(());
        }
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        let field = object
            .message
            .fields
            .iter()
            .find(|field| field.number == number);
        let varint = decode_varint(&mut rest).ok()?;
        self.position = object.end - rest.len();
        let Some(field) = field else {
            // An extension, which the schema leaves out.
            let content = rest.get(..usize::try_from(varint).ok()?)?;
            self.position += content.len();
            return (wire_type == WireType::LengthDelimited).then_some(());
        };
        let mut content = match wire_type {
            WireType::Varint => {
                object.begin_value(field, output);
                return write_varint(field.kind, varint, output);
            }
            WireType::LengthDelimited => rest.get(..usize::try_from(varint).ok()?)?,
            _ => return None,
        };
        let end = self.position + content.len();
        match field.kind {
            Kind::Message(message) => {
                object.begin_value(field, output);
                self.open.push(Object::open(message, end, output));
                return Some(());
            }
            Kind::String => {
                object.begin_value(field, output);
                serde_json::to_writer(output, str::from_utf8(content).ok()?).ok()?;
            }
            Kind::Bytes => {
                object.begin_value(field, output);
                write_base64(content, output)?;
            }
            packed => {
                while !content.is_empty() {
                    object.begin_value(field, output);
                    write_varint(packed, decode_varint(&mut content).ok()?, output)?;
                }
            }
        }
        self.position = end;
        Some(())
    }
}

impl Object {
    fn open(message: &'static Message, end: usize, output: &mut Vec<u8>) -> Self {
        output.push(b'{');
        Self {
            message,
            end,
            last: None,
        }
    }

    /// Writes what precedes a value: a comma within an array, and otherwise the field's name too.
    fn begin_value(&mut self, field: &'static Field, output: &mut Vec<u8>) {
        if field.is_repeated && self.last.is_some_and(|last| last.number == field.number) {
            return output.push(b',');
        }
        self.end_field(output);
        if self.last.replace(field).is_some() {
            output.push(b',');
        }
        write_quoted(field.name, output);
        output.extend_from_slice(if field.is_repeated { b":[" } else { b":" });
    }

    fn end_field(&self, output: &mut Vec<u8>) {
        if self.last.is_some_and(|last| last.is_repeated) {
            output.push(b']');
        }
    }
}

/// 64-bit integers are strings, because JavaScript would round them.
fn write_varint(kind: Kind, value: u64, output: &mut Vec<u8>) -> Option<()> {
    let mut digits = itoa::Buffer::new();
    match kind {
        Kind::Bool => output.extend_from_slice(if value == 0 { b"false" } else { b"true" }),
        Kind::Uint32 => output.extend_from_slice(digits.format(value).as_bytes()),
        Kind::Uint64 => write_quoted(digits.format(value), output),
        Kind::Int64 => write_quoted(digits.format(value.cast_signed()), output),
        Kind::Enum(values) => match values.iter().find(|(_, number)| *number == value as i32) {
            Some((name, _)) => write_quoted(name, output),
            None => output.extend_from_slice(digits.format(value as i32).as_bytes()),
        },
        Kind::String | Kind::Bytes | Kind::Message(_) => return None,
    }
    Some(())
}

/// For a text that needs no escapes.
fn write_quoted(text: &str, output: &mut Vec<u8>) {
    output.push(b'"');
    output.extend_from_slice(text.as_bytes());
    output.push(b'"');
}

fn write_base64(bytes: &[u8], output: &mut Vec<u8>) -> Option<()> {
    let start = output.len() + 1;
    let end = start + base64::encoded_len(bytes.len(), true)?;
    // The first and the last quote remain.
    output.resize(end + 1, b'"');
    STANDARD.encode_slice(bytes, &mut output[start..end]).ok()?;
    Some(())
}
