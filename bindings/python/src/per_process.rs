//! Values that a forked child creates again at their first use, because it must not touch its parent's.

use std::future::Future;
use std::sync::OnceLock;

use pyo3::prelude::*;
use quorate::Error;
use quorate_bridge::Inherited;
use quorate_bridge::fork::{MAX_DEPTH, depth, forked};

use crate::errors::raise;
use crate::operation::{IntoPython, Operation};

/// A client, or a handle that holds nothing on the servers.
pub(crate) struct PerProcess<T> {
    original: Inherited<T>,
    /// One value for each fork depth, so a child never waits on a cell that a thread of its parent was filling.
    copies: [OnceLock<Box<Inherited<T>>>; MAX_DEPTH],
    create: Box<dyn Fn() -> PyResult<T> + Send + Sync>,
}

impl<T> PerProcess<T> {
    pub(crate) fn new(create: impl Fn() -> PyResult<T> + Send + Sync + 'static) -> PyResult<Self> {
        Ok(Self {
            original: Inherited::new(create()?),
            copies: [const { OnceLock::new() }; MAX_DEPTH],
            create: Box::new(create),
        })
    }

    pub(crate) fn is_inherited(&self) -> bool {
        self.original.is_forked()
    }

    /// This process's value, if it has been created.
    #[inline]
    pub(crate) fn existing(&self) -> Option<&T> {
        if self.original.is_forked() {
            return self.copies.get(depth())?.get()?.get().ok();
        }
        self.original.get().ok()
    }

    #[inline]
    pub(crate) fn get(&self) -> PyResult<&T> {
        match self.existing() {
            Some(value) => Ok(value),
            None => self.create_copy(),
        }
    }

    #[cold]
    fn create_copy(&self) -> PyResult<&T> {
        // Outside the cell's lock, because it runs Python code. The loser of a race drops its value.
        let value = Box::new(Inherited::new((self.create)()?));
        if let Some(cell) = self.copies.get(depth()) {
            let _ = cell.set(value);
        }
        self.existing().ok_or_else(|| raise(forked()))
    }
}

impl<H: Clone> PerProcess<H> {
    pub(crate) fn cloned(&self) -> PyResult<H> {
        self.get().cloned()
    }

    /// An operation on the handle.
    pub(crate) fn run<T: IntoPython, F>(&self, call: impl FnOnce(H) -> F) -> PyResult<Operation>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        Ok(Operation::new(call(self.cloned()?)))
    }
}
