//! The options for TLS and authentication, which the Python package passes as one dictionary.

use std::path::PathBuf;

use pyo3::prelude::*;
use quorate::Builder;
use quorate_bridge::Optional;

#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct Security<'py> {
    tls_ca: Bound<'py, PyAny>,
    tls_cert: Bound<'py, PyAny>,
    tls_key: Bound<'py, PyAny>,
    tls_server_name: Bound<'py, PyAny>,
    credentials: Bound<'py, PyAny>,
    user: Bound<'py, PyAny>,
    password: Bound<'py, PyAny>,
    password_file: Bound<'py, PyAny>,
    token: Bound<'py, PyAny>,
    backup_credentials: Bound<'py, PyAny>,
}

impl Security<'_> {
    pub(crate) fn apply(&self, builder: Builder) -> PyResult<Builder> {
        let path = |value: &Bound<'_, PyAny>| value.extract::<Option<PathBuf>>();
        let text = |value: &Bound<'_, PyAny>| value.extract::<Option<String>>();
        Ok(builder
            .with(path(&self.tls_ca)?, Builder::tls_ca)
            .with(path(&self.tls_cert)?, Builder::tls_cert)
            .with(path(&self.tls_key)?, Builder::tls_key)
            .with(text(&self.tls_server_name)?, Builder::tls_server_name)
            .with(path(&self.credentials)?, Builder::credentials)
            .with(text(&self.user)?, Builder::user)
            .with(text(&self.password)?, Builder::password)
            .with(path(&self.password_file)?, Builder::password_file)
            .with(text(&self.token)?, Builder::token)
            .with(path(&self.backup_credentials)?, Builder::backup_credentials))
    }
}
