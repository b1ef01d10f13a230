//! A web server's registration and drain.

use std::sync::Arc;
use std::time::Duration;

use napi::Env;
use napi::bindgen_prelude::PromiseRaw;
use napi_derive::napi;
use quorate_bridge::serving::{self, Port, Traffic};

use crate::delivery::Deliveries;
use crate::errors::Result;

/// How long a signal waits for requests in flight by default.
#[napi]
pub const SHUTDOWN_TIMEOUT_MS: u32 = serving::SHUTDOWN_TIMEOUT.as_millis() as u32;

/// A web server's registration and drain state. `Core.serve` registers the server.
#[napi]
pub struct Serving {
    pub(crate) core: Arc<serving::Serving>,
    port: Port,
}

#[napi]
impl Serving {
    /// A worker shares its port with other processes.
    #[napi(constructor)]
    pub fn new(is_worker: bool) -> Self {
        let port = if is_worker {
            Port::Shared
        } else {
            Port::Closes
        };
        Self {
            core: Arc::default(),
            port,
        }
    }

    /// Deregisters without draining.
    #[napi]
    pub fn leave<'env>(&self, env: &'env Env) -> Result<PromiseRaw<'env, ()>> {
        let (core, port) = (Arc::clone(&self.core), self.port);
        let left = async move {
            core.leave(port).await;
            Ok(())
        };
        Deliveries::of(env)?.call(env, None, Ok(left))
    }

    /// One step of the drain, given the time since the last call; `true` when the port may close.
    #[napi]
    pub fn drain<'env>(&self, env: &'env Env, idle_ms: f64) -> Result<PromiseRaw<'env, bool>> {
        let (core, port) = (Arc::clone(&self.core), self.port);
        let traffic = Traffic {
            idle: Duration::from_millis(idle_ms as u64),
            is_busy: false,
        };
        let step = async move { Ok(core.drain(port, traffic).await) };
        Deliveries::of(env)?.call(env, None, Ok(step))
    }
}
