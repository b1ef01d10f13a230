//! The least of a gRPC client that can load a server: HTTP/2 (RFC 9113) without I/O.
//!
//! It sends what a real client sends, with indexed headers (RFC 7541), and keeps to flow control. It does not read
//! the answers' headers: a call that ends without a message has failed, and nobody learns why.

use std::collections::{HashMap, VecDeque};
use std::task::{Poll, Waker};

use anyhow::{Context, Result, bail, ensure};
use prost::Message;
use prost::bytes::{Buf, BufMut, Bytes, BytesMut};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Bytes before a frame's payload, and before a message.
const FRAME_HEAD: usize = 9;
const MESSAGE_HEAD: usize = 5;
/// What every server takes.
const LARGEST_FRAME: usize = 16_384;
/// Of a connection, and of streams until the settings say otherwise.
const FIRST_WINDOW: i64 = 65_535;
/// What the server may send unasked. Half of it is given back at a time.
const OUR_WINDOW: u32 = 2 << 20;
/// Entries of HPACK's static table.
const STATIC_FIELDS: usize = 61;
/// So many short ones fit into the server's dynamic table.
const MOST_FIELDS: usize = 16;
const TOKEN: (&str, &str) = ("token", "");

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;

const INITIAL_WINDOW_SIZE: u16 = 4;

/// One connection's state.
pub(crate) struct Frames {
    /// To be written to the socket.
    pub(crate) output: Vec<u8>,
    streams: HashMap<u32, Stream>,
    next_stream: u32,
    /// Streams with something to send.
    sending: VecDeque<u32>,
    /// HPACK's dynamic table, the newest first.
    fields: VecDeque<(&'static str, &'static str)>,
    /// What may be sent on the connection.
    window: i64,
    /// What each stream begins with.
    stream_window: i64,
    /// Bytes received that were not given back yet.
    owed: u32,
    is_tls: bool,
    /// Sent with each call.
    token: Option<String>,
}

#[derive(Default)]
struct Stream {
    unsent: Vec<u8>,
    /// Whether nothing follows `unsent`.
    is_last: bool,
    /// Bytes that the server has given back, less those sent.
    credit: i64,
    received: BytesMut,
    owed: u32,
    has_ended: bool,
    reader: Option<Waker>,
}

impl Frames {
    pub(crate) fn new(is_tls: bool, token: Option<String>) -> Self {
        let mut output = PREFACE.to_vec();
        let mut settings = INITIAL_WINDOW_SIZE.to_be_bytes().to_vec();
        settings.put_u32(OUR_WINDOW);
        frame(&mut output, SETTINGS, 0, 0, &settings);
        frame(&mut output, WINDOW_UPDATE, 0, 0, &OUR_WINDOW.to_be_bytes());
        Self {
            output,
            streams: HashMap::new(),
            next_stream: 1,
            sending: VecDeque::new(),
            fields: VecDeque::new(),
            window: FIRST_WINDOW,
            stream_window: FIRST_WINDOW,
            owed: 0,
            is_tls,
            token,
        }
    }

    /// Begins a call, and gives its stream's number.
    pub(crate) fn open(&mut self, path: &'static str) -> u32 {
        // POST, and https or http, from the static table.
        let mut block = vec![0x83, if self.is_tls { 0x87 } else { 0x86 }];
        let fields = [
            (":path", path),
            (":authority", "localhost"),
            ("te", "trailers"),
            ("content-type", "application/grpc"),
            ("user-agent", "quorate-bench"),
        ];
        // The table has the token without its value, which never changes.
        let token = self.token.as_ref().map(|_| TOKEN);
        for field in fields.into_iter().chain(token) {
            if let Some(age) = self.fields.iter().position(|known| *known == field) {
                block.push(0x80 | (STATIC_FIELDS + 1 + age) as u8);
                continue;
            }
            assert!(self.fields.len() < MOST_FIELDS);
            self.fields.push_front(field);
            block.push(0x40);
            let token = self.token.as_deref().filter(|_| field == TOKEN);
            literal(&mut block, field.0);
            literal(&mut block, token.unwrap_or(field.1));
        }
        let id = self.next_stream;
        self.next_stream += 2;
        frame(&mut self.output, HEADERS, END_HEADERS, id, &block);
        self.streams.insert(id, Stream::default());
        id
    }

    /// Queues a message for the next [`flush`](Self::flush).
    pub(crate) fn send(&mut self, id: u32, message: &impl Message, is_last: bool) {
        let Some(stream) = self.streams.get_mut(&id) else {
            return;
        };
        if stream.unsent.is_empty() {
            self.sending.push_back(id);
        }
        let length = message.encoded_len();
        stream.unsent.reserve(MESSAGE_HEAD + length);
        stream.unsent.put_u8(0);
        stream.unsent.put_u32(length as u32);
        message.encode_raw(&mut stream.unsent);
        stream.is_last = is_last;
    }

    /// Makes output of what is queued, as far as the windows allow.
    pub(crate) fn flush(&mut self) {
        self.sending.retain(|id| {
            let Some(stream) = self.streams.get_mut(id) else {
                return false;
            };
            loop {
                let room = self.window.min(self.stream_window + stream.credit).max(0);
                let length = stream.unsent.len().min(LARGEST_FRAME).min(room as usize);
                if length == 0 {
                    return !stream.unsent.is_empty();
                }
                let ends = stream.is_last && length == stream.unsent.len();
                let flags = if ends { END_STREAM } else { 0 };
                frame(&mut self.output, DATA, flags, *id, &stream.unsent[..length]);
                stream.unsent.drain(..length);
                stream.credit -= length as i64;
                self.window -= length as i64;
            }
        });
    }

    /// A stream's next message; `None`, once, when the server has ended it.
    pub(crate) fn poll_message(&mut self, id: u32, reader: &Waker) -> Poll<Result<Option<Bytes>>> {
        let stream = self.streams.get_mut(&id).context("the stream was reset")?;
        if let Some(mut length) = stream.received.get(1..MESSAGE_HEAD)
            && let length = length.get_u32() as usize
            && stream.received.len() >= MESSAGE_HEAD + length
        {
            stream.received.advance(MESSAGE_HEAD);
            return Poll::Ready(Ok(Some(stream.received.split_to(length).freeze())));
        }
        if stream.has_ended {
            self.streams.remove(&id);
            return Poll::Ready(Ok(None));
        }
        stream.reader = Some(reader.clone());
        Poll::Pending
    }

    /// Takes the frames that are whole out of what was read from the socket.
    pub(crate) fn receive(&mut self, input: &mut BytesMut) -> Result<()> {
        while let Some((mut head, rest)) = input.split_at_checked(FRAME_HEAD)
            && let Some(payload) = rest.get(..head.get_uint(3) as usize)
        {
            self.take(head.get_u8(), head.get_u8(), head.get_u32(), payload)?;
            input.advance(FRAME_HEAD + payload.len());
        }
        Ok(())
    }

    fn take(&mut self, kind: u8, flags: u8, id: u32, mut payload: &[u8]) -> Result<()> {
        match (kind, self.streams.get_mut(&id)) {
            (DATA | HEADERS, Some(stream)) => {
                if kind == DATA {
                    ensure!(flags & PADDED == 0, "the server pads its frames");
                    stream.received.extend_from_slice(payload);
                    for (id, owed) in [(0, &mut self.owed), (id, &mut stream.owed)] {
                        *owed += payload.len() as u32;
                        if *owed >= OUR_WINDOW / 2 {
                            frame(
                                &mut self.output,
                                WINDOW_UPDATE,
                                0,
                                id,
                                &std::mem::take(owed).to_be_bytes(),
                            );
                        }
                    }
                }
                stream.has_ended = flags & END_STREAM != 0;
                stream.wake();
            }
            (RST_STREAM, Some(stream)) if !stream.has_ended => {
                stream.wake();
                self.streams.remove(&id);
            }
            (WINDOW_UPDATE, Some(stream)) => stream.credit += i64::from(payload.try_get_u32()?),
            (WINDOW_UPDATE, None) if id == 0 => self.window += i64::from(payload.try_get_u32()?),
            (SETTINGS, _) if flags & ACK == 0 => {
                while payload.has_remaining() {
                    if let (INITIAL_WINDOW_SIZE, size) =
                        (payload.try_get_u16()?, payload.try_get_u32()?)
                    {
                        self.stream_window = size.into();
                    }
                }
                frame(&mut self.output, SETTINGS, ACK, 0, &[]);
            }
            (PING, _) if flags & ACK == 0 => frame(&mut self.output, PING, ACK, 0, payload),
            (GOAWAY, _) => bail!("the server sent GOAWAY: {}", payload.escape_ascii()),
            _ => {}
        }
        Ok(())
    }

    /// Wakes all who wait for a message.
    pub(crate) fn wake_all(&mut self) {
        self.streams.values_mut().for_each(Stream::wake);
    }
}

impl Stream {
    fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

/// An HPACK string without Huffman coding. A length beyond its 7-bit prefix continues as a varint.
fn literal(block: &mut Vec<u8>, text: &str) {
    block.push(text.len().min(0x7f) as u8);
    if let Some(rest) = text.len().checked_sub(0x7f) {
        prost::encoding::encode_varint(rest as u64, block);
    }
    block.put_slice(text.as_bytes());
}

fn frame(output: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    output.put_uint(payload.len() as u64, 3);
    output.put_slice(&[kind, flags]);
    output.put_u32(stream);
    output.put_slice(payload);
}
