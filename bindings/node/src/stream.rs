//! Streams: service events, key changes, leaders; read one by one.

use std::rc::Rc;

use futures::TryStreamExt;
use napi::bindgen_prelude::{Null, PromiseRaw, Unknown};
use napi::{Env, sys};
use napi_derive::napi;
use quorate::Error;
use quorate_bridge::Delivery;

use crate::delivery::{Cancel, Convert, Deliveries, IntoJs, Pending, conversion, give};
use crate::errors::{Result, raise};

/// A stream that ends when it is closed or its client is.
#[napi]
pub struct Stream {
    items: quorate_bridge::Stream<Convert>,
    deliveries: Rc<Deliveries>,
}

impl Stream {
    pub(crate) fn new<T: IntoJs>(
        deliveries: &Rc<Deliveries>,
        items: impl futures::Stream<Item = std::result::Result<T, Error>> + Send + 'static,
    ) -> Self {
        Self {
            items: quorate_bridge::Stream::new(items.map_ok(conversion)),
            deliveries: Rc::clone(deliveries),
        }
    }
}

#[napi]
impl Stream {
    /// The next item; `null` at the end. An item whose reader was cancelled is not lost.
    #[napi]
    pub fn next<'env>(
        &self,
        env: &'env Env,
        background: bool,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, Unknown<'env>>> {
        let next = self.items.next().map_err(raise)?;
        let pending = Pending::background(background);
        self.deliveries
            .start(env, pending, cancel, async move { Ok(next.await) })
    }

    /// Ends it; who waits for its next item is told that there is none.
    #[napi]
    pub fn close(&self) -> Result<()> {
        self.items.close().map_err(raise)
    }
}

impl IntoJs for Delivery<Convert> {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let item = self.take().transpose().map_err(raise)?;
        item.map_or_else(|| give(env, Null), |convert| convert(env))
    }
}
