//! The calls on a registration that may have been given up.

use std::future::Future;
use std::time::Duration;

use futures::{FutureExt, Stream};
use quorate::{Check, InstanceUpdate, Registered};
use quorate_types::{Error, ErrorCode};

use crate::holding::Holding;

/// The message for a registration that was given up.
pub const DEREGISTERED: &str = "the instance was already deregistered";

impl Holding<Registered> {
    /// The health checks to run. Fails with `NotFound` once it was deregistered.
    pub fn checks(
        &self,
        interval: Duration,
    ) -> Result<impl Stream<Item = Check> + Send + use<>, Error> {
        let checks = self.ask(|registered| registered.checks(interval))?;
        checks.ok_or_else(|| Error::new(ErrorCode::NotFound, DEREGISTERED))?
    }

    /// Changes the instance. Once it was deregistered, the future fails with `NotFound` and the message `gone`.
    pub fn update(
        &self,
        update: InstanceUpdate,
        gone: String,
    ) -> Result<impl Future<Output = Result<(), Error>> + Send + 'static, Error> {
        let gone = || Error::new(ErrorCode::NotFound, gone);
        self.using(|registered| registered.update(update).boxed(), gone)
    }
}
