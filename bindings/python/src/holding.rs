//! What is held until it is given up: the bridge's [`Holding`] with operations for Python.

use std::future::Future;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use pyo3::prelude::*;
use quorate::Error;

use crate::arguments::{Seconds, duration};
use crate::errors::raise;
use crate::operation::{Operation, object};

/// A lease or a registration.
pub(crate) struct Holding<T>(pub(crate) Arc<quorate_bridge::Holding<T>>);

impl<T: Send + Sync + 'static> Holding<T> {
    pub(crate) fn new(held: T, lost: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Arc::new(quorate_bridge::Holding::new(held, lost)))
    }

    /// Looks at it; `None` once it was given up, or while it is being.
    pub(crate) fn ask<R>(&self, question: impl FnOnce(&T) -> R) -> PyResult<Option<R>> {
        self.0.ask(question).map_err(raise)
    }

    /// Whether this process has not released it, and `condition` holds for it.
    pub(crate) fn is_held_and(&self, condition: impl FnOnce(&T) -> bool) -> bool {
        self.0.ask(condition) == Ok(Some(true))
    }

    /// Uses it, or fails with `gone` once it was given up.
    pub(crate) fn using<C>(
        &self,
        call: C,
        gone: impl FnOnce() -> Error + Send + 'static,
    ) -> PyResult<Operation>
    where
        C: for<'a> FnOnce(&'a T) -> BoxFuture<'a, Result<(), Error>> + Send + 'static,
    {
        let using = self.0.using(call, gone);
        Ok(Operation::unit(using.map_err(raise)?))
    }

    pub(crate) fn is_lost(&self) -> PyResult<bool> {
        self.0.is_lost().map_err(raise)
    }

    /// Gives it up with `how`; does nothing the second time.
    pub(crate) fn give_up<F>(
        &self,
        how: impl FnOnce(T) -> F + Send + 'static,
    ) -> PyResult<Operation>
    where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let given_up = self.0.give_up(how).map_err(raise)?;
        Ok(Operation::unit(given_up))
    }
}

/// `True` when it is lost; `False` when the seconds are up or it was given up.
pub(crate) fn wait_lost<T: Send + Sync + 'static>(
    holding: &quorate_bridge::Holding<T>,
    timeout: Option<Seconds>,
) -> PyResult<Operation> {
    let lost = holding.wait_lost(timeout.map(duration).transpose()?);
    Ok(Operation::new(lost.map_err(raise)?.map(Ok), object))
}
