//! Live configuration. A Python thread pulls each candidate, decodes and validates it, and accepts or
//! rejects it, so the client's threads never run Python code.

use antidote::Mutex;
use futures::StreamExt;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyString};
use quorate::config::{self, ConfigRequest, ConfigSnapshot};
use quorate_bridge::{Inherited, Optional};

use crate::arguments::{Seconds, boolean, duration};
use crate::client::Core;
use crate::errors::raise;
use crate::operation::{Operation, Plain, Shared};
use crate::stream::Stream;
use crate::values;

/// The keys under a prefix, kept up to date.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Config {
    config: Shared<config::Config>,
    #[pyo3(get)]
    prefix: String,
    #[pyo3(get)]
    json: bool,
    /// The decoded form of the accepted snapshot.
    current: Inherited<Mutex<Py<PyAny>>>,
}

impl Config {
    fn slot(&self) -> PyResult<&Mutex<Py<PyAny>>> {
        self.current.get().map_err(raise)
    }
}

#[pymethods]
impl Config {
    #[new]
    fn new(
        py: Python<'_>,
        core: &Core,
        prefix: String,
        document: &Bound<'_, PyAny>,
        json: &Bound<'_, PyAny>,
        has_validator: bool,
        timeout: Option<Seconds>,
    ) -> PyResult<Self> {
        let json = boolean("json", json)?;
        let request = core.client()?.config(prefix);
        let request = request
            .with_flag(boolean("document", document)?, ConfigRequest::document)
            .with_flag(json, ConfigRequest::json)
            .try_with(timeout, duration, ConfigRequest::timeout)?;
        let config = request.start(has_validator).map_err(raise)?;
        Ok(Self {
            prefix: config.prefix().to_owned(),
            json,
            config: Shared::new(config),
            current: Inherited::new(Mutex::new(py.None())),
        })
    }

    /// The object last passed to `accept`. Every read calls this.
    fn current(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        Ok(self.slot()?.lock().clone_ref(py))
    }

    fn next_candidate(&self) -> PyResult<Operation> {
        self.config
            .run(|config| async move { config.next_candidate().await.map(Candidate) })
    }

    fn accept(&self, decoded: Py<PyAny>) -> PyResult<()> {
        // Freed after the unlock, because freeing an object can run Python code.
        let _previous = std::mem::replace(&mut *self.slot()?.lock(), decoded);
        self.config.get()?.accept();
        Ok(())
    }

    fn reject(&self, message: &Bound<'_, PyString>) -> PyResult<()> {
        self.config.get()?.reject(message.to_string_lossy());
        Ok(())
    }

    fn saved(&self) -> PyResult<Operation> {
        self.config.run(|config| async move {
            config.saved().await;
            Ok(())
        })
    }

    fn freshness(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        values::config_freshness(py, self.config.get()?.freshness())
    }

    fn rejection(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        let rejection = self.config.get()?.rejection();
        rejection
            .map(|rejection| values::config_rejection(py, rejection))
            .transpose()
    }

    /// Yields `True` at first and after each `accept`; the values are in `current`.
    fn changes(&self) -> PyResult<Stream> {
        let changes = self.config.get()?.changes();
        Ok(Stream::new(changes.map(|_| Ok(true))))
    }

    fn note_exit_code(&self, code: i32) -> PyResult<()> {
        self.config.get()?.note_exit_code(code);
        Ok(())
    }

    fn close(&self) -> PyResult<()> {
        self.config.get()?.close();
        Ok(())
    }
}

/// A snapshot that waits to be accepted or rejected.
#[pyclass(frozen, module = "quorate._quorate")]
pub(crate) struct Candidate(ConfigSnapshot);

impl Plain for Candidate {}

#[pymethods]
impl Candidate {
    #[getter]
    fn revision(&self) -> i64 {
        self.0.revision()
    }

    /// All keys in order, each with its value, or with `None` if `older` has the same value.
    fn entries<'py>(
        &self,
        py: Python<'py>,
        older: Option<&Self>,
    ) -> Vec<(&str, Option<Bound<'py, PyBytes>>)> {
        let entries = self.0.iter().map(|value| {
            let before = older.and_then(|older| older.0.get(value.key()));
            let changed = before.is_none_or(|before| before.bytes() != value.bytes());
            let bytes = changed.then(|| PyBytes::new(py, value.bytes()));
            (value.key(), bytes)
        });
        entries.collect()
    }
}
