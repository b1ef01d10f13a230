//! Making plain JavaScript objects of what the core gives. Their TypeScript types come from here.

mod discovery;
mod holdings;
mod keys;
mod servers;
mod views;

use std::time::Duration;

use napi::Env;
use napi::bindgen_prelude::BufferSlice;

use crate::errors::{Result, of_node};

pub(crate) use discovery::*;
pub(crate) use holdings::*;
pub(crate) use keys::*;
pub(crate) use servers::*;
pub(crate) use views::{Access, Lists};

/// A count or a revision, exact up to 2^53.
pub(crate) fn number(count: u64) -> f64 {
    count as f64
}

pub(crate) fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}

pub(crate) fn buffer<'env>(env: &'env Env, bytes: &[u8]) -> Result<BufferSlice<'env>> {
    BufferSlice::copy_from(env, bytes).map_err(of_node)
}
