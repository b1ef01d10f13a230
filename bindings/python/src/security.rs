//! The options for TLS and authentication, which the Python package passes as one dictionary.

use std::path::PathBuf;

use pyo3::prelude::*;
use quorate::Builder;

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
    pub(crate) fn apply(&self, mut builder: Builder) -> PyResult<Builder> {
        if let Some(value) = self.tls_ca.extract::<Option<PathBuf>>()? {
            builder = builder.tls_ca(value);
        }
        if let Some(value) = self.tls_cert.extract::<Option<PathBuf>>()? {
            builder = builder.tls_cert(value);
        }
        if let Some(value) = self.tls_key.extract::<Option<PathBuf>>()? {
            builder = builder.tls_key(value);
        }
        if let Some(value) = self.tls_server_name.extract::<Option<String>>()? {
            builder = builder.tls_server_name(value);
        }
        if let Some(value) = self.credentials.extract::<Option<PathBuf>>()? {
            builder = builder.credentials(value);
        }
        if let Some(value) = self.user.extract::<Option<String>>()? {
            builder = builder.user(value);
        }
        if let Some(value) = self.password.extract::<Option<String>>()? {
            builder = builder.password(value);
        }
        if let Some(value) = self.password_file.extract::<Option<PathBuf>>()? {
            builder = builder.password_file(value);
        }
        if let Some(value) = self.token.extract::<Option<String>>()? {
            builder = builder.token(value);
        }
        if let Some(value) = self.backup_credentials.extract::<Option<PathBuf>>()? {
            builder = builder.backup_credentials(value);
        }
        Ok(builder)
    }
}
