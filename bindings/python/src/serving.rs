//! A web server's registration and drain.

use std::sync::Arc;
use std::time::Duration;

use pyo3::prelude::*;
use quorate_bridge::serving::{self, Port, Traffic};

use crate::operation::{Operation, Shared};

/// A web server's registration and drain state. `Core.register` registers the server.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Serving(pub(crate) Shared<Arc<serving::Serving>>);

fn port(is_replaced: Option<bool>) -> Port {
    is_replaced.map_or(
        Port::Unknown,
        |yes| if yes { Port::Kept } else { Port::Closes },
    )
}

#[pymethods]
impl Serving {
    #[new]
    fn new() -> Self {
        Self(Shared::new(Arc::default()))
    }

    fn leave(&self, is_replaced: Option<bool>) -> PyResult<Operation> {
        self.0.run(|serving| async move {
            serving.leave(port(is_replaced)).await;
            Ok(())
        })
    }

    fn drain(&self, is_replaced: Option<bool>, idle: f64, is_busy: bool) -> PyResult<Operation> {
        let idle = Duration::try_from_secs_f64(idle.max(0.0)).unwrap_or(Duration::MAX);
        let (port, traffic) = (port(is_replaced), Traffic { idle, is_busy });
        self.0
            .run(|serving| async move { Ok(serving.drain(port, traffic).await) })
    }
}
