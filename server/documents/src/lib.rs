//! The content of configuration documents, without I/O.
//!
//! - `syntax`: each format's parser, which makes a `tree`; `schema`: its JSON Schema;
//! - `values`: a tree as keys and values; `render`: as text again; `secrets`: its placeholders;
//! - `diff`: two versions compared; `selection`: the listeners that get a version in release;
//! - `state`: what a stored document says of its versions; `json`: documents for HTTP and the command line.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

mod diff;
pub mod json;
mod render;
mod schema;
pub mod secrets;
pub mod selection;
pub mod state;
mod syntax;
#[cfg(test)]
mod tests;
mod tree;
mod values;

pub use self::diff::diff;
pub use self::render::render;
pub use self::schema::Schema;
pub use self::syntax::{format_name, format_named, format_of_file, parse};
pub use self::tree::{Node, Problem};
pub use self::values::values;

/// Of a version's content, in bytes.
pub const MAX_CONTENT_BYTES: usize = 1 << 20;
/// Of its schema.
pub const MAX_SCHEMA_BYTES: usize = 128 << 10;
/// Of a request with many documents.
pub const MAX_REQUEST_BYTES: usize = 8 << 20;
