//! Protobuf for tonic, for messages that are mostly small.
//!
//! prost writes and reads byte by byte, and on tonic's buffers each byte is a call into another crate. On a `Vec` and
//! on `Bytes` it is a few instructions.

use std::cell::RefCell;
use std::marker::PhantomData;

use prost::Message;
use prost::bytes::{Buf, BufMut};
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// What each direction of each call begins with, in bytes.
const FIRST_BUFFER: usize = 1 << 10;
/// From how many bytes on messages that are ready are handed to the connection.
const SENT_TOGETHER: usize = 32 << 10;
/// A larger message is not worth being copied.
const SMALL: usize = 32 << 10;

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Sends `T` and receives `U`.
pub struct Protobuf<T, U>(PhantomData<fn(T) -> U>);

impl<T, U> Default for Protobuf<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T: Message + 'static, U: Message + Default + 'static> Codec for Protobuf<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self::default()
    }

    fn decoder(&mut self) -> Self {
        Self::default()
    }
}

impl<T: Message, U> Encoder for Protobuf<T, U> {
    type Item = T;
    type Error = Status;

    fn encode(&mut self, message: T, into: &mut EncodeBuf<'_>) -> Result<(), Status> {
        let length = message.encoded_len();
        if length > SMALL {
            into.reserve(length);
            message.encode_raw(into);
        } else {
            SCRATCH.with_borrow_mut(|scratch| {
                scratch.clear();
                message.encode_raw(scratch);
                into.put_slice(scratch);
            });
        }
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(FIRST_BUFFER, SENT_TOGETHER)
    }
}

impl<T, U: Message + Default> Decoder for Protobuf<T, U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // Shared, not copied.
        let message = U::decode(from.copy_to_bytes(from.remaining()));
        message
            .map(Some)
            .map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(FIRST_BUFFER, SENT_TOGETHER)
    }
}
