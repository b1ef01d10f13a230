//! The client, each operation once: what waits is a promise, what goes on is a [`Stream`].
//!
//! [`Stream`]: crate::stream::Stream

mod discovery;
pub(crate) mod exchange;
mod holdings;
mod keys;
mod policy;
mod recipes;

use std::cell::RefCell;
use std::collections::HashMap;
use std::future::Future;
use std::rc::Rc;

use napi::Env;
use napi::bindgen_prelude::PromiseRaw;
use napi_derive::napi;
use quorate::{Client, Error};
use quorate_bridge::{ClientId, Tickets};

use crate::delivery::{Cancel, Deliveries, IntoJs};
use crate::errors::{Result, raise};
use crate::options::CoreOptions;
use crate::pick::Picker;
use crate::runtime::{self, RUNTIMES};
use crate::values::{ServerStatus, number};

/// A client.
#[napi]
pub struct Core {
    client: Client,
    id: ClientId,
    picker: Picker,
    /// The slots of the requests that the middleware has admitted.
    slots: Rc<RefCell<Tickets<quorate::Admission>>>,
    deliveries: Rc<Deliveries>,
}

impl Core {
    /// An operation on the client, awaited by somebody.
    fn run<'env, T, V, F>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
        call: impl FnOnce(Client) -> F,
    ) -> Result<PromiseRaw<'env, V>>
    where
        T: IntoJs,
        F: Future<Output = std::result::Result<T, Error>> + Send + 'static,
    {
        self.deliveries
            .call(env, cancel, Ok(call(self.client.clone())))
    }
}

#[napi]
impl Core {
    /// Does not connect yet.
    #[napi(constructor)]
    pub fn new(env: &Env, options: CoreOptions) -> Result<Self> {
        let builder = options.builder()?;
        let deliveries = Deliveries::of(env)?;
        let _inside = runtime::handle()?.enter();
        let client = builder.build().map_err(raise)?;
        Ok(Self {
            id: RUNTIMES.keep(deliveries.environment(), client.clone()),
            client,
            picker: Picker::default(),
            slots: Rc::default(),
            deliveries,
        })
    }

    /// Waits until a server answers.
    #[napi]
    pub fn connected<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        self.run(
            env,
            cancel,
            |client| async move { client.connected().await },
        )
    }

    /// Says with which code the program ends.
    #[napi]
    pub fn note_exit_code(&self, code: i32) {
        self.client.note_exit_code(code);
    }

    /// Ends everything this client does.
    #[napi]
    pub fn close<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, ()>> {
        let (id, client) = (self.id, self.client.clone());
        // A task of its own, so that cancelling the call does not stop it.
        let closing = crate::runtime::handle()?.spawn(async move {
            client.close().await;
            RUNTIMES.forget(id);
        });
        self.run(env, cancel, move |_| async move {
            let _ = closing.await;
            Ok(())
        })
    }

    /// The state of the connection, from memory.
    #[napi(ts_return_type = "ConnectionState")]
    pub fn connection_state(&self) -> &'static str {
        self.client.connection_state().name()
    }

    /// What this client has counted so far.
    #[napi]
    pub fn metrics(&self) -> HashMap<String, f64> {
        let metrics = self.client.metrics();
        let counts = metrics.named().into_iter().chain(metrics.backup.named());
        counts
            .map(|(name, count)| (name.to_owned(), number(count)))
            .collect()
    }

    /// Asks every server how it is.
    #[napi]
    pub fn server_status<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Vec<ServerStatus>>> {
        self.run(env, cancel, |client| async move {
            Ok(client.server_status().await)
        })
    }
}
