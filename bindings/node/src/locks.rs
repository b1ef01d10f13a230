//! Locks, leaderships and leases that are held.

use std::rc::Rc;

use futures::FutureExt;
use napi::bindgen_prelude::{BigInt, BufferSlice, PromiseRaw};
use napi::{Env, sys};
use napi_derive::napi;
use quorate::lock::{Fence, LockGuard};
use quorate::{Error, ErrorCode, Worker, election, lease};
use quorate_bridge::Holding;

use crate::arguments::{Bytes, Text, milliseconds};
use crate::delivery::{Cancel, Deliveries, IntoJs, Pending, give};
use crate::errors::{Result, of_node, raise};
use crate::held::held;
use crate::options::InstanceDescription;
use crate::registration::Registration;
use crate::txn::{Put, Transaction};
use crate::values::{PutResult, TxnResult};

/// Declares the handle of what one of many holds, by a key that stands for it.
macro_rules! fenced {
    ($(#[$doc:meta])* $handle:ident: $held:ty) => {
        $(#[$doc])*
        #[napi]
        pub struct $handle {
            name: String,
            key: Vec<u8>,
            token: i64,
            pub(crate) fence: Fence,
            holding: Holding<$held>,
            deliveries: Rc<Deliveries>,
        }

        impl $handle {
            pub(crate) fn new(env: &Env, held: $held) -> Result<Self> {
                let (lost, fence) = (held.lost(), held.fence());
                fence.set_worker(Some(Worker::current()));
                fence.set_collectable();
                Ok(Self {
                    name: held.name().to_owned(),
                    key: held.key().to_vec(),
                    token: held.token(),
                    fence,
                    holding: Holding::new(held, lost),
                    deliveries: Deliveries::of(env)?,
                })
            }
        }

        impl IntoJs for $held {
            fn into_js(self, env: &Env) -> Result<sys::napi_value> {
                give(env, $handle::new(env, self)?)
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

            /// Has the client's `close` release it.
            #[napi]
            pub fn release_at_close(&self) {
                self.fence.release_at_close();
            }

            /// Keeps it renewed until it is released, also after a loss.
            #[napi]
            pub fn set_scoped(&self) {
                self.fence.set_scoped();
            }

            /// Writes a key if this is still held.
            #[napi]
            pub fn put<'env>(
                &self,
                env: &'env Env,
                #[napi(ts_arg_type = "string | Uint8Array")] key: Bytes,
                #[napi(ts_arg_type = "string | Uint8Array")] value: Bytes,
                options: Put,
                cancel: Option<&Cancel>,
            ) -> Result<PromiseRaw<'env, PutResult<'env>>> {
                let (fence, options) = (self.fence.clone(), options.options()?);
                let put = async move { fence.put_with(key.0, value.0, options).await };
                self.deliveries.start(env, Pending::KeepsAlive, cancel, put)
            }

            /// Runs a transaction if this is still held.
            #[napi]
            pub fn txn<'env>(
                &self,
                env: &'env Env,
                txn: Transaction,
                cancel: Option<&Cancel>,
            ) -> Result<PromiseRaw<'env, TxnResult<'env>>> {
                let (fence, txn) = (self.fence.clone(), txn.txn()?);
                let txn = async move { fence.txn(txn).await };
                self.deliveries.start(env, Pending::KeepsAlive, cancel, txn)
            }
        }
    };
}

fenced! {
    /// A held lock, permit, barrier, claim, run, partition or participant of a double barrier.
    Guard: LockGuard
}
held!(Guard, unlock: LockGuard::unlock);

#[napi]
impl Guard {
    /// Acknowledges a claim, records a run as done, or leaves a double barrier.
    #[napi]
    pub fn finish<'env>(
        &self,
        env: &'env Env,
        timeout_ms: Option<f64>,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let timeout = timeout_ms.map(milliseconds).transpose()?;
        self.deliveries
            .call(env, cancel, self.holding.finish(timeout))
    }

    /// Names the error of the work. A released item keeps it; a finished run counts as failed.
    #[napi]
    pub fn set_error(&self, error: String) {
        self.fence.set_error(&error);
    }

    /// Sets how long a claim's item waits after its release.
    #[napi]
    pub fn set_delay(&self, delay_ms: f64) -> Result<()> {
        let delay = milliseconds(delay_ms)?;
        self.fence.set_delay(delay).map_err(|error| raise(&error))
    }
}

impl IntoJs for Option<LockGuard> {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        give(env, self.map(|held| Guard::new(env, held)).transpose()?)
    }
}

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
        self.deliveries.call(env, cancel, proclaimed)
    }

    /// Registers an instance for as long as this leadership lasts.
    #[napi]
    pub fn register<'env>(
        &self,
        env: &'env Env,
        #[napi(ts_arg_type = "string")] service: Text,
        instance: InstanceDescription,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Registration>> {
        // JavaScript emits the warning about the address.
        let registration = instance.registration(service.0)?.quiet();
        let fence = self.fence.clone();
        let registered = async move { fence.register(registration).await };
        self.deliveries
            .start(env, Pending::KeepsAlive, cancel, registered)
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
