//! Nacos's names, instances and configurations as Quorate's.

pub mod config;
pub mod host;
pub mod names;
pub mod settings;
#[cfg(test)]
mod tests;
pub mod update;
