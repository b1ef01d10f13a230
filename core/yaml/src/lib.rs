//! The YAML loader of documents, policies, etcd's configuration file and kubeconfigs. Pure.
//!
//! ```text
//! text ── parser ──> events ── compose ──> nodes
//! ```
//!
//! [`earlier`] has the parsers of the document versions that were stored before cluster version 9.
//!
//! Aliases and merge keys are resolved without copying, and counted against the [`Rules`] as if they were copied. So a
//! caller may walk the result recursively. Scalars stay text, and each caller decides their types.

mod compose;
pub mod earlier;
mod node;
mod parser;

pub use yaml_rust2::yaml::Hash;
pub use yaml_rust2::{Yaml, YamlEmitter};

pub use self::node::{Kind, Node, Scalar, Style};
pub use self::parser::load;

/// The limits of one kind of file, and its treatment of keys.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// Maximum number of lists and mappings around a node.
    pub max_depth: usize,
    /// Maximum number of nodes other than keys. Each anchor and each alias counts as a copy.
    pub max_values: usize,
    /// Maximum number of values plus bytes of text, with aliases expanded.
    pub max_size: usize,
    /// Maximum memory for a copy of each anchored value and of each alias.
    pub max_copied_bytes: usize,
    /// For [`earlier`]: whether the tokens that wait for a closing bracket are limited to about 60 MiB.
    pub limits_lookahead: bool,
    /// The treatment of a key that a mapping has twice.
    pub repeats: Repeats,
    /// Whether `"<<"` merges as `<<` does.
    pub merges_quoted_key: bool,
    /// Whether the text after the first document is ignored.
    pub only_first: bool,
}

impl Rules {
    /// Standard YAML, limited only in depth.
    pub const DEFAULT: Self = Self {
        max_depth: 64,
        max_values: usize::MAX,
        max_size: usize::MAX,
        max_copied_bytes: usize::MAX,
        limits_lookahead: false,
        repeats: Repeats::Fail,
        merges_quoted_key: false,
        only_first: false,
    };
}

/// The treatment of a key that a mapping has twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeats {
    /// The text is rejected. A mapping's own key overrides a merged one.
    Fail,
    /// Like `Fail`, but the mapping has both entries, for the caller to report.
    Keep,
    /// The later key wins, merged or not, as in Go's library. Keys may be collections, and `<<` with a scalar is a key.
    LastWins,
}

/// The reason why a text is rejected, and its place.
#[derive(Debug)]
pub struct Error {
    /// From 1; 0 if unknown.
    pub line: usize,
    /// The reason.
    pub why: Why,
}

/// The reason why a text is rejected.
#[derive(Debug, thiserror::Error)]
pub enum Why {
    /// The parser's message.
    #[error("{0}")]
    Syntax(String),
    /// An alias is inside its own anchor.
    #[error("an alias is inside its own anchor")]
    Cycle,
    /// A key is a list or a mapping.
    #[error("a key must be one value; put it in quotes")]
    ComplexKey,
    /// A mapping has this key twice.
    #[error("a key is given twice")]
    RepeatedKey(String),
    /// The value of `<<` is neither a mapping nor a list of them.
    #[error("only a map can be merged")]
    NotMergeable,
    /// The text exceeds one of the [`Rules`].
    #[error("it is nested too deeply, or its aliases make it too large")]
    Exceeds(Limit),
}

/// One of the limits of [`Rules`].
#[derive(Clone, Copy, Debug)]
pub enum Limit {
    /// `max_depth`.
    Depth,
    /// `max_values`, or the lookahead.
    Values,
    /// `max_size`.
    Size,
    /// `max_copied_bytes`.
    CopiedBytes,
}

impl Why {
    fn at(self, line: usize) -> Error {
        Error { line, why: self }
    }
}
