//! The content of configuration documents, without I/O.
//!
//! - `stack`: a version on its parents, which is all that other crates read a content by;
//! - `syntax`: each format's parser, which makes a `tree` of each section; `profiles`: the sections that a reader gets;
//! - `merge`: one tree of them; `schema`: its JSON Schema;
//! - `values`: a tree as keys and values; `render`: as text again; `secrets`: its placeholders;
//! - `diff`: two versions compared; `selection`: the listeners that get a version in release;
//! - `foreign`: contents that another system has stored unchecked; `usage`: the programs that listen to a document; `search`: the lines that have a text;
//! - `state`: what a stored document says of its versions; `json`: documents for HTTP and the command line.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

mod diff;
pub mod foreign;
pub mod json;
mod merge;
mod profiles;
mod render;
mod schema;
pub mod search;
pub mod secrets;
pub mod selection;
mod stack;
pub mod state;
mod syntax;
#[cfg(test)]
mod tests;
mod tree;
pub mod usage;
mod values;

pub use self::diff::diff;
pub use self::profiles::Profiles;
pub use self::schema::Schema;
pub use self::stack::Stack;
pub use self::syntax::{format_name, format_named, format_of_file, is_env_file};
pub use self::tree::Problem;

/// Maximum size of a version's content, in bytes.
pub const MAX_CONTENT_BYTES: usize = 1 << 20;
/// Maximum size of a version's schema, in bytes.
pub const MAX_SCHEMA_BYTES: usize = 128 << 10;
/// Maximum size of a request with many documents, in bytes.
pub const MAX_REQUEST_BYTES: usize = 8 << 20;
