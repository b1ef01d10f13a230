//! Locks, leaderships and leases that are held.

use std::rc::Rc;

use futures::FutureExt;
use napi::bindgen_prelude::{BigInt, BufferSlice, PromiseRaw};
use napi::{Env, sys};
use napi_derive::napi;
use quorate::lock::LockGuard;
use quorate::{Error, ErrorCode, election, lease};
use quorate_bridge::Holding;

use crate::arguments::Bytes;
use crate::delivery::{Cancel, Deliveries, IntoJs, Pending, give};
use crate::errors::{Result, of_node, raise};
use crate::held::held;

/// Declares the handle of what one of many holds, by a key that stands for it.
macro_rules! fenced {
    ($(#[$doc:meta])* $handle:ident: $held:ty) => {
        $(#[$doc])*
        #[napi]
        pub struct $handle {
            name: String,
            key: Vec<u8>,
            token: i64,
            holding: Holding<$held>,
            deliveries: Rc<Deliveries>,
        }

        impl IntoJs for $held {
            fn into_js(self, env: &Env) -> Result<sys::napi_value> {
                let lost = self.lost();
                let handle = $handle {
                    name: self.name().to_owned(),
                    key: self.key().to_vec(),
                    token: self.token(),
                    holding: Holding::new(self, lost),
                    deliveries: Deliveries::of(env)?,
                };
                give(env, handle)
            }
        }

        #[napi]
        impl $handle {
            /// The name of the lock or election.
            #[napi(getter)]
            pub fn name(&self) -> &str {
                &self.name
            }

            /// The key that stands for this holder.
            #[napi(getter)]
            pub fn key<'env>(&self, env: &'env Env) -> Result<BufferSlice<'env>> {
                BufferSlice::copy_from(env, &self.key).map_err(of_node)
            }

            /// The fencing token.
            #[napi(getter)]
            pub fn token(&self) -> i64 {
                self.token
            }
        }
    };
}

fenced! {
    /// A held lock.
    Guard: LockGuard
}
held!(Guard, unlock: LockGuard::unlock);

fenced! {
    /// Leadership that is held.
    Leadership: election::Leadership
}
held!(Leadership, resign: election::Leadership::resign);

#[napi]
impl Leadership {
    /// Changes what others see of the leader.
    #[napi]
    pub fn proclaim<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string | Uint8Array")] value: Bytes,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let name = self.name.clone();
        let proclaimed = self.holding.using(
            |leadership| async { leadership.proclaim(value.0).await }.boxed(),
            move || {
                Error::new(
                    ErrorCode::LockLost,
                    format!("leadership of \"{name}\" was already resigned"),
                )
            },
        );
        let proclaimed = proclaimed.map_err(|error| raise(&error))?;
        self.deliveries
            .start(env, Pending::KeepsAlive, cancel, proclaimed)
    }
}

/// A lease that is renewed.
#[napi]
pub struct Lease {
    id: i64,
    ttl_ms: f64,
    holding: Holding<lease::Lease>,
    deliveries: Rc<Deliveries>,
}
held!(Lease, revoke: lease::Lease::revoke);

impl IntoJs for lease::Lease {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let lost = self.lost();
        let lease = Lease {
            id: self.id(),
            ttl_ms: crate::values::milliseconds(self.ttl()),
            holding: Holding::new(self, lost),
            deliveries: Deliveries::of(env)?,
        };
        give(env, lease)
    }
}

#[napi]
impl Lease {
    /// Its id.
    #[napi(getter)]
    pub fn id(&self) -> BigInt {
        BigInt::from(self.id)
    }

    /// Milliseconds, as granted.
    #[napi(getter)]
    pub fn ttl_ms(&self) -> f64 {
        self.ttl_ms
    }
}
