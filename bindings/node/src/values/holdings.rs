//! Leaders and leases.

use napi::bindgen_prelude::{BigInt, BufferSlice};
use napi::{Env, sys};
use napi_derive::napi;
use quorate::election;
use quorate::lease::LeaseInfo as Remaining;

use super::{buffer, milliseconds};
use crate::delivery::{IntoJs, give};
use crate::errors::Result;

/// Who leads an election.
#[napi(object, object_from_js = false)]
pub struct Leader<'env> {
    /// What the leader says of itself.
    pub value: BufferSlice<'env>,
    /// The key that stands for the leader.
    pub key: BufferSlice<'env>,
    /// The fencing token.
    pub token: i64,
}

impl IntoJs for election::Leader {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let leader = Leader {
            value: buffer(env, &self.value)?,
            key: buffer(env, &self.key)?,
            token: self.token,
        };
        give(env, leader)
    }
}

/// What is left of a lease, and the keys on it.
#[napi(object, object_from_js = false)]
pub struct LeaseInfo<'env> {
    /// Its id.
    pub id: BigInt,
    /// Milliseconds it was granted.
    pub granted_ms: f64,
    /// Milliseconds that are left, in whole seconds.
    pub remaining_ms: f64,
    /// The keys that go with it.
    pub keys: Vec<BufferSlice<'env>>,
}

impl IntoJs for Remaining {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let keys = self.keys.iter().map(|key| buffer(env, key));
        let info = LeaseInfo {
            id: BigInt::from(self.id),
            granted_ms: milliseconds(self.granted),
            remaining_ms: milliseconds(self.remaining),
            keys: keys.collect::<Result<_>>()?,
        };
        give(env, info)
    }
}
