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
    /// Requests behave as in Nacos.
    #[default]
    Current,
    /// Requests behave as in earlier releases of Quorate.
    Legacy,
}
