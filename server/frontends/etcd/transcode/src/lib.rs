//! Transcodes between the JSON of etcd's gateway and protobuf, without I/O.
//!
//! Both directions work on encoded messages, guided by tables that `build.rs` generates from the `.proto` files. No
//! code is specific to a message, and no tree of values is built in between.
//!
//! The JSON is [ProtoJSON](https://protobuf.dev/programming-guides/json/) with etcd's options: fields keep their
//! `.proto` names, default values are omitted, and unknown fields and enum names are ignored.
//!
//! - `schema`: the routes and their messages;
//! - `parse`: JSON to protobuf; `scalar`: its numbers and base64; `split`: the requests in a stream;
//! - `write`: protobuf to JSON.

mod parse;
mod scalar;
mod schema;
mod split;
#[cfg(test)]
mod tests;
mod write;

pub use self::parse::{InvalidJson, parse};
pub use self::schema::{Message, ROUTES, Route, relative_path, route};
pub use self::split::Splitter;
pub use self::write::{InvalidProtobuf, Writer};
