//! How the names and instances of Consul, Nacos and Eureka correspond to Quorate's. Pure.
//!
//! A protocol's front end and the bridge both use its module, so an instance looks the same whichever way it has come.
//! `name` and `instance` have what the protocols share, and `filter` has Consul's filter expressions.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

pub mod consul;
pub mod eureka;
pub mod filter;
pub mod instance;
pub mod nacos;
pub mod name;

use quorate_types::{Error, ErrorCode};

pub fn invalid(why: impl Into<String>) -> Error {
    Error::new(ErrorCode::InvalidArgument, why)
}
