//! Nacos's names, instances and configurations as Quorate's.

pub mod config;
pub mod host;
pub mod names;
pub mod settings;
#[cfg(test)]
mod tests;
pub mod update;

/// The cluster's `--protocol-rules`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Rules {
    /// As in Nacos.
    #[default]
    Current,
    /// As in earlier releases.
    Legacy,
}
