//! Guards, leaderships and leases that are held, and fenced writes.

use futures::FutureExt;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use quorate::election;
use quorate::lease;
use quorate::lock::{self, LockGuard};
use quorate::{Error, ErrorCode};

use crate::arguments::{Bytes, LeaseId, Seconds, duration};
use crate::errors::raise;
use crate::holding::Holding;
use crate::operation::{Operation, Shared};
use crate::txn::{self, Compare, Op};
use crate::values;

/// Writes that succeed only while a guard or leadership is held. It does not keep that held.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Fence(pub(crate) Shared<lock::Fence>);

#[pymethods]
impl Fence {
    fn release_at_close(&self) -> PyResult<()> {
        self.0.get().map(lock::Fence::release_at_close)
    }

    fn set_collectable(&self) -> PyResult<()> {
        self.0.get().map(lock::Fence::set_collectable)
    }

    /// Returns the TTL in seconds.
    fn set_scoped(&self) -> PyResult<f64> {
        self.0
            .get()
            .inspect(|fence| fence.set_scoped())
            .map(|fence| fence.ttl().as_secs_f64())
    }

    fn set_remote(&self) -> PyResult<()> {
        self.0.get().map(lock::Fence::set_remote)
    }

    fn set_error(&self, error: &str) -> PyResult<()> {
        self.0.get().map(|fence| fence.set_error(error))
    }

    fn set_delay(&self, delay: Seconds) -> PyResult<()> {
        let result = self.0.get()?.set_delay(duration(delay)?);
        result.map_err(|error| raise(&error))
    }

    fn interrupt(&self) -> PyResult<()> {
        self.0.get().map(lock::Fence::interrupt)
    }

    fn put(
        &self,
        key: Bytes,
        value: Bytes,
        lease: Option<LeaseId>,
        previous: bool,
    ) -> PyResult<Operation> {
        let options = txn::put_options(lease, previous);
        self.0.run(
            |fence| async move { fence.put_with(key.0, value.0, options).await },
            values::put_result,
        )
    }

    fn txn(&self, when: Vec<Compare>, then: Vec<Op>, otherwise: Vec<Op>) -> PyResult<Operation> {
        let txn = txn::txn(when, then, otherwise);
        self.0.run(
            |fence| async move { fence.txn(txn).await },
            values::txn_result,
        )
    }
}

/// Defines a class for something that is held with a fencing token, with the given further methods.
macro_rules! fenced {
    ($(#[$doc:meta])* $class:ident($held:ty) { $($methods:tt)* }) => {
        $(#[$doc])*
        #[pyclass(frozen, module = "quorate._quorate")]
        pub(crate) struct $class {
            #[pyo3(get)]
            name: String,
            key: Vec<u8>,
            #[pyo3(get)]
            token: i64,
            fence: Shared<lock::Fence>,
            holding: Holding<$held>,
        }

        impl $class {
            pub(crate) fn new(held: $held) -> Self {
                let lost = held.lost();
                Self {
                    name: held.name().to_owned(),
                    key: held.key().to_vec(),
                    token: held.token(),
                    fence: Shared::new(held.fence()),
                    holding: Holding::new(held, lost),
                }
            }
        }

        #[pymethods]
        impl $class {
            #[getter]
            fn key<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
                PyBytes::new(py, &self.key)
            }

            /// Neither released nor lost, nor inherited by a fork.
            fn is_active(&self) -> bool {
                self.holding.is_held_and(|held| !held.is_lost())
            }

            fn is_lost(&self) -> PyResult<bool> {
                self.holding.is_lost()
            }

            fn wait_lost(&self, timeout: Option<Seconds>) -> PyResult<Operation> {
                self.holding.wait_lost(timeout)
            }

            fn fence(&self) -> PyResult<Fence> {
                Ok(Fence(Shared::new(self.fence.cloned()?)))
            }

            $($methods)*
        }
    };
}

fenced! {
    /// A held lock, permit, claim, barrier, run or participation in a double barrier.
    Guard(LockGuard) {
        fn is_released(&self) -> PyResult<bool> {
            Ok(self.holding.ask(|_| ())?.is_none())
        }

        fn unlock(&self) -> PyResult<Operation> {
            self.holding.give_up(LockGuard::unlock)
        }

        fn finish(&self, timeout: Option<Seconds>) -> PyResult<Operation> {
            self.holding.finish(timeout)
        }
    }
}

fenced! {
    /// Leadership that is held.
    Leadership(election::Leadership) {
        fn proclaim(&self, value: Bytes) -> PyResult<Operation> {
            let name = self.name.clone();
            self.holding.using(
                |leadership| leadership.proclaim(value.0).boxed(),
                move || {
                    Error::new(
                        ErrorCode::LockLost,
                        format!("leadership of \"{name}\" was already resigned"),
                    )
                },
            )
        }

        fn resign(&self) -> PyResult<Operation> {
            self.holding.give_up(election::Leadership::resign)
        }
    }
}

/// A lease that is renewed.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Lease {
    #[pyo3(get)]
    id: i64,
    /// Seconds.
    #[pyo3(get)]
    ttl: f64,
    holding: Holding<lease::Lease>,
}

impl Lease {
    pub(crate) fn new(lease: lease::Lease) -> Self {
        let lost = lease.lost();
        Self {
            id: lease.id(),
            ttl: lease.ttl().as_secs_f64(),
            holding: Holding::new(lease, lost),
        }
    }
}

#[pymethods]
impl Lease {
    /// Neither released nor lost, nor inherited by a fork.
    fn is_active(&self) -> bool {
        self.holding.is_held_and(|held| !held.is_lost())
    }

    fn is_lost(&self) -> PyResult<bool> {
        self.holding.is_lost()
    }

    fn wait_lost(&self, timeout: Option<Seconds>) -> PyResult<Operation> {
        self.holding.wait_lost(timeout)
    }

    fn revoke(&self) -> PyResult<Operation> {
        self.holding.give_up(lease::Lease::revoke)
    }
}
